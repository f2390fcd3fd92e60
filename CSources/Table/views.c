/*
 * When collections are compact, and how commands get their trees.
 *
 * A read leaves the entry as it is, and gets a *view*: trees that live until the next command. A
 * write replaces the entry by one with trees. That is encoded again once other collections have
 * been written, so a hot one is not decoded for each command.
 */
#include "table.h"

#include <stdlib.h>
#include <string.h>

enum { FIRST_SLOTS = 4 };

typedef struct cyc_view {
  const cyc_entry *entry;
  cyc_decoded decoded;
} view;

/* ---- Reads ------------------------------------------------------------------------------------*/

static view **slot_of(const cyc_views *views, const cyc_entry *entry) {
  for (uint64_t at = entry->hash;; at++) {
    view **slot = &views->slots[at & (views->slot_count - 1)];
    if (*slot == NULL || (*slot)->entry == entry) return slot;
  }
}

static void grow(cyc_views *views) {
  const cyc_views old = *views;
  views->slot_count = old.slot_count == 0 ? FIRST_SLOTS : 2 * old.slot_count;
  views->slots = cyc_table_allocate(NULL, views->slot_count * sizeof *views->slots);
  memset(views->slots, 0, views->slot_count * sizeof *views->slots);
  for (uint64_t i = 0; i < old.slot_count; i++) {
    if (old.slots[i] != NULL) *slot_of(views, old.slots[i]->entry) = old.slots[i];
  }
  free(old.slots);
}

const cyc_tree *cyc_table_view(cyc_table *table, const cyc_entry *compact) {
  cyc_views *views = &table->views;
  if (2 * views->count == views->slot_count) grow(views);
  view **slot = slot_of(views, compact);
  if (*slot == NULL) {
    *slot = cyc_table_allocate(NULL, sizeof **slot);
    **slot = (view){compact, cyc_compact_decode(compact, false)};
    views->count++;
  }
  return (*slot)->decoded.trees;
}

void cyc_table_release_views(cyc_table *table) {
  cyc_views *views = &table->views;
  if (views->count == 0) return;
  for (uint64_t i = 0; i < views->slot_count; i++) {
    if (views->slots[i] == NULL) continue;
    cyc_decoded_free(&views->slots[i]->decoded);
    free(views->slots[i]);
  }
  free(views->slots);
  *views = (cyc_views){0};
}

/* ---- Writes -----------------------------------------------------------------------------------*/

/* Replaces an entry by its other encoding. */
static void reencode(cyc_table *table, cyc_place at, cyc_entry *fresh) {
  cyc_entry *old = cyc_entry_at(at);
  assert(!old->pinned);
  cyc_table_release_views(table);
  fresh->timer = old->timer;
  fresh->epoch = old->epoch;
  fresh->uses = old->uses;
  fresh->period = old->period;
  fresh->kind = old->kind;
  at.bucket->lanes[at.lane] = fresh;
  cyc_heap_relocate(&table->space.heap, fresh);
  table->space.entry_bytes += cyc_entry_bytes(fresh) - cyc_entry_bytes(old);
  cyc_entry_free(old, &table->garbage);
  cyc_tree_sweep(&table->garbage, CYC_GARBAGE_STEP);
}

cyc_entry *cyc_table_expand(cyc_table *table, cyc_place at) {
  cyc_entry *entry = cyc_entry_at(at);
  if (!entry->is_compact) return entry;
  cyc_snapshot_preserve(table, entry, CYC_CHANGES);
  const cyc_decoded decoded = cyc_compact_decode(entry, true);
  const uint32_t length = cyc_entry_length(entry);
  cyc_entry *fresh = cyc_entry_create(entry->hash, entry->bytes, entry->key_length, length);
  cyc_entry_assign(fresh, (const uint8_t *)decoded.trees, length);
  reencode(table, at, fresh);
  return fresh;
}

void cyc_table_note_written(cyc_table *table, uint64_t hash) {
  const uint64_t displaced = table->written[hash % CYC_WRITTEN_SLOTS];
  table->written[hash % CYC_WRITTEN_SLOTS] = hash;
  cyc_place at;
  if (displaced == hash || !cyc_space_find_hash(&table->space, displaced, &at)) return;
  cyc_entry *compact = cyc_entry_at(at)->pinned ? NULL : cyc_compact_encode(cyc_entry_at(at));
  if (compact != NULL) reencode(table, at, compact);
}
