/*
 * The undo log: what is needed to put the table back as it was at `cyc_table_undo_begin`.
 *
 * A key is saved before its first change, and later changes of it cost one lookup:
 *
 *   before the change                 record   the rollback
 *   the key is missing                ABSENT   removes it
 *   a small entry, or trees           COPIED   puts the copy back; trees are shared, not copied
 *   a large entry that leaves         TAKEN    puts the entry itself back
 *   a large string changes in place   PATCH    restores some bytes, the length and the deadline
 *
 * Only patches repeat. Once those of a key are larger than its value, it is copied instead, so the
 * log grows with the keys that are touched and not with the number of changes. Removing all keys
 * sets the whole space aside, after which nothing more needs saving.
 *
 * Records lie in chunks, of which the first is kept from one use to the next. A rollback applies
 * them last to first, as ordinary changes: a snapshot has preserved each of these keys by then.
 */
#include "table.h"

#include <stdlib.h>
#include <string.h>

enum {
  SMALL_VALUE = 256,      /* bytes that are cheaper to copy than to allocate anew */
  FIRST_CHUNK = 4 << 10,
  LATER_CHUNK = 60 << 10,
  FIRST_SLOTS = 32,
};

typedef struct saved_key {
  uint64_t hash;
  uint64_t patch_bytes;
  uint32_t first_length; /* of the value, before its first patch */
  uint32_t length;
  uint32_t written_number; /* from 1, its place in the write set that is being made */
  bool is_complete; /* its records restore it, whatever happens to it */
  uint8_t bytes[];
} saved_key;

typedef enum record_kind { ABSENT, COPIED, TAKEN, PATCH } record_kind;

/* Followed by a copied entry, or by a patch. */
typedef struct record {
  struct record *previous;
  union {
    saved_key *key;   /* ABSENT, PATCH */
    cyc_entry *entry; /* COPIED, TAKEN */
  };
  uint64_t deadline;
  record_kind kind;
  uint32_t written_count; /* PATCH: the new bytes, which may reach beyond the old ones */
} record;

_Static_assert(
    sizeof(saved_key) == 32 && sizeof(record) == 32, "the log's size can stop a script");

typedef struct patch {
  uint32_t value_length, offset, count;
  uint8_t bytes[];
} patch;

typedef struct chunk {
  struct chunk *previous;
} chunk;

/* The table before all keys were removed. */
typedef struct cleared {
  cyc_space space;
  uint64_t digest, used;
  cyc_key_counts counts[CYC_TABLE_CLASSES];
  cyc_part part;
} cleared;

struct cyc_undo {
  record *last;
  cleared *cleared;
  uint64_t bytes;
  chunk *chunks; /* those after the first */
  uint8_t *vacant, *end;
  saved_key **slots; /* open addressing, at most half full */
  uint64_t slot_count, key_count;
  saved_key *first_slots[FIRST_SLOTS];
  _Alignas(8) uint8_t first_chunk[FIRST_CHUNK];
};

/* ---- Memory -----------------------------------------------------------------------------------*/

static void reset(cyc_undo *undo) {
  memset(undo, 0, offsetof(cyc_undo, first_chunk));
  undo->vacant = undo->first_chunk;
  undo->end = undo->first_chunk + FIRST_CHUNK;
  undo->slots = undo->first_slots;
  undo->slot_count = FIRST_SLOTS;
}

static void *add_chunk(cyc_undo *undo, size_t bytes) {
  chunk *added = cyc_table_allocate(NULL, sizeof *added + bytes);
  added->previous = undo->chunks;
  undo->chunks = added;
  return added + 1;
}

static size_t aligned(size_t bytes) { return (bytes + 7) & ~(size_t)7; }

static void *take(cyc_undo *undo, size_t bytes) {
  bytes = aligned(bytes);
  undo->bytes += bytes;
  if (bytes > (size_t)(undo->end - undo->vacant)) {
    if (bytes > LATER_CHUNK / 8) return add_chunk(undo, bytes);
    undo->vacant = add_chunk(undo, LATER_CHUNK);
    undo->end = undo->vacant + LATER_CHUNK;
  }
  undo->vacant += bytes;
  return undo->vacant - bytes;
}

/* ---- Saved keys -------------------------------------------------------------------------------*/

static void grow_slots(cyc_undo *undo) {
  const uint64_t count = undo->slot_count * 2;
  saved_key **slots = cyc_table_allocate(NULL, count * sizeof *slots);
  memset(slots, 0, count * sizeof *slots);
  for (uint64_t i = 0; i < undo->slot_count; i++) {
    if (undo->slots[i] == NULL) continue;
    uint64_t at = undo->slots[i]->hash & (count - 1);
    while (slots[at] != NULL) at = (at + 1) & (count - 1);
    slots[at] = undo->slots[i];
  }
  if (undo->slots != undo->first_slots) free(undo->slots);
  undo->bytes += undo->slot_count * sizeof *slots;
  undo->slots = slots;
  undo->slot_count = count;
}

