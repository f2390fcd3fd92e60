#pragma once

// A reactor is an event loop: one thread with one io_uring (or epoll set). A "turn" is one
// iteration of the loop.
//
//   caller                         reactor                          kernel
//   ------                         -------                          ------
//   turn() ----------------------> send what was queued, re-arm --> one enter
//                                  reap completions, timers    <--- (parks here)
//   events[0..<n]  <-------------- one array per turn
//   for each event: stream_begin/end, frames_next, send, close, ...
//
// Call every function but cyc_waker_wake on the thread that called cyc_reactor_enable. Connections,
// listeners and timers have 64-bit ids (slot | generation << 32). Stale ids are ignored, so callers
// need not track what has closed. Functions that can fail return a negative errno. There are no
// callbacks.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "CCycladesBuffer.h"
#include "CCycladesTLS.h"
#include "CCycladesWorld.h"

typedef struct cyc_reactor cyc_reactor;

// ---------------------------------------------------------------------------------- addresses

typedef enum cyc_family { CYC_FAMILY_IPV4, CYC_FAMILY_IPV6, CYC_FAMILY_LOCAL } cyc_family;

enum { CYC_PATH_BYTES = 108 };

/// An IPv4 or IPv6 address (network byte order) with port and scope (host byte order), or the
/// NUL-terminated path of a Unix socket, which is empty for an unnamed socket.
typedef struct cyc_address {
  cyc_family family;
  uint8_t bytes[16];  ///< IPv4 uses the first four
  uint32_t scope;     ///< IPv6 scope id
  uint16_t port;
  char path[CYC_PATH_BYTES];
} cyc_address;

/// Resolves a literal or a name (blocking, getaddrinfo); prefers IPv4. 0, or an EAI_ code.
int cyc_address_resolve(const char *host, uint16_t port, cyc_address *out);

/// Writes the textual form, `1.2.3.4:80`, `[::1]:80` or `unix:/path`, always terminated.
void cyc_address_format(const cyc_address *address, char *out, size_t capacity);

// ------------------------------------------------------------------------------------ reactor

/// The I/O backend.
typedef enum cyc_io {
  CYC_IO_AUTO,   ///< io_uring, or epoll where the kernel refuses it
  CYC_IO_URING,  ///< io_uring, without fallback
  CYC_IO_EPOLL,
  CYC_IO_SIMULATED,  ///< selected only by setting `world` in the options
} cyc_io;

typedef struct cyc_reactor_options {
  cyc_io io;
  uint32_t connections_max;     ///< accepted connections at a time; more are closed at once
  uint32_t receive_blocks;      ///< maximum number of provided buffers for stream connections
  uint32_t receive_block_size;  ///< <= CYC_BLOCK_LARGE
  uint32_t input_limit;         ///< unconsumed input of one stream connection, bytes
  uint64_t send_high;           ///< high watermark: a send queue that exceeds it gets DRAINED ...
  uint64_t send_low;            ///< ... when it falls to this low watermark
  uint64_t send_cap;            ///< a queue above this closes the connection
  uint64_t flush_ns;            ///< timeout of a flushing close
  uint32_t socket_send_buffer;  ///< SO_SNDBUF of every connection; 0 leaves it to the system
  uint32_t socket_receive_buffer;
  uint32_t keepalive_s;        ///< TCP_KEEPIDLE; 0: idle connections are not probed
  uint32_t unacknowledged_ms;  ///< TCP_USER_TIMEOUT; 0 leaves it to the system
  cyc_world *world;  ///< NULL unless simulated
  uint32_t host;     ///< the simulated host
} cyc_reactor_options;

