// The io_uring driver.
//
// One ring with a single issuer. Completions run only on enter (DEFER_TASKRUN), so nothing
// interrupts the reactor and a batch costs one system call. Multishot accept and receive stay
// armed, and received bytes land in the blocks of one provided-buffer ring:
//
//   lent_ring   [ id | id | id | ... ]   one block per entry; the size is a power of two
//   blocks[id]  the block: provided to the kernel, or delivered with a completion, or NULL if
//               unallocated (the caller kept it and the pool has not replaced it)
//   reclaimed   ids to provide again
//
//   user_data   cyc_tag                                  a file operation: its address | kind FILE
//
// Invariants
//   - a slot is not reused while it has an operation in flight, so a completion always finds the
//     right connection. The generation is only asserted.
//   - state changes only on the operation's own completion. The result of cancelling it (0, ENOENT
//     or EALREADY, depending on the kernel) is ignored.
//
// A busy turn takes one enter, which submits the previous turn's replies and reaps new completions.
// Sleeping takes a second one, because sends complete inline and make the first return. Rejected:
// waiting for sends + 1 completions. A short send must be continued at once, so that wait needs a
// timeout, which costs more than an enter. Without one the gain was 1 % at 50 connections.
//
// The kernel plugs the block queue while it processes a submission batch, so a log write is issued
// after all sends of its batch: 235 us late with 50 sends. Rejected alternatives:
//   - a separate enter for the write. The log was free sooner and batched fewer commands: up to 5 %
//     less throughput with three replicas and 64 clients on two processors.
//   - a blocking log write. It wakes no worker, and commands accumulate meanwhile: 8 to 10 % more
//     throughput. But a stalled disk would stall every connection.
//   - a separate ring for peers and files, so that clients do not wake a reactor waiting on those;
//     or kernel batching of completions for up to 200 us during a log write (Linux 6.12). Each
//     halved the context switches, with no clear gain.
//
// An enter has no timeout: starting and stopping a kernel timer each time cost 5 % of the CPU time
// with a single connection. Instead one timeout operation, the alarm, stays in the ring. It is only
// ever moved earlier; firing too early costs an empty turn.
//
// A multishot receive can miss a reset, because it checks the socket once per wake-up. If its first
// attempt finds nothing, and both data and a reset are there when it arms its poll, it reports only
// the data. (On Linux 6.18: 3 to 6 of 100,000 connections that connect, send a byte and reset; all
// of them with IORING_RECVSEND_POLL_FIRST, which is therefore not used.) So connections that
// received data are audited AUDIT_NS later with a batched poll(2). If the peer has disconnected,
// the receive is cancelled and then re-armed. The audit costs an idle reactor nothing, and a busy
// one about 100 ns per active connection every AUDIT_NS.

#include "uring.h"

#include <poll.h>

enum {
  AUDIT_BATCH = 256,
  DRAIN_ROUNDS = 16,  // maximum extra enters per wait, to reap deferred completions
  KERNEL_BATCH = 20,  // deferred completions delivered per enter, since Linux 6.13
};

enum kind {
  ACCEPT = 1,
  CANCEL_ACCEPT,
  CONNECT,
  RECEIVE,
  CANCEL,
  SEND,
  WAKE,
  ALARM,
  ALARM_MOVED,
  FILE_DONE,
};

static const uint64_t AUDIT_NS = 50 * 1000000;

// ------------------------------------------------------------------------------------- starting

static struct io_uring_sqe *next_entry(cyc_uring *d) {
  struct io_uring_sqe *entry = io_uring_get_sqe(&d->ring);
  if (entry) return entry;
  io_uring_submit(&d->ring);
  return io_uring_get_sqe(&d->ring);
}

static bool start_accept(cyc_reactor *r, cyc_listener *l) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_multishot_accept(entry, l->fd, NULL, NULL, SOCK_CLOEXEC);
  entry->user_data = cyc_tag(ACCEPT, l->index, l->generation);
  l->accepting = true;
  r->statistics.operations++;
  return true;
}

static bool cancel_accept(cyc_reactor *r, cyc_listener *l) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_cancel64(entry, cyc_tag(ACCEPT, l->index, l->generation), 0);
  entry->user_data = cyc_tag(CANCEL_ACCEPT, l->index, l->generation);
  r->statistics.operations++;
  return true;
}

static bool start_connect(cyc_reactor *r, cyc_connection *c) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_connect(entry, c->fd, (struct sockaddr *)c->peer, cyc_address_size(c->peer));
  entry->user_data = cyc_tag(CONNECT, c->index, c->generation);
  c->connecting = true;
  cyc_count_start(r, c);
  return true;
}

