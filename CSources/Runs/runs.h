#pragma once
#include "CCycladesRuns.h"

#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

enum {
  FOOTER_SIZE = 40,
  // A key sets all its bits in one line of the filter, so a lookup has one cache miss.
  FILTER_LINE = 64,
  FILTER_PROBES = 6,
  FILTER_BITS_PER_ROW_MIN = 10,
};

static inline uint64_t load64(const uint8_t *bytes) {
  uint64_t value;
  memcpy(&value, bytes, sizeof value);
  return value;
}

static inline uint32_t load32(const uint8_t *bytes) {
  uint32_t value;
  memcpy(&value, bytes, sizeof value);
  return value;
}

// The size is a power of two, so a filter can be halved by combining its halves.
static inline size_t filter_line(uint64_t hash, size_t filter_size) {
  return (size_t)(hash * FILTER_LINE) & (filter_size - 1);
}

static inline unsigned filter_bit(uint64_t hash, unsigned probe) {
  return (unsigned)((hash * 0x9E3779B97F4A7C15u) >> (55 - 9 * probe)) & (FILTER_LINE * 8 - 1);
}