/* What the log has on an entry's key; NULL if it needs no more. */
static saved_key *unsaved(cyc_undo *undo, const cyc_entry *entry) {
  if (undo->cleared != NULL) return NULL;
  if (2 * undo->key_count == undo->slot_count) grow_slots(undo);
  uint64_t at = entry->hash & (undo->slot_count - 1);
  for (; undo->slots[at] != NULL; at = (at + 1) & (undo->slot_count - 1)) {
    saved_key *key = undo->slots[at];
    if (key->hash == entry->hash && key->length == entry->key_length
        && memcmp(key->bytes, entry->bytes, key->length) == 0) {
      return key->is_complete ? NULL : key;
    }
  }
  saved_key *key = take(undo, sizeof *key + entry->key_length);
  *key = (saved_key){
      .hash = entry->hash, .first_length = entry->value_length, .length = entry->key_length};
  memcpy(key->bytes, entry->bytes, entry->key_length);
  undo->key_count++;
  return undo->slots[at] = key;
}

/* ---- Saving -----------------------------------------------------------------------------------*/

static record *append(cyc_table *table, record_kind kind, const cyc_entry *entry, size_t more) {
  cyc_undo *undo = table->undo;
  record *added = take(undo, sizeof *added + more);
  *added = (record){
      .previous = undo->last,
      .deadline = cyc_heap_deadline(&table->space.heap, entry),
      .kind = kind,
  };
  return undo->last = added;
}

static void save_copy(cyc_table *table, saved_key *key, const cyc_entry *entry) {
  const size_t bytes = cyc_entry_prefix(entry) + entry->value_length;
  record *added = append(table, COPIED, entry, bytes);
  /* The log's size can stop a script, so it must not depend on the entry's encoding. */
  const size_t cost = aligned(CYC_ENTRY_HEAD_COST) + entry->key_length + cyc_entry_length(entry);
  table->undo->bytes += aligned(cost) - aligned(bytes);
  added->entry = memcpy(added + 1, entry, bytes);
  for (unsigned i = 0; i < cyc_entry_tree_count(entry); i++) {
    cyc_tree_share(&cyc_entry_trees_const(entry)[i]);
  }
  key->is_complete = true;
}

static bool is_large(const cyc_entry *entry) {
  return entry->value_length > SMALL_VALUE && !(entry->kind & CYC_KIND_TREES);
}

void cyc_undo_note_new(cyc_table *table, const cyc_entry *entry) {
  saved_key *key = unsaved(table->undo, entry);
  if (key == NULL) return;
  append(table, ABSENT, entry, 0)->key = key;
  key->is_complete = true;
}

void cyc_undo_save(cyc_table *table, const cyc_entry *entry, uint32_t offset, uint32_t count) {
  saved_key *key = unsaved(table->undo, entry);
  if (key == NULL) return;
  const uint32_t written_count = count;
  /* What lies beyond the first length is cut off anyway. */
  const uint32_t rest = offset < key->first_length ? key->first_length - offset : 0;
  if (count > rest) count = rest;
  key->patch_bytes += sizeof(record) + sizeof(patch) + count;
  if (!is_large(entry) || key->patch_bytes > entry->value_length) {
    save_copy(table, key, entry);
    return;
  }
  record *added = append(table, PATCH, entry, sizeof(patch) + count);
  added->key = key;
  added->written_count = written_count;
  patch *old = (patch *)(added + 1);
  *old = (patch){entry->value_length, offset, count};
  if (count != 0) memcpy(old->bytes, cyc_entry_value_const(entry) + offset, count);
}

bool cyc_undo_take(cyc_table *table, cyc_entry *entry) {
  saved_key *key = unsaved(table->undo, entry);
  if (key == NULL) return false;
  if (!is_large(entry)) {
    save_copy(table, key, entry);
    return false;
  }
  append(table, TAKEN, entry, 0)->entry = entry;
  table->undo->bytes += entry->value_length - key->first_length;
  key->is_complete = true;
  return true;
}

void cyc_undo_take_space(cyc_table *table) {
  cyc_undo *undo = table->undo;
  if (undo->cleared != NULL) {
    cyc_retired_add(&table->retired, &table->space);
    return;
  }
  undo->cleared = take(undo, sizeof(cleared));
  *undo->cleared = (cleared){
      .space = table->space, .digest = table->digest, .used = table->used, .part = table->part};
  memcpy(undo->cleared->counts, table->counts, sizeof table->counts);
}

/* ---- Rolling back -----------------------------------------------------------------------------*/