static bool cancel(cyc_reactor *r, cyc_connection *c, enum kind kind) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_cancel64(entry, cyc_tag(kind, c->index, c->generation), 0);
  entry->user_data = cyc_tag(CANCEL, c->index, c->generation);
  cyc_count_start(r, c);
  return true;
}

static bool cancel_connect(cyc_reactor *r, cyc_connection *c) { return cancel(r, c, CONNECT); }
static bool cancel_receive(cyc_reactor *r, cyc_connection *c) { return cancel(r, c, RECEIVE); }

static bool start_receive_stream(cyc_reactor *r, cyc_connection *c) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_recv_multishot(entry, c->fd, NULL, 0, 0);
  entry->flags |= IOSQE_BUFFER_SELECT;
  entry->buf_group = CYC_URING_LENT_GROUP;
  entry->user_data = cyc_tag(RECEIVE, c->index, c->generation);
  c->receiving = true;
  cyc_count_start(r, c);
  return true;
}

static bool start_receive_in_place(cyc_reactor *r, cyc_connection *c) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  struct iovec room = cyc_input_room(c);
  io_uring_prep_recv(entry, c->fd, room.iov_base, room.iov_len, 0);
  entry->user_data = cyc_tag(RECEIVE, c->index, c->generation);
  c->receiving = true;
  cyc_count_start(r, c);
  return true;
}

static bool start_await_input(cyc_reactor *r, cyc_connection *c) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_poll_add(entry, c->fd, POLLIN);
  entry->user_data = cyc_tag(RECEIVE, c->index, c->generation);
  c->receiving = true;
  cyc_count_start(r, c);
  return true;
}

static cyc_gather *take_gather(cyc_reactor *r) {
  cyc_gather *gather = r->free_gathers;
  if (!gather) return malloc(sizeof *gather);
  r->free_gathers = gather->next;
  return gather;
}

// A single slice uses send, which needs no msghdr kept alive during the operation. If no msghdr can
// be allocated, only the first slice is sent.
static bool start_send(cyc_reactor *r, cyc_connection *c) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  c->gather = cyc_send_is_split(c) ? take_gather(r) : NULL;
  if (c->gather) {
    uint32_t count = cyc_send_gather(c, c->gather->vectors);
    c->gather->header = (struct msghdr){.msg_iov = c->gather->vectors, .msg_iovlen = count};
    io_uring_prep_sendmsg(entry, c->fd, &c->gather->header, MSG_NOSIGNAL);
  } else {
    struct iovec first = cyc_send_first(c);
    io_uring_prep_send(entry, c->fd, first.iov_base, first.iov_len, MSG_NOSIGNAL);
  }
  entry->user_data = cyc_tag(SEND, c->index, c->generation);
  c->sending = true;
  cyc_count_start(r, c);
  return true;
}

static void tag_file(struct io_uring_sqe *entry, cyc_file_operation *operation) {
  uint64_t address = (uint64_t)(uintptr_t)operation;
  assert(address >> 56 == 0);
  entry->user_data = (uint64_t)FILE_DONE << 56 | address;
}

static bool start_transfer(cyc_reactor *r, cyc_file_operation *operation) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  uint64_t offset = (uint64_t)operation->offset + operation->done;
  if (operation->kind == CYC_FILE_READ) {
    io_uring_prep_readv(entry, operation->fd, operation->vectors, 1, offset);
  } else {
    io_uring_prep_writev2(entry, operation->fd, operation->vectors, operation->vector_count, offset,
                          operation->durable ? RWF_DSYNC : 0);
  }
  tag_file(entry, operation);
  r->statistics.operations++;
  return true;
}

static bool start_sync(cyc_reactor *r, cyc_file_operation *operation) {
  struct io_uring_sqe *entry = next_entry(cyc_uring_of(r));
  if (!entry) return false;
  io_uring_prep_fsync(entry, operation->fd, IORING_FSYNC_DATASYNC);
  tag_file(entry, operation);
  r->statistics.operations++;
  return true;
}

// ------------------------------------------------------------------------------------- auditing

// Adds the connection to the audit list, unless out of memory.
static void note_receive(cyc_reactor *r, cyc_connection *c) {
  cyc_uring *d = cyc_uring_of(r);
  if (c->audited) return;
  if (d->audit_count == d->audit_capacity) {
    uint32_t capacity = d->audit_capacity ? 2 * d->audit_capacity : 64;
    uint32_t *audited = realloc(d->audited, capacity * sizeof *audited);
    if (!audited) return;
    d->audited = audited;
    d->audit_capacity = capacity;
  }
  if (d->audit_count == 0) d->audit_at = r->now + AUDIT_NS;
  c->audited = true;
  d->audited[d->audit_count++] = c->index;
}

