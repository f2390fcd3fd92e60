// Input of stream connections.
//
//   provided buffer is filled --> READABLE event --> begin: the buffer itself, zero-copy
//                                                    end: recycle the buffer
//   Unconsumed bytes are copied into the connection's own input block, later buffers are
//   appended, and begin offers that block from the first unconsumed byte:
//
//     input   [ consumed | unconsumed ............ | room ]
//                        ^input_start    input_end^
//
// Invariants
//   - offered bytes are contiguous, start at the first unconsumed byte and number at least `needs`.
//   - a provided buffer is recycled once its event is handled. If the caller kept a slice of it,
//     the kernel gets a replacement.
//   - if `needs` is known, the input block gets that size as soon as enough bytes have arrived to
//     trust it (see input.c), so a large value is copied once, not log n times.
//   - a paused connection is offered nothing; completed receives are buffered. After a resume, a
//     backlog is offered before more is received.
//
// bulk.c handles messages larger than a provided buffer.
//
// Starvation: a receive that finds no provided buffer fails with ENOBUFS. Re-arming it before one
// is recycled would fail at once, even on an idle socket. So starved connections wait in a FIFO
// queue, and each turn re-arms one per available buffer. A connection that took more than a quarter
// of the buffers in a turn in which others starved is stopped and queued after them, because the
// kernel would keep filling buffers while its socket has data. This also applies if it took the
// last buffer and starved itself: re-armed first, it would take them all again, indefinitely.

#include "driver.h"

enum {
  SHARES = 4,
  BACKLOG_MAX = 256 << 10,
  KEPT_SHARE = 4,  // a kept slice must cover at least 1/KEPT_SHARE of its block
  SMALL = CYC_BLOCK_SMALL - CYC_INPUT_HEAD,  // input that a small block holds
};

void cyc_starved_remove(cyc_reactor *r, cyc_connection *c) {
  assert(c->starved);
  *(c->starved_previous ? &c->starved_previous->starved_next : &r->starved_first) = c->starved_next;
  *(c->starved_next ? &c->starved_next->starved_previous : &r->starved_last) = c->starved_previous;
  c->starved_next = c->starved_previous = NULL;
  c->starved = false;
}

static void queue_up(cyc_reactor *r, cyc_connection *c) {
  assert(!c->starved);
  c->starved = true;
  c->starved_previous = r->starved_last;
  *(r->starved_last ? &r->starved_last->starved_next : &r->starved_first) = c;
  r->starved_last = c;
}

static bool wants_input(const cyc_connection *c) {
  bool is_alive = c->state == CYC_OPEN || c->state == CYC_FLUSHING || c->state == CYC_GREETING;
  return is_alive && !c->paused && !c->input_over;
}

bool cyc_starved_serve(cyc_reactor *r) {
  uint32_t lent = r->driver->calls->lend(r);
  while (r->starved_first && lent-- > 0) {
    cyc_connection *c = r->starved_first;
    if (c->offer_again) {
      cyc_mark_dirty(r, c);  // it may have a backlog
    } else if (wants_input(c) && !c->receiving && !r->driver->calls->receive_stream(r, c)) {
      return false;
    }
    cyc_starved_remove(r, c);
  }
  return true;
}

static bool stop_receiving(cyc_reactor *r, cyc_connection *c) {
  if (!c->receiving || c->receive_cancelled) return true;
  if (!r->driver->calls->cancel_receive(r, c)) return false;
  c->receive_cancelled = true;
  return true;
}

// A pause that ends within its turn leaves the receive armed, which would buffer all that the peer
// sends. A short backlog is not worth a cancellation.
bool cyc_stream_hold_back(cyc_reactor *r, cyc_connection *c) {
  return c->input_end - c->input_start <= BACKLOG_MAX || stop_receiving(r, c);
}

// Flags a connection that exceeds its share of the buffers in one turn.
static void count_taken(cyc_reactor *r, cyc_connection *c) {
  uint32_t turn = (uint32_t)r->statistics.turns;
  if (c->taken_turn != turn) {
    c->taken_turn = turn;
    c->taken = 0;
  }
  if (++c->taken <= r->options.receive_blocks / SHARES) return;
  c->greedy = true;
  cyc_mark_dirty(r, c);
}

