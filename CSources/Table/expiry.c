/* The table's time, and the removal of keys and members that have expired by it. */
#include "table.h"

#include <assert.h>
#include <stdlib.h>

enum {
  EXPIRE_STEP = 256, /* keys, and members, removed by one call of advance */
  SETTLE_STEP = 64,  /* keys after which malloc sorts what was freed */
};

void cyc_table_report(const cyc_table *table, const cyc_entry *entry, cyc_expiry what) {
  if (table->on_expiry == NULL) return;
  const cyc_table_item item = cyc_table_item_of(table, entry);
  table->on_expiry(table->on_expiry_context, &item, what);
}

void cyc_table_report_expiry(const cyc_table *table, cyc_place at) {
  const cyc_entry *entry = cyc_entry_at(at);
  const bool is_own = cyc_heap_deadline(&table->space.heap, entry) <= table->time;
  cyc_table_report(table, entry, is_own ? CYC_EXPIRY_KEY : CYC_EXPIRY_LAST_MEMBERS);
}

/* The earliest deadline of a key or a member. */
static uint64_t first_deadline(const cyc_table *table) {
  const cyc_heap *heap = &table->space.heap;
  const uint64_t key = heap->count == 0 ? CYC_DEADLINE_NONE : heap->timers[0].deadline;
  const uint64_t member = cyc_schedule_deadline(&table->space.schedule);
  return key < member ? key : member;
}

uint64_t cyc_table_next_deadline(const cyc_table *table) {
  const uint64_t first = first_deadline(table);
  return first == CYC_DEADLINE_NONE || first > table->time ? first : table->time + 1;
}

bool cyc_table_has_expired(const cyc_table *table) {
  const uint64_t first = first_deadline(table);
  return first != CYC_DEADLINE_NONE && first <= table->time;
}

/* Makes malloc sort its list of freed chunks now. glibc defers that: after a million keys had been
 * freed, one unrelated allocation sorted ten thousand chunks, which took 32 ms. The size is above
 * the thread cache's limit, because a cached chunk would be returned without sorting. */
static void settle_allocator(void) {
  void *volatile piece = malloc(1536);
  free(piece);
}

/* Removes a bounded number of expired members. An entry that has no others goes in one step. */
static void expire_members(cyc_table *table) {
  const cyc_tree *schedule = &table->space.schedule;
  uint64_t budget = EXPIRE_STEP;
  while (budget > 0 && schedule->count != 0 && cyc_schedule_deadline(schedule) <= table->time) {
    const cyc_table_key key = cyc_schedule_first(schedule);
    const uint64_t hash = cyc_entry_hash(key.bytes, key.length, table->seed);
    cyc_place at;
    const bool found = cyc_space_find(&table->space, hash, key.bytes, key.length, &at);
    assert(found);
    (void)found;
    cyc_entry *entry = cyc_entry_at(at);
    table->expired_members += cyc_entry_trees(entry)->count;
    if (cyc_table_is_expired(table, entry)) {
      cyc_table_report_expiry(table, at);
      cyc_table_remove_at(table, at);
      budget--;
      continue;
    }
    cyc_table_discount(table, entry);
    cyc_snapshot_preserve(table, entry, CYC_CHANGES);
    budget = cyc_timed_remove_expired(entry, table->time, budget, &table->garbage);
    table->expired_members -= cyc_entry_trees(entry)->count;
    cyc_table_recount_trees(table, entry);
    cyc_table_report(table, entry, CYC_EXPIRY_MEMBERS);
  }
  if (budget == 0) settle_allocator();
}

uint64_t cyc_table_advance(cyc_table *table, uint64_t time) {
  if (time > table->time) table->time = time;
  const cyc_heap *heap = &table->space.heap;
  uint64_t removed = 0;
  while (removed < EXPIRE_STEP && heap->count != 0 && heap->timers[0].deadline <= table->time) {
    const cyc_entry *due = heap->timers[0].entry;
    cyc_place at;
    const bool found = cyc_space_find(
        &table->space, due->hash, due->bytes, due->key_length, &at);
    assert(found);
    (void)found;
    cyc_table_report_expiry(table, at);
    cyc_table_remove_at(table, at);
    removed++;
    if (removed % SETTLE_STEP == 0) settle_allocator();
  }
  expire_members(table);
  cyc_table_sweep(table);
  return removed;
}

uint64_t cyc_table_expired_members(const cyc_table *table) { return table->expired_members; }

void cyc_table_on_expiry(cyc_table *table, cyc_expiry_visitor visit, void *context) {
  table->on_expiry = visit;
  table->on_expiry_context = context;
}

void cyc_table_take_over(cyc_table *table, uint64_t time) {
  table->time = time;
  table->space.is_filling = false;
}
