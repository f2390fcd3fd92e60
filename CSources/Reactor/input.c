// Input handling shared by streams and frames: the buffer of unconsumed bytes, receiving directly
// into it, and EOF.
//
//   input   [ consumed | unconsumed ............ | room ]
//                      ^input_start    input_end^
//
// A stream's input block has CYC_INPUT_HEAD bytes of headroom, so a reader that keeps a large value
// can prepend a header without copying the value.
//
// A declared size is untrusted, so the buffer grows with the bytes actually received: 512 KiB, then
// 4 MiB, 32 MiB and so on as each fills, up to the declared size. Such blocks grow by remapping
// pages, so a large value is still copied only once.
//
// Invariant: stream input never uses the last quarter of the pool's budget. A client that needs
// more is closed, while the log, replies and receives continue. Frames may use half of that
// quarter, because the log depends on frames from peers; the other half is the pool's reserve.

#include "internal.h"

enum { FIRST = 2 * CYC_BLOCK_LARGE, GROWTH = 8 };

size_t cyc_input_credit(size_t received) {
  size_t credit = FIRST;
  while (credit <= received) credit *= GROWTH;
  return credit;
}

static uint32_t head_of(const cyc_connection *c) { return c->frame_max ? 0 : CYC_INPUT_HEAD; }

bool cyc_input_move(cyc_reactor *r, cyc_connection *c, size_t capacity) {
  assert(!c->receives_in_place);
  uint32_t head = head_of(c);
  if (capacity > CYC_BLOCK_MAX - head) return false;
  capacity += head;
  uint64_t reserve = cyc_pool_reserve(r->pool);
  uint64_t spared = c->frame_max ? reserve : 2 * reserve;
  if (c->input && c->input_start == head && cyc_block_grow(c->input, capacity, spared)) return true;
  cyc_block *block = cyc_block_take_sparing(r->pool, capacity, spared);
  if (!block) return false;
  uint32_t have = c->input_end - c->input_start;
  if (c->input) {
    memcpy(block->bytes + head, c->input->bytes + c->input_start, have);
    cyc_block_release(c->input);
    r->statistics.copied_in_bytes += have;
  }
  c->input = block;
  c->input_start = head;
  c->input_end = head + have;
  return true;
}

// Where the next receive goes.
struct iovec cyc_input_room(const cyc_connection *c) {
  if (CYC_IS_SECURED(c)) return cyc_session_room(c);
  return (struct iovec){c->input->bytes + c->input_end, c->input->capacity - c->input_end};
}

// Under TLS, an EOF without close_notify may be a truncation attack. Only servers must send
// close_notify: many Redis clients just close, and their complete requests are still executed.
void cyc_input_end(cyc_reactor *r, cyc_connection *c) {
  c->input_cut = CYC_IS_SECURED(c) && !c->accepted && !c->input_over;
  c->input_over = true;
  cyc_mark_dirty(r, c);
}