static void restore_space(cyc_table *table, const cleared *old) {
  cyc_retired_add(&table->retired, &table->space);
  table->space = old->space;
  table->digest = old->digest;
  table->used = old->used;
  table->part = old->part;
  memcpy(table->counts, old->counts, sizeof table->counts);
}

static void restore_patch(cyc_table *table, const record *saved) {
  const patch *old = (const patch *)(saved + 1);
  cyc_place at;
  const bool found = cyc_space_find(
      &table->space, saved->key->hash, saved->key->bytes, saved->key->length, &at);
  assert(found);
  (void)found;
  cyc_entry *entry = cyc_entry_at(at);
  cyc_table_discount(table, entry);
  if (old->count != 0) cyc_entry_write(entry, old->offset, old->bytes, old->count);
  cyc_entry_truncate(entry, old->value_length);
  const uint64_t room_max = (uint64_t)cyc_entry_grown(old->value_length, 0) + SMALL_VALUE;
  if (cyc_entry_capacity(entry) > room_max) {
    entry = cyc_table_reserve(table, at, old->value_length);
  }
  cyc_heap_set(&table->space.heap, entry, saved->deadline);
  cyc_table_recount(table, entry);
}

/* Removes a key even if it has expired, and without reporting that. */
static void discard(cyc_table *table, uint64_t hash, const uint8_t *key, uint32_t length) {
  cyc_place at;
  if (cyc_space_find(&table->space, hash, key, length, &at)) cyc_table_remove_at(table, at);
}

static void restore(cyc_table *table, const record *saved) {
  if (saved->kind == PATCH) {
    restore_patch(table, saved);
  } else if (saved->kind == ABSENT) {
    discard(table, saved->key->hash, saved->key->bytes, saved->key->length);
  } else {
    const cyc_entry *old = saved->entry;
    discard(table, old->hash, old->bytes, old->key_length);
    cyc_entry *entry = saved->kind == TAKEN ? saved->entry : cyc_entry_clone(old);
    cyc_table_reinstate(table, entry, saved->deadline);
  }
}

/* ---- Beginning and ending ---------------------------------------------------------------------*/

void cyc_table_undo_begin(cyc_table *table) {
  assert(!table->is_undoable && table->open.bucket == NULL);
  if (table->undo == NULL) reset(table->undo = cyc_table_allocate(NULL, sizeof(cyc_undo)));
  table->is_undoable = true;
}

uint64_t cyc_table_undo_bytes(const cyc_table *table) {
  return table->is_undoable ? table->undo->bytes : 0;
}

void cyc_table_undo_end(cyc_table *table, bool rolls_back) {
  assert(table->is_undoable && table->open.bucket == NULL);
  table->is_undoable = false;
  cyc_undo *undo = table->undo;
  if (undo->bytes == 0) return;
  cyc_table_release_views(table);
  if (undo->cleared != NULL && rolls_back) {
    restore_space(table, undo->cleared);
  } else if (undo->cleared != NULL) {
    cyc_table_retire(table, &undo->cleared->space);
  }
  for (const record *saved = undo->last; saved != NULL; saved = saved->previous) {
    if (rolls_back) restore(table, saved);
    if (saved->kind == TAKEN && !rolls_back) free(saved->entry);
    if (saved->kind != COPIED) continue;
    for (unsigned i = 0; i < cyc_entry_tree_count(saved->entry); i++) {
      cyc_tree_drop(&cyc_entry_trees(saved->entry)[i], &table->garbage);
    }
    cyc_tree_sweep(&table->garbage, CYC_GARBAGE_STEP);
  }
  while (undo->chunks != NULL) {
    chunk *previous = undo->chunks->previous;
    free(undo->chunks);
    undo->chunks = previous;
  }
  if (undo->slots != undo->first_slots) free(undo->slots);
  reset(undo);
}

/* ---- Write sets -------------------------------------------------------------------------------*/

/* Bytes that were written into a large string. */
typedef struct new_bytes {
  struct new_bytes *next;
  uint32_t offset, count;
  uint8_t bytes[];
} new_bytes;

typedef enum written_kind { REPLACED, REMOVED, PATCHED } written_kind;

typedef struct written {
  cyc_entry *entry; /* unless REPLACED, it only names the key */
  uint64_t deadline;
  new_bytes *patches;
  written_kind kind;
} written;

struct cyc_write_set {
  uint64_t count;
  written keys[];
};

static cyc_write_set *create_write_set(uint64_t capacity) {
  cyc_write_set *writes = cyc_table_allocate(NULL, sizeof *writes + capacity * sizeof(written));
  writes->count = 0;
  return writes;
}

