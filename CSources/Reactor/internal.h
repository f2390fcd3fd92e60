#pragma once

// Declarations shared by the reactor's files:
//
//   reactor.c      lifecycle, turns, events              timers.c    timer wheel and heap
//   listener.c     accepting                             files.c     reads, writes and syncs
//   connection.c   slots, connecting, closing            address.c   address conversion
//   stream.c       input of stream connections           sockets.c   socket system calls
//   frames.c       input of framed connections           driver.h    driver interface
//   bulk.c         large messages on streams             uring*.c    io_uring driver
//   input.c        input buffers for all three           epoll.c     epoll driver
//   send.c         output                                workers.c   file I/O threads for epoll
//   deadlines.c    connection timeouts
//   tls*.c         encryption, above the driver          sealed.c    checksummed frames
//
// A request never starts a kernel operation directly. It changes the connection's state and puts it
// on the dirty list. Once per turn, `cyc_*_serve` starts the operations that each dirty connection
// needs. If the submission queue is full, the connection stays on the list. So no request is lost,
// and all requests of a turn are batched.

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "CCycladesReactor.h"
#include "polling.h"

enum {
  CYC_IOVECS = 64,             // slices in one gathering send
  CYC_FRAME_MIN = 16,          // smallest frame
  CYC_FRAMES_ROOM = 4096,      // a receive into less space is not worth a system call
  CYC_INPUT_HEAD = 256,        // headroom before a stream's buffered input, see input.c
  CYC_WHEEL_LEVELS = 7,
  CYC_CONNECT_RESERVE = 1024,  // slots reserved for outgoing connections
};

// Connection states. Any state but FREE may have operations in flight. A slot is reused only when
// there are none, so a completion never reaches the wrong connection.
//
//   CONNECTING --> GREETING --> OPEN --> FLUSHING --> CLOSING --> FREE
//        \_____________\__________\______________________/^
typedef enum cyc_state {
  CYC_FREE = 0,
  CYC_CONNECTING,
  CYC_GREETING,  // in the TLS handshake; not yet reported to the caller
  CYC_OPEN,
  CYC_FLUSHING,  // sending the remaining output and discarding input until the peer's EOF
  CYC_CLOSING,   // waiting for in-flight operations
} cyc_state;

// Per-connection TLS state, see tls.h.
typedef struct cyc_session cyc_session;
#define CYC_IS_SECURED(c) ((c)->session != NULL)

// Arguments of an in-flight sendmsg. Allocated separately because few connections have one.
typedef struct cyc_gather {
  struct cyc_gather *next;
  struct msghdr header;
  struct iovec vectors[CYC_IOVECS];
} cyc_gather;