bool cyc_stream_serve(cyc_reactor *r, cyc_connection *c) {
  bool is_greedy = c->greedy && r->starved_lately && !c->starved && wants_input(c);
  c->greedy = false;
  if (is_greedy && !c->receiving) {
    queue_up(r, c);
    r->statistics.capped++;
    return true;
  }
  if (is_greedy && !c->receive_cancelled) {
    if (!stop_receiving(r, c)) return false;
    c->yields = true;
    r->statistics.capped++;
    return true;
  }
  if (!wants_input(c)) return stop_receiving(r, c);
  if (c->is_bulky && c->state == CYC_OPEN && !c->starved) {
    if (!c->receiving) return cyc_bulk_serve(r, c);
    return c->awaits_input || c->receives_in_place || stop_receiving(r, c);
  }
  return c->receiving || c->starved || r->driver->calls->receive_stream(r, c);
}

void cyc_stream_on_receive(cyc_reactor *r, cyc_connection *c, int result, cyc_block *block,
                           bool more) {
  bool is_awaited = c->awaits_input, is_in_place = c->receives_in_place;
  if (!more) {
    c->receiving = c->receive_cancelled = c->awaits_input = c->receives_in_place = false;
    cyc_mark_dirty(r, c);
    if (c->yields && wants_input(c)) queue_up(r, c);
    c->yields = false;
  }
  if (is_awaited && result > 0) {
    c->has_input_waiting = true;
    return;
  }
  if (result > 0) {
    r->statistics.receives++;
    r->statistics.received_bytes += (uint64_t)result;
    c->input_at = r->now;
    if (is_in_place) {
      cyc_bulk_on_receive(r, c, (uint32_t)result);
      return;
    }
    assert(block);
    count_taken(r, c);
    if (CYC_IS_SECURED(c)) cyc_session_sniff(r, c, block->bytes, (uint32_t)result);
    if (CYC_IS_SECURED(c)) {
      cyc_session_on_receive(r, c, block->bytes, (uint32_t)result);
      r->driver->calls->reclaim(r, block);
      return;
    }
    if (c->state != CYC_OPEN) {
      r->driver->calls->reclaim(r, block);
      return;
    }
    cyc_event *event = cyc_emit_for(r, CYC_EVENT_READABLE, c);
    event->block = block;
    event->length = (uint32_t)result;
    return;
  }
  if (block) r->driver->calls->reclaim(r, block);
  if (result == 0) {
    cyc_input_end(r, c);
  } else if (result == -ENOBUFS) {
    r->statistics.starved++;
    r->starved_lately = true;
    if (!more && !c->starved && !c->greedy && wants_input(c)) queue_up(r, c);
  } else if (result != -ECANCELED && result != -EINTR && result != -EAGAIN) {
    cyc_connection_on_error(r, c, -result);
    // The kernel reports the error after all input that has arrived.
    if (c->is_reset) cyc_input_end(r, c);
  }
}

// ----------------------------------------------------------------------------------- reassembly

static uint32_t unconsumed(const cyc_connection *c) { return c->input_end - c->input_start; }

static void drop_input(cyc_connection *c) {
  if (c->input) cyc_block_release(c->input);
  c->input = NULL;
  c->input_start = c->input_end = 0;
}

// The block size for `total` bytes: a small block if they fit, else `needs` plus one receive, or
// twice `total` if `needs` is unknown.
static size_t room_for(const cyc_reactor *r, const cyc_connection *c, size_t total) {
  if (total <= SMALL) return SMALL;
  size_t target = c->needs > total ? (size_t)c->needs + r->options.receive_block_size : 2 * total;
  size_t credit = cyc_input_credit(total);
  if (target > credit) target = credit;
  return target <= CYC_BLOCK_MAX - CYC_INPUT_HEAD ? target : total;
}

// Makes room to append `length` bytes. The block is compacted in place only if it is unshared.
bool cyc_stream_make_room(cyc_reactor *r, cyc_connection *c, uint32_t length) {
  uint32_t have = unconsumed(c);
  if (c->input && c->input->capacity - c->input_end >= length) return true;
  size_t total = (size_t)have + length;
  if (!c->input || c->input->references > 1 || total > c->input->capacity / 2) {
    return cyc_input_move(r, c, room_for(r, c, total));
  }
  memmove(c->input->bytes + CYC_INPUT_HEAD, c->input->bytes + c->input_start, have);
  c->input_start = CYC_INPUT_HEAD;
  c->input_end = CYC_INPUT_HEAD + have;
  r->statistics.copied_in_bytes += have;
  return true;
}

