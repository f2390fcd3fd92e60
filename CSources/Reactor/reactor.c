// The reactor's lifecycle and event loop.
//
//   turn:  serve    start pending operations of dirty connections, listeners and files
//          wait     one enter submits them and, if the caller may park, sleeps until a
//                   completion or the earliest deadline
//          emit     completions and expired timers become events, in arrival order
//
// Internal completions (a finished send, a cancelled receive) emit no event. A parking turn serves
// and waits again until it has an event to return.
//
// In a virtual machine a wake-up costs the waker about 5 us and the woken thread up to 70 us, so a
// caller that expects an event soon may busy-poll instead. The loop yields between polls, because
// the thread it waits for may need this processor. Without the yield, three replicas on two
// processors had a seventh less throughput than with sleeping.

#include "driver.h"

#include <sched.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <time.h>

static uint64_t read_clock(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

// CLOCK_BOOTTIME counts suspended time, so leases and timeouts expire across a suspend.
uint64_t cyc_reactor_clock(const cyc_reactor *r) {
  const cyc_reactor_options *o = &r->options;
  return o->world ? cyc_world_clock(o->world, o->host) : read_clock(CLOCK_BOOTTIME);
}

void cyc_read_clock(cyc_reactor *r) { r->now = cyc_reactor_clock(r); }

// ---------------------------------------------------------------------------------- lifecycle

// LeakSanitizer does not scan mapped memory, so it would report the send queues of a reactor that
// still runs at exit. These are null unless it is linked in.
__attribute__((weak)) void __lsan_register_root_region(const void *start, size_t size);
__attribute__((weak)) void __lsan_unregister_root_region(const void *start, size_t size);

static bool map_connections(cyc_reactor *r) {
  r->connection_slots = r->options.connections_max + CYC_CONNECT_RESERVE;
  size_t size = (size_t)r->connection_slots * sizeof(cyc_connection);
  // Mapped, not allocated: untouched slots cost nothing, and slots never move.
  void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (memory == MAP_FAILED) return false;
  if (__lsan_register_root_region) __lsan_register_root_region(memory, size);
  r->connections = memory;
  return true;
}

static void unmap_connections(cyc_reactor *r) {
  size_t size = (size_t)r->connection_slots * sizeof(cyc_connection);
  if (__lsan_unregister_root_region) __lsan_unregister_root_region(r->connections, size);
  munmap(r->connections, size);
}

// Whether to fall back to epoll after this io_uring error. Running out of descriptors or buffers
// would affect epoll too.
static bool may_step_down(const cyc_reactor *r, int error) {
  if (r->options.io != CYC_IO_AUTO || r->options.world) return false;
  return error != EMFILE && error != ENFILE && error != ENOBUFS;
}

static void use_epoll(cyc_reactor *r, int refusal, int *error) {
  r->driver = cyc_epoll_create(&r->options, error);
  r->backend = (cyc_backend){.io = CYC_IO_EPOLL, .refusal = refusal};
}

static void make_driver(cyc_reactor *r, int *error) {
  if (r->options.world) {
    r->driver = cyc_simulated_create(r, error);
    r->backend.io = CYC_IO_SIMULATED;
    return;
  }
  if (r->options.io == CYC_IO_EPOLL) {
    use_epoll(r, 0, error);
    return;
  }
  r->driver = cyc_uring_create(&r->options, &r->backend.flags, error);
  r->backend.io = CYC_IO_URING;
  if (!r->driver && may_step_down(r, *error)) use_epoll(r, *error, error);
}

cyc_reactor *cyc_reactor_create(const cyc_reactor_options *options, cyc_pool *pool, int *error) {
  cyc_reactor *r = calloc(1, sizeof *r);
  if (!r) {
    *error = ENOMEM;
    return NULL;
  }
  r->options = *options;
  r->pool = pool;
  r->sockets = &cyc_kernel_sockets;
  cyc_read_clock(r);
  *error = 0;
  r->waker = eventfd(0, EFD_CLOEXEC);
  if (r->waker < 0) {
    *error = errno;
  } else if (!map_connections(r)) {
    *error = ENOMEM;
  } else {
    make_driver(r, error);
  }
  if (r->driver) return r;
  cyc_reactor_destroy(r);
  return NULL;
}

int cyc_reactor_enable(cyc_reactor *r) {
  assert(!r->enabled && !r->shut);
  int result = r->driver->calls->enable(r);
  // A ring may prove unusable after creation. No operation has been started on it yet.
  if (result < 0 && r->backend.io == CYC_IO_URING && may_step_down(r, -result)) {
    r->driver->calls->destroy(r);
    int error = 0;
    use_epoll(r, -result, &error);
    result = r->driver ? r->driver->calls->enable(r) : -error;
  }
  r->enabled = result == 0;
  return result;
}

static void release_block(cyc_reactor *r, const cyc_event *event) {
  if (!event->block) return;
  if (event->kind == CYC_EVENT_FILE) {
    cyc_block_release(event->block);
  } else {
    r->driver->calls->reclaim(r, event->block);
  }
}

// Drains all in-flight operations and discards their events. Only the disk bounds the wait: a write
// must complete before its memory is freed.
static void settle(cyc_reactor *r) {
  cyc_files_discard(r);
  cyc_reactor_close_all(r, false);
  cyc_waker_wake(r->waker);
  while (r->statistics.operations > 0 || r->statistics.connections > 0) {
    const cyc_event *events;
    int count = cyc_reactor_turn(r, false, &events);
    if (count < 0) break;
    if (count == 0) r->driver->calls->wait(r, 1000000);
    for (uint32_t i = 0; i < r->event_count; i++) release_block(r, &r->events[i]);
  }
  r->event_count = 0;
}

void cyc_reactor_shut_down(cyc_reactor *r) {
  if (r->shut) return;
  r->shut = true;
  if (r->enabled) settle(r);
  for (uint32_t i = 0; i < r->connections_touched; i++) {
    cyc_connection *c = &r->connections[i];
    if (c->state != CYC_FREE && c->operations == 0) cyc_connection_release(r, c);
  }
  cyc_listeners_discard(r);
  cyc_files_discard(r);
  if (r->driver) r->driver->calls->destroy(r);
  r->driver = NULL;
  cyc_timers_free(&r->timers);
  r->statistics.timers = 0;
  while (r->free_gathers) {
    cyc_gather *gather = r->free_gathers;
    r->free_gathers = gather->next;
    free(gather);
  }
}

void cyc_reactor_destroy(cyc_reactor *r) {
  cyc_reactor_shut_down(r);
  if (r->waker >= 0) close(r->waker);
  if (r->connections) unmap_connections(r);
  cyc_send_free_spare(r);
  free(r->listeners);
  free(r->events);
  free(r->dirty);
  free(r);
}

// -------------------------------------------------------------------------------------- events

// The array never shrinks. The returned pointer is valid until the next emit.
cyc_event *cyc_emit(cyc_reactor *r, cyc_event_kind kind) {
  if (r->event_count == r->event_capacity) {
    uint32_t capacity = r->event_capacity ? 2 * r->event_capacity : 1024;
    cyc_event *events = realloc(r->events, capacity * sizeof *events);
    assert(events);
    r->events = events;
    r->event_capacity = capacity;
  }
  r->statistics.events++;
  cyc_event *event = &r->events[r->event_count++];
  *event = (cyc_event){.kind = (uint16_t)kind};
  return event;
}

void cyc_mark_dirty(cyc_reactor *r, cyc_connection *c) {
  if (c->dirty) return;
  if (r->dirty_count == r->dirty_capacity) {
    uint32_t capacity = r->dirty_capacity ? 2 * r->dirty_capacity : 1024;
    uint32_t *dirty = realloc(r->dirty, capacity * sizeof *dirty);
    assert(dirty);
    r->dirty = dirty;
    r->dirty_capacity = capacity;
  }
  c->dirty = true;
  r->dirty[r->dirty_count++] = c->index;
}

cyc_close_reason cyc_reason_of(int error) {
  switch (error) {
    case ECONNRESET:
    case EPIPE:
    case ECONNABORTED:
      return CYC_CLOSE_RESET;
    case ECONNREFUSED:
      return CYC_CLOSE_REFUSED;
    case ETIMEDOUT:
      return CYC_CLOSE_TIMED_OUT;
    default:
      return CYC_CLOSE_FAILED;
  }
}

// ---------------------------------------------------------------------------------------- turns

// Moves framed connections to the front of the dirty list and returns their count.
static uint32_t put_peers_first(cyc_reactor *r) {
  uint32_t peers = 0;
  for (uint32_t i = 0; i < r->dirty_count; i++) {
    uint32_t index = r->dirty[i];
    if (!r->connections[index].frame_max) continue;
    r->dirty[i] = r->dirty[peers];
    r->dirty[peers++] = index;
  }
  return peers;
}

// Serves up to `count` dirty connections; false if the submission queue is full. `dirty` is cleared
// first because serving may requeue the connection (on abort). One that cannot be served yet moves
// to the end of the list, without being duplicated.
static bool serve_connections(cyc_reactor *r, uint32_t count) {
  bool is_served = true;
  uint32_t done = 0;
  while (is_served && done < count && done < r->dirty_count) {
    cyc_connection *c = &r->connections[r->dirty[done++]];
    assert(c->dirty);
    c->dirty = false;
    is_served = cyc_connection_serve(r, c);
    if (!is_served) cyc_mark_dirty(r, c);
  }
  if (!is_served) r->statistics.queue_full++;
  if (done == 0) return true;
  r->dirty_count -= done;
  memmove(r->dirty, r->dirty + done, r->dirty_count * sizeof *r->dirty);
  return is_served;
}

// Starts all pending work. Returns false if the submission queue is full; the remaining work stays
// on its list.
//
// Peers go first: a whole batch of commands waits on a frame, but only one client on a reply. They
// also precede the disk: submitting a write to a virtual disk took up to 90 us, which delayed the
// follower's own write.
static bool serve(cyc_reactor *r) {
  bool is_served = cyc_starved_serve(r) && cyc_listeners_serve(r) &&
                   serve_connections(r, put_peers_first(r)) && cyc_files_serve(r) &&
                   serve_connections(r, UINT32_MAX);
  if (is_served) r->starved_lately = false;
  return is_served;
}

int cyc_reactor_turn(cyc_reactor *r, bool park, const cyc_event **events) {
  assert(r->enabled && !r->current.block);
  r->event_count = 0;
  r->statistics.turns++;
  bool adapts = park && r->polling.is_adaptive;
  uint64_t began = adapts ? cyc_reactor_clock(r) : 0;
  uint64_t polls_until = adapts ? cyc_polling_deadline(&r->polling, began) : 0;
  if (polls_until < r->polls_until) polls_until = r->polls_until;
  for (;;) {
    bool is_served = serve(r);
    // The longest-starved connections were re-armed, but may have nothing to receive. While buffers
    // remain, loop to re-arm the others before sleeping.
    bool is_armed = !r->starved_first || r->driver->calls->lend(r) == 0;
    bool may_wait = park && is_served && is_armed && r->event_count == 0;
    bool polls = may_wait && r->now < polls_until;
    uint64_t wait = may_wait && !polls ? cyc_timers_wait(r) : 0;
    int result = r->driver->calls->wait(r, wait < CYC_WAIT_MAX_NS ? wait : CYC_WAIT_MAX_NS);
    if (result < 0) return result;
    cyc_timers_expire(r);
    if (r->event_count > 0 || !park) break;
    if (!polls) continue;
    sched_yield();
    uint64_t now = cyc_reactor_clock(r);
    cyc_polling_note_yield(&r->polling, now - r->now, now);
  }
  if (adapts) cyc_polling_note_wait(&r->polling, r->now - began);
  *events = r->events;
  return (int)r->event_count;
}

// Connections stay dirty for their other pending work. TLS connections are skipped: encryption can
// abort a connection, which must not happen in the middle of a turn.
void cyc_reactor_submit(cyc_reactor *r) {
  if (!r->driver->calls->submit) return;
  for (uint32_t i = 0; i < r->dirty_count; i++) {
    cyc_connection *c = &r->connections[r->dirty[i]];
    if (c->state == CYC_OPEN && !CYC_IS_SECURED(c) && !cyc_send_serve(r, c)) break;
  }
  cyc_files_serve(r);
  r->driver->calls->submit(r);
}

// No polling in a simulation: its time advances only while all reactors sleep.
void cyc_reactor_poll(cyc_reactor *r, uint64_t duration_ns) {
  if (!r->options.world) r->polls_until = r->now + duration_ns;
}

void cyc_reactor_poll_adaptively(cyc_reactor *r) { r->polling.is_adaptive = !r->options.world; }

void cyc_reactor_close_all(cyc_reactor *r, bool flush) {
  for (uint32_t i = 0; i < r->listener_capacity; i++) {
    cyc_listener *l = &r->listeners[i];
    if (l->used) cyc_listener_close(r, cyc_id_make(l->index, l->generation));
  }
  for (uint32_t i = 0; i < r->connections_touched; i++) {
    cyc_connection *c = &r->connections[i];
    if (c->state != CYC_FREE) cyc_connection_close(r, cyc_connection_id(c), flush, CYC_CLOSE_LOCAL);
  }
}

// ------------------------------------------------------------------------------------- queries

cyc_reactor_statistics cyc_reactor_report(const cyc_reactor *r) { return r->statistics; }
uint64_t cyc_reactor_now(const cyc_reactor *r) { return r->now; }

uint64_t cyc_reactor_wall_clock(const cyc_reactor *r) {
  const cyc_reactor_options *o = &r->options;
  return o->world ? cyc_world_wall_clock(o->world, o->host) : read_clock(CLOCK_REALTIME);
}

uint64_t cyc_reactor_random(cyc_reactor *r) {
  if (r->options.world) return cyc_world_random(r->options.world);
  uint64_t number;
  ssize_t size = getrandom(&number, sizeof number, 0);
  assert(size == sizeof number);  // as getrandom(2) promises for so few bytes
  return number;
}

cyc_backend cyc_reactor_backend(const cyc_reactor *r) { return r->backend; }

int cyc_reactor_waker(const cyc_reactor *r) { return r->waker; }

void cyc_waker_wake(int waker) {
  uint64_t one = 1;
  // Fails only when the counter is full, and then the reactor is being woken already.
  ssize_t written = write(waker, &one, sizeof one);
  (void)written;
}

void cyc_thread_name(const char *name) { prctl(PR_SET_NAME, name); }

void cyc_thread_gather(void) {
  const struct sched_param none = {0};
  sched_setscheduler(0, SCHED_BATCH, &none);
}
