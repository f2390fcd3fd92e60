/*
 * Snapshots: the table as it was at one call, read out in pieces while it changes.
 *
 * A cursor walks over the buckets in hash order. Entries that it has passed were read. An entry
 * that it has not reached is preserved for the snapshot before its first change:
 *
 *      read                cursor            not read: unchanged, or kept in the queue
 *   |----------------------------|-------------------------------------------------------|
 *                                  epoch of an entry != epoch of the snapshot: as it was
 *                                  equal: added since, or its old form is in the queue
 *
 * The queue holds what is to be read next: old forms, which it owns, and the entries of the bucket
 * the cursor has just passed, which stay in the table and are `pinned`. Old forms cost nothing when
 * an entry is replaced or removed, since the old one is taken over as it is; a string that changes
 * in place is copied, and trees are shared, so that a change duplicates a few nodes. So a command's
 * extra work is bounded by the strings it touches.
 *
 * Removing all keys hands over the whole space: the walk goes on in it, undisturbed.
 *
 * Epochs count snapshots. Before their 16 bits run over, all entries are reset in one sweep: once
 * in 65535 snapshots. A bit that every snapshot turns over would not do, because a snapshot that is
 * given up leaves entries in either state.
 */
#include "table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

typedef struct kept {
  cyc_entry *entry;
  uint64_t deadline;
  bool owned;
} kept;

struct cyc_snapshot {
  cyc_space taken;   /* when all keys were removed since */
  bool has_taken;
  bool walked;       /* the cursor is past the last bucket */
  bool is_head_read; /* the queue's head was read to its end */
  uint64_t cursor;
  uint64_t offset; /* bytes, or items, of the head's value that were read */
  kept *queue;
  uint64_t head, count, capacity;
  uint64_t kept_bytes;
  cyc_table_state state;
  cyc_decoded decoded; /* of the last compact collection that was read */
};

/* ---- The queue --------------------------------------------------------------------------------*/

static void push(cyc_snapshot *snapshot, kept item) {
  if (snapshot->head + snapshot->count == snapshot->capacity) {
    if (snapshot->head > snapshot->count) {
      memcpy(
          snapshot->queue, snapshot->queue + snapshot->head, snapshot->count * sizeof(kept));
    } else {
      snapshot->capacity = snapshot->capacity == 0 ? 64 : snapshot->capacity * 2;
      kept *queue = cyc_table_allocate(NULL, snapshot->capacity * sizeof(kept));
      if (snapshot->count != 0) {
        memcpy(queue, snapshot->queue + snapshot->head, snapshot->count * sizeof(kept));
      }
      free(snapshot->queue);
      snapshot->queue = queue;
    }
    snapshot->head = 0;
  }
  snapshot->queue[snapshot->head + snapshot->count++] = item;
  if (item.owned) {
    snapshot->kept_bytes += cyc_entry_bytes(item.entry);
  } else {
    item.entry->pinned = 1;
  }
}

static void drop(cyc_snapshot *snapshot, kept item, cyc_tree_garbage *garbage) {
  if (item.owned) {
    snapshot->kept_bytes -= cyc_entry_bytes(item.entry);
    cyc_entry_free(item.entry, garbage);
  } else {
    item.entry->pinned = 0;
  }
}

static void pop(cyc_snapshot *snapshot, cyc_tree_garbage *garbage) {
  drop(snapshot, snapshot->queue[snapshot->head++], garbage);
  snapshot->count--;
  snapshot->offset = 0;
  snapshot->is_head_read = false;
}

/* ---- What the table reports -------------------------------------------------------------------*/

/* Turns a pinned entry in the queue into one that the queue owns. Pinned entries are those of one
 * bucket, pushed when the queue was empty, so the search ends after a few steps. */
static void own_pinned(cyc_snapshot *snapshot, cyc_entry *entry, cyc_entry *form) {
  kept *item = snapshot->queue + snapshot->head;
  while (item->entry != entry) item++;
  entry->pinned = 0;
  item->entry = form;
  item->owned = true;
  snapshot->kept_bytes += cyc_entry_bytes(form);
}

