// Finds owners.
//
// A lookup reads one cache line: the cell of the position's bucket.
//
//   0                                   32                                  64
//   +-----------------------------------+-----------------------------------+
//   | remainders i16[16], ascending     | slots u16[16]                     |
//   +-----------------------------------+-----------------------------------+
//
// Five to ten arcs end in a bucket on average. Its cell keeps sixteen bits of the position of each
// end, those behind the bits that the bucket stands for, and the owner's slot. The places behind
// the last end have the highest remainder and the slot of the next arc's owner, so that a position
// past all ends in its bucket finds its owner in the same line. Two vector comparisons and a bit
// scan count the remainders below that of the position; the slot at that place names the owner.
//
// Sixteen bits are not the whole truth in two cases, one lookup in a hundred: a remainder equals
// that of the position (the bits behind them decide), or all sixteen are below it (more arcs may
// end in the bucket). Then binary search among the bucket's ends decides. So clustered points,
// which only chosen ids could bring about, cost a logarithm and never a scan.
//
// Measured and dropped, in ns for single and batched lookups at 256 k and 2.6 M points:
//
//   a counter per two points, then a window of points          6.2  4.2     45  21.6
//   cells as here, batches in rounds of 64                     4.9  2.7     24  14.9
//   cells as here, a rolling window of prefetches              4.9  2.2     21   7.3
//
// These were taken before rings shared cells, which cells.c has the price of.
//
// The first takes two dependent loads where a cell takes one, and 64 lines asked for at once wait
// in turns for some twenty line buffers, which then idle until the next round. Cells of four to
// eight points need 32 MB for 2.6 M points instead of 16 and are slower for it.
//
// Plain binary search halves the interval with conditional moves. Swift's clang turns the multiply,
// mask and ternary forms of this loop back into branches (119 ns instead of 40 ns at 256 k points);
// `__builtin_unpredictable` keeps it from doing so. It is the reference that tests and benchmarks
// measure the cells by, and what finishes inside a bucket. It is no path for small rings, though:
// these have few cells. In ns, with lookups that wait for the one before in brackets:
//
//   points                      1            4           16           64          256
//   cells                 1.6  (8.8)   1.6  (8.8)   1.6  (8.8)   1.6  (8.8)   1.6  (8.8)
//   binary search         1.2  (2.5)   1.9  (6.4)   3.1 (10.3)   4.5 (14.3)   6.4 (18.2)

#include <assert.h>
#include <string.h>

#ifdef __SSE2__
#include <emmintrin.h>
#elif defined(__ARM_NEON)
#include <arm_neon.h>
#endif

#include "CCycladesRing.h"
#include "ring.h"

/// How many lookups of a batch wait for memory at a time: for the nearest cache, or, in a ring of
/// over 4 MB of cells, for the second one, which has more line buffers: 6.3 ns instead of 10.5 at
/// 2.6 M points. Where keys are hashed in between, that gained nothing.
enum { AHEAD = 32, FAR_AHEAD = 64, FAR_SHIFT = 48 };

uint64_t cyc_ring_hash(const void *key, size_t length) { return XXH3_64bits(key, length); }

void cyc_ring_digest(const void *bytes, size_t length, uint64_t digest[2]) {
  XXH128_hash_t hash = XXH3_128bits(bytes, length);
  digest[0] = hash.low64;
  digest[1] = hash.high64;
}

const uint64_t *cyc_ring_ends(const cyc_ring *ring) { return ends_of(ring); }

/// The first of `count` points or ends that is not below `bound`; the one behind them when all are.
static inline const uint64_t *search(const uint64_t *sorted, size_t count, uint64_t bound) {
  while (count > 0) {
    size_t half = (count + 1) / 2;
    sorted = __builtin_unpredictable(sorted[half - 1] < bound) ? sorted + half : sorted;
    count -= half;
  }
  return sorted;
}

uint16_t cyc_ring_owner_by_search(const cyc_ring *ring, uint64_t position) {
  return (uint16_t)*search(ends_of(ring), ring->points, position & POSITION_MASK);
}

