// Which part a key goes to: by hash, by ranges of keys, or as the job says.
//
//   boundaries       b0      b1      b2          partitions - 1 keys, in order
//   partitions    0  |   1   |   2   |   3       a key equal to a boundary lies behind it
#include <assert.h>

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

void cyc_shuffle_partition_batch(
  const cyc_shuffle_partitioner *how, const uint8_t *const *keys, const uint32_t *lengths,
  uint32_t count, uint32_t *partitions) {
  assert(count <= CYC_SHUFFLE_BATCH);
  // Computing the boundaries' heads pays only if there are more keys than boundaries.
  if (how->choose != NULL || how->boundaries == NULL || how->partitions > count) {
    for (uint32_t i = 0; i < count; i++) {
      partitions[i] = cyc_shuffle_partition(how, keys[i], lengths[i]);
    }
    return;
  }
  key_head starts[CYC_SHUFFLE_BATCH];
  starts[0] = 0;
  for (uint32_t p = 1; p < how->partitions; p++) {
    starts[p] = head_without_slack(how->boundaries[p - 1].bytes, how->boundaries[p - 1].length);
  }
  for (uint32_t i = 0; i < count; i++) {
    key_head head = head_of(keys[i], lengths[i]);
    uint32_t p = 0;
    for (uint32_t left = how->partitions; left > 1; left -= left / 2) {
      p += left / 2 & (uint32_t)mask_if(starts[p + left / 2] <= head);
    }
    partitions[i] = is_long(head) && head == starts[p] ? range_of(how, keys[i], lengths[i]) : p;
  }
}
