/* Internal: the table's own state. */
#ifndef CYC_TABLE_INTERNAL_H
#define CYC_TABLE_INTERNAL_H

#include "compact.h"
#include "space.h"
#include "timed.h"
#include "usage.h"

#include <assert.h>

typedef struct cyc_snapshot cyc_snapshot;
typedef struct cyc_undo cyc_undo;

/* Tree nodes freed by one change. */
enum { CYC_GARBAGE_STEP = 8 };

/* Recently written collections that keep their trees. */
enum { CYC_WRITTEN_SLOTS = 8 };

/* Sums over some of the keys. */
typedef struct cyc_part {
  cyc_table_filter holds; /* NULL: nobody asks for them */
  void *context;
  uint64_t end; /* keys of lower positions were taken in */
  uint64_t used;
  cyc_key_counts counts[CYC_TABLE_CLASSES];
} cyc_part;

struct cyc_table {
  cyc_space space;
  uint64_t digest;
  uint64_t used; /* sum of the entries' costs */
  uint64_t prepared; /* how far `used` may rise before the heap is extended */
  uint64_t seed;
  uint64_t time; /* keys with a deadline at or before it are gone, even if not yet removed */
  cyc_table_classifier class_of; /* NULL: all keys are of class 0 */
  cyc_key_counts counts[CYC_TABLE_CLASSES];
  cyc_part part;
  cyc_expiry_visitor on_expiry; /* may be NULL */
  void *on_expiry_context;
  uint64_t expired_members;
  cyc_usage usage;
  cyc_retired *retired;
  cyc_tree_garbage garbage;
  cyc_views views;
  uint64_t written[CYC_WRITTEN_SLOTS]; /* hashes of keys */
  cyc_place open; /* the entry whose trees are being changed */
  bool is_open_new;
  bool is_undoable; /* changes are saved in `undo` */
  cyc_undo *undo;   /* NULL until it is first used */
  cyc_snapshot *snapshot; /* NULL when none is being read */
  uint8_t epoch;          /* snapshots since the last one that visited every entry */
};

cyc_table_item cyc_table_item_of(const cyc_table *table, const cyc_entry *entry);

/* Take an entry out of the sums before it changes, and put it back in afterwards. */
void cyc_table_discount(cyc_table *table, const cyc_entry *entry);
void cyc_table_recount(cyc_table *table, const cyc_entry *entry);

/* As `cyc_table_recount`, for an entry whose trees have changed. */
void cyc_table_recount_trees(cyc_table *table, cyc_entry *entry);

/* Tells the table's `on_expiry`. */
void cyc_table_report(const cyc_table *table, const cyc_entry *entry, cyc_expiry what);
/* The same for an expired entry that is about to be removed. */
void cyc_table_report_expiry(const cyc_table *table, cyc_place at);

/* Gives the entry at a place room for `capacity` bytes; it may get another address. */
cyc_entry *cyc_table_reserve(cyc_table *table, cyc_place at, uint32_t capacity);

/* Gives a compact collection its trees back, before it changes; it gets another address then. */
cyc_entry *cyc_table_expand(cyc_table *table, cyc_place at);

/* Notes that a collection was written. Another may become compact, and get another address. */
void cyc_table_note_written(cyc_table *table, uint64_t hash);

void cyc_table_remove_at(cyc_table *table, cyc_place at);

/* Takes an entry out of the table without freeing it, and returns its deadline. */
uint64_t cyc_table_detach(cyc_table *table, cyc_place at);
/* Adds a complete entry, without a timer, whose key is not there. */
void cyc_table_reinstate(cyc_table *table, cyc_entry *entry, uint64_t deadline);

/* Gives up a space whose keys were all removed. */
void cyc_table_retire(cyc_table *table, cyc_space *space);

/* Whether an entry has expired but is not yet removed. */
static inline bool cyc_table_is_expired(const cyc_table *table, const cyc_entry *entry) {
  const cyc_heap *heap = &table->space.heap;
  if (cyc_entry_is_timed(entry) && cyc_timed_is_over(entry, table->time)) return true;
  return heap->count != 0 && heap->timers[0].deadline <= table->time
      && cyc_heap_deadline(heap, entry) <= table->time;
}

static inline uint32_t cyc_class_of(const cyc_table *table, const cyc_entry *entry) {
  if (table->class_of == NULL) return 0;
  const uint32_t class = table->class_of(entry->bytes, entry->key_length);
  assert(class < CYC_TABLE_CLASSES);
  return class;
}

/* Adds an entry to the sums of the subset, if it belongs to it, `times` times: 1, or UINT64_MAX to
 * subtract it. */
void cyc_part_add(cyc_table *table, const cyc_entry *entry, uint64_t times);

/* What is about to happen to an entry. */
typedef enum cyc_change {
  CYC_CHANGES, /* its value or its deadline, in place */
  CYC_LEAVES,  /* it leaves the table */
} cyc_change;

/* Called before an entry changes, so that a snapshot can keep what it has not read. True when the
 * snapshot took an entry that leaves: it must not be freed then. */
bool cyc_snapshot_preserve(cyc_table *table, cyc_entry *entry, cyc_change change);

/* Called for every entry that is added. */
void cyc_snapshot_note_new(cyc_table *table, cyc_entry *entry);

/* Called before the whole space goes; true when the snapshot took it. */
bool cyc_snapshot_take_space(cyc_table *table, const cyc_space *space);

uint64_t cyc_snapshot_bytes(const cyc_table *table);

/* ---- Undo: only while `is_undoable` -----------------------------------------------------------*/

/* Called for every entry that is added. */
void cyc_undo_note_new(cyc_table *table, const cyc_entry *entry);

/* Called before an entry changes in place: its deadline, its trees, or some bytes of a string. */
void cyc_undo_save(cyc_table *table, const cyc_entry *entry, uint32_t offset, uint32_t count);

/* Called before an entry leaves; true when the log took it. */
bool cyc_undo_take(cyc_table *table, cyc_entry *entry);

/* Takes the table's space, before all keys are removed. */
void cyc_undo_take_space(cyc_table *table);

#endif
