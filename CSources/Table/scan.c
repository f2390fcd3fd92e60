/*
 * Iterates over the keys in hash order, for scans and for counting a subset.
 *
 * A cursor is a hash position: however the table grows or shrinks, all keys before it were visited,
 * and none after it. A subset is counted incrementally in the same way: changes before the cursor
 * update its sums at once, and later ones are picked up when the cursor gets there.
 */
#include "table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static int order(const void *a, const void *b) {
  const cyc_entry *const *x = a, *const *y = b;
  return cyc_entry_precedes(*x, *y) ? -1 : cyc_entry_precedes(*y, *x);
}

enum { FEW = 4 * CYC_LANES };

/* The entries of a chain that are to be visited, in order. Nearly all chains are short, but a
 * client that knows the seed can put every key into one. */
typedef struct chain {
  size_t count;
  const cyc_entry **entries;
  const cyc_entry *few[FEW];
} chain;

/* Collects the entries at or after `cursor`. Those before it were visited when buckets were
 * narrower. */
static void gather(chain *chain, const cyc_bucket *b, uint64_t cursor) {
  size_t room = FEW;
  chain->count = 0;
  chain->entries = chain->few;
  for (; b != NULL; b = b->chained ? b->lanes[CYC_LINK] : NULL) {
    if (chain->count + CYC_LANES > room) {
      const bool is_first = chain->entries == chain->few;
      room *= 2;
      chain->entries = cyc_table_allocate(
          is_first ? NULL : (void *)chain->entries, room * sizeof *chain->entries);
      if (is_first) memcpy(chain->entries, chain->few, chain->count * sizeof *chain->entries);
    }
    for (unsigned lane = 0; lane < cyc_lanes_of(b); lane++) {
      const cyc_entry *entry = b->lanes[lane];
      if (b->tags[lane] == 0 || entry->hash < cursor) continue;
      chain->entries[chain->count++] = entry;
    }
  }
  if (chain->entries != chain->few) {
    qsort(chain->entries, chain->count, sizeof *chain->entries, order);
    return;
  }
  for (size_t i = 1; i < chain->count; i++) {
    const cyc_entry *entry = chain->few[i];
    size_t place = i;
    for (; place > 0 && cyc_entry_precedes(entry, chain->few[place - 1]); place--) {
      chain->few[place] = chain->few[place - 1];
    }
    chain->few[place] = entry;
  }
}

static void release(chain *chain) {
  if (chain->entries != chain->few) free(chain->entries);
}

void cyc_part_add(cyc_table *table, const cyc_entry *entry, uint64_t times) {
  cyc_part *part = &table->part;
  if (entry->hash >= part->end) return;
  if (!part->holds(entry->bytes, entry->key_length, part->context)) return;
  cyc_key_counts *counts = &part->counts[cyc_class_of(table, entry)];
  const uint64_t deadline = cyc_heap_deadline(&table->space.heap, entry);
  part->used += times * cyc_entry_cost(entry);
  counts->keys += times;
  if (deadline != CYC_DEADLINE_NONE) counts->expiring += times;
  if (cyc_entry_is_timed(entry)) counts->timed += times;
}

void cyc_table_begin_part(cyc_table *table, cyc_table_filter holds, void *context) {
  table->part = (cyc_part){.holds = holds, .context = context};
}

bool cyc_table_count_part(cyc_table *table, uint64_t count) {
  cyc_part *part = &table->part;
  if (part->holds == NULL) return false;
  for (uint64_t visited = 0; part->end != UINT64_MAX && visited < count;) {
    const uint64_t cursor = part->end;
    uint64_t next;
    const cyc_bucket *bucket = cyc_space_bucket(&table->space, cursor, &next);
    part->end = next == 0 ? UINT64_MAX : next;
    chain chain;
    gather(&chain, bucket, cursor);
    for (size_t i = 0; i < chain.count; i++) cyc_part_add(table, chain.entries[i], 1);
    visited += chain.count;
    release(&chain);
  }
  return part->end != UINT64_MAX;
}

uint64_t cyc_table_part_bytes(const cyc_table *table) { return table->part.used; }

cyc_key_counts cyc_table_part_counts_of(const cyc_table *table, uint32_t class) {
  assert(class < CYC_TABLE_CLASSES);
  return table->part.counts[class];
}

uint64_t cyc_table_scan(
    const cyc_table *table, uint64_t cursor, uint64_t count, cyc_table_visitor visit,
    void *context) {
  uint64_t visited = 0;
  for (;;) {
    uint64_t next;
    const cyc_bucket *bucket = cyc_space_bucket(&table->space, cursor, &next);
    chain chain;
    gather(&chain, bucket, cursor);
    for (size_t i = 0; i < chain.count; i++) {
      if (cyc_table_is_expired(table, chain.entries[i])) continue;
      const cyc_table_item item = cyc_table_item_of(table, chain.entries[i]);
      visit(context, &item);
    }
    visited += chain.count;
    release(&chain);
    cursor = next;
    if (cursor == 0 || visited >= count) return cursor;
  }
}
