// Connection slots, set-up and teardown.
//
// Teardown never closes a descriptor with operations in flight: an armed multishot receive keeps
// the socket alive after close(), while the next accept reuses the descriptor number. So CLOSING
// cancels each operation, shuts the socket down and waits until `operations` is 0. Only then does
// it close the descriptor, emit CLOSED and free the slot with the next generation.
//
// A flushing close sends the queued output, half-closes, and discards input until the peer's EOF.
// Closing with unread input would make the kernel reset the connection, and the peer could lose the
// last reply.

#include "driver.h"

cyc_event *cyc_emit_for(cyc_reactor *r, cyc_event_kind kind, const cyc_connection *c) {
  cyc_event *event = cyc_emit(r, kind);
  event->id = cyc_connection_id(c);
  event->user = c->user;
  return event;
}

// ------------------------------------------------------------------------------------- slots

cyc_connection *cyc_connection_take(cyc_reactor *r, int fd, cyc_state state, uint32_t frame_max,
                                    uint64_t user) {
  cyc_connection *c = r->free_connections;
  uint32_t generation;
  if (c) {
    r->free_connections = c->next_free;
    generation = c->generation;
  } else {
    if (r->connections_touched == r->connection_slots) return NULL;
    c = &r->connections[r->connections_touched++];
    generation = 1;
  }
  assert(c->state == CYC_FREE);
  uint32_t index = (uint32_t)(c - r->connections);
  *c = (cyc_connection){.index = index,
                        .generation = generation,
                        .user = user,
                        .fd = fd,
                        .state = (uint8_t)state,
                        .frame_max = frame_max};
  r->statistics.connections++;
  return c;
}

// Frees a connection's resources. No operation may be in flight.
void cyc_connection_release(cyc_reactor *r, cyc_connection *c) {
  assert(c->operations == 0);
  if (c->fd >= 0) r->sockets->close(r, c->fd);
  free(c->peer);
  if (CYC_IS_SECURED(c)) cyc_session_end(c);
  cyc_send_discard(c);
  free(c->queue);
  if (c->input) cyc_block_release(c->input);
}

// Connects again in the same slot, in plaintext, if the listener has answered a ClientHello with
// something else or hung up.
static bool fall_back(cyc_reactor *r, cyc_connection *c) {
  bool is_plain = c->reason == CYC_CLOSE_TLS_FAILED || c->reason == CYC_CLOSE_RESET;
  if (!is_plain || c->fallback_ns == 0 || r->shut) return false;
  cyc_address address;
  cyc_address_load(c->peer, &address);
  int fd = r->sockets->open(r, &address);
  if (fd < 0) return false;
  uint64_t timeout_ns = c->fallback_ns;
  cyc_connection again = {.index = c->index,
                          .generation = c->generation,
                          .user = c->user,
                          .fd = fd,
                          .state = CYC_CONNECTING,
                          .deadlines = c->deadlines,
                          .peer = c->peer,
                          .frame_max = c->frame_max};
  c->peer = NULL;
  cyc_connection_release(r, c);
  *c = again;
  cyc_deadlines_limit(r, c, timeout_ns);
  cyc_mark_dirty(r, c);
  return true;
}

static void finish(cyc_reactor *r, cyc_connection *c) {
  assert(c->state == CYC_CLOSING && !c->dirty);
  if (c->starved) cyc_starved_remove(r, c);
  cyc_deadlines_clear(r, c);
  if (fall_back(r, c)) return;
  cyc_connection_release(r, c);

  if (c->opened || !c->accepted) {
    cyc_event *event = cyc_emit_for(r, CYC_EVENT_CLOSED, c);
    event->reason = c->reason;
    event->result = c->error;
  } else {
    // The caller never saw this connection, but may be waiting for all of them to close.
    cyc_emit(r, CYC_EVENT_WAKE);
  }

  if (c->accepted) r->accepted_alive--;
  r->statistics.connections--;
  r->statistics.closes++;
  uint32_t index = c->index;
  uint32_t generation = c->generation + 1 == 0 ? 1 : c->generation + 1;
  *c = (cyc_connection){.index = index, .generation = generation, .fd = -1};
  c->next_free = r->free_connections;
  r->free_connections = c;
}

// ------------------------------------------------------------------------------------ serving