typedef struct cyc_reactor_statistics {
  uint64_t turns, enters, events;
  uint64_t receives, received_bytes, frames;
  uint64_t sends, sent_bytes, short_sends;
  uint64_t copied_in_bytes;   ///< received bytes that were copied for reassembly
  uint64_t copied_out_bytes;  ///< sent bytes that were copied into tail blocks
  uint64_t accepted, refused_accepts, connects, closes;
  // Backpressure and delays.
  uint64_t starved;        ///< receives that found no provided buffer
  uint64_t capped;         ///< receives stopped for exceeding their share while others starved
  uint64_t held_back;      ///< send queues that passed the high watermark
  uint64_t queue_full;     ///< turns in which the submission queue was full
  uint64_t accept_rests;   ///< accept backoffs for lack of descriptors or memory
  uint64_t missed_ends;    ///< peer disconnects found only by polling, see uring.c
  // Abnormal closes, by reason.
  uint64_t send_overflows, input_overflows, protocol_violations, out_of_buffers, resets;
  uint64_t tls_failures;
  uint64_t connect_timeouts, idle_timeouts, header_timeouts, stall_timeouts, flush_timeouts;
  uint64_t file_writes, file_bytes, file_reads, file_syncs;
  uint64_t wakes;
  // Gauges. All zero after shutdown.
  uint64_t connections, listeners, timers, operations;
} cyc_reactor_statistics;

/// Creates a disabled reactor. On failure returns NULL and sets *error to an errno.
cyc_reactor *cyc_reactor_create(const cyc_reactor_options *options, cyc_pool *pool, int *error);

/// Enables it on the calling thread, which owns the reactor from here on. 0 or -errno.
int cyc_reactor_enable(cyc_reactor *reactor);

/// Closes everything still open without emitting events, waits for the kernel to release all
/// buffers, and closes the ring. Statistics stay readable. Call it on the owner's thread.
void cyc_reactor_shut_down(cyc_reactor *reactor);

/// Frees the reactor, shutting it down first if necessary.
void cyc_reactor_destroy(cyc_reactor *reactor);

cyc_reactor_statistics cyc_reactor_report(const cyc_reactor *reactor);

typedef struct cyc_backend {
  cyc_io io;       ///< URING, EPOLL or SIMULATED
  uint32_t flags;  ///< the ring's set-up flags that the kernel accepted (IORING_SETUP_*)
  int refusal;     ///< io_uring's errno if AUTO fell back to EPOLL, else 0
} cyc_backend;

/// The I/O backend; final once the reactor is enabled.
cyc_backend cyc_reactor_backend(const cyc_reactor *reactor);

/// Nanoseconds of a monotonic clock that keeps running during suspend. Read once per turn.
uint64_t cyc_reactor_now(const cyc_reactor *reactor);

/// A fresh reading of the clock of cyc_reactor_now.
uint64_t cyc_reactor_clock(const cyc_reactor *reactor);

/// Nanoseconds since 1970, by the host's clock. Read now, not once per turn.
uint64_t cyc_reactor_wall_clock(const cyc_reactor *reactor);

/// A random number from the system or, in a simulation, from the world's seeded sequence.
uint64_t cyc_reactor_random(cyc_reactor *reactor);

/// In a simulation: whether a turn would find work at the current instant.
bool cyc_reactor_is_due(const cyc_reactor *reactor);

/// In a simulation: the time at which the earliest timer is due, or UINT64_MAX if there is none.
uint64_t cyc_reactor_next(const cyc_reactor *reactor);

/// The descriptor that wakes a parked reactor; it lives until cyc_reactor_destroy.
int cyc_reactor_waker(const cyc_reactor *reactor);

/// Wakes the reactor; a WAKE event follows. The only function callable from any thread.
void cyc_waker_wake(int waker);

typedef enum cyc_event_kind {
  CYC_EVENT_ACCEPTED = 1,  ///< connection is open; user = listener's
  CYC_EVENT_CONNECTED,     ///< connection is open
  CYC_EVENT_READABLE,      ///< stream input: stream_begin .. stream_end
  CYC_EVENT_FRAMES,        ///< framed input: frames_next until it returns 0
  CYC_EVENT_INPUT_ENDED,   ///< the peer finished sending
  CYC_EVENT_DRAINED,       ///< the send queue fell to the low watermark
  CYC_EVENT_CLOSED,        ///< last event of a connection; reason and result say why
  CYC_EVENT_LISTENER_CLOSED,  ///< last event of a listener
  CYC_EVENT_REFUSED,       ///< an accepted connection failed the TLS handshake; its only event
  CYC_EVENT_FILE,          ///< a file operation completed; user = the operation's
  CYC_EVENT_TIMER,         ///< id = the timer
  CYC_EVENT_WAKE,          ///< cyc_waker_wake was called, or a connection closed before ACCEPTED
} cyc_event_kind;

