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
// A node holds a rank, so that a match is one comparison of integers and touches no run:
//
//   | the key's first 13 bytes, zero padded | its length up to LONG, 4 bits | run, 20 bits |
//
// Only long keys with the same first bytes are compared in full. Equal keys come out in order of
// run and, inside a run, of place: the order of the values of a key depends on the input alone.
//
// A run is fed piece by piece. When the winner's piece ends the tree cannot be replayed before the
// next piece is there: the run is *hungry*, and the batch that was begun ends early. So runs need
// no more memory than a piece each, whoever keeps them and wherever.
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "order.h"

typedef unsigned __int128 rank;
enum { RUN_BITS = 20, LONG = 14, ENDED = 15 };
_Static_assert(CYC_SHUFFLE_RUNS == 1 << RUN_BITS, "a rank has room for every run");

static inline uint32_t run_of(rank r) { return (uint32_t)r & (CYC_SHUFFLE_RUNS - 1); }
static inline uint32_t length_of(rank r) { return (uint32_t)r >> RUN_BITS & 15; }

typedef struct {
  cyc_shuffle_record record;
  const uint8_t *at, *end; // what is left of the piece
} run;

struct cyc_shuffle_merge {
  run *runs;
  rank *tree; // tree[0] = winner, tree[1 ..< count] = losers, then each run's first
  uint32_t count;
  uint32_t started; // runs that were fed their first piece; the tree stands when all were
  uint32_t value_bytes;
  int has_long_keys;
  int64_t hungry;
};

static int compare_long_keys(const cyc_shuffle_record *x, const cyc_shuffle_record *y) {
  uint32_t xl = x->key_length, yl = y->key_length;
  int difference = memcmp(x->key, y->key, xl < yl ? xl : yl);
  return difference != 0 ? difference : (xl > yl) - (xl < yl);
}

static inline int comes_before(const run *runs, rank a, rank b) {
  if ((a ^ b) >= CYC_SHUFFLE_RUNS || length_of(a) != LONG) return a < b;
  return compare_long_keys(&runs[run_of(a)].record, &runs[run_of(b)].record) < (a < b);
}

// Moves a run to the next record of its piece, which has one.
__attribute__((always_inline)) static inline int advance(
  cyc_shuffle_merge *merge, uint32_t number, rank *next) {
  run *r = &merge->runs[number];
  r->at = record_read(r->at, r->end, merge->value_bytes, &r->record);
  if (r->at == NULL) return -EBADMSG;
  // The hardware prefetcher cannot follow many runs.
  __builtin_prefetch(r->at + 192, 0, 2);
  __builtin_prefetch(r->at + 256, 0, 2);
  __builtin_prefetch(r->at);
  const uint8_t *key = r->record.key;
  uint32_t length = r->record.key_length < LONG ? r->record.key_length : LONG;
  key_head head = r->end - key >= LONG_KEY ? head_of(key, length) : head_without_slack(key, length);
  merge->has_long_keys |= length == LONG;
  *next = (head & ~(rank)0xFFFFFF) | length << RUN_BITS | number;
  return 0;
}

// Plays the match of an inner node and of all below it; returns the winner.
static rank play(cyc_shuffle_merge *merge, uint32_t node) {
  if (node >= merge->count) return merge->tree[node];
  rank a = play(merge, node * 2), b = play(merge, node * 2 + 1);
  int first = comes_before(merge->runs, a, b);
  merge->tree[node] = first ? b : a;
  return first ? a : b;
}

// Plays the matches of a run's next record; returns the winner.
__attribute__((always_inline)) static inline rank replay(
  cyc_shuffle_merge *merge, uint32_t number, rank winner, int has_long_keys) {
  rank *tree = merge->tree;
  for (size_t node = (number + merge->count) / 2; node > 0; node /= 2) {
    rank other = tree[node];
    int loses = has_long_keys ? comes_before(merge->runs, other, winner) : other < winner;
    uint64_t mask = mask_if(loses);
    rank swap = (other ^ winner) & ((rank)mask << 64 | mask);
    tree[node] = other ^ swap;
    winner ^= swap;
  }
  return winner;
}

cyc_shuffle_merge *cyc_shuffle_merge_create(uint32_t runs, uint32_t value_bytes) {
  if (runs > CYC_SHUFFLE_RUNS) return NULL;
  cyc_shuffle_merge *merge = calloc(1, sizeof *merge);
  if (merge == NULL) return NULL;
  merge->count = runs;
  merge->value_bytes = value_bytes;
  merge->hungry = runs > 0 ? 0 : -1;
  merge->runs = calloc((size_t)runs + 1, sizeof *merge->runs);
  merge->tree = calloc(2 * (size_t)runs + 1, sizeof *merge->tree);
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
  const uint32_t number = (uint32_t)merge->hungry;
  rank next = ~(rank)0 << RUN_BITS | number; // ENDED
  if (length > 0) {
    merge->runs[number].at = records;
    merge->runs[number].end = records + length;
    if (advance(merge, number, &next) != 0) return -EBADMSG;
  }
  if (merge->started < merge->count) {
    merge->tree[merge->count + number] = next;
    merge->started++;
    merge->hungry = merge->started < merge->count ? (int64_t)merge->started : -1;
    if (merge->started == merge->count) merge->tree[0] = play(merge, 1);
  } else {
    merge->hungry = -1;
    merge->tree[0] = replay(merge, number, next, 1);
  }
  return 0;
}

int cyc_shuffle_merge_take(cyc_shuffle_merge *merge, cyc_shuffle_record *records, uint32_t limit) {
  assert(merge->started == merge->count);
  if (merge->count == 0 || merge->hungry >= 0) return 0;
  uint32_t taken = 0;
  rank winner = merge->tree[0], next;
  while (taken < limit && length_of(winner) != ENDED) {
    const uint32_t number = run_of(winner);
    const run *r = &merge->runs[number];
    records[taken++] = r->record;
    if (r->at == r->end) {
      merge->hungry = number;
      break;
    }
    if (advance(merge, number, &next) != 0) return -EBADMSG;
    // A run that repeats its key wins again.
    int repeats = next == winner
      && (length_of(next) != LONG || compare_long_keys(&r->record, &records[taken - 1]) == 0);
    if (repeats) continue;
    // Many runs do not fit the nearest cache. The loser of the final is likely to win soon.
    __builtin_prefetch(merge->runs[run_of(merge->tree[1])].at);
    winner = merge->has_long_keys ? replay(merge, number, next, 1) : replay(merge, number, next, 0);
  }
  merge->tree[0] = winner;
  return (int)taken;
}
