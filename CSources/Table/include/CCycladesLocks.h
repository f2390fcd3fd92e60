/* Shared and exclusive locks on the hashes of keys. A zeroed table is empty. */
#ifndef CCYCLADES_LOCKS_H
#define CCYCLADES_LOCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct cyc_locks {
  struct cyc_lock *slots;
  uint64_t mask, count;
} cyc_locks;

/* Holders are counted, so a hash may repeat. `remove` takes what `add` was given. */
void cyc_locks_add(cyc_locks *locks, const uint64_t *hashes, size_t count, bool is_exclusive);
void cyc_locks_remove(cyc_locks *locks, const uint64_t *hashes, size_t count, bool is_exclusive);

/* Whether a read or a write of a key has to wait. */
bool cyc_locks_block(cyc_locks locks, uint64_t hash, bool is_write);

void cyc_locks_free(cyc_locks locks);

#endif