typedef enum cyc_close_reason {
  CYC_CLOSE_LOCAL = 1,
  CYC_CLOSE_END_OF_INPUT,
  CYC_CLOSE_RESET,
  CYC_CLOSE_REFUSED,
  CYC_CLOSE_TIMED_OUT,
  CYC_CLOSE_PROTOCOL_VIOLATION,
  CYC_CLOSE_SEND_OVERFLOW,
  CYC_CLOSE_INPUT_OVERFLOW,
  CYC_CLOSE_OUT_OF_BUFFERS,
  CYC_CLOSE_TLS_FAILED,  ///< result: for cyc_tls_describe
  CYC_CLOSE_FAILED,
} cyc_close_reason;

typedef struct cyc_event {
  uint64_t id;    ///< connection or timer
  uint64_t user;  ///< user data of the listener, connection, timer or operation
  cyc_block *block;
  uint32_t offset;
  uint32_t length;
  int64_t result;  ///< FILE: bytes or -errno; CLOSED and REFUSED: the underlying error
  uint16_t kind;
  uint16_t reason;
} cyc_event;

/// One event loop iteration: submits all queued operations, waits for an event unless `park` is
/// false, and returns the number of events at *events (valid until the next turn), or -errno if the
/// ring itself failed.
int cyc_reactor_turn(cyc_reactor *reactor, bool park, const cyc_event **events);

/// Submits the queued sends and file operations now instead of in the next turn, at the cost of one
/// more system call. It has no effect without io_uring, or on connections with TLS.
void cyc_reactor_submit(cyc_reactor *reactor);

/// Makes turns busy-poll instead of sleeping for this long, using a processor that is otherwise
/// idle.
void cyc_reactor_poll(cyc_reactor *reactor, uint64_t duration_ns);

/// Makes turns busy-poll before they sleep, whenever recent waits were brief.
void cyc_reactor_poll_adaptively(cyc_reactor *reactor);

// -------------------------------------------------------------------- listeners and connections

/// Timeouts of an open connection, in milliseconds; 0 means none. Exceeding one closes the
/// connection as timed out.
typedef struct cyc_deadlines {
  uint32_t idle_ms;    ///< without a byte in either direction
  uint32_t header_ms;  ///< from accept, or a message's first byte, until the message is consumed or
                       ///< its size is known; does not run while paused
  uint32_t stall_ms;   ///< with bytes queued, and none taken by the kernel
} cyc_deadlines;

/// Whether listeners share the address (SO_REUSEPORT).
typedef enum cyc_sharing {
  CYC_SHARING_NONE,
  CYC_SHARING_FIRST,   ///< fails if the address is in use; others may join later
  CYC_SHARING_JOINED,  ///< joins other listeners; the kernel balances connections across them
} cyc_sharing;

typedef struct cyc_listen_options {
  cyc_address address;
  cyc_deadlines deadlines;
  int backlog;
  cyc_sharing sharing;
  uint32_t frame_max;  ///< 0: stream connections; else framed, up to this size
  cyc_tls_use security;  ///< its `tls` is retained while the listener is open
  uint64_t user;
} cyc_listen_options;

/// Opens a listener. Sets *id, and *bound to its address with the actual port. 0 or -errno.
int cyc_listener_open(cyc_reactor *reactor, const cyc_listen_options *options, uint64_t *id,
                      cyc_address *bound);

/// Stops accepting. Accepted connections stay open, except those still in the TLS handshake.
/// LISTENER_CLOSED follows.
void cyc_listener_close(cyc_reactor *reactor, uint64_t id);

typedef struct cyc_connect_options {
  cyc_address address;
  cyc_deadlines deadlines;
  uint64_t timeout_ns;
  uint32_t frame_max;
  cyc_tls_use security;  ///< read only during the call
  uint64_t user;
} cyc_connect_options;

/// Starts to connect. CONNECTED or CLOSED follows. 0 when no connection slot is left.
uint64_t cyc_connection_connect(cyc_reactor *reactor, const cyc_connect_options *options);

/// Whether the id names a connection that takes input and output.
bool cyc_connection_is_open(const cyc_reactor *reactor, uint64_t id);

/// Why a connection is closing, and the underlying error number; LOCAL if it no longer exists.
cyc_close_reason cyc_connection_reason(const cyc_reactor *reactor, uint64_t id, int *error);