static bool serve_closing(cyc_reactor *r, cyc_connection *c) {
  if (!c->torn_down) {
    if (c->connecting && !r->driver->calls->cancel_connect(r, c)) return false;
    if (c->receiving && !c->receive_cancelled) {
      if (!r->driver->calls->cancel_receive(r, c)) return false;
      c->receive_cancelled = true;
    }
    if (c->fd >= 0) r->sockets->shut_down(r, c->fd, SHUT_RDWR);
    c->torn_down = true;
  }
  if (c->operations == 0) finish(r, c);
  return true;
}

static bool serve_input(cyc_reactor *r, cyc_connection *c) {
  return c->frame_max ? cyc_frames_serve(r, c) : cyc_stream_serve(r, c);
}

// Half-closes. TLS sends close_notify first, so the peer can rule out truncation.
static bool finish_output(cyc_reactor *r, cyc_connection *c) {
  if (c->output_over) return true;
  if (CYC_IS_SECURED(c) && cyc_session_take_leave(c)) return cyc_send_serve(r, c);
  r->sockets->shut_down(r, c->fd, SHUT_WR);
  c->output_over = true;
  return true;
}

static bool serve_greeting(cyc_reactor *r, cyc_connection *c) {
  if (c->input_over && !cyc_session_yield(r, c)) {
    cyc_connection_refuse(r, c, CYC_CLOSE_TLS_FAILED, 0);
  }
  return cyc_send_serve(r, c) && serve_input(r, c);
}

static bool serve_flushing(cyc_reactor *r, cyc_connection *c) {
  if (!cyc_send_serve(r, c)) return false;
  if (c->queue_count == 0 && !c->sending) {
    if (!finish_output(r, c)) return false;
    if (c->input_over && c->output_over) {
      c->state = CYC_CLOSING;
      return serve_closing(r, c);
    }
  }
  return serve_input(r, c);
}

// INPUT_ENDED is emitted after all earlier input was offered, and never while paused.
static bool serve_open(cyc_reactor *r, cyc_connection *c) {
  bool has_backlog = false;
  if (c->offer_again && !c->paused) {
    c->offer_again = false;
    if (c->input && c->input_end > c->input_start) {
      cyc_emit_for(r, c->frame_max ? CYC_EVENT_FRAMES : CYC_EVENT_READABLE, c);
      // Otherwise a caller that consumes little per resume would drain the socket each time.
      has_backlog = !c->frame_max && c->input_end - c->input_start > r->options.receive_block_size;
    }
  }
  if (c->input_over && !c->input_over_told && !c->paused) {
    c->input_over_told = true;
    cyc_emit_for(r, CYC_EVENT_INPUT_ENDED, c);
  }
  if (!cyc_send_serve(r, c)) return false;
  if (!(has_backlog ? cyc_stream_hold_back(r, c) : serve_input(r, c))) return false;
  if (!c->finishing || c->queue_count > 0 || c->sending || c->state != CYC_OPEN) return true;
  if (!finish_output(r, c)) return false;
  bool is_over = c->input_over_settled && c->output_over;
  if (is_over) cyc_connection_abort(r, c, CYC_CLOSE_END_OF_INPUT, 0);
  return true;
}

// Starts the operations that the state needs. False if the submission queue is full: retry.
bool cyc_connection_serve(cyc_reactor *r, cyc_connection *c) {
  switch ((cyc_state)c->state) {
    case CYC_CONNECTING:
      return c->connecting || r->driver->calls->connect(r, c);
    case CYC_GREETING:
      return serve_greeting(r, c);
    case CYC_OPEN:
      return serve_open(r, c);
    case CYC_FLUSHING:
      return serve_flushing(r, c);
    case CYC_CLOSING:
      return serve_closing(r, c);
    case CYC_FREE:
      break;
  }
  return true;
}

// ----------------------------------------------------------------------------------- connecting