typedef struct cyc_connection {
  uint32_t index;
  uint32_t generation;
  uint64_t user;
  int fd;
  uint8_t state;
  uint8_t reason;
  int32_t error;
  uint32_t operations;  // in flight
  uint8_t driver_state;  // private to the driver
  uint64_t timer;       // for the next deadline, 0 when there is none
  cyc_deadlines deadlines;
  uint64_t input_at, output_at;  // time of the last transfer, or when output began to wait
  uint64_t header_at;            // start of the header timeout; 0: not running
  struct cyc_connection *next_free;
  struct cyc_connection *starved_next, *starved_previous;
  struct sockaddr_storage *peer;  // while connecting, or while it may do so again
  uint64_t fallback_ns;           // the timeout of a second, plaintext connect; 0: there is none
  cyc_session *session;           // NULL: not encrypted

  bool dirty : 1;
  bool starved : 1;
  bool receiving : 1;          // a receive is in flight
  bool receive_cancelled : 1;  // ... and is being cancelled
  bool sending : 1;
  bool connecting : 1;
  bool paused : 1;
  bool offer_again : 1;  // resumed: redeliver unconsumed input
  bool input_over : 1;   // the peer finished sending
  bool input_cut : 1;    // ... but without TLS close_notify
  bool input_over_told : 1;
  bool input_over_settled : 1;
  bool finishing : 1;    // half-closing: takes no new output, but sends what is queued
  bool output_over : 1;  // we finished sending
  bool outlives_reset : 1;  // after a reset, the input that has arrived is still delivered
  bool is_reset : 1;        // ... and output is discarded
  bool torn_down : 1;    // operations are being cancelled
  bool above_high : 1;
  bool awaits_empty : 1;  // emit DRAINED when the queue is empty
  bool accepted : 1;
  bool opened : 1;  // ACCEPTED or CONNECTED was emitted
  bool greedy : 1;  // exceeded its share of provided buffers in a turn
  bool yields : 1;  // its receive is being cancelled for that
  bool audited : 1;  // on the audit list, see uring.c
  bool is_bulky : 1;           // its messages are large, see bulk.c:
  bool awaits_input : 1;       // the in-flight receive is only a poll
  bool has_input_waiting : 1;  // that poll reported input
  bool receives_in_place : 1;  // the in-flight receive writes at input_end

  uint32_t taken;       // provided buffers filled ...
  uint32_t taken_turn;  // ... in this turn
  // Input: input->bytes[input_start ..< input_end] is unconsumed. A framed connection receives
  // directly after it; a stream connection reassembles messages that span buffers here.
  cyc_block *input;
  uint32_t input_start, input_end;
  uint32_t needs;
  uint32_t bulk;       // size of the last large message
  uint32_t few;        // small reads since then
  uint32_t frame_max;  // 0: stream
  uint32_t listener;   // index of the accepting listener, during GREETING

  // Output: a ring of slices, whose head may be in flight. Small copies go into the tail block, and
  // extend the last slice if they are contiguous with it.
  cyc_slice *queue;
  uint32_t queue_head, queue_count, queue_capacity;
  cyc_block *tail;
  uint32_t tail_used;
  bool reserved;  // between cyc_send_reserve and cyc_send_commit
  uint64_t queued_bytes;
  uint64_t offered;  // size of the in-flight send
  cyc_gather *gather;
} cyc_connection;

typedef struct cyc_listener {
  uint32_t index;
  uint32_t generation;
  uint64_t user;
  int fd;
  uint32_t frame_max;
  cyc_tls_use security;
  uint64_t *recent;  // with TLS: a ring of the last accepted connections
  uint32_t recent_next;
  cyc_deadlines deadlines;
  bool used, closing, accepting, cancelled, resting;
} cyc_listener;

typedef enum cyc_file_kind { CYC_FILE_WRITE, CYC_FILE_READ, CYC_FILE_SYNC } cyc_file_kind;

typedef struct cyc_file_operation {
  struct cyc_file_operation *next;
  uint64_t user;
  int fd;
  cyc_file_kind kind;
  bool durable;           // the write has RWF_DSYNC
  bool syncs_after;       // or it becomes a sync when all is written
  int64_t offset;
  uint64_t total, done;
  uint32_t count, first;  // slices, and the first not fully written
  uint32_t skip;          // bytes of that one already written
  int result;             // set by a worker thread or the simulated disk
  uint32_t vector_count;
  struct iovec *vectors;
  cyc_slice slices[];
} cyc_file_operation;

typedef enum cyc_timer_kind {
  CYC_TIMER_USER,
  CYC_TIMER_CONNECTION,
  CYC_TIMER_LISTENERS,
} cyc_timer_kind;

typedef struct cyc_timer_slot {
  uint64_t deadline, sequence, user;
  uint32_t generation;
  uint32_t place;  // in the heap, or one of the states in timers.c
  uint32_t next_free;
  uint32_t home, next, previous;  // in the wheel
  cyc_timer_kind kind;
} cyc_timer_slot;

typedef struct cyc_timers {
  cyc_timer_slot *slots;
  uint32_t *heap;
  uint32_t slot_count, slot_capacity, heap_count, first_free;
  uint64_t sequence;
  uint64_t tick;  // the wheel's current time
  uint64_t in_use[CYC_WHEEL_LEVELS];
  uint32_t wheel[CYC_WHEEL_LEVELS * 64];  // the first timer of each slot in use
} cyc_timers;

typedef struct cyc_driver cyc_driver;
typedef struct cyc_socket_calls cyc_socket_calls;

struct cyc_reactor {
  cyc_reactor_options options;
  cyc_pool *pool;
  cyc_driver *driver;
  const cyc_socket_calls *sockets;
  cyc_backend backend;
  uint64_t now;
  uint64_t polls_until;
  cyc_polling polling;
  cyc_reactor_statistics statistics;
  bool enabled, shut;
  int waker;

  cyc_event *events;
  uint32_t event_count, event_capacity;