/// Whether the peer has finished sending or disconnected, even if earlier input is still
/// undelivered. Makes a system call.
bool cyc_connection_has_ended(const cyc_reactor *reactor, uint64_t id);

/// Keeps a stream connection open after its peer has reset it. The input that has arrived is then
/// delivered up to INPUT_ENDED, and output is discarded.
void cyc_connection_outlive_reset(cyc_reactor *reactor, uint64_t id, bool outlives);

/// Whether it has outlived a reset.
bool cyc_connection_is_reset(const cyc_reactor *reactor, uint64_t id);

/// Whether the connection has a backlog, which the peer's machine has acknowledged part of within
/// the last `within_ms`. That tells a slow link from a dead one.
bool cyc_connection_is_transferring(const cyc_reactor *reactor, uint64_t id, uint32_t within_ms);

/// The bytes that have arrived and are not delivered yet, such as the beginning of a frame.
uint32_t cyc_connection_buffered(const cyc_reactor *reactor, uint64_t id);

/// Overrides the option `keepalive_s` for one connection.
void cyc_connection_set_keepalive(const cyc_reactor *reactor, uint64_t id, uint32_t idle_s);

/// Whether the peer of an open connection has proved that it has one of the secrets.
bool cyc_connection_has_shown_secret(const cyc_reactor *reactor, uint64_t id);

/// The peer's address; false when the connection is gone.
bool cyc_connection_peer(const cyc_reactor *reactor, uint64_t id, cyc_address *out);

/// Closes at once or, with `flush`, after the send queue is sent and the peer's EOF arrives (at
/// most `flush_ns`). CLOSED follows in a later turn. The first reason given wins.
void cyc_connection_close(cyc_reactor *reactor, uint64_t id, bool flush, cyc_close_reason reason);

/// Half-closes once the send queue is sent, and keeps receiving. Later output is dropped. When the
/// peer's EOF is also acknowledged, the connection closes with END_OF_INPUT.
void cyc_connection_finish_output(cyc_reactor *reactor, uint64_t id);

/// Closes everything and stops accepting; the events still come through turns.
void cyc_reactor_close_all(cyc_reactor *reactor, bool flush);

/// Acknowledges an INPUT_ENDED event. Returns false if the connection was closed or paused since;
/// after a resume the event comes again, following the undelivered input.
bool cyc_connection_settle_end(cyc_reactor *reactor, uint64_t id);

/// Stops READABLE and FRAMES until resumed, for backpressure. Arriving input is buffered.
void cyc_connection_pause(cyc_reactor *reactor, uint64_t id);

/// Undoes a pause. Unconsumed input is offered again in the next turn.
void cyc_connection_resume(cyc_reactor *reactor, uint64_t id);

// -------------------------------------------------------------------------------------- input

/// Begins reading a READABLE event: returns contiguous bytes from the first unconsumed one, or NULL
/// if the connection is closed, paused or has fewer than `needs` bytes. Unless NULL is returned,
/// call stream_end before handling another event.
const uint8_t *cyc_stream_begin(cyc_reactor *reactor, const cyc_event *event, uint32_t *length);

/// Ends the read and drops `consumed` bytes. Input is next offered when `needs` unconsumed bytes
/// are buffered (0: on any new input). A `needs` above the input limit closes the connection.
void cyc_stream_end(cyc_reactor *reactor, const cyc_event *event, uint32_t consumed,
                    uint32_t needs);

/// Between begin and end: a zero-copy slice of the offered bytes that stays valid after end.
cyc_slice cyc_stream_share(cyc_reactor *reactor, uint32_t offset, uint32_t length);

/// Like cyc_stream_share, for arbitrary bytes. The slice has no block if the bytes are not part of
/// the offered input, or are too few for the memory that they would pin.
cyc_slice cyc_stream_keep(cyc_reactor *reactor, const void *bytes, uint32_t length);

/// The next whole frame of a framed connection, with one reference for the caller. False when there
/// is none (incomplete, paused, closed, or a bad size, which closes the connection).
bool cyc_frames_next(cyc_reactor *reactor, uint64_t id, cyc_slice *frame);

