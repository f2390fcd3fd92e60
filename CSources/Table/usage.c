/*
 * Access statistics and eviction: an approximation of LRU and LFU.
 *
 * Time is counted in periods, each of which ends when a quarter of all keys are new. An entry has
 * seven bits: the last period in which it was used, and `uses`, its score at that time. A period
 * with a use adds one, up to seven, and a period without subtracts one. Only the first use in a
 * period writes to the entry.
 *
 *     period    4   5   6   7   8   9  10
 *     used     new  x   x       x
 *     merit     0   1   2   1   2   1   0
 *
 * The key to evict is the one of least merit among the next WINDOW that a clock hand meets on its
 * way round the table. Periods count modulo 16, so the age of a key that was idle for that long is
 * lost, but a full cache has evicted it by then.
 *
 * Simulated with Zipf's law, caches of 2 and 20 % of the keys hit up to 1.6 % more often than with
 * exact LRU. When popularity drifted, it was between 0.5 % less and 0.5 % more. The same bits as a
 * clock alone came to what LRU does; as a count that eviction lowers, to 3 % less.
 */
#include "table.h"

enum {
  WINDOW = 16,
  LOOKED_AT_MAX = 64, /* a bucket is looked at as a whole */
  BUCKETS_MAX = 256   /* of a table that was emptied, and has not shrunk yet */
};

/* Keys whose deadlines were set one after another are adjacent in the heap, and would only be
 * compared with each other. So the hand jumps by a prime, which still visits them all. */
static const uint64_t STRIDE = 0x9e3779b1;

typedef struct few {
  const cyc_entry *entries[LOOKED_AT_MAX];
  unsigned count;
} few;

void cyc_usage_note_new(cyc_table *table, cyc_entry *entry) {
  if (++table->arrivals > table->space.count / 4) {
    table->arrivals = 0;
    table->period = (table->period + 1) % CYC_PERIODS;
  }
  entry->period = table->period & (CYC_PERIODS - 1);
}

static void add_sample(few *few, const cyc_entry *entry) {
  if (few->count == LOOKED_AT_MAX) return;
  __builtin_prefetch(entry);
  few->entries[few->count++] = entry;
}

static void sample_all(cyc_table *table, few *few, unsigned window) {
  for (unsigned i = 0; i < BUCKETS_MAX && few->count < window; i++) {
    for (const cyc_bucket *b = cyc_space_bucket(&table->space, table->hand, &table->hand);
         b != NULL; b = b->chained ? b->lanes[CYC_LINK] : NULL) {
      for (unsigned lane = 0; lane < cyc_lanes_of(b); lane++) {
        if (b->tags[lane] != 0) add_sample(few, b->lanes[lane]);
      }
    }
  }
}

static void sample_volatile(cyc_table *table, few *few, unsigned window) {
  const cyc_heap *heap = &table->space.heap;
  while (few->count < window && few->count < heap->count) {
    table->timer_hand = (table->timer_hand + STRIDE) % heap->count;
    add_sample(few, heap->timers[table->timer_hand].entry);
  }
}

static uint64_t merit_of(const cyc_table *table, const cyc_entry *entry, cyc_merit merit) {
  if (merit == CYC_MERIT_NONE) return 0;
  if (merit == CYC_MERIT_TIME) return cyc_heap_deadline(&table->space.heap, entry);
  const unsigned passed = (unsigned)(table->period - entry->period) % CYC_PERIODS;
  return CYC_PERIODS + entry->uses - passed;
}

cyc_table_item cyc_table_eviction_candidate(cyc_table *table, cyc_merit merit, bool is_volatile) {
  few few = {.count = 0};
  const unsigned window = merit == CYC_MERIT_NONE ? 1 : WINDOW;
  if (is_volatile) {
    sample_volatile(table, &few, window);
  } else {
    sample_all(table, &few, window);
  }
  if (few.count == 0) return (cyc_table_item){0};
  unsigned least = 0;
  uint64_t least_merit = UINT64_MAX;
  for (unsigned i = 0; i < few.count; i++) {
    const uint64_t own = merit_of(table, few.entries[i], merit);
    if (own < least_merit) {
      least = i;
      least_merit = own;
    }
  }
  return cyc_table_item_of(table, few.entries[least]);
}