bool cyc_snapshot_preserve(cyc_table *table, cyc_entry *entry, cyc_change change) {
  cyc_snapshot *snapshot = table->snapshot;
  if (__builtin_expect(snapshot == NULL, 1)) return false;
  if (entry->pinned) {
    own_pinned(snapshot, entry, change == CYC_LEAVES ? entry : cyc_entry_clone(entry));
    return change == CYC_LEAVES;
  }
  if (snapshot->has_taken || snapshot->walked || entry->hash < snapshot->cursor
      || entry->epoch == table->epoch) {
    return false;
  }
  entry->epoch = table->epoch;
  const uint64_t deadline = cyc_heap_deadline(&table->space.heap, entry);
  cyc_entry *form = change == CYC_LEAVES ? entry : cyc_entry_clone(entry);
  push(snapshot, (kept){form, deadline, true});
  return change == CYC_LEAVES;
}

void cyc_snapshot_note_new(cyc_table *table, cyc_entry *entry) {
  const cyc_snapshot *snapshot = table->snapshot;
  const bool is_ahead = snapshot != NULL && !snapshot->has_taken && !snapshot->walked
      && entry->hash >= snapshot->cursor;
  entry->epoch = is_ahead ? table->epoch : 0;
}

bool cyc_snapshot_take_space(cyc_table *table, const cyc_space *space) {
  cyc_snapshot *snapshot = table->snapshot;
  if (snapshot == NULL || snapshot->has_taken) return false;
  snapshot->taken = *space;
  snapshot->has_taken = true;
  return true;
}

uint64_t cyc_snapshot_bytes(const cyc_table *table) {
  const cyc_snapshot *snapshot = table->snapshot;
  if (snapshot == NULL) return 0;
  uint64_t bytes =
      sizeof *snapshot + snapshot->capacity * sizeof(kept) + snapshot->kept_bytes;
  if (snapshot->has_taken) {
    bytes += snapshot->taken.entry_bytes + cyc_space_overhead(&snapshot->taken);
  }
  return bytes;
}

/* ---- Reading ----------------------------------------------------------------------------------*/

enum { EPOCH_MAX = 127 };

static void forget_epochs(cyc_table *table) {
  uint64_t position = 0;
  do {
    uint64_t next;
    for (cyc_bucket *b = cyc_space_bucket(&table->space, position, &next); b != NULL;
         b = b->chained ? b->lanes[CYC_LINK] : NULL) {
      for (unsigned lane = 0; lane < cyc_lanes_of(b); lane++) {
        if (b->tags[lane] != 0) ((cyc_entry *)b->lanes[lane])->epoch = 0;
      }
    }
    position = next;
  } while (position != 0);
}

cyc_table_state cyc_table_snapshot_begin(cyc_table *table) {
  assert(table->snapshot == NULL);
  if (table->epoch == EPOCH_MAX) {
    forget_epochs(table);
    table->epoch = 0;
  }
  table->epoch++;
  cyc_snapshot *snapshot = cyc_table_allocate(NULL, sizeof *snapshot);
  *snapshot = (cyc_snapshot){.state = cyc_table_current(table)};
  table->snapshot = snapshot;
  return snapshot->state;
}

static int by_position(const void *a, const void *b) {
  const cyc_entry *x = ((const kept *)a)->entry, *y = ((const kept *)b)->entry;
  return cyc_entry_precedes(x, y) ? -1 : cyc_entry_precedes(y, x);
}

/* Sorts the entries of one bucket, whose lanes were filled in the order of arrival. */
static void sort_queue(cyc_snapshot *snapshot) {
  kept *items = snapshot->queue + snapshot->head;
  if (snapshot->count > 2 * CYC_LANES) {
    qsort(items, snapshot->count, sizeof *items, by_position);
    return;
  }
  for (uint64_t i = 1; i < snapshot->count; i++) {
    const kept item = items[i];
    uint64_t place = i;
    for (; place > 0 && cyc_entry_precedes(item.entry, items[place - 1].entry); place--) {
      items[place] = items[place - 1];
    }
    items[place] = item;
  }
}

