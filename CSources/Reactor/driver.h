#pragma once

// The reactor's interface to the kernel, implemented by uring.c and epoll.c, and for simulations by
// World/driver.c.
//
//   connection.c  stream.c  frames.c  send.c  files.c  listener.c  timers.c    what, and when
//   ---------------------------------------------------------------------------------------
//   cyc_driver_calls                                                            this table
//   ---------------------------------------------------------------------------------------
//   uring.c: submit, complete                epoll.c: readiness, then the call itself
//                                            workers.c: file operations on threads
//
// Connection state lives above the table: a driver sees operations, not connection lifecycles.
//
// A call that starts an operation returns false, with no effect, if the submission queue is full;
// the caller retries next turn. Completions are delivered during `wait` through the cyc_*_on_*
// functions of internal.h, exactly one terminal completion per operation. The driver increments the
// connection's and the reactor's operation counts at the start, and decrements them just before the
// terminal completion. A cancellation may or may not count as an operation.

#include "internal.h"

/// The longest wait, small enough for every clock. An idle reactor wakes this often.
static const uint64_t CYC_WAIT_MAX_NS = 3600ull * 1000000000;

typedef struct cyc_driver_calls {
  /// Called once, on the owning thread, before any other call. 0 or -errno.
  int (*enable)(cyc_reactor *r);
  /// No operation may be in flight.
  void (*destroy)(cyc_reactor *r);
  /// Submits pending operations, waits up to `timeout_ns` for a completion, reads the clock and
  /// handles all completions. 0, or -errno if the driver itself failed.
  int (*wait)(cyc_reactor *r, uint64_t timeout_ns);
  /// Submits pending operations without handling completions. NULL if only `wait` submits.
  void (*submit)(cyc_reactor *r);

  bool (*accept)(cyc_reactor *r, cyc_listener *l);
  bool (*cancel_accept)(cyc_reactor *r, cyc_listener *l);
  bool (*connect)(cyc_reactor *r, cyc_connection *c);
  bool (*cancel_connect)(cyc_reactor *r, cyc_connection *c);
  /// Multishot receive into provided buffers, until cancelled or failed.
  bool (*receive_stream)(cyc_reactor *r, cyc_connection *c);
  /// One-shot receive into the free space after input_end.
  bool (*receive_in_place)(cyc_reactor *r, cyc_connection *c);
  /// Polls for input or EOF without receiving; completes with a positive result.
  bool (*await_input)(cyc_reactor *r, cyc_connection *c);
  bool (*cancel_receive)(cyc_reactor *r, cyc_connection *c);
  bool (*send)(cyc_reactor *r, cyc_connection *c);
  /// Reads or writes the operation's iovecs.
  bool (*transfer)(cyc_reactor *r, cyc_file_operation *operation);
  bool (*sync)(cyc_reactor *r, cyc_file_operation *operation);

  /// Provided buffers are filled for stream connections and delivered with a completion. `reclaim`
  /// takes one back. `lend` provides reclaimed buffers to the kernel and returns the number
  /// available.
  void (*reclaim)(cyc_reactor *r, cyc_block *block);
  uint32_t (*lend)(cyc_reactor *r);
} cyc_driver_calls;

typedef struct cyc_send_state {
  uint64_t unacknowledged;  ///< bytes in the socket's send buffer
  uint32_t silent_ms;       ///< since the last acknowledgement; UINT32_MAX if unknown
} cyc_send_state;

/// Opening, binding and closing sockets. sockets.c implements this for the kernel.
typedef struct cyc_socket_calls {
  /// Opens a client socket. Returns its descriptor or -errno.
  int (*open)(cyc_reactor *r, const cyc_address *address);
  /// Opens a listening socket and sets *bound. Returns its descriptor or -errno.
  int (*listen)(cyc_reactor *r, const cyc_listen_options *options, cyc_address *bound);
  /// Refuses new connections and frees the port or path for another listener.
  void (*stop_listening)(cyc_reactor *r, int fd);
  /// Closes the descriptor. No accept may be in flight.
  void (*close_listening)(cyc_reactor *r, int fd);
  bool (*is_connected_to_itself)(const cyc_reactor *r, int fd);
  bool (*peer)(const cyc_reactor *r, int fd, cyc_address *out);
  bool (*has_ended)(const cyc_reactor *r, int fd);
  cyc_send_state (*send_state)(const cyc_reactor *r, int fd);
  /// NULL if keepalive is unsupported.
  void (*set_keepalive)(int fd, uint32_t idle_s);
  /// As shutdown(2).
  void (*shut_down)(cyc_reactor *r, int fd, int how);
  void (*close)(cyc_reactor *r, int fd);
} cyc_socket_calls;

extern const cyc_socket_calls cyc_kernel_sockets;

/// The first member of every driver struct.
struct cyc_driver {
  const cyc_driver_calls *calls;
};

/// NULL with *error set when the kernel refuses. *flags: the set-up flags that it accepted.
cyc_driver *cyc_uring_create(const cyc_reactor_options *options, uint32_t *flags, int *error);
cyc_driver *cyc_epoll_create(const cyc_reactor_options *options, int *error);

/// The simulation driver, World/driver.c. It has its own sockets and clocks.
cyc_driver *cyc_simulated_create(cyc_reactor *r, int *error);
uint64_t cyc_world_clock(const cyc_world *world, uint32_t host);
uint64_t cyc_world_wall_clock(const cyc_world *world, uint32_t host);

/// User data of a completion or readiness event: kind:8 | generation:24 | index:32.
static inline uint64_t cyc_tag(uint32_t kind, uint32_t index, uint32_t generation) {
  return (uint64_t)kind << 56 | (uint64_t)(generation & 0xffffff) << 32 | index;
}

static inline bool cyc_tag_is_of(uint64_t tag, uint32_t generation) {
  return (tag >> 32 & 0xffffff) == (generation & 0xffffff);
}

static inline void cyc_count_start(cyc_reactor *r, cyc_connection *c) {
  c->operations++;
  r->statistics.operations++;
}

static inline void cyc_count_end(cyc_reactor *r, cyc_connection *c) {
  assert(c->operations > 0 && r->statistics.operations > 0);
  c->operations--;
  r->statistics.operations--;
}
