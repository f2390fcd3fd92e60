// Sorting refs by key: radix passes over 8-byte digits, comparisons for the rest.
//
// A ref carries the first 8 bytes of its key as a big-endian number, so most comparisons of real
// keys never touch the key. A radix sort orders these numbers by the bits in which they
// differ. Runs of equal numbers then fetch the next 8 bytes of their keys and start again; a run of
// keys that end inside the digit is ordered by length, since zero padding made "a" and "a\0" look
// alike. Tiny runs, and runs that are equal for 256 bytes and more (hostile or very long keys), go
// to a comparison sort. Every step is stable.
#include <assert.h>

#include "order.h"

#define RADIX_BITS 12
#define PASSES 8
#define SMALL 24 // runs up to this size are left to insertion sort
#define TINY 4
#define TIES 16
#define DEEPEST 256
#define FAR 24 // refs before its turn, a key is asked for
#define NEAR 8 // and asked for again

typedef struct {
  const cyc_shuffle_keys *keys;
  uint32_t depth; // keys are known to be equal before it; `prefix` is the digit at it
} order;

static inline cyc_shuffle_key key_of(const order *o, const cyc_shuffle_ref *ref) {
  return o->keys->key_at(o->keys->owner, ref->where);
}

static inline int comes_before(const order *o, const cyc_shuffle_ref *a, const cyc_shuffle_ref *b) {
  if (a->prefix != b->prefix) return a->prefix < b->prefix;
  cyc_shuffle_key x = key_of(o, a), y = key_of(o, b);
  uint32_t shorter = x.length < y.length ? x.length : y.length;
  uint32_t skip = o->depth < shorter ? o->depth : shorter;
  int difference = memcmp(x.bytes + skip, y.bytes + skip, shorter - skip);
  return difference != 0 ? difference < 0 : x.length < y.length;
}

static void insertion_sort(const order *o, cyc_shuffle_ref *refs, size_t count) {
  for (size_t i = 1; i < count; i++) {
    cyc_shuffle_ref moving = refs[i];
    size_t at = i;
    for (; at > 0 && comes_before(o, &moving, &refs[at - 1]); at--) refs[at] = refs[at - 1];
    refs[at] = moving;
  }
}

static void merge_halves(
  const order *o, const cyc_shuffle_ref *from, cyc_shuffle_ref *to, size_t middle, size_t count) {
  size_t left = 0, right = middle;
  for (size_t at = 0; at < count; at++) {
    int take_right = left == middle
      || (right < count && comes_before(o, &from[right], &from[left]));
    to[at] = from[take_right ? right++ : left++];
  }
}

static void merge_sort(
  const order *o, cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, size_t count) {
  const size_t chunk = 12;
  for (size_t at = 0; at < count; at += chunk) {
    insertion_sort(o, refs + at, count - at < chunk ? count - at : chunk);
  }
  cyc_shuffle_ref *from = refs, *to = scratch;
  for (size_t width = chunk; width < count; width *= 2) {
    for (size_t at = 0; at < count; at += width * 2) {
      size_t part = count - at < width * 2 ? count - at : width * 2;
      merge_halves(o, from + at, to + at, part < width ? part : width, part);
    }
    cyc_shuffle_ref *swap = from;
    from = to;
    to = swap;
  }
  if (from != refs) memcpy(refs, from, count * sizeof *refs);
}

static inline void insertion_sort_digits(cyc_shuffle_ref *refs, size_t count) {
  for (size_t i = 1; i < count; i++) {
    cyc_shuffle_ref moving = refs[i];
    size_t at = i;
    for (; at > 0 && moving.prefix < refs[at - 1].prefix; at--) refs[at] = refs[at - 1];
    refs[at] = moving;
  }
}

// Orders by `digit >> shift & mask`. Out of line, so that recursion does not stack its counters.
__attribute__((noinline)) static void counting_sort(
  const cyc_shuffle_ref *from, cyc_shuffle_ref *to, size_t count, int shift, size_t mask) {
  size_t places[1 << RADIX_BITS];
  memset(places, 0, (mask + 1) * sizeof *places);
  for (size_t i = 0; i < count; i++) places[from[i].prefix >> shift & mask]++;
  for (size_t value = 0, sum = 0; value <= mask; value++) {
    size_t here = places[value];
    places[value] = sum;
    sum += here;
  }
  for (size_t i = 0; i < count; i++) {
    cyc_shuffle_ref *place = to + places[from[i].prefix >> shift & mask]++;
    __builtin_prefetch(place + 4, 1);
    *place = from[i];
  }
}