  cyc_connection *connections;
  uint32_t connection_slots, connections_touched, accepted_alive;
  cyc_connection *free_connections;

  uint32_t *dirty;
  uint32_t dirty_count, dirty_capacity;
  cyc_connection *starved_first, *starved_last;
  bool starved_lately;  // a receive got ENOBUFS since connections were last served

  cyc_listener *listeners;
  uint32_t listener_capacity;
  bool listeners_dirty;

  cyc_file_operation *files_first, *files_last;  // not yet submitted
  cyc_file_operation *file_spare;                // of one slice, as most writes of a log are
  bool lacks_dsync;  // RWF_DSYNC was refused, and a separate sync worked
  cyc_timers timers;

  // Stream input between begin and end.
  cyc_slice current;
  bool current_is_direct;
  bool current_is_kept;  // cyc_stream_keep retained part of it

  cyc_gather *free_gathers;
  cyc_slice *spare_queue;  // a large send ring, cached for reuse
  uint32_t spare_capacity;
};

// reactor.c
void cyc_read_clock(cyc_reactor *r);
cyc_event *cyc_emit(cyc_reactor *r, cyc_event_kind kind);
void cyc_mark_dirty(cyc_reactor *r, cyc_connection *c);
cyc_close_reason cyc_reason_of(int error);

// connection.c
static inline uint64_t cyc_id_make(uint32_t index, uint32_t generation) {
  return (uint64_t)generation << 32 | index;
}
static inline uint64_t cyc_connection_id(const cyc_connection *c) {
  return cyc_id_make(c->index, c->generation);
}
static inline cyc_connection *cyc_find(const cyc_reactor *r, uint64_t id) {
  uint32_t index = (uint32_t)id;
  if (index >= r->connections_touched) return NULL;
  cyc_connection *c = &r->connections[index];
  return c->state != CYC_FREE && c->generation == id >> 32 ? c : NULL;
}
static inline cyc_connection *cyc_find_open(const cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find(r, id);
  return c && c->state == CYC_OPEN ? c : NULL;
}
cyc_event *cyc_emit_for(cyc_reactor *r, cyc_event_kind kind, const cyc_connection *c);
cyc_connection *cyc_connection_take(cyc_reactor *r, int fd, cyc_state state, uint32_t frame_max,
                                    uint64_t user);
void cyc_connection_abort(cyc_reactor *r, cyc_connection *c, cyc_close_reason reason, int error);
void cyc_connection_on_error(cyc_reactor *r, cyc_connection *c, int error);
void cyc_connection_refuse(cyc_reactor *r, cyc_connection *c, cyc_close_reason reason, int error);
void cyc_connection_open(cyc_reactor *r, cyc_connection *c);
void cyc_connection_release(cyc_reactor *r, cyc_connection *c);
bool cyc_connection_serve(cyc_reactor *r, cyc_connection *c);
void cyc_connection_on_connect(cyc_reactor *r, cyc_connection *c, int result);
void cyc_connection_on_cancel(cyc_reactor *r, cyc_connection *c);

// listener.c
bool cyc_listeners_serve(cyc_reactor *r);
void cyc_listener_on_accept(cyc_reactor *r, cyc_listener *l, int result, bool more);
void cyc_listener_on_cancel(cyc_reactor *r, cyc_listener *l);
void cyc_listeners_discard(cyc_reactor *r);

// Finds a connection that still accepts output.
static inline cyc_connection *cyc_find_writable(const cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find_open(r, id);
  return c && !c->finishing ? c : NULL;
}

// deadlines.c
void cyc_deadlines_start(cyc_reactor *r, cyc_connection *c);
void cyc_deadlines_limit(cyc_reactor *r, cyc_connection *c, uint64_t duration_ns);
void cyc_deadlines_clear(cyc_reactor *r, cyc_connection *c);
void cyc_deadlines_expire(cyc_reactor *r, uint64_t id);

// input.c: `credit` is the buffer size allowed after `received` bytes. `move` moves the input to
// the start of a new block of `capacity`, or grows its block; false if out of memory.
size_t cyc_input_credit(size_t received);
bool cyc_input_move(cyc_reactor *r, cyc_connection *c, size_t capacity);
struct iovec cyc_input_room(const cyc_connection *c);
void cyc_input_end(cyc_reactor *r, cyc_connection *c);

