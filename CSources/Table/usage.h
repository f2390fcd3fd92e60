/* Internal: access statistics. They are local to a replica, and no part of its state. */
#ifndef CYC_USAGE_H
#define CYC_USAGE_H

#include "space.h"

enum { CYC_PERIODS = 1 << 11, CYC_USES_MAX = 31 };

/* A place in the table's buckets, and one in the heap of deadlines. */
typedef struct cyc_hand {
  uint64_t position, timer;
} cyc_hand;

typedef struct cyc_usage {
  cyc_policy policy;
  bool is_used; /* since `now` was set */
  uint16_t period;
  uint16_t led_periods; /* since this replica last evicted as a follower */
  uint64_t stamped;     /* evictable keys that were used in this period */
  uint64_t now;         /* in milliseconds */
  uint64_t evicted_at;
  uint64_t spared_at; /* when all keys count as used; see `presumed_age` */
  uint64_t random;
  uint32_t *last_uses; /* by period, in ticks; NULL until the policy is LRU */
  cyc_hand hand;       /* where sampling begins */
  cyc_hand reached;    /* how far it has come */
  uint64_t sampled;    /* the keys in between */
} cyc_usage;

void cyc_usage_update(cyc_usage *usage, const cyc_space *space, cyc_entry *entry);

/* Notes that a key is used. */
static inline void cyc_usage_note(cyc_usage *usage, const cyc_space *space, cyc_entry *entry) {
  usage->is_used = true;
  if (entry->period == usage->period && usage->policy.merit != CYC_MERIT_FREQUENCY) return;
  cyc_usage_update(usage, space, entry);
}

/* Notes a key that is new, or has got its first deadline. */
void cyc_usage_note_new(cyc_usage *usage, const cyc_space *space, cyc_entry *entry);

#endif