/// Whether more input was received after the frames that were taken.
bool cyc_frames_follow(const cyc_reactor *reactor, uint64_t id);

// ------------------------------------------------------------------------------- sealed frames

enum { CYC_SEALED_HEADER = 16, CYC_SEALED_VERSION = 1 };

typedef enum cyc_sealed_fault {
  CYC_SEALED_WHOLE = 0,
  CYC_SEALED_SIZE,             ///< shorter than a header, or the size field does not match
  CYC_SEALED_VERSION_UNKNOWN,  ///< not CYC_SEALED_VERSION
  CYC_SEALED_DAMAGED,          ///< checksum mismatch
} cyc_sealed_fault;

/// Writes the 16-byte header for a payload.
void cyc_sealed_write(uint8_t *to, uint16_t kind, const uint8_t *payload, size_t length);

/// Verifies a complete frame and sets *kind if it is valid. The payload is at CYC_SEALED_HEADER.
cyc_sealed_fault cyc_sealed_check(const uint8_t *frame, size_t size, uint16_t *kind);

// ------------------------------------------------------------------------------------- output

/// Queues a slice and consumes its reference, even if the connection is gone.
void cyc_send_slice(cyc_reactor *reactor, uint64_t id, cyc_slice slice);

/// Queues a copy, made in the connection's tail block.
void cyc_send_copy(cyc_reactor *reactor, uint64_t id, const void *bytes, size_t length);

/// Reserves `length` contiguous bytes at the end of the queue. NULL if the connection is gone or
/// allocation fails (which closes it). cyc_send_commit queues the first `used` bytes; nothing else
/// may be queued on the connection in between.
uint8_t *cyc_send_reserve(cyc_reactor *reactor, uint64_t id, size_t length);
void cyc_send_commit(cyc_reactor *reactor, uint64_t id, size_t used);

/// Requests one DRAINED event for when the queue becomes empty. It must not be empty now.
void cyc_send_await_empty(cyc_reactor *reactor, uint64_t id);

/// Bytes queued and not yet taken by the kernel.
uint64_t cyc_send_queued(const cyc_reactor *reactor, uint64_t id);

// -------------------------------------------------------------------------------------- files

/// Writes slices in order at `offset` as one vectored write, with RWF_DSYNC if `durable`. Short
/// writes are continued. Consumes the slices' references. FILE follows.
int cyc_file_write(cyc_reactor *reactor, int fd, const cyc_slice *slices, uint32_t count,
                   int64_t offset, bool durable, uint64_t user);

/// Reads `length` bytes, or fewer at EOF. FILE follows. On success its block holds the bytes from
/// offset 0, and the caller owns one reference to it.
int cyc_file_read(cyc_reactor *reactor, int fd, uint32_t length, int64_t offset, uint64_t user);

/// fdatasync. FILE follows.
int cyc_file_sync(cyc_reactor *reactor, int fd, uint64_t user);

/// fallocate, without changing the file's size. It blocks, and returns 0 or an errno.
int cyc_file_allocate(int fd, int64_t offset, int64_t length);

// ------------------------------------------------------------------------------------- timers

/// Schedules a TIMER event at a monotonic time. Timers fire in deadline order, with ties in
/// scheduling order. Returns 0 if out of memory.
uint64_t cyc_timer_add(cyc_reactor *reactor, uint64_t deadline_ns, uint64_t user);

/// Cancels a timer, even one whose event is emitted but not yet acknowledged. Returns false if it
/// was already acknowledged or cancelled, or never existed.
bool cyc_timer_cancel(cyc_reactor *reactor, uint64_t id);

/// Acknowledges a TIMER event. False if the timer was cancelled after the event was emitted.
bool cyc_timer_settle(cyc_reactor *reactor, uint64_t id);

/// Names the calling thread, for debuggers and perf; cut to 15 bytes.
void cyc_thread_name(const char *name);

/// Puts the calling thread under SCHED_BATCH: on waking it does not preempt the running thread, and
/// so finds more work per turn. This changes nothing while a processor is idle.
void cyc_thread_gather(void);

/// Asks for memory to be cached. The address need not be valid.
static inline void cyc_prefetch(uintptr_t address, size_t size) {
  for (size_t at = 0; at < size; at += 64) __builtin_prefetch((const void *)(address + at), 1);
}