// stream.c
bool cyc_stream_serve(cyc_reactor *r, cyc_connection *c);
bool cyc_stream_hold_back(cyc_reactor *r, cyc_connection *c);
void cyc_stream_on_receive(cyc_reactor *r, cyc_connection *c, int result, cyc_block *block,
                           bool more);
bool cyc_stream_make_room(cyc_reactor *r, cyc_connection *c, uint32_t length);
bool cyc_starved_serve(cyc_reactor *r);
void cyc_starved_remove(cyc_reactor *r, cyc_connection *c);

// bulk.c
void cyc_bulk_note(const cyc_reactor *r, cyc_connection *c, uint32_t consumed);
bool cyc_bulk_serve(cyc_reactor *r, cyc_connection *c);
void cyc_bulk_on_receive(cyc_reactor *r, cyc_connection *c, uint32_t length);

// frames.c
bool cyc_frames_serve(cyc_reactor *r, cyc_connection *c);
bool cyc_frames_make_room(cyc_reactor *r, cyc_connection *c, uint32_t length);
void cyc_frames_on_receive(cyc_reactor *r, cyc_connection *c, int result);

// send.c
bool cyc_send_serve(cyc_reactor *r, cyc_connection *c);
void cyc_send_on_done(cyc_reactor *r, cyc_connection *c, int result);
uint32_t cyc_send_peek(const cyc_connection *c, struct iovec vectors[CYC_IOVECS]);
uint32_t cyc_send_gather(cyc_connection *c, struct iovec vectors[CYC_IOVECS]);
bool cyc_send_is_split(const cyc_connection *c);
struct iovec cyc_send_first(cyc_connection *c);
void cyc_send_discard(cyc_connection *c);
void cyc_send_free_spare(cyc_reactor *r);

// tls.c: `greet` advances the handshake. `take_leave` writes close_notify before the half-close,
// and returns true if that left bytes to send.
bool cyc_session_begin(cyc_reactor *r, cyc_connection *c, const cyc_tls_use *use);
void cyc_session_end(cyc_connection *c);
bool cyc_session_greet(cyc_reactor *r, cyc_connection *c);
bool cyc_session_take_leave(cyc_connection *c);
// Plaintext peers. `sniff` is shown all input, and at an accepted connection's first bytes begins
// the handshake, refuses, or yields; a framed connection then has the bytes at input_end. `yield`
// opens an undecided connection in plaintext, if it may. `is_demanded` closes a plaintext framed
// connection whose input has ended with a TLS alert.
void cyc_session_sniff(cyc_reactor *r, cyc_connection *c, const uint8_t *bytes, uint32_t length);
bool cyc_session_yield(cyc_reactor *r, cyc_connection *c);
bool cyc_session_is_demanded(cyc_reactor *r, cyc_connection *c);
// Input: `lend` allocates a framed connection's ciphertext buffer, and `room` returns it.
bool cyc_session_lend(cyc_connection *c);
struct iovec cyc_session_room(const cyc_connection *c);
void cyc_session_on_receive(cyc_reactor *r, cyc_connection *c, const uint8_t *bytes,
                            uint32_t length);
// Output: `fill` encrypts for the next send, false if there is nothing to send. `leaving` returns
// the ciphertext, and `on_sent` the number of plaintext bytes to dequeue.
bool cyc_session_fill(cyc_reactor *r, cyc_connection *c);
struct iovec cyc_session_leaving(const cyc_connection *c);
uint64_t cyc_session_on_sent(cyc_connection *c, uint32_t sent);

// files.c
bool cyc_files_serve(cyc_reactor *r);
void cyc_file_on_done(cyc_reactor *r, cyc_file_operation *operation, int result);
void cyc_files_discard(cyc_reactor *r);

// timers.c
uint64_t cyc_timers_add(cyc_reactor *r, uint64_t deadline, cyc_timer_kind kind, uint64_t user);
void cyc_timers_expire(cyc_reactor *r);
uint64_t cyc_timers_wait(const cyc_reactor *r);
void cyc_timers_free(cyc_timers *timers);

// address.c
int cyc_address_family(const cyc_address *address);
socklen_t cyc_address_store(const cyc_address *address, struct sockaddr_storage *out);
socklen_t cyc_address_size(const struct sockaddr_storage *address);
void cyc_address_load(const struct sockaddr_storage *in, cyc_address *out);
