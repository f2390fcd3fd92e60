// What table and log share when they arrange and write their records.
#pragma once

#include <string.h>

#include "CCycladesShuffle.h"

// A region that may stay small. No other thread and no pending I/O may use it while it grows.
int cyc_shuffle_region_open_small(cyc_shuffle_region *region, size_t reserve);

// A ref's `where`:  | partition 16 | length hint 6 | place in the owner 42 |
//
// The hint is the key's length + 1, or 0 for unknown. With it, the sort can tell that keys are
// equal without fetching them.
#define PLACE_BITS 48 // with the hint
#define HINT_SHIFT 42
#define HINT_MASK 63u
#define PLACE_MASK ((1ULL << HINT_SHIFT) - 1)

static inline uint64_t length_hint(uint32_t length) {
  return (uint64_t)(length < HINT_MASK ? length + 1 : 0) << HINT_SHIFT;
}

// UINT32_MAX if unknown.
static inline uint32_t hinted_length(uint64_t where) {
  return (uint32_t)(where >> HINT_SHIFT & HINT_MASK) - 1;
}

static inline uint64_t load_big_endian(const uint8_t *bytes) {
  uint64_t word;
  memcpy(&word, bytes, 8);
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
  word = __builtin_bswap64(word);
#endif
  return word;
}

// 16 bytes, of which the first `count` are all ones.
static inline const uint8_t *byte_mask(uint32_t count) {
  static const uint64_t ones[4] = {UINT64_MAX, UINT64_MAX};
  return (const uint8_t *)ones + 16 - count;
}

// Reads 8 bytes, whatever the length.
static inline uint64_t key_prefix(const uint8_t *key, uint32_t length) {
  return load_big_endian(key) & load_big_endian(byte_mask(length < 8 ? length : 8));
}

// A key's first 15 bytes, zero padded, and then its length up to LONG_KEY. Heads compare as their
// keys do, except that different long keys may have the same head.
typedef unsigned __int128 key_head;
#define LONG_KEY 16

static inline int is_long(key_head head) { return (uint8_t)head == LONG_KEY; }

// Reads 16 bytes, whatever the length.
static inline key_head head_of(const uint8_t *key, uint32_t length) {
  uint32_t kept = length < LONG_KEY ? length : LONG_KEY;
  uint64_t high = load_big_endian(key) & load_big_endian(byte_mask(kept));
  uint64_t low = load_big_endian(key + 8) & load_big_endian(byte_mask(kept) + 8);
  return (key_head)high << 64 | (low & ~0xffULL) | kept;
}

static inline key_head head_without_slack(const uint8_t *key, uint32_t length) {
  uint8_t padded[LONG_KEY] = {0};
  if (length > 0) memcpy(padded, key, length < LONG_KEY ? length : LONG_KEY);
  return head_of(padded, length);
}

// All ones or zero, to select without a branch where the outcome is random. The empty assembly
// keeps the compiler from making a branch of it again.
static inline uint64_t mask_if(int condition) {
  uint64_t mask = -(uint64_t)condition;
  __asm__("" : "+r"(mask));
  return mask;
}

// For ranges of keys, the head at which each partition starts. The caller frees them.
key_head *cyc_shuffle_partition_starts(const cyc_shuffle_partitioner *how);
// `cyc_shuffle_partition` for a batch of keys. `starts` may be NULL.
void cyc_shuffle_partition_batch(
  const cyc_shuffle_partitioner *how, const key_head *starts, const uint8_t *const *keys,
  const uint32_t *lengths, uint32_t count, uint32_t *partitions);

// Unsigned LEB128, at most five bytes for 32 bits.
static inline size_t varint_size(uint32_t value) {
  if (value < 1u << 7) return 1;
  if (value < 1u << 14) return 2;
  if (value < 1u << 21) return 3;
  return value < 1u << 28 ? 4 : 5;
}

static inline uint8_t *varint_write(uint8_t *out, uint32_t value) {
  while (value >= 0x80) {
    *out++ = (uint8_t)(value | 0x80);
    value >>= 7;
  }
  *out++ = (uint8_t)value;
  return out;
}

// NULL when the bytes end early or say more than 32 bits.
static inline const uint8_t *varint_read(const uint8_t *at, const uint8_t *end, uint32_t *value) {
  if (at < end && *at < 0x80) {
    *value = *at;
    return at + 1;
  }
  uint64_t result = 0;
  for (int shift = 0; shift < 35 && at < end; shift += 7) {
    uint8_t byte = *at++;
    result |= (uint64_t)(byte & 0x7f) << shift;
    if (byte < 0x80) {
      *value = (uint32_t)result;
      return result <= UINT32_MAX ? at : NULL;
    }
  }
  return NULL;
}

// Reads one record that must end at or before `end`; NULL when it does not. `value_bytes` == 0:
// the value's length is stored.
static inline const uint8_t *record_read(
  const uint8_t *at, const uint8_t *end, uint32_t value_bytes, cyc_shuffle_record *record) {
  record->value_length = value_bytes;
  if ((at = varint_read(at, end, &record->key_length)) == NULL) return NULL;
  if (value_bytes == 0 && (at = varint_read(at, end, &record->value_length)) == NULL) return NULL;
  if ((uint64_t)(end - at) < (uint64_t)record->key_length + record->value_length) return NULL;
  record->key = at;
  record->value = at + record->key_length;
  return record->value + record->value_length;
}

// Turns counts per partition into the refs' first places, and checks the sum.
static inline uint64_t starts_from_counts(const uint64_t *counts, uint64_t *starts, uint32_t n) {
  uint64_t sum = 0;
  for (uint32_t p = 0; p < n; p++) {
    starts[p] = sum;
    sum += counts[p];
  }
  return sum;
}

// Sorts each partition's refs by key. `starts` are consumed: they are the ends of the partitions
// after the refs were dealt out.
static inline void sort_partitions(
  cyc_shuffle_ref *refs, cyc_shuffle_ref *scratch, const uint64_t *ends, uint32_t partitions,
  const cyc_shuffle_keys *keys) {
  uint64_t from = 0;
  for (uint32_t p = 0; p < partitions; p++) {
    cyc_shuffle_sort(refs + from, scratch, ends[p] - from, keys);
    from = ends[p];
  }
}