// Audits up to AUDIT_BATCH connections, newest first. Only a disconnect restarts a receive; pending
// input does not. Returns false if a cancellation could not be queued.
static bool audit_batch(cyc_reactor *r) {
  cyc_uring *d = cyc_uring_of(r);
  struct pollfd waiting[AUDIT_BATCH];
  cyc_connection *connections[AUDIT_BATCH];
  uint32_t count = 0;
  while (d->audit_count > 0 && count < AUDIT_BATCH) {
    cyc_connection *c = &r->connections[d->audited[--d->audit_count]];
    if (c->state == CYC_FREE || !c->audited) continue;
    c->audited = false;
    if (!c->receiving || c->receive_cancelled) continue;
    waiting[count] = (struct pollfd){.fd = c->fd, .events = POLLRDHUP};
    connections[count++] = c;
  }
  if (count == 0 || poll(waiting, count, 0) <= 0) return true;
  bool is_done = true;
  for (uint32_t i = 0; i < count; i++) {
    if (waiting[i].revents == 0) continue;
    if (cancel_receive(r, connections[i])) {
      connections[i]->receive_cancelled = true;
      r->statistics.missed_ends++;
    } else {
      note_receive(r, connections[i]);
      is_done = false;
    }
  }
  return is_done;
}

// Audits the whole list, so that even under load this runs once per AUDIT_NS, not every turn.
static void audit(cyc_reactor *r) {
  cyc_uring *d = cyc_uring_of(r);
  while (d->audit_count > 0) {
    if (audit_batch(r)) continue;
    d->audit_at = r->now + AUDIT_NS;
    return;
  }
}

// ------------------------------------------------------------------------------------ completing

static void arm_waker(cyc_reactor *r) {
  cyc_uring *d = cyc_uring_of(r);
  struct io_uring_sqe *entry = next_entry(d);
  if (!entry) return;
  io_uring_prep_read(entry, r->waker, &d->wake_count, sizeof d->wake_count, 0);
  entry->user_data = cyc_tag(WAKE, 0, 0);
  d->waker_armed = true;
  r->statistics.operations++;
}

static cyc_block *filled_block(cyc_uring *d, uint32_t flags) {
  if (!(flags & IORING_CQE_F_BUFFER)) return NULL;
  uint32_t id = flags >> IORING_CQE_BUFFER_SHIFT;
  assert(id < d->block_count && d->blocks[id] && d->lent > 0);
  d->lent--;
  return d->blocks[id];
}

static void complete_connection(cyc_reactor *r, enum kind kind, const struct io_uring_cqe *done) {
  cyc_connection *c = &r->connections[(uint32_t)done->user_data];
  bool more = done->flags & IORING_CQE_F_MORE;
  assert(c->state != CYC_FREE && c->operations > 0);
  assert(cyc_tag_is_of(done->user_data, c->generation));
  if (!more) cyc_count_end(r, c);
  switch (kind) {
    case CONNECT:
      cyc_connection_on_connect(r, c, done->res);
      break;
    case RECEIVE:
      if (more && done->res > 0) note_receive(r, c);
      if (c->frame_max) {
        cyc_frames_on_receive(r, c, done->res);
      } else {
        cyc_stream_on_receive(r, c, done->res, filled_block(cyc_uring_of(r), done->flags), more);
      }
      break;
    case SEND:
      cyc_send_on_done(r, c, done->res);
      break;
    default:
      cyc_connection_on_cancel(r, c);
  }
}

static void complete(cyc_reactor *r, const struct io_uring_cqe *done) {
  enum kind kind = (enum kind)(done->user_data >> 56);
  bool more = done->flags & IORING_CQE_F_MORE;
  if (kind == ALARM || kind == ALARM_MOVED) {
    if (kind == ALARM) cyc_uring_of(r)->alarm_at = 0;
    return;
  }
  if (kind != ACCEPT && kind != CANCEL_ACCEPT && kind != WAKE && kind != FILE_DONE) {
    complete_connection(r, kind, done);
    return;
  }
  if (!more) r->statistics.operations--;
  if (kind == FILE_DONE) {
    uint64_t address = done->user_data & (UINT64_MAX >> 8);
    cyc_file_on_done(r, (cyc_file_operation *)(uintptr_t)address, done->res);
  } else if (kind == WAKE) {
    cyc_uring_of(r)->waker_armed = false;
    r->statistics.wakes++;
    cyc_emit(r, CYC_EVENT_WAKE);
  } else {
    cyc_listener *l = &r->listeners[(uint32_t)done->user_data];
    if (kind == ACCEPT) {
      cyc_listener_on_accept(r, l, done->res, more);
    } else {
      cyc_listener_on_cancel(r, l);
    }
  }
}

