/* Internal: what the table needs to expire the members of timed collections. */
#ifndef CYC_TIMED_H
#define CYC_TIMED_H

#include "entry.h"

static inline bool cyc_entry_is_timed(const cyc_entry *entry) {
  return cyc_entry_tree_count(entry) == CYC_TIMED_TREES;
}

/* Whether all members of a timed entry have expired by `time`. */
bool cyc_timed_is_over(const cyc_entry *entry, uint64_t time);

/* Removes members that have expired by `time`, earliest first, for a budget of about one per small
 * member. Returns what is left of the budget. */
uint64_t cyc_timed_remove_expired(
    cyc_entry *entry, uint64_t time, uint64_t budget, cyc_tree_garbage *garbage);

/*
 * The schedule lists the keys of timed entries by their earliest deadlines. It is a tree of
 * `u64 deadline, key` and not a second heap, which would take room in every entry.
 */
void cyc_schedule_add(cyc_tree *schedule, const cyc_entry *entry);
void cyc_schedule_remove(cyc_tree *schedule, const cyc_entry *entry, cyc_tree_garbage *garbage);

/* The earliest deadline; CYC_DEADLINE_NONE if there is none. */
uint64_t cyc_schedule_deadline(const cyc_tree *schedule);

/* The key that has it. Valid until the schedule changes. */
cyc_table_key cyc_schedule_first(const cyc_tree *schedule);

#endif
