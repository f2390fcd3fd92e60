/*
 * Timed collections: sorted ones whose members can have deadlines, as hash fields with a TTL do.
 *
 *   tree 0  SORTED  member -> value          as in any other collection
 *   tree 1  SORTED  member -> u64 deadline   only the members that have one
 *   tree 2  INDEX   u64 deadline, member     the same, earliest first
 *
 * Deadlines are big-endian here, so that they sort as bytes. A collection has trees 1 and 2 only
 * while one of its members has a deadline: the others pay nothing, and the first deadline in a
 * large one copies nothing. The functions below take all three trees, and are O(log n).
 *
 * A member has expired once the table's time has reached its deadline. It stays in the trees until
 * `cyc_table_advance` removes it, and readers must skip it. A key whose members have all expired
 * has expired itself.
 */
#ifndef CCYCLADES_TIMED_H
#define CCYCLADES_TIMED_H

#include "CCycladesTree.h"

enum { CYC_TIMED_TREES = 3 };

/* The deadline of a member; CYC_DEADLINE_NONE if it has none. */
uint64_t cyc_timed_deadline(const cyc_tree *trees, const uint8_t *member, uint32_t length);

/* The number of members whose deadline is at or before `time`. */
uint64_t cyc_timed_count_expired(const cyc_tree *trees, uint64_t time);

/* The earliest deadline after `time`; CYC_DEADLINE_NONE if there is none. */
uint64_t cyc_timed_next_deadline(const cyc_tree *trees, uint64_t time);

/* Sets or, with CYC_DEADLINE_NONE, removes a member's deadline. A member must not keep one when it
 * is removed. The bytes must not lie in trees 1 or 2. */
void cyc_timed_set(
    cyc_tree *trees, const uint8_t *member, uint32_t length, uint64_t deadline,
    cyc_tree_garbage *garbage);

/* Appends a run of tree 1, as `cyc_tree_append_run` does, once tree 0 is complete. Returns false,
 * and appends nothing, if an item is invalid. */
bool cyc_timed_append_run(
    cyc_tree *trees, const uint8_t *run, uint32_t byte_count, uint32_t *items,
    cyc_tree_garbage *garbage);

#endif