static unsigned reap(cyc_reactor *r) {
  struct io_uring *ring = &cyc_uring_of(r)->ring;
  struct io_uring_cqe *entry;
  unsigned head, count = 0;
  io_uring_for_each_cqe(ring, head, entry) {
    struct io_uring_cqe done = *entry;
    complete(r, &done);
    count++;
  }
  io_uring_cq_advance(ring, count);
  return count;
}

// -------------------------------------------------------------------------------------- waiting

// Whether the kernel has completions that did not fit into the last enter's batch. Newer
// completions wait for the next turn.
static bool holds_back(const struct io_uring *ring, unsigned handed_over) {
  if (handed_over < KERNEL_BATCH) return false;
  unsigned flags = __atomic_load_n(ring->sq.kflags, __ATOMIC_RELAXED);
  return flags & (IORING_SQ_TASKRUN | IORING_SQ_CQ_OVERFLOW);
}

// Sets the alarm to fire no later than `at`; false if the submission queue is full. The alarm holds
// no resources and dies with the ring, so it is not counted as an operation. It uses the reactor's
// clock, which runs during suspend. The timeout is relative, because the kernel reads an absolute
// one by the host's clock, which differs from ours in a time namespace.
static bool set_alarm(cyc_reactor *r, uint64_t at) {
  cyc_uring *d = cyc_uring_of(r);
  if (d->alarm_at > 0 && d->alarm_at <= at) return true;
  struct io_uring_sqe *entry = next_entry(d);
  if (!entry) return false;
  uint64_t now = cyc_reactor_clock(r), left = at > now ? at - now : 0;
  d->alarm_time = (struct __kernel_timespec){.tv_sec = (long long)(left / 1000000000),
                                             .tv_nsec = (long long)(left % 1000000000)};
  uint64_t alarm = cyc_tag(ALARM, 0, 0);
  if (d->alarm_at == 0) {
    io_uring_prep_timeout(entry, &d->alarm_time, 0, IORING_TIMEOUT_BOOTTIME);
    entry->user_data = alarm;
  } else {
    // An update keeps the clock. It fails if the alarm is firing, but that ends the sleep too.
    io_uring_prep_timeout_update(entry, &d->alarm_time, alarm, 0);
    entry->user_data = cyc_tag(ALARM_MOVED, 0, 0);
  }
  d->alarm_at = at;
  return true;
}

static int enter(cyc_reactor *r, uint64_t timeout_ns) {
  cyc_uring *d = cyc_uring_of(r);
  r->statistics.enters++;
  bool may_sleep = timeout_ns > 0 && set_alarm(r, r->now + timeout_ns);
  if (!may_sleep) return io_uring_submit_and_get_events(&d->ring);
  return io_uring_submit_and_wait(&d->ring, 1);
}

static int wait_for(cyc_reactor *r, uint64_t timeout_ns) {
  cyc_uring *d = cyc_uring_of(r);
  if (!d->waker_armed && !r->shut) arm_waker(r);
  if (d->audit_count > 0 && timeout_ns > 0) {
    uint64_t left = d->audit_at > r->now ? d->audit_at - r->now : 1;
    if (left < timeout_ns) timeout_ns = left;
  }
  int result = enter(r, timeout_ns);
  cyc_read_clock(r);
  uint64_t sends = r->statistics.sends;
  unsigned count = reap(r);
  count -= (unsigned)(r->statistics.sends - sends);
  for (int round = 0; round < DRAIN_ROUNDS && holds_back(&d->ring, count); round++) {
    io_uring_get_events(&d->ring);
    r->statistics.enters++;
    count = reap(r);
  }
  if (d->audit_count > 0 && r->now >= d->audit_at) audit(r);
  // These errors are transient: unsubmitted entries stay queued for the next enter.
  bool passes = result >= 0 || result == -EINTR || result == -EAGAIN || result == -EBUSY ||
                result == -ENOMEM;
  return passes ? 0 : result;
}

// Entries that the kernel does not take now stay queued for the next enter.
static void submit(cyc_reactor *r) {
  r->statistics.enters++;
  io_uring_submit(&cyc_uring_of(r)->ring);
}

const cyc_driver_calls cyc_uring_calls = {
    .enable = cyc_uring_enable,
    .destroy = cyc_uring_destroy,
    .wait = wait_for,
    .submit = submit,
    .accept = start_accept,
    .cancel_accept = cancel_accept,
    .connect = start_connect,
    .cancel_connect = cancel_connect,
    .receive_stream = start_receive_stream,
    .receive_in_place = start_receive_in_place,
    .await_input = start_await_input,
    .cancel_receive = cancel_receive,
    .send = start_send,
    .transfer = start_transfer,
    .sync = start_sync,
    .reclaim = cyc_uring_reclaim,
    .lend = cyc_uring_lend,
};