/// The owner of a position, from the ends in its bucket.
///
/// Kept out of line, so that the lookup that hardly ever needs it stays small.
__attribute__((noinline)) static uint16_t owner_by_ends(const cyc_ring *ring, uint64_t position) {
  const uint32_t *start = starts_of(ring) + (position >> ring->shift);
  return (uint16_t)*search(ends_of(ring) + start[0], start[1] - start[0],
                           position & POSITION_MASK);
}

/// How many remainders of a cell are below one.
static inline uint32_t count_below(const cell *cell, int16_t remainder) {
#ifdef __SSE2__
  const __m128i *halves = (const __m128i *)cell->remainders, bound = _mm_set1_epi16(remainder);
  __m128i low = _mm_cmplt_epi16(_mm_load_si128(halves), bound);
  __m128i high = _mm_cmplt_epi16(_mm_load_si128(halves + 1), bound);
  // Remainders ascend, so the mask is a run of ones from bit 0 on.
  uint32_t mask = (uint32_t)_mm_movemask_epi8(_mm_packs_epi16(low, high));
  return (uint32_t)__builtin_ctz(~mask);
#elif defined(__ARM_NEON)
  const int16x8_t bound = vdupq_n_s16(remainder);
  uint16x8_t low = vcltq_s16(vld1q_s16(cell->remainders), bound);
  uint16x8_t high = vcltq_s16(vld1q_s16(cell->remainders + 8), bound);
  // A true lane is -1.
  return (uint16_t)-vaddvq_u16(vaddq_u16(low, high));
#else
  uint32_t below = 0;
  for (uint32_t i = 0; i < CELL_ENDS; i++) below += cell->remainders[i] < remainder;
  return below;
#endif
}

/// The owner of a position, from the cell of its bucket.
static inline uint16_t find_owner(const cyc_ring *ring, uint64_t position, const cell *cell) {
  int16_t remainder = remainder_of(ring, position);
  uint32_t below = count_below(cell, remainder);
  if (__builtin_expect(below == CELL_ENDS || cell->remainders[below] == remainder, 0)) {
    return owner_by_ends(ring, position);
  }
  return numbers_of(ring)[cell->slots[below]];
}

uint16_t cyc_ring_owner(const cyc_ring *ring, uint64_t position) {
  return find_owner(ring, position, cell_of(ring, position));
}

/// Finds the cell of a position and asks for it, from the nearest cache or the second.
__attribute__((always_inline)) static inline const cell *ask(const cyc_ring *ring,
                                                             uint64_t position, bool is_far) {
  const cell *cell = cell_of(ring, position);
  if (is_far) {
    __builtin_prefetch(cell, 0, 2);
  } else {
    __builtin_prefetch(cell);
  }
  return cell;
}

/// Looks positions up, each `ahead` after its cell was asked for.
__attribute__((always_inline)) static inline void look_up(
    const cyc_ring *ring, const uint64_t *positions, size_t count, uint16_t *owners, size_t ahead,
    bool is_far) {
  const cell *asked[FAR_AHEAD];
  size_t first = count < ahead ? count : ahead, i = 0;
  for (; i < first; i++) asked[i] = ask(ring, positions[i], is_far);
  for (; i < count; i++) {
    const cell *next = ask(ring, positions[i], is_far);
    owners[i - ahead] = find_owner(ring, positions[i - ahead], asked[i % ahead]);
    asked[i % ahead] = next;
  }
  for (i -= first; i < count; i++) owners[i] = find_owner(ring, positions[i], asked[i % ahead]);
}

void cyc_ring_owners(const cyc_ring *ring, const uint64_t *positions, size_t count,
                     uint16_t *owners) {
  if (ring->shift < FAR_SHIFT) {
    look_up(ring, positions, count, owners, FAR_AHEAD, true);
  } else {
    look_up(ring, positions, count, owners, AHEAD, false);
  }
}