uint64_t cyc_connection_connect(cyc_reactor *r, const cyc_connect_options *o) {
  int fd = r->shut ? -ESHUTDOWN : r->sockets->open(r, &o->address);
  cyc_connection *c = cyc_connection_take(r, fd, CYC_CONNECTING, o->frame_max, o->user);
  if (!c) {
    if (fd >= 0) r->sockets->close(r, fd);
    return 0;
  }
  r->statistics.connects++;
  c->peer = malloc(sizeof *c->peer);
  if (c->peer) cyc_address_store(&o->address, c->peer);
  bool is_ready = fd >= 0 && c->peer;
  if (is_ready && o->security.tls) is_ready = cyc_session_begin(r, c, &o->security);
  if (!is_ready) {
    cyc_connection_abort(r, c, CYC_CLOSE_FAILED, fd < 0 ? -fd : ENOMEM);
  } else {
    c->deadlines = o->deadlines;
    if (o->security.is_optional) c->fallback_ns = o->timeout_ns;
    cyc_deadlines_limit(r, c, o->timeout_ns);
    cyc_mark_dirty(r, c);
  }
  return cyc_connection_id(c);
}

void cyc_connection_on_connect(cyc_reactor *r, cyc_connection *c, int result) {
  c->connecting = false;
  cyc_mark_dirty(r, c);
  if (c->state != CYC_CONNECTING) return;
  if (result == 0 && r->sockets->is_connected_to_itself(r, c->fd)) result = -ECONNREFUSED;
  if (result < 0) {
    cyc_connection_abort(r, c, cyc_reason_of(-result), -result);
    return;
  }
  if (CYC_IS_SECURED(c)) {
    c->state = CYC_GREETING;  // the connect timeout still applies
    cyc_session_greet(r, c);
  } else {
    cyc_connection_open(r, c);
  }
}

// The connection takes input and output from now on.
void cyc_connection_open(cyc_reactor *r, cyc_connection *c) {
  c->state = CYC_OPEN;
  c->opened = true;
  c->fallback_ns = 0;
  free(c->peer);
  c->peer = NULL;
  cyc_deadlines_start(r, c);
  cyc_emit_for(r, c->accepted ? CYC_EVENT_ACCEPTED : CYC_EVENT_CONNECTED, c);
}

void cyc_connection_on_cancel(cyc_reactor *r, cyc_connection *c) {
  // The cancelled operation has its own completion. Only the operation count changed.
  cyc_mark_dirty(r, c);
}

// ------------------------------------------------------------------------------------- closing

static void count_reason(cyc_reactor_statistics *s, cyc_close_reason reason) {
  s->send_overflows += reason == CYC_CLOSE_SEND_OVERFLOW;
  s->input_overflows += reason == CYC_CLOSE_INPUT_OVERFLOW;
  s->protocol_violations += reason == CYC_CLOSE_PROTOCOL_VIOLATION;
  s->out_of_buffers += reason == CYC_CLOSE_OUT_OF_BUFFERS;
  s->resets += reason == CYC_CLOSE_RESET;
  s->tls_failures += reason == CYC_CLOSE_TLS_FAILED;
}

void cyc_connection_abort(cyc_reactor *r, cyc_connection *c, cyc_close_reason reason, int error) {
  if (reason == CYC_CLOSE_LOCAL) c->fallback_ns = 0;
  if (c->state == CYC_CLOSING || c->state == CYC_FREE) return;
  if (c->state != CYC_FLUSHING) {
    c->reason = (uint8_t)reason;
    c->error = error;
  }
  count_reason(&r->statistics, reason);
  c->state = CYC_CLOSING;
  cyc_mark_dirty(r, c);
}

// A send or a receive has failed.
void cyc_connection_on_error(cyc_reactor *r, cyc_connection *c, int error) {
  cyc_close_reason reason = cyc_reason_of(error);
  if (reason != CYC_CLOSE_RESET || !c->outlives_reset || c->state != CYC_OPEN) {
    cyc_connection_abort(r, c, reason, error);
    return;
  }
  if (!c->is_reset) count_reason(&r->statistics, reason);
  c->is_reset = true;
  cyc_mark_dirty(r, c);
}

void cyc_connection_outlive_reset(cyc_reactor *r, uint64_t id, bool outlives) {
  cyc_connection *c = cyc_find_open(r, id);
  if (c) c->outlives_reset = outlives;
}

// Like an abort, but first flushes pending output, such as a TLS alert.
void cyc_connection_refuse(cyc_reactor *r, cyc_connection *c, cyc_close_reason reason, int error) {
  if (c->accepted && !c->opened) cyc_emit_for(r, CYC_EVENT_REFUSED, c)->result = error;
  c->reason = (uint8_t)reason;
  c->error = error;
  count_reason(&r->statistics, reason);
  c->state = CYC_FLUSHING;
  cyc_deadlines_limit(r, c, r->options.flush_ns);
  cyc_mark_dirty(r, c);
}