/* Puts the unread entries of the bucket at the cursor into the queue, and moves the cursor on. */
static void walk(cyc_table *table, cyc_snapshot *snapshot) {
  const cyc_space *space = snapshot->has_taken ? &snapshot->taken : &table->space;
  uint64_t next;
  for (cyc_bucket *b = cyc_space_bucket(space, snapshot->cursor, &next); b != NULL;
       b = b->chained ? b->lanes[CYC_LINK] : NULL) {
    for (unsigned lane = 0; lane < cyc_lanes_of(b); lane++) {
      if (b->tags[lane] == 0) continue;
      cyc_entry *entry = b->lanes[lane];
      const bool is_marked = entry->epoch == table->epoch;
      entry->epoch = 0;
      /* An entry before the cursor was read when buckets were narrower. */
      if (entry->hash < snapshot->cursor || is_marked) continue;
      push(snapshot, (kept){entry, cyc_heap_deadline(&space->heap, entry), false});
    }
  }
  if (snapshot->count > 1) sort_queue(snapshot);
  snapshot->cursor = next;
  snapshot->walked = next == 0;
  /* The walk has cleared every mark. */
  if (snapshot->walked) table->epoch = 0;
  /* The next bucket's entries load while these are written out. */
  const cyc_bucket *ahead = cyc_space_bucket(space, next, &next);
  for (unsigned lane = 0; lane < cyc_lanes_of(ahead); lane++) {
    for (unsigned at = 0; at <= 128 && ahead->tags[lane] != 0; at += 64) {
      __builtin_prefetch((const uint8_t *)ahead->lanes[lane] + at);
    }
  }
}

bool cyc_table_snapshot_next(cyc_table *table, uint32_t bytes, cyc_table_piece *piece) {
  assert(bytes != 0);
  cyc_snapshot *snapshot = table->snapshot;
  if (snapshot->is_head_read) pop(snapshot, &table->garbage);
  while (snapshot->count == 0) {
    if (snapshot->walked) return false;
    walk(table, snapshot);
  }
  const kept *head = &snapshot->queue[snapshot->head];
  const cyc_entry *entry = head->entry;
  *piece = (cyc_table_piece){
      .item = cyc_entry_item(entry, head->deadline),
      .offset = snapshot->offset,
  };
  if (entry->kind & CYC_KIND_TREES) {
    const cyc_tree *tree = cyc_entry_trees_const(entry);
    if (entry->is_compact) {
      cyc_decoded_free(&snapshot->decoded);
      snapshot->decoded = cyc_compact_decode(entry, false);
      tree = snapshot->decoded.trees;
    }
    piece->total = tree->count;
    if (cyc_entry_is_timed(entry)) piece->total += tree[1].count;
    piece->is_deadlines = snapshot->offset >= tree->count;
    const uint64_t rank = snapshot->offset - (piece->is_deadlines ? tree->count : 0);
    if (piece->is_deadlines) tree++;
    piece->bytes = cyc_tree_run(tree, rank, bytes, &piece->count, &piece->byte_count);
  } else {
    const uint64_t rest = entry->value_length - snapshot->offset;
    piece->total = entry->value_length;
    piece->bytes = cyc_entry_value_const(entry) + snapshot->offset;
    piece->count = rest < bytes ? (uint32_t)rest : bytes;
    piece->byte_count = piece->count;
  }
  snapshot->offset += piece->count;
  snapshot->is_head_read = snapshot->offset == piece->total;
  return true;
}

void cyc_table_snapshot_end(cyc_table *table) {
  cyc_snapshot *snapshot = table->snapshot;
  if (snapshot == NULL) return;
  while (snapshot->count != 0) pop(snapshot, &table->garbage);
  cyc_decoded_free(&snapshot->decoded);
  free(snapshot->queue);
  if (snapshot->has_taken) cyc_retired_add(&table->retired, &snapshot->taken);
  free(snapshot);
  table->snapshot = NULL;
}