// Flattened, because short keys are worth no call of the hash function: 5.7 ns instead of 5.9.
__attribute__((flatten)) void cyc_ring_owners_of_keys(const cyc_ring *ring, const uint8_t *bytes,
                                                      const uint32_t *ends, size_t count,
                                                      uint16_t *owners) {
  uint64_t positions[AHEAD];
  const cell *asked[AHEAD];
  size_t first = count < AHEAD ? count : AHEAD, i = 0;
  uint32_t start = 0;
  for (; i < first; start = ends[i++]) {
    positions[i] = XXH3_64bits(bytes + start, ends[i] - start);
    asked[i] = ask(ring, positions[i], false);
  }
  for (; i < count; start = ends[i++]) {
    size_t place = i % AHEAD;
    owners[i - AHEAD] = find_owner(ring, positions[place], asked[place]);
    positions[place] = XXH3_64bits(bytes + start, ends[i] - start);
    asked[place] = ask(ring, positions[place], false);
  }
  for (i -= first; i < count; i++) {
    owners[i] = find_owner(ring, positions[i % AHEAD], asked[i % AHEAD]);
  }
}

/// Meets all points from the nearest to a position to the farthest: two fingers move away from it,
/// and the one that has less far to go moves next.
typedef struct walk {
  const uint64_t *points;
  uint64_t position;
  uint32_t count;
  uint32_t behind, ahead;  // the next point on either side
} walk;

static walk start_walk(const cyc_ring *ring, uint64_t position) {
  // An arc ends between its point and the next. So points are in order where ends are, but for one
  // before and one behind.
  const uint32_t *start = starts_of(ring) + (position >> ring->shift);
  uint32_t first = start[0] == 0 ? 0 : start[0] - 1;
  uint32_t end = start[1] == ring->points ? start[1] : start[1] + 1;
  const uint64_t *points = points_of(ring);
  position &= POSITION_MASK;
  uint32_t ahead = (uint32_t)(search(points + first, end - first, position) - points);
  return (walk){
    .points = points,
    .position = position,
    .count = ring->points,
    .behind = (ahead == 0 ? ring->points : ahead) - 1,
    .ahead = ahead == ring->points ? 0 : ahead,
  };
}

/// The owner of the next point. On which side that is, is a coin toss: no branch depends on it.
static inline uint16_t meet(walk *walk) {
  const uint64_t *points = walk->points;
  // Modulo the circle. A point at the very position is ahead: the way back to it leads all around,
  // and is the longest when a unit is taken off its 0.
  uint64_t way_back = walk->position - (points[walk->behind] & POSITION_MASK);
  uint64_t way_on = (points[walk->ahead] & POSITION_MASK) - walk->position;
  bool back = way_back - POSITION_UNIT < way_on;
  uint16_t owner = (uint16_t)points[back ? walk->behind : walk->ahead];
  uint32_t behind = walk->behind - back, ahead = walk->ahead + !back;
  walk->behind = behind == UINT32_MAX ? walk->count - 1 : behind;
  walk->ahead = ahead == walk->count ? 0 : ahead;
  return owner;
}

size_t cyc_ring_walk(const cyc_ring *ring, uint64_t position, cyc_ring_distinct distinct,
                     size_t limit, uint16_t *owners) {
  uint64_t seen[SEEN_WORDS];
  memset(seen, 0, (ring->members + 63) / 64 * sizeof *seen);
  bool by_zone = distinct == CYC_RING_ZONES;
  size_t there_are = by_zone ? ring->placed_zones : ring->placed;
  if (limit > there_are) limit = there_are;
  const uint16_t *zones = zones_of(ring);
  walk walk = start_walk(ring, position);
  for (size_t count = 0; count < limit;) {
    uint16_t owner = meet(&walk);
    assert(owner < ring->members);
    if (mark_seen(seen, by_zone ? zones[owner] : owner)) owners[count++] = owner;
  }
  return limit;
}

uint16_t cyc_ring_owner_with_room(const cyc_ring *ring, uint64_t position, const uint32_t *loads,
                                  const double *shares, double bound) {
  uint16_t first = cyc_ring_owner(ring, position);
  if (loads[first] < bound * shares[first]) return first;
  walk walk = start_walk(ring, position);
  for (uint32_t met = 0; met < ring->points; met++) {
    uint16_t owner = meet(&walk);
    if (loads[owner] < bound * shares[owner]) return owner;
  }
  return first;
}
