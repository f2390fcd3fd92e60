// Large messages on stream connections.
//
// A message larger than a provided buffer would have to be reassembled by copying. After one such
// message, a connection receives like a framed one: directly into its own block. Between messages
// it holds no memory: it polls for input, and only then allocates a block the size of the last
// message.
//
//            message larger than a buffer, or kept             readable
//   provided -------------------------------------> polling --------------> receiving in place
//   buffers                                         |     ^                    |
//      ^------------ FEW_MAX small reads ----------'       `--- all consumed -'
//
// Invariants
//   - one receive is in flight at a time: into provided buffers, a poll, or in place.
//   - the input does not move during an in-place receive. Slices of it may be shared, because none
//     extends past input_end.
//
// TLS connections do not use this mode: they always decrypt into the input block.

#include "driver.h"

enum { FEW_MAX = 16 };

// Estimates message size from `needs` and from the bytes consumed at once. A reader that kept part
// of the input needs headroom before the next message. Provided buffers have none.
void cyc_bulk_note(const cyc_reactor *r, cyc_connection *c, uint32_t consumed) {
  const uint32_t few = r->options.receive_block_size;
  if (c->needs > few || r->current_is_kept || (c->is_bulky && consumed > few)) {
    c->is_bulky = !CYC_IS_SECURED(c);
    c->bulk = c->needs > consumed ? c->needs : consumed;
    c->few = 0;
  } else if (c->is_bulky && consumed > 0 && ++c->few == FEW_MAX) {
    c->is_bulky = false;
  }
}

// Makes room for the whole current message, up to cyc_input_credit.
static bool make_room(cyc_reactor *r, cyc_connection *c) {
  uint32_t have = c->input_end - c->input_start;
  size_t size = c->needs > c->bulk ? c->needs : c->bulk;
  if (size <= have) size = (size_t)have + r->options.receive_block_size;
  size_t credit = cyc_input_credit(have);
  if (size > credit) size = credit;
  bool has_room = c->input && c->input->capacity - c->input_start >= size;
  return (has_room && c->input_end < c->input->capacity) || cyc_input_move(r, c, size);
}

bool cyc_bulk_serve(cyc_reactor *r, cyc_connection *c) {
  assert(!c->receiving && c->is_bulky);
  if (!c->has_input_waiting && c->input_end == c->input_start) {
    c->awaits_input = r->driver->calls->await_input(r, c);
    return c->awaits_input;
  }
  if (!make_room(r, c)) {
    c->is_bulky = false;  // fall back to provided buffers
    return r->driver->calls->receive_stream(r, c);
  }
  c->receives_in_place = r->driver->calls->receive_in_place(r, c);
  return c->receives_in_place;
}

void cyc_bulk_on_receive(cyc_reactor *r, cyc_connection *c, uint32_t length) {
  c->has_input_waiting = false;
  if (c->state != CYC_OPEN) return;
  c->input_end += length;
  assert(c->input_end <= c->input->capacity);
  if (!c->paused) cyc_emit_for(r, CYC_EVENT_READABLE, c);
}
