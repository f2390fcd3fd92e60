/* Linear probing, at most half full. A removal closes its gap, so there are no tombstones. */
#include "entry.h"

#include <assert.h>
#include <stdlib.h>

enum { SLOTS_MIN = 16, KEPT_SLOTS_MAX = 8192 };

typedef struct cyc_lock {
  uint64_t hash;
  uint32_t readers, writers;
} lock;

static bool is_held(const lock *slot) { return (slot->readers | slot->writers) != 0; }

/* Clients know the hashes of their keys, but not the address, so they cannot aim at one slot. */
static uint64_t start_of(const cyc_locks *locks, uint64_t hash) {
  return ((hash ^ (uintptr_t)locks->slots) * 0x9e3779b97f4a7c15u) >> 32 & locks->mask;
}

static lock *slot_of(const cyc_locks *locks, uint64_t hash) {
  uint64_t at = start_of(locks, hash);
  while (is_held(locks->slots + at) && locks->slots[at].hash != hash) at = (at + 1) & locks->mask;
  return locks->slots + at;
}

static void reserve(cyc_locks *locks, uint64_t count) {
  if (2 * count <= locks->mask) return;
  const cyc_locks old = *locks;
  uint64_t size = SLOTS_MIN;
  while (size <= 2 * count) size *= 2;
  locks->slots = memset(cyc_table_allocate(NULL, size * sizeof(lock)), 0, size * sizeof(lock));
  locks->mask = size - 1;
  for (uint64_t at = 0; old.count != 0 && at <= old.mask; at++) {
    if (is_held(old.slots + at)) *slot_of(locks, old.slots[at].hash) = old.slots[at];
  }
  free(old.slots);
}

void cyc_locks_add(cyc_locks *locks, const uint64_t *hashes, size_t count, bool is_exclusive) {
  reserve(locks, locks->count + count);
  for (size_t i = 0; i < count; i++) {
    lock *slot = slot_of(locks, hashes[i]);
    locks->count += !is_held(slot);
    *slot = (lock){hashes[i], slot->readers + !is_exclusive, slot->writers + is_exclusive};
  }
}

static void close_gap(cyc_locks *locks, uint64_t gap) {
  const uint64_t mask = locks->mask;
  for (uint64_t at = (gap + 1) & mask; is_held(locks->slots + at); at = (at + 1) & mask) {
    if (((at - start_of(locks, locks->slots[at].hash)) & mask) < ((at - gap) & mask)) continue;
    locks->slots[gap] = locks->slots[at];
    gap = at;
  }
  locks->slots[gap] = (lock){0};
  locks->count--;
}

void cyc_locks_remove(cyc_locks *locks, const uint64_t *hashes, size_t count, bool is_exclusive) {
  for (size_t i = 0; i < count; i++) {
    lock *slot = slot_of(locks, hashes[i]);
    uint32_t *holders = is_exclusive ? &slot->writers : &slot->readers;
    assert(*holders != 0);
    --*holders;
    if (!is_held(slot)) close_gap(locks, (uint64_t)(slot - locks->slots));
  }
  if (locks->count != 0 || locks->mask < KEPT_SLOTS_MAX) return;
  free(locks->slots);
  *locks = (cyc_locks){0};
}

bool cyc_locks_block(cyc_locks locks, uint64_t hash, bool is_write) {
  if (locks.count == 0) return false;
  const lock *slot = slot_of(&locks, hash);
  return is_write ? is_held(slot) : slot->writers != 0;
}

void cyc_locks_free(cyc_locks locks) { free(locks.slots); }
