// Listeners: one multishot accept each, re-armed when the kernel ends it.
//
// When out of descriptors (EMFILE, ENFILE) or memory, accepting backs off instead of spinning.
// Pending connections stay in the backlog until others have closed.

#include "driver.h"

enum { REST_NS = 50 * 1000 * 1000 };
static const uint64_t GREETING_NS = 10000000000;  // TLS handshake timeout

// A handshake must be complete before this many newer connections have arrived. That bounds the
// memory of those that never finish, and they cannot keep a peer out. A framed connection holds a
// block of the pool; a stream port must take a full backlog of clients at once.
static uint32_t recent_max(uint32_t frame_max) { return frame_max ? 512 : 8192; }

static cyc_listener *find(const cyc_reactor *r, uint64_t id) {
  uint32_t index = (uint32_t)id;
  if (index >= r->listener_capacity) return NULL;
  cyc_listener *l = &r->listeners[index];
  return l->used && l->generation == id >> 32 ? l : NULL;
}

static cyc_listener *take(cyc_reactor *r) {
  for (uint32_t i = 0; i < r->listener_capacity; i++) {
    if (!r->listeners[i].used) return &r->listeners[i];
  }
  uint32_t capacity = r->listener_capacity ? 2 * r->listener_capacity : 4;
  cyc_listener *listeners = realloc(r->listeners, capacity * sizeof *listeners);
  if (!listeners) return NULL;
  for (uint32_t i = r->listener_capacity; i < capacity; i++) {
    listeners[i] = (cyc_listener){.index = i, .generation = 1, .fd = -1};
  }
  cyc_listener *first = &listeners[r->listener_capacity];
  r->listeners = listeners;
  r->listener_capacity = capacity;
  return first;
}

int cyc_listener_open(cyc_reactor *r, const cyc_listen_options *o, uint64_t *id,
                      cyc_address *bound) {
  if (r->shut) return -ESHUTDOWN;
  int fd = r->sockets->listen(r, o, bound);
  if (fd < 0) return fd;
  cyc_listener *l = take(r);
  uint64_t *recent = l && o->security.tls ? calloc(recent_max(o->frame_max), sizeof *recent) : NULL;
  if (!l || (o->security.tls && !recent)) {
    r->sockets->stop_listening(r, fd);
    r->sockets->close_listening(r, fd);
    return -ENOMEM;
  }
  *l = (cyc_listener){.index = l->index,
                      .generation = l->generation,
                      .user = o->user,
                      .fd = fd,
                      .frame_max = o->frame_max,
                      .security = o->security,
                      .recent = recent,
                      .deadlines = o->deadlines,
                      .used = true};
  if (l->security.tls) cyc_tls_retain(l->security.tls);
  r->statistics.listeners++;
  r->listeners_dirty = true;
  *id = cyc_id_make(l->index, l->generation);
  return 0;
}

// Frees the port at once. The descriptor is closed when the accept completes.
void cyc_listener_close(cyc_reactor *r, uint64_t id) {
  cyc_listener *l = find(r, id);
  if (!l || l->closing) return;
  l->closing = true;
  r->sockets->stop_listening(r, l->fd);
  r->listeners_dirty = true;
}

static void release_security(cyc_listener *l) {
  if (l->security.tls) cyc_tls_release(l->security.tls);
  l->security.tls = NULL;
  free(l->recent);
  l->recent = NULL;
}

// Closes the listeners of a reactor that was never enabled.
void cyc_listeners_discard(cyc_reactor *r) {
  for (uint32_t i = 0; i < r->listener_capacity; i++) {
    cyc_listener *l = &r->listeners[i];
    if (!l->used) continue;
    if (!l->closing) r->sockets->stop_listening(r, l->fd);
    r->sockets->close_listening(r, l->fd);
    release_security(l);
  }
}

// Aborts connections still in the TLS handshake: no listener is left to report them.
static void drop_greeting(cyc_reactor *r, const cyc_listener *l) {
  for (uint32_t i = 0; i < r->connections_touched; i++) {
    cyc_connection *c = &r->connections[i];
    if (c->state != CYC_GREETING || !c->accepted || c->listener != l->index) continue;
    cyc_connection_abort(r, c, CYC_CLOSE_LOCAL, 0);
  }
}

static void finish(cyc_reactor *r, cyc_listener *l) {
  if (l->security.tls) drop_greeting(r, l);
  r->sockets->close_listening(r, l->fd);
  release_security(l);
  cyc_event *event = cyc_emit(r, CYC_EVENT_LISTENER_CLOSED);
  event->id = cyc_id_make(l->index, l->generation);
  event->user = l->user;
  *l = (cyc_listener){.index = l->index, .generation = l->generation + 1, .fd = -1};
  if (l->generation == 0) l->generation = 1;
  r->statistics.listeners--;
}

static bool serve(cyc_reactor *r, cyc_listener *l) {
  if (!l->closing) return l->accepting || l->resting || r->driver->calls->accept(r, l);
  if (l->accepting && !l->cancelled) {
    if (!r->driver->calls->cancel_accept(r, l)) return false;
    l->cancelled = true;
  }
  if (!l->accepting && !l->cancelled) finish(r, l);
  return true;
}

bool cyc_listeners_serve(cyc_reactor *r) {
  if (!r->listeners_dirty) return true;
  for (uint32_t i = 0; i < r->listener_capacity; i++) {
    if (r->listeners[i].used && !serve(r, &r->listeners[i])) return false;
  }
  r->listeners_dirty = false;
  return true;
}

void cyc_listener_on_cancel(cyc_reactor *r, cyc_listener *l) {
  l->cancelled = false;
  r->listeners_dirty = true;
}

static void displace_oldest(cyc_reactor *r, cyc_listener *l, const cyc_connection *newest) {
  uint64_t *place = &l->recent[l->recent_next++ % recent_max(l->frame_max)];
  cyc_connection *oldest = cyc_find(r, *place);
  *place = cyc_connection_id(newest);
  if (!oldest || oldest->opened || cyc_session_yield(r, oldest)) return;
  cyc_connection_abort(r, oldest, CYC_CLOSE_TIMED_OUT, ETIMEDOUT);
}

static void admit(cyc_reactor *r, cyc_listener *l, int fd) {
  cyc_connection *c = NULL;
  if (!l->closing && r->accepted_alive < r->options.connections_max) {
    c = cyc_connection_take(r, fd, CYC_OPEN, l->frame_max, l->user);
  }
  if (!c) {
    r->sockets->close(r, fd);
    r->statistics.refused_accepts++;
    return;
  }
  c->accepted = true;
  c->deadlines = l->deadlines;
  r->accepted_alive++;
  r->statistics.accepted++;
  cyc_mark_dirty(r, c);
  if (!l->security.tls) {
    cyc_connection_open(r, c);
  } else if (cyc_session_begin(r, c, &l->security)) {
    c->state = CYC_GREETING;
    c->listener = l->index;
    cyc_deadlines_limit(r, c, GREETING_NS);
    displace_oldest(r, l, c);
  } else {
    cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, ENOMEM);
  }
}

void cyc_listener_on_accept(cyc_reactor *r, cyc_listener *l, int result, bool more) {
  if (!more) {
    l->accepting = false;
    r->listeners_dirty = true;
  }
  if (result >= 0) {
    admit(r, l, result);
  } else if (result == -EMFILE || result == -ENFILE || result == -ENOBUFS || result == -ENOMEM) {
    r->statistics.accept_rests++;
    l->resting = cyc_timers_add(r, r->now + REST_NS, CYC_TIMER_LISTENERS, 0) != 0;
  }
}
