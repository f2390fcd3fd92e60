// Connection timeouts: one timer per connection, which I/O does not reschedule.
//
// Receives and sends only record a timestamp. When the timer fires, it checks the timestamps and is
// re-armed for the earliest possible expiry. So a busy connection costs two stores per message, and
// one timer per period of its shortest timeout.
//
//   CONNECTING   the connect timeout
//   GREETING     outgoing: still the connect timeout; accepted: GREETING_NS, after which
//                a silent client of a port with optional TLS is taken to use plaintext
//   OPEN         idle     since the last byte in either direction
//                header   since the accept or the start of an incomplete message, while its size
//                         is unknown. Defends against slowloris clients. Restarts after a pause
//                stall    since the kernel last took a byte from a non-empty send queue
//   FLUSHING     flush_ns of the reactor

#include "internal.h"

static const uint64_t NS_PER_MS = 1000000;

static void set(cyc_reactor *r, cyc_connection *c, uint64_t at) {
  // If no timer can be allocated, the connection continues without timeouts.
  c->timer = cyc_timers_add(r, at, CYC_TIMER_CONNECTION, cyc_connection_id(c));
}

void cyc_deadlines_clear(cyc_reactor *r, cyc_connection *c) {
  if (c->timer) cyc_timer_cancel(r, c->timer);
  c->timer = 0;
}

// Replaces all other timeouts.
void cyc_deadlines_limit(cyc_reactor *r, cyc_connection *c, uint64_t duration_ns) {
  cyc_deadlines_clear(r, c);
  set(r, c, r->now + duration_ns);
}

static uint64_t earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

// The expiry of a timeout that began at `since`. If it has not begun, its earliest possible expiry.
static uint64_t due(const cyc_reactor *r, uint32_t limit_ms, uint64_t since, bool has_begun) {
  if (limit_ms == 0) return UINT64_MAX;
  return (has_begun ? since : r->now) + limit_ms * NS_PER_MS;
}

static void check_open(cyc_reactor *r, cyc_connection *c) {
  uint64_t moved_at = c->input_at > c->output_at ? c->input_at : c->output_at;
  uint64_t idle = due(r, c->deadlines.idle_ms, moved_at, true);
  uint64_t header = due(r, c->deadlines.header_ms, c->header_at, c->header_at > 0 && !c->paused);
  uint64_t stall = due(r, c->deadlines.stall_ms, c->output_at, c->queue_count > 0);
  uint64_t at = earlier(idle, earlier(header, stall));
  if (at > r->now) {
    if (at < UINT64_MAX) set(r, c, at);
    return;
  }
  *(at == idle     ? &r->statistics.idle_timeouts
    : at == header ? &r->statistics.header_timeouts
                   : &r->statistics.stall_timeouts) += 1;
  cyc_connection_abort(r, c, CYC_CLOSE_TIMED_OUT, ETIMEDOUT);
}

// Starts the timeouts of the OPEN state.
void cyc_deadlines_start(cyc_reactor *r, cyc_connection *c) {
  cyc_deadlines_clear(r, c);
  c->input_at = c->output_at = r->now;
  c->header_at = c->accepted ? r->now : 0;
  check_open(r, c);
}

// A flush that is only waiting for the peer's EOF has succeeded, and keeps its close reason.
void cyc_deadlines_expire(cyc_reactor *r, uint64_t id) {
  cyc_connection *c = cyc_find(r, id);
  if (!c) return;
  c->timer = 0;
  if (c->state == CYC_CONNECTING || c->state == CYC_GREETING) {
    if (c->state == CYC_GREETING && cyc_session_yield(r, c)) return;
    r->statistics.connect_timeouts++;
    cyc_connection_abort(r, c, CYC_CLOSE_TIMED_OUT, ETIMEDOUT);
  } else if (c->state == CYC_OPEN) {
    check_open(r, c);
  } else if (c->state == CYC_FLUSHING) {
    if (c->queue_count > 0) {
      r->statistics.flush_timeouts++;
      c->reason = CYC_CLOSE_TIMED_OUT;
      c->error = ETIMEDOUT;
    }
    cyc_connection_abort(r, c, CYC_CLOSE_TIMED_OUT, ETIMEDOUT);
  }
}