// Frees an empty input block, and shrinks a large one that holds only a few bytes.
static void settle_rest(cyc_reactor *r, cyc_connection *c) {
  if (c->receives_in_place) return;
  uint32_t have = unconsumed(c);
  if (have == 0) {
    drop_input(c);
  } else if (c->input->capacity > CYC_BLOCK_LARGE && have <= SMALL && c->needs <= SMALL) {
    cyc_input_move(r, c, SMALL);  // keeps the large block if allocation fails
  }
}

static bool gather(cyc_reactor *r, cyc_connection *c, const uint8_t *bytes, uint32_t length) {
  if (!cyc_stream_make_room(r, c, length)) {
    cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, 0);
    return false;
  }
  memcpy(c->input->bytes + c->input_end, bytes, length);
  c->input_end += length;
  r->statistics.copied_in_bytes += length;
  return true;
}

// ------------------------------------------------------------------------------------ delivery

static const uint8_t *show(cyc_reactor *r, cyc_slice slice, bool is_direct, uint32_t *length) {
  r->current = slice;
  r->current_is_direct = is_direct;
  r->current_is_kept = false;
  *length = slice.length;
  return slice.block->bytes + slice.offset;
}

const uint8_t *cyc_stream_begin(cyc_reactor *r, const cyc_event *event, uint32_t *length) {
  assert(!r->current.block);
  cyc_connection *c = cyc_find_open(r, event->id);
  if (!c) {
    if (event->block) r->driver->calls->reclaim(r, event->block);
    return NULL;
  }
  if (event->block) {
    if (!c->input && !c->paused && event->length >= c->needs) {
      return show(r, (cyc_slice){event->block, event->offset, event->length}, true, length);
    }
    bool gathered = gather(r, c, event->block->bytes + event->offset, event->length);
    r->driver->calls->reclaim(r, event->block);
    if (!gathered) return NULL;
  } else if (!c->receiving) {
    cyc_mark_dirty(r, c);
  }
  uint32_t have = unconsumed(c);
  if (c->paused || have == 0 || have < c->needs) return NULL;
  return show(r, (cyc_slice){c->input, c->input_start, have}, false, length);
}

// The header timeout runs while a message is incomplete and its size is unknown.
static void note_message(cyc_reactor *r, cyc_connection *c, bool has_consumed, bool has_rest) {
  if (has_rest && c->needs == 0) {
    if (has_consumed || c->header_at == 0) c->header_at = r->now;
  } else if (has_consumed || has_rest) {
    c->header_at = 0;
  }
}

void cyc_stream_end(cyc_reactor *r, const cyc_event *event, uint32_t consumed, uint32_t needs) {
  cyc_slice shown = r->current;
  r->current = (cyc_slice){0};
  assert(shown.block && consumed <= shown.length);
  cyc_connection *c = cyc_find_open(r, event->id);
  uint32_t rest = shown.length - consumed;
  if (c) {
    // Asking for just one more byte means that the size is still unknown.
    c->needs = needs > rest + 1 ? needs : 0;
    note_message(r, c, consumed > 0, rest > 0);
    cyc_bulk_note(r, c, consumed);
  }
  if (r->current_is_direct) {
    if (c && rest > 0) gather(r, c, shown.block->bytes + shown.offset + consumed, rest);
    r->driver->calls->reclaim(r, shown.block);
  } else if (c) {
    c->input_start += consumed;
    settle_rest(r, c);
  }
  if (c && !c->paused && (rest > r->options.input_limit || c->needs > r->options.input_limit)) {
    cyc_connection_abort(r, c, CYC_CLOSE_INPUT_OVERFLOW, 0);
  }
}

cyc_slice cyc_stream_share(cyc_reactor *r, uint32_t offset, uint32_t length) {
  assert(r->current.block && offset <= r->current.length && length <= r->current.length - offset);
  return (cyc_slice){cyc_block_retain(r->current.block), r->current.offset + offset, length};
}

cyc_slice cyc_stream_keep(cyc_reactor *r, const void *bytes, uint32_t length) {
  cyc_slice none = {0}, shown = r->current;
  if (!shown.block || length < shown.block->capacity / KEPT_SHARE) return none;
  uintptr_t offset = (uintptr_t)bytes - (uintptr_t)(shown.block->bytes + shown.offset);
  if (offset > shown.length || length > shown.length - offset) return none;
  r->current_is_kept = true;
  return cyc_stream_share(r, (uint32_t)offset, length);
}