// LSD passes over just enough of the highest varying bits to tell most refs apart. Refs that agree
// in those bits are sorted again.
static void sort_digits(cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, size_t count) {
  if (count <= SMALL) {
    insertion_sort_digits(refs, count);
    return;
  }
  uint64_t varying = 0, masks[PASSES];
  for (size_t i = 1; i < count; i++) varying |= refs[i].prefix ^ refs[0].prefix;
  int magnitude = 64 - __builtin_clzll(count), shifts[PASSES], passes = 0;
  int width = magnitude < RADIX_BITS ? magnitude : RADIX_BITS;
  for (int bits = 0; varying != 0 && bits < magnitude + 4 && passes < PASSES; passes++) {
    int top = 64 - __builtin_clzll(varying), shift = top > width ? top - width : 0;
    shift += __builtin_ctzll(varying >> shift);
    shifts[passes] = shift;
    masks[passes] = varying >> shift;
    bits += __builtin_popcountll(masks[passes]);
    varying &= (1ULL << shift) - 1;
  }
  cyc_shuffle_ref *from = refs, *to = scratch;
  for (int pass = passes; pass-- > 0;) {
    counting_sort(from, to, count, shifts[pass], masks[pass]);
    cyc_shuffle_ref *swap = from;
    from = to;
    to = swap;
  }
  if (from != refs) memcpy(refs, from, count * sizeof *refs);
  for (size_t start = 0, end; varying != 0 && start < count; start = end) {
    end = start + 1;
    while (end < count && (refs[end].prefix ^ refs[start].prefix) <= varying) end++;
    if (end - start > 1) sort_digits(refs + start, scratch, end - start);
  }
}

// The digit at `depth`, for 8 <= depth <= key.length. Reads nothing past the key.
static inline uint64_t digit_at(cyc_shuffle_key key, uint32_t depth) {
  uint32_t missing = key.length - depth < 8 ? 8 - (key.length - depth) : 0;
  // Two shifts, because one by 64 is undefined.
  return load_big_endian(key.bytes + depth - missing) << 4 * missing << 4 * missing;
}

// The refs have equal digits at o->depth. Puts keys that end inside the digit first, by length;
// gives the others their next digit and returns how many there are. They are the last ones.
static size_t next_digits(
  const order *o, cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, size_t count) {
  uint32_t next = o->depth + 8;
  size_t places[8] = {0}, ending = 0, longer = 0;
  for (size_t i = 0; i < count; i++) {
    if (i + FAR < count) o->keys->fetch(o->keys->owner, refs[i + FAR].where, 0);
    if (i + NEAR < count) o->keys->fetch(o->keys->owner, refs[i + NEAR].where, 1);
    cyc_shuffle_key key = key_of(o, &refs[i]);
    if (key.length >= next) {
      scratch[longer++] = (cyc_shuffle_ref){digit_at(key, next), refs[i].where};
    } else {
      places[key.length - o->depth]++;
      refs[ending++] = (cyc_shuffle_ref){key.length - o->depth, refs[i].where};
    }
  }
  if (ending > 0) {
    size_t sum = 0;
    for (int length = 0; length < 8; length++) {
      size_t here = places[length];
      places[length] = sum;
      sum += here;
    }
    cyc_shuffle_ref *ordered = scratch + longer;
    for (size_t i = 0; i < ending; i++) ordered[places[refs[i].prefix]++] = refs[i];
    memcpy(refs, ordered, ending * sizeof *refs);
  }
  memcpy(refs + ending, scratch, longer * sizeof *refs);
  return longer;
}

// The first ref from `at` on that has the digit of its successor, or `count`.
static inline size_t next_tie(const cyc_shuffle_ref *refs, size_t at, size_t count) {
  while (at + 1 < count && refs[at].prefix != refs[at + 1].prefix) at++;
  return at + 1 < count ? at : count;
}

// A run of refs with equal digits.
typedef struct {
  cyc_shuffle_ref *refs;
  size_t count;
} tie;

// Finds up to TIES runs from `*at` on whose keys may differ, and prefetches their first keys.
static size_t find_ties(
  const order *o, cyc_shuffle_ref *refs, size_t *at, size_t count, tie *ties) {
  size_t found = 0, to = *at;
  for (size_t from; found < TIES && (from = to = next_tie(refs, to, count)) < count;) {
    uint32_t length = hinted_length(refs[from].where);
    int all_equal = length <= o->depth + 8;
    while (++to < count && refs[to].prefix == refs[from].prefix) {
      all_equal &= hinted_length(refs[to].where) == length;
    }
    if (!all_equal) ties[found++] = (tie){refs + from, to - from};
  }
  *at = to;
  for (int again = 0; again < 2; again++) {
    for (const tie *t = ties; t < ties + found; t++) {
      for (size_t i = 0; i < t->count && i < FAR; i++) {
        o->keys->fetch(o->keys->owner, t->refs[i].where, again);
      }
    }
  }
  return found;
}

static void sort_at(
  const order *o, cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, size_t count) {
  if (o->depth >= DEEPEST) {
    merge_sort(o, refs, scratch, count);
    return;
  }
  sort_digits(refs, scratch, count);
  for (size_t at = 0; at < count;) {
    tie ties[TIES];
    size_t found = find_ties(o, refs, &at, count, ties);
    for (const tie *t = ties; t < ties + found; t++) {
      if (t->count <= TINY) {
        insertion_sort(o, t->refs, t->count);
        continue;
      }
      size_t longer = next_digits(o, t->refs, scratch, t->count);
      order deeper = {o->keys, o->depth + 8};
      sort_at(&deeper, t->refs + t->count - longer, scratch, longer);
    }
  }
}

void cyc_shuffle_sort(
  cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, size_t count, const cyc_shuffle_keys *keys) {
  order o = {keys, 0};
  if (count > 1) sort_at(&o, refs, scratch, count);
}
