// Merging sorted runs with a loser tree.
//
//            winner
//              |
//            [ L1 ]            an inner node keeps the loser of its match; the winner went up.
//           /      \           Replacing the winner replays one path: log2(runs) comparisons,
//        [ L2 ]   [ L3 ]       against about twice as many in a heap.
//        /    \   /    \       .
//       r0    r1 r2    r3      leaves are the runs' next records
//
// The comparison looks at 16-byte heads, then at long keys, then at the run's number, so equal
// keys come out in order of run and, inside a run, of place: the order of the values of a key
// depends on the input alone.
//
// A run is fed piece by piece. When the winner's piece ends the tree cannot be replayed before the
// next piece is there: the run is *hungry*, and the batch that was begun ends early. So runs need
// no more memory than a piece each, whoever keeps them and wherever.
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "order.h"

// The head of a run that has ended: above every key's, and 1 can still be added.
#define ENDED (~(key_head)1)

typedef struct {
  key_head head;
  cyc_shuffle_record record;
  const uint8_t *at, *end; // what is left of the piece
} run;

struct cyc_shuffle_merge {
  run *runs;
  uint32_t *tree; // tree[0] = winner, tree[1 ..< count] = losers
  uint32_t count;
  uint32_t started; // runs that were fed their first piece; the tree stands when all were
  uint32_t value_bytes;
  int64_t hungry;
};

static int compare_long_keys(const cyc_shuffle_record *x, const cyc_shuffle_record *y) {
  uint32_t xl = x->key_length, yl = y->key_length;
  int difference = memcmp(x->key, y->key, xl < yl ? xl : yl);
  return difference != 0 ? difference : (xl > yl) - (xl < yl);
}

// `head` is that of run b, which `replay` keeps in registers.
static inline int run_before(const run *runs, uint32_t a, uint32_t b, key_head head) {
  int wins_ties = a < b;
  if (__builtin_expect(is_long(runs[a].head), 0) && runs[a].head == head) {
    return compare_long_keys(&runs[a].record, &runs[b].record) < wins_ties;
  }
  return runs[a].head < head + (unsigned)wins_ties;
}

// Moves a run to the next record of its piece, which has one.
__attribute__((always_inline)) static inline int advance(const cyc_shuffle_merge *merge, run *r) {
  r->at = record_read(r->at, r->end, merge->value_bytes, &r->record);
  if (r->at == NULL) return -EBADMSG;
  // The hardware prefetcher cannot follow many runs.
  __builtin_prefetch(r->at + 192);
  __builtin_prefetch(r->at + 256);
  r->head = r->end - r->record.key >= LONG_KEY
    ? head_of(r->record.key, r->record.key_length)
    : head_without_slack(r->record.key, r->record.key_length);
  return 0;
}

// Plays the match of an inner node and of all below it; returns the winner.
static uint32_t play(cyc_shuffle_merge *merge, uint32_t node) {
  if (node >= merge->count) return node - merge->count;
  uint32_t a = play(merge, node * 2), b = play(merge, node * 2 + 1);
  int first = run_before(merge->runs, a, b, merge->runs[b].head);
  merge->tree[node] = first ? b : a;
  return first ? a : b;
}

static inline void replay(cyc_shuffle_merge *merge) {
  const run *runs = merge->runs;
  uint32_t winner = merge->tree[0];
  key_head head = runs[winner].head;
  for (uint32_t node = (winner + merge->count) / 2; node > 0; node /= 2) {
    uint32_t loser = merge->tree[node];
    uint64_t mask = mask_if(run_before(runs, loser, winner, head));
    uint32_t swap = (loser ^ winner) & (uint32_t)mask;
    head ^= (head ^ runs[loser].head) & ((key_head)mask << 64 | mask);
    merge->tree[node] = loser ^ swap;
    winner ^= swap;
  }
  merge->tree[0] = winner;
}

cyc_shuffle_merge *cyc_shuffle_merge_create(uint32_t runs, uint32_t value_bytes) {
  cyc_shuffle_merge *merge = calloc(1, sizeof *merge);
  if (merge == NULL) return NULL;
  merge->count = runs;
  merge->value_bytes = value_bytes;
  merge->hungry = runs > 0 ? 0 : -1;
  merge->runs = calloc((size_t)runs + 1, sizeof *merge->runs);
  merge->tree = calloc((size_t)runs + 1, sizeof *merge->tree);
  if (merge->runs == NULL || merge->tree == NULL) {
    cyc_shuffle_merge_destroy(merge);
    return NULL;
  }
  return merge;
}

void cyc_shuffle_merge_destroy(cyc_shuffle_merge *merge) {
  if (merge == NULL) return;
  free(merge->runs);
  free(merge->tree);
  free(merge);
}

int64_t cyc_shuffle_merge_hungry(const cyc_shuffle_merge *merge) {
  return merge->hungry;
}

int cyc_shuffle_merge_feed(cyc_shuffle_merge *merge, const uint8_t *records, size_t length) {
  assert(merge->hungry >= 0);
  run *r = &merge->runs[merge->hungry];
  r->at = records;
  r->end = records + length;
  if (length == 0) r->head = ENDED;
  else if (advance(merge, r) != 0) return -EBADMSG;
  if (merge->started < merge->count) {
    merge->started++;
    merge->hungry = merge->started < merge->count ? (int64_t)merge->started : -1;
    if (merge->started == merge->count) merge->tree[0] = play(merge, 1);
  } else {
    merge->hungry = -1;
    replay(merge);
  }
  return 0;
}

int cyc_shuffle_merge_take(cyc_shuffle_merge *merge, cyc_shuffle_record *records, uint32_t limit) {
  assert(merge->started == merge->count);
  uint32_t taken = 0;
  while (taken < limit && merge->count > 0 && merge->hungry < 0) {
    run *winner = &merge->runs[merge->tree[0]];
    key_head head = winner->head;
    if ((uint8_t)head > LONG_KEY) break; // ENDED
    records[taken++] = winner->record;
    if (winner->at == winner->end) {
      merge->hungry = merge->tree[0];
    } else {
      int error = advance(merge, winner);
      if (error != 0) return error;
      // A run that repeats its key wins again.
      int repeats = winner->head == head
        && (!is_long(head) || compare_long_keys(&winner->record, &records[taken - 1]) == 0);
      if (!repeats) replay(merge);
    }
  }
  return (int)taken;
}
