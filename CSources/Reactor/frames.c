// Input of framed connections. They are few and high-volume, so each receives into its own block,
// and a frame is a contiguous slice of that block.
//
//   input   [ taken frames | frame | frame | part of a frame | room ]
//                          ^input_start            input_end^
//
// Invariants
//   - no receive starts while a frame waits to be taken: after a pause, the backlog may exceed the
//     space allocated for the next frame, and would grow with each resume.
//   - frames between input_start and input_end are not taken yet. One receive at a time writes
//     after input_end, which no slice covers.
//   - before a receive is armed, the current frame (up to cyc_input_credit) must fit after
//     input_start. Otherwise its received part moves to a large enough new block. This is the only
//     copy, at most one partial frame per block; a large frame's block grows without copying.
//   - a block is reused from its start only when no slice refers to it.

#include "driver.h"

static uint32_t available(const cyc_connection *c) { return c->input_end - c->input_start; }

// The next frame's little-endian size prefix; 0 if not yet received.
static uint32_t next_size(const cyc_connection *c) {
  if (available(c) < 4) return 0;
  const uint8_t *p = c->input->bytes + c->input_start;
  return p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
}

// Whether the input holds a complete frame, or an invalid size that will close the connection.
static bool has_waiting(const cyc_connection *c) {
  if (available(c) < 4) return false;
  uint32_t size = next_size(c);
  return size <= available(c) || size < CYC_FRAME_MIN || size > c->frame_max;
}

// The space to allocate for a frame of `size` bytes once `have` have arrived.
static uint32_t believed(uint32_t size, uint32_t have) {
  size_t credit = cyc_input_credit(have);
  return size < credit ? size : (uint32_t)credit;
}

static bool move_to_fresh_block(cyc_reactor *r, cyc_connection *c, uint32_t size) {
  return cyc_input_move(r, c, size > CYC_BLOCK_LARGE ? size : CYC_BLOCK_LARGE);
}

static bool make_room(cyc_reactor *r, cyc_connection *c) {
  if (c->input && available(c) == 0 && c->input->references == 1) c->input_start = c->input_end = 0;
  uint32_t size = next_size(c);
  if (size == 0) size = CYC_FRAME_MIN;
  size = believed(size, available(c));
  if (c->input && c->input->capacity - c->input_start >= size) {
    uint32_t room = c->input->capacity - c->input_end;
    bool has_begun = available(c) > 0;
    if (room >= CYC_FRAMES_ROOM || (has_begun && room > 0 && size > available(c))) return true;
  }
  return move_to_fresh_block(r, c, size);
}

// Makes room for `length` more decrypted bytes, and for the current frame.
bool cyc_frames_make_room(cyc_reactor *r, cyc_connection *c, uint32_t length) {
  if (c->input && available(c) == 0 && c->input->references == 1) c->input_start = c->input_end = 0;
  uint32_t size = next_size(c), have = available(c) + length;
  size = size < have || size > c->frame_max ? have : believed(size, have);
  if (c->input && c->input->capacity - c->input_start >= size) return true;
  return move_to_fresh_block(r, c, size);
}

bool cyc_frames_serve(cyc_reactor *r, cyc_connection *c) {
  if (c->receiving || c->input_over || c->paused) return true;
  if (c->state == CYC_FLUSHING) c->input_start = c->input_end;
  if (has_waiting(c)) return true;
  bool has_room = CYC_IS_SECURED(c) ? cyc_session_lend(c) : make_room(r, c);
  if (!has_room) {
    cyc_connection_abort(r, c, CYC_CLOSE_OUT_OF_BUFFERS, 0);
    return true;
  }
  return r->driver->calls->receive_in_place(r, c);
}

void cyc_frames_on_receive(cyc_reactor *r, cyc_connection *c, int result) {
  c->receiving = c->receive_cancelled = false;
  cyc_mark_dirty(r, c);
  if (result > 0) {
    r->statistics.receives++;
    r->statistics.received_bytes += (uint64_t)result;
    c->input_at = r->now;
    if (CYC_IS_SECURED(c)) cyc_session_sniff(r, c, cyc_input_room(c).iov_base, (uint32_t)result);
    if (CYC_IS_SECURED(c)) {
      cyc_session_on_receive(r, c, cyc_input_room(c).iov_base, (uint32_t)result);
      return;
    }
    c->input_end += (uint32_t)result;
    assert(c->input_end <= c->input->capacity);
    if (c->state == CYC_OPEN && !c->paused) cyc_emit_for(r, CYC_EVENT_FRAMES, c);
  } else if (result == 0) {
    if (!cyc_session_is_demanded(r, c)) cyc_input_end(r, c);
  } else if (result != -ECANCELED && result != -EINTR && result != -EAGAIN) {
    cyc_connection_abort(r, c, cyc_reason_of(-result), -result);
  }
}

bool cyc_frames_next(cyc_reactor *r, uint64_t id, cyc_slice *frame) {
  cyc_connection *c = cyc_find_open(r, id);
  if (!c || c->paused) return false;
  if (!has_waiting(c)) {
    cyc_mark_dirty(r, c);  // re-arm the receive
    return false;
  }
  uint32_t size = next_size(c);
  if (size < CYC_FRAME_MIN || size > c->frame_max) {
    cyc_connection_abort(r, c, CYC_CLOSE_PROTOCOL_VIOLATION, 0);
    return false;
  }
  *frame = (cyc_slice){cyc_block_retain(c->input), c->input_start, size};
  c->input_start += size;
  c->header_at = 0;
  r->statistics.frames++;
  return true;
}

bool cyc_frames_follow(const cyc_reactor *r, uint64_t id) {
  const cyc_connection *c = cyc_find(r, id);
  return c && c->input_end > c->input_start;
}