void cyc_connection_close(cyc_reactor *r, uint64_t id, bool flush, cyc_close_reason reason) {
  cyc_connection *c = cyc_find(r, id);
  if (!c) return;
  c->fallback_ns = 0;
  if (c->state == CYC_CLOSING) return;
  if (!flush || c->state != CYC_OPEN) {
    if (flush && c->state == CYC_FLUSHING) return;
    cyc_connection_abort(r, c, reason, 0);
    return;
  }
  c->state = CYC_FLUSHING;
  c->reason = (uint8_t)reason;
  c->paused = false;
  cyc_deadlines_limit(r, c, r->options.flush_ns);
  cyc_mark_dirty(r, c);
}

// -------------------------------------------------------------------------------------- queries

bool cyc_connection_is_open(const cyc_reactor *r, uint64_t id) {
  return cyc_find_open(r, id) != NULL;
}

cyc_close_reason cyc_connection_reason(const cyc_reactor *r, uint64_t id, int *error) {
  const cyc_connection *c = cyc_find(r, id);
  *error = c ? c->error : 0;
  return c ? (cyc_close_reason)c->reason : CYC_CLOSE_LOCAL;
}

bool cyc_connection_peer(const cyc_reactor *r, uint64_t id, cyc_address *out) {
  const cyc_connection *c = cyc_find(r, id);
  return c && c->fd >= 0 && r->sockets->peer(r, c->fd, out);
}

bool cyc_connection_has_ended(const cyc_reactor *r, uint64_t id) {
  const cyc_connection *c = cyc_find(r, id);
  return !c || c->input_over || (c->fd >= 0 && r->sockets->has_ended(r, c->fd));
}

bool cyc_connection_is_reset(const cyc_reactor *r, uint64_t id) {
  const cyc_connection *c = cyc_find(r, id);
  return c && c->is_reset;
}

bool cyc_connection_is_transferring(const cyc_reactor *r, uint64_t id, uint32_t within_ms) {
  // More than the heartbeats that wait for a delayed acknowledgement.
  const uint64_t backlog_min = 16 << 10;
  const cyc_connection *c = cyc_find_open(r, id);
  if (!c) return false;
  cyc_send_state state = r->sockets->send_state(r, c->fd);
  return c->queued_bytes + state.unacknowledged >= backlog_min && state.silent_ms < within_ms;
}

uint32_t cyc_connection_buffered(const cyc_reactor *r, uint64_t id) {
  const cyc_connection *c = cyc_find_open(r, id);
  return c ? c->input_end - c->input_start : 0;
}

void cyc_connection_set_keepalive(const cyc_reactor *r, uint64_t id, uint32_t idle_s) {
  const cyc_connection *c = cyc_find(r, id);
  if (c && c->fd >= 0 && r->sockets->set_keepalive) r->sockets->set_keepalive(c->fd, idle_s);
}

bool cyc_connection_settle_end(cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find_open(r, id);
  if (!c) return false;
  // A connection resumed in this turn gets its unconsumed input again first.
  bool is_settled = !c->paused && !c->offer_again;
  if (is_settled && c->input_cut) {
    cyc_connection_abort(r, c, CYC_CLOSE_RESET, 0);
    return false;
  }
  c->input_over_told = c->input_over_settled = is_settled;
  if (c->finishing || !is_settled) cyc_mark_dirty(r, c);
  return is_settled;
}

void cyc_connection_finish_output(cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find_open(r, id);
  if (!c || c->finishing) return;
  c->finishing = true;
  cyc_mark_dirty(r, c);
}

void cyc_connection_pause(cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find_open(r, id);
  if (!c || c->paused) return;
  c->paused = true;
  cyc_mark_dirty(r, c);
}

void cyc_connection_resume(cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find_open(r, id);
  if (!c || !c->paused) return;
  c->paused = false;
  c->offer_again = true;
  // Paused time does not count towards the header timeout.
  if (c->header_at > 0) c->header_at = r->now;
  cyc_mark_dirty(r, c);
}