static written detach(cyc_table *table, uint64_t hash, const uint8_t *key, uint32_t length) {
  cyc_place at;
  if (!cyc_space_find(&table->space, hash, key, length, &at)) {
    return (written){.entry = cyc_entry_create(hash, key, length, 0), .kind = REMOVED};
  }
  cyc_entry *entry = cyc_entry_at(at);
  return (written){.entry = entry, .deadline = cyc_table_detach(table, at), .kind = REPLACED};
}

/* Copies the range of a patch as it is now. A string never shrinks in place. */
static void keep_patch(cyc_table *table, const record *saved, cyc_write_set *writes) {
  saved_key *key = saved->key;
  cyc_place at;
  const bool found = cyc_space_find(&table->space, key->hash, key->bytes, key->length, &at);
  assert(found);
  (void)found;
  const cyc_entry *entry = cyc_entry_at(at);
  if (key->written_number == 0) {
    writes->keys[writes->count++] = (written){
        .entry = cyc_entry_create(key->hash, key->bytes, key->length, 0),
        .deadline = cyc_heap_deadline(&table->space.heap, entry),
        .kind = PATCHED};
    key->written_number = (uint32_t)writes->count;
  }
  if (saved->written_count == 0) return;
  written *kept = &writes->keys[key->written_number - 1];
  new_bytes *added = cyc_table_allocate(NULL, sizeof *added + saved->written_count);
  *added = (new_bytes){kept->patches, ((const patch *)(saved + 1))->offset, saved->written_count};
  memcpy(added->bytes, cyc_entry_value_const(entry) + added->offset, added->count);
  kept->patches = added;
}

cyc_write_set *cyc_table_undo_detach(cyc_table *table) {
  const cyc_undo *undo = table->undo;
  cyc_write_set *writes = undo->cleared == NULL ? create_write_set(undo->key_count) : NULL;
  for (const record *saved = undo->last; writes != NULL && saved != NULL; saved = saved->previous) {
    if (saved->kind == PATCH) {
      /* A complete key has one other record, which takes its whole value. */
      if (!saved->key->is_complete) keep_patch(table, saved, writes);
      continue;
    }
    writes->keys[writes->count++] = saved->kind == ABSENT
        ? detach(table, saved->key->hash, saved->key->bytes, saved->key->length)
        : detach(table, saved->entry->hash, saved->entry->bytes, saved->entry->key_length);
  }
  cyc_table_undo_end(table, true);
  return writes;
}

cyc_write_set *cyc_write_set_split(cyc_write_set *writes, cyc_table_key *key) {
  if (writes->count == 0) return NULL;
  cyc_write_set *single = create_write_set(1);
  single->keys[single->count++] = writes->keys[--writes->count];
  *key = (cyc_table_key){single->keys->entry->bytes, single->keys->entry->key_length};
  return single;
}

static void free_written(const written *key, cyc_tree_garbage *garbage) {
  for (new_bytes *next, *bytes = key->patches; bytes != NULL; bytes = next) {
    next = bytes->next;
    free(bytes);
  }
  cyc_entry_free(key->entry, garbage);
}

/* Puts a key into the next write set even if installing it has changed nothing. A commit may run an
 * earlier write to the key, which that set must then override. */
static void note_installed(cyc_table *table, const cyc_entry *name) {
  cyc_place at;
  if (cyc_space_find(&table->space, name->hash, name->bytes, name->key_length, &at)) {
    cyc_undo_save(table, cyc_entry_at(at), 0, 0);
  } else {
    cyc_undo_note_new(table, name);
  }
}

void cyc_table_install(cyc_table *table, cyc_write_set *writes) {
  while (writes->count != 0) {
    const written key = writes->keys[--writes->count];
    const uint8_t *name = key.entry->bytes;
    const uint32_t length = key.entry->key_length;
    if (key.kind == PATCHED) {
      for (const new_bytes *bytes = key.patches; bytes != NULL; bytes = bytes->next) {
        cyc_table_write(table, name, length, bytes->offset, bytes->bytes, bytes->count);
      }
      cyc_table_set_deadline(table, name, length, key.deadline);
    } else {
      discard(table, key.entry->hash, name, length);
    }
    if (table->is_undoable) note_installed(table, key.entry);
    if (key.kind != REPLACED) {
      free_written(&key, &table->garbage);
      continue;
    }
    cyc_table_reinstate(table, key.entry, key.deadline);
    if (cyc_entry_tree_count(key.entry) != 0) cyc_table_note_written(table, key.entry->hash);
  }
}

void cyc_write_set_free(cyc_write_set *writes) {
  cyc_tree_garbage garbage = {0};
  for (uint64_t i = 0; i < writes->count; i++) free_written(&writes->keys[i], &garbage);
  cyc_tree_sweep(&garbage, UINT64_MAX);
  free(writes);
}
