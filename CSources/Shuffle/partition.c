// Which part a key goes to: by hash, by ranges of keys, or as the job says.
//
//   boundaries       b0      b1      b2          partitions - 1 keys, in order
//   partitions    0  |   1   |   2   |   3       a key equal to a boundary lies behind it
#include <assert.h>
#include <stdlib.h>

#include "hash.h"
#include "order.h"

static int key_before(const uint8_t *key, uint32_t length, const cyc_shuffle_key *boundary) {
  uint32_t shorter = length < boundary->length ? length : boundary->length;
  int difference = shorter == 0 ? 0 : memcmp(key, boundary->bytes, shorter);
  return difference != 0 ? difference < 0 : length < boundary->length;
}

static uint32_t range_of(
  const cyc_shuffle_partitioner *how, const uint8_t *key, uint32_t length) {
  uint32_t low = 0, high = how->partitions - 1;
  while (low < high) {
    uint32_t middle = low + (high - low) / 2;
    if (key_before(key, length, &how->boundaries[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

uint32_t cyc_shuffle_partition(
  const cyc_shuffle_partitioner *how, const uint8_t *key, uint32_t length) {
  if (how->partitions == 1) return 0;
  if (how->choose != NULL) {
    uint32_t chosen = how->choose(how->context, key, length);
    assert(chosen < how->partitions);
    return chosen;
  }
  if (how->boundaries != NULL) return range_of(how, key, length);
  uint64_t low, high;
  load_key(key, length, &low, &high);
  return partition_of(tag_of(key, length, low, high), how->partitions);
}

key_head *cyc_shuffle_partition_starts(const cyc_shuffle_partitioner *how) {
  if (how->choose != NULL || how->boundaries == NULL) return NULL;
  key_head *starts = calloc(how->partitions, sizeof *starts);
  for (uint32_t p = 1; starts != NULL && p < how->partitions; p++) {
    starts[p] = head_without_slack(how->boundaries[p - 1].bytes, how->boundaries[p - 1].length);
  }
  return starts;
}

void cyc_shuffle_partition_batch(
  const cyc_shuffle_partitioner *how, const key_head *starts, const uint8_t *const *keys,
  const uint32_t *lengths, uint32_t count, uint32_t *partitions) {
  assert(count <= CYC_SHUFFLE_BATCH);
  if (starts == NULL) {
    for (uint32_t i = 0; i < count; i++) {
      partitions[i] = cyc_shuffle_partition(how, keys[i], lengths[i]);
    }
    return;
  }
  // Several binary searches take their steps together, so that their loads overlap.
  enum { LANES = 4 };
  for (uint32_t from = 0; from < count; from += LANES) {
    key_head heads[LANES];
    const key_head *found[LANES];
#pragma GCC unroll 4
    for (uint32_t lane = 0; lane < LANES; lane++) {
      uint32_t i = from + lane < count ? from + lane : from;
      heads[lane] = head_of(keys[i], lengths[i]);
      found[lane] = starts;
    }
    for (size_t left = how->partitions; left > 1; left -= left / 2) {
#pragma GCC unroll 4
      for (uint32_t lane = 0; lane < LANES; lane++) {
        found[lane] += left / 2 & ~mask_if(heads[lane] < found[lane][left / 2]);
      }
    }
    for (uint32_t lane = 0, i = from; lane < LANES && i < count; lane++, i++) {
      int is_tied = is_long(heads[lane]) && heads[lane] == *found[lane];
      partitions[i] =
        is_tied ? range_of(how, keys[i], lengths[i]) : (uint32_t)(found[lane] - starts);
    }
  }
}
