/*
 * The table's operations, over the buckets of space.c.
 *
 * The sums stay exact because an entry is subtracted before it changes and added back afterwards.
 * Anything that would take time in proportion to the table is spread over other calls: resizing,
 * freeing what FLUSHALL removed, and removing keys that expire together. An expired key is
 * invisible to every caller at once, even while it waits to be removed; only the count and the
 * digest still include it, identically on every replica.
 */
#include "table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
  RETIRED_STEP = 4,     /* retired buckets freed by one insertion or removal */
  RETIRED_CLEAR = 8,    /* by removing all keys */
  RETIRED_SWEEP = 128,  /* and by one sweep */
  GARBAGE_SWEEP = 256, /* tree nodes freed by one sweep */
  PREPARED_MIN = 1 << 20, /* bytes that a table uses before it extends the heap ahead */
  PREFETCH_STEP = 64     /* keys that are looked up side by side */
};

cyc_table *cyc_table_create(uint64_t seed) {
  cyc_table *table = cyc_table_allocate(NULL, sizeof *table);
  *table = (cyc_table){.seed = seed, .prepared = PREPARED_MIN, .usage.led_periods = CYC_PERIODS};
  cyc_space_open(&table->space);
  return table;
}

void cyc_table_seed(cyc_table *table, uint64_t seed) {
  assert(table->space.count == 0);
  table->seed = seed;
}

void cyc_table_expect(cyc_table *table, uint64_t count) { cyc_space_expect(&table->space, count); }

void cyc_table_destroy(cyc_table *table) {
  if (table == NULL) return;
  cyc_table_release_views(table);
  cyc_table_snapshot_end(table);
  cyc_retired_add(&table->retired, &table->space);
  cyc_retired_free(&table->retired, UINT64_MAX, &table->garbage);
  cyc_tree_sweep(&table->garbage, UINT64_MAX);
  free(table->undo);
  free(table->usage.last_uses);
  free(table);
}

void cyc_table_retire(cyc_table *table, cyc_space *space) {
  if (!cyc_snapshot_take_space(table, space)) cyc_retired_add(&table->retired, space);
}

void cyc_table_clear(cyc_table *table) {
  assert(table->open.bucket == NULL);
  if (table->space.count == 0) return;
  cyc_table_release_views(table);
  if (table->is_undoable) {
    cyc_undo_take_space(table);
  } else {
    cyc_table_retire(table, &table->space);
  }
  /* Or a loop that adds a key and clears would retire spaces faster than they are freed. */
  cyc_retired_free(&table->retired, RETIRED_CLEAR, &table->garbage);
  cyc_space_open(&table->space);
  table->digest = 0;
  table->used = 0;
  table->prepared = PREPARED_MIN;
  memset(table->counts, 0, sizeof table->counts);
  memset(table->part.counts, 0, sizeof table->part.counts);
  table->part.used = 0;
}

void cyc_table_classify(cyc_table *table, cyc_table_classifier class_of) {
  assert(table->space.count == 0);
  table->class_of = class_of;
}

cyc_key_counts cyc_table_counts_of(const cyc_table *table, uint32_t class) {
  assert(class < CYC_TABLE_CLASSES);
  return table->counts[class];
}

bool cyc_table_sweep(cyc_table *table) {
  cyc_table_release_views(table);
  cyc_retired_free(&table->retired, RETIRED_SWEEP, &table->garbage);
  cyc_tree_sweep(&table->garbage, GARBAGE_SWEEP);
  return table->retired != NULL || table->garbage.nodes != NULL;
}

static void balance(cyc_table *table) {
  cyc_space_balance(&table->space);
  cyc_retired_free(&table->retired, RETIRED_STEP, &table->garbage);
  cyc_tree_sweep(&table->garbage, CYC_GARBAGE_STEP);
}

/* Adds an entry to the sums `times` times: 1, or UINT64_MAX to subtract it. */
static void add_to_sums(cyc_table *table, const cyc_entry *entry, uint64_t times) {
  const uint64_t deadline = cyc_heap_deadline(&table->space.heap, entry);
  if (table->part.holds != NULL) cyc_part_add(table, entry, times);
  if (deadline != CYC_DEADLINE_NONE) table->counts[cyc_class_of(table, entry)].expiring += times;
  if (cyc_entry_is_timed(entry)) {
    table->counts[cyc_class_of(table, entry)].timed += times;
    if (times == 1) cyc_schedule_add(&table->space.schedule, entry);
    else cyc_schedule_remove(&table->space.schedule, entry, &table->garbage);
  }
  table->digest += times * cyc_entry_digest(entry, deadline);
  table->used += times * cyc_entry_cost(entry);
  table->space.entry_bytes += times * cyc_entry_bytes(entry);
}

void cyc_table_discount(cyc_table *table, const cyc_entry *entry) {
  if (table->views.count != 0) cyc_table_release_views(table);
  add_to_sums(table, entry, UINT64_MAX);
}

void cyc_table_recount(cyc_table *table, const cyc_entry *entry) {
  add_to_sums(table, entry, 1);
  if (table->used > table->prepared) table->prepared = table->used + cyc_table_extend_heap();
}

/* Lets the undo log and a snapshot keep an entry that is about to change in place: its deadline,
 * its trees, or `count` bytes from `offset` on. */
static void preserve(cyc_table *table, cyc_entry *entry, uint32_t offset, uint32_t count) {
  if (table->is_undoable) cyc_undo_save(table, entry, offset, count);
  cyc_snapshot_preserve(table, entry, CYC_CHANGES);
}

/* The same for an entry that leaves. True when one of them took it: it must not be freed then. */
static bool hand_over(cyc_table *table, cyc_entry *entry) {
  const bool is_taken = table->is_undoable && cyc_undo_take(table, entry);
  return cyc_snapshot_preserve(table, entry, is_taken ? CYC_CHANGES : CYC_LEAVES) || is_taken;
}

/* ---- Finding ----------------------------------------------------------------------------------*/

void cyc_table_remove_at(cyc_table *table, cyc_place at) {
  cyc_entry *entry = cyc_entry_at(at);
  cyc_table_discount(table, entry);
  table->counts[cyc_class_of(table, entry)].keys--;
  const bool is_taken = hand_over(table, entry);
  cyc_heap_set(&table->space.heap, entry, CYC_DEADLINE_NONE);
  cyc_space_vacate(&table->space, entry->hash, at);
  if (!is_taken) cyc_entry_free(entry, &table->garbage);
  balance(table);
}

uint64_t cyc_table_detach(cyc_table *table, cyc_place at) {
  cyc_entry *entry = cyc_entry_at(at);
  const uint64_t deadline = cyc_heap_deadline(&table->space.heap, entry);
  cyc_table_discount(table, entry);
  table->counts[cyc_class_of(table, entry)].keys--;
  cyc_snapshot_preserve(table, entry, CYC_CHANGES);
  cyc_heap_set(&table->space.heap, entry, CYC_DEADLINE_NONE);
  cyc_space_vacate(&table->space, entry->hash, at);
  entry->epoch = 0;
  return deadline;
}

cyc_table_item cyc_table_item_of(const cyc_table *table, const cyc_entry *entry) {
  return cyc_entry_item(entry, cyc_heap_deadline(&table->space.heap, entry));
}

/* Finds a key for writing; an expired one is removed first. */
static bool find(
    cyc_table *table, uint64_t hash, const uint8_t *key, uint32_t length, cyc_place *at) {
  if (!cyc_space_find(&table->space, hash, key, length, at)) return false;
  if (!cyc_table_is_expired(table, cyc_entry_at(*at))) {
    cyc_usage_note(&table->usage, &table->space, cyc_entry_at(*at));
    return true;
  }
  cyc_table_report_expiry(table, *at);
  cyc_table_remove_at(table, *at);
  return false;
}

/* Finds a key for reading; NULL if it is missing or expired. */
static cyc_entry *look_up(const cyc_table *table, const uint8_t *key, uint32_t length) {
  cyc_place at;
  const uint64_t hash = cyc_entry_hash(key, length, table->seed);
  if (!cyc_space_find(&table->space, hash, key, length, &at)) return NULL;
  cyc_entry *entry = cyc_entry_at(at);
  return cyc_table_is_expired(table, entry) ? NULL : entry;
}

cyc_table_item cyc_table_peek(const cyc_table *table, const uint8_t *key, uint32_t length) {
  const cyc_entry *entry = look_up(table, key, length);
  return entry == NULL ? (cyc_table_item){0} : cyc_table_item_of(table, entry);
}

cyc_table_item cyc_table_get(cyc_table *table, const uint8_t *key, uint32_t length) {
  cyc_entry *entry = look_up(table, key, length);
  if (entry == NULL) return (cyc_table_item){0};
  cyc_usage_note(&table->usage, &table->space, entry);
  return cyc_table_item_of(table, entry);
}

void cyc_table_prefetch(const cyc_table *table, const cyc_table_key *keys, uint32_t count) {
  uint64_t hashes[PREFETCH_STEP];
  for (uint32_t first = 0; first < count; first += PREFETCH_STEP) {
    const uint32_t step = count - first < PREFETCH_STEP ? count - first : PREFETCH_STEP;
    for (uint32_t i = 0; i < step; i++) {
      hashes[i] = cyc_entry_hash(keys[first + i].bytes, keys[first + i].length, table->seed);
      cyc_space_prefetch_bucket(&table->space, hashes[i]);
    }
    for (uint32_t i = 0; i < step; i++) cyc_space_prefetch_entry(&table->space, hashes[i]);
  }
}

uint64_t cyc_table_version(const cyc_table *table, const uint8_t *key, uint32_t length) {
  const cyc_entry *entry = look_up(table, key, length);
  if (entry == NULL) return 0;
  uint64_t version = cyc_entry_digest(entry, cyc_heap_deadline(&table->space.heap, entry));
  if (cyc_entry_is_timed(entry)) {
    version += 2 * cyc_timed_count_expired(cyc_entry_trees_const(entry), table->time);
  }
  return version | 1;
}

uint64_t cyc_table_cost(const cyc_table *table, const uint8_t *key, uint32_t length) {
  const cyc_entry *entry = look_up(table, key, length);
  return entry == NULL ? 0 : cyc_entry_cost(entry);
}

/* ---- Changing ---------------------------------------------------------------------------------*/

static cyc_entry *add(
    cyc_table *table, uint64_t hash, const uint8_t *key, uint32_t length, uint32_t capacity) {
  cyc_entry *entry = cyc_entry_create(hash, key, length, capacity);
  table->counts[cyc_class_of(table, entry)].keys++;
  cyc_snapshot_note_new(table, entry);
  cyc_usage_note_new(&table->usage, &table->space, entry);
  if (table->is_undoable) cyc_undo_note_new(table, entry);
  cyc_space_insert(&table->space, entry);
  return entry;
}

static void set_timer(cyc_table *table, cyc_entry *entry, uint64_t deadline) {
  const bool becomes_evictable =
      table->usage.policy.is_volatile && entry->timer == 0 && deadline != CYC_DEADLINE_NONE;
  cyc_heap_set(&table->space.heap, entry, deadline);
  if (becomes_evictable) cyc_usage_note_new(&table->usage, &table->space, entry);
}

void cyc_table_reinstate(cyc_table *table, cyc_entry *entry, uint64_t deadline) {
  table->counts[cyc_class_of(table, entry)].keys++;
  cyc_snapshot_note_new(table, entry);
  cyc_space_insert(&table->space, entry);
  set_timer(table, entry, deadline);
  cyc_table_recount(table, entry);
  balance(table);
}

cyc_entry *cyc_table_reserve(cyc_table *table, cyc_place at, uint32_t capacity) {
  cyc_entry *entry = cyc_entry_reserve(cyc_entry_at(at), capacity);
  at.bucket->lanes[at.lane] = entry;
  cyc_heap_relocate(&table->space.heap, entry);
  return entry;
}

/* Subtracts an entry from the sums, and prepares it for a new value of `needed` bytes. */
static cyc_entry *renew(
    cyc_table *table, cyc_place at, const uint8_t *key, uint32_t length, uint32_t needed) {
  cyc_entry *entry = cyc_entry_at(at);
  cyc_table_discount(table, entry);
  if (hand_over(table, entry)) {
    cyc_entry *fresh = cyc_entry_create(entry->hash, key, length, needed);
    cyc_snapshot_note_new(table, fresh);
    fresh->uses = entry->uses;
    fresh->period = entry->period;
    fresh->timer = entry->timer;
    entry->timer = 0;
    cyc_heap_relocate(&table->space.heap, fresh);
    at.bucket->lanes[at.lane] = fresh;
    return fresh;
  }
  for (unsigned i = 0; i < cyc_entry_tree_count(entry); i++) {
    cyc_tree_drop(&cyc_entry_trees(entry)[i], &table->garbage);
  }
  entry->kind = 0;
  entry->is_compact = 0;
  const uint32_t capacity = cyc_entry_capacity(entry);
  /* Memory is kept unless the new value would leave more than an eighth of it unused. */
  if (needed > capacity || capacity - needed > capacity / 8 + 128) {
    entry->value_length = 0;
    entry = cyc_table_reserve(table, at, needed);
  }
  return entry;
}

void cyc_table_put(
    cyc_table *table, const uint8_t *key, uint32_t length, uint8_t kind, const uint8_t *value,
    uint32_t value_length, uint64_t deadline) {
  assert(length <= CYC_TABLE_KEY_MAX);
  const uint64_t hash = cyc_entry_hash(key, length, table->seed);
  cyc_place at;
  const bool is_new = !cyc_space_find(&table->space, hash, key, length, &at);
  if (!is_new && cyc_table_is_expired(table, cyc_entry_at(at))) cyc_table_report_expiry(table, at);
  cyc_entry *entry = is_new ? add(table, hash, key, length, value_length)
                            : renew(table, at, key, length, value_length);
  if (!is_new) cyc_usage_note(&table->usage, &table->space, entry);
  entry->kind = kind;
  cyc_entry_assign(entry, value, value_length);
  if (kind & CYC_KIND_TREES) cyc_entry_sum_trees(entry);
  set_timer(table, entry, deadline);
  cyc_table_recount(table, entry);
  if (is_new) balance(table);
}

uint32_t cyc_table_write(
    cyc_table *table, const uint8_t *key, uint32_t length, uint32_t offset, const uint8_t *bytes,
    uint32_t count) {
  assert(length <= CYC_TABLE_KEY_MAX && count <= UINT32_MAX - offset);
  const uint64_t hash = cyc_entry_hash(key, length, table->seed);
  const uint32_t end = offset + count;
  cyc_place at;
  cyc_entry *entry;
  const bool is_new = !find(table, hash, key, length, &at);
  if (is_new) {
    entry = add(table, hash, key, length, end);
  } else {
    entry = cyc_entry_at(at);
    cyc_table_discount(table, entry);
    preserve(table, entry, offset, count);
    if (end > cyc_entry_capacity(entry)) {
      entry = cyc_table_reserve(table, at, cyc_entry_grown(end, count));
    }
  }
  cyc_entry_write(entry, offset, bytes, count);
  cyc_table_recount(table, entry);
  const uint32_t result = entry->value_length;
  if (is_new) balance(table);
  return result;
}

bool cyc_table_set_deadline(
    cyc_table *table, const uint8_t *key, uint32_t length, uint64_t deadline) {
  cyc_place at;
  if (!find(table, cyc_entry_hash(key, length, table->seed), key, length, &at)) return false;
  cyc_entry *entry = cyc_entry_at(at);
  cyc_table_discount(table, entry);
  preserve(table, entry, 0, 0);
  set_timer(table, entry, deadline);
  cyc_table_recount(table, entry);
  return true;
}

bool cyc_table_remove(cyc_table *table, const uint8_t *key, uint32_t length) {
  cyc_place at;
  if (!find(table, cyc_entry_hash(key, length, table->seed), key, length, &at)) return false;
  cyc_table_remove_at(table, at);
  return true;
}

/* ---- Trees ------------------------------------------------------------------------------------*/

cyc_tree *cyc_table_open(
    cyc_table *table, const uint8_t *key, uint32_t length, uint8_t kind, const uint8_t *orders,
    uint32_t count) {
  assert(table->open.bucket == NULL && length <= CYC_TABLE_KEY_MAX);
  const uint64_t hash = cyc_entry_hash(key, length, table->seed);
  const bool is_there = find(table, hash, key, length, &table->open);
  if (is_there) {
    cyc_entry *entry = cyc_table_expand(table, table->open);
    assert(cyc_entry_tree_count(entry) != 0);
    cyc_table_discount(table, entry);
    preserve(table, entry, 0, 0);
    if (count == CYC_TIMED_TREES) {
      const uint32_t needed = count * (uint32_t)sizeof(cyc_tree);
      if (needed > cyc_entry_capacity(entry)) entry = cyc_table_reserve(table, table->open, needed);
      cyc_entry_init_trees(entry, orders, count);
    }
    table->is_open_new = false;
    return cyc_entry_trees(entry);
  }
  table->open = (cyc_place){0};
  if (count == 0) return NULL;
  assert(kind & CYC_KIND_TREES);
  cyc_entry *entry = add(table, hash, key, length, (uint32_t)(count * sizeof(cyc_tree)));
  entry->kind = kind;
  cyc_entry_init_trees(entry, orders, count);
  const bool found = cyc_space_find(&table->space, hash, key, length, &table->open);
  assert(found);
  (void)found;
  table->is_open_new = true;
  return cyc_entry_trees(entry);
}

void cyc_table_mark(cyc_table *table, uint8_t bits) {
  cyc_entry *entry = cyc_entry_at(table->open);
  entry->kind |= bits;
  if (bits & CYC_KIND_LARGE) cyc_tree_sort(cyc_entry_trees(entry), &table->garbage);
}

uint8_t cyc_table_open_kind(const cyc_table *table) { return cyc_entry_at(table->open)->kind; }

bool cyc_table_is_open_timed(const cyc_table *table) {
  return cyc_entry_is_timed(cyc_entry_at(table->open));
}

cyc_tree_garbage *cyc_table_garbage(cyc_table *table) {
  return &table->garbage;
}

void cyc_table_recount_trees(cyc_table *table, cyc_entry *entry) {
  if (cyc_entry_is_timed(entry) && cyc_entry_trees(entry)[1].count == 0) {
    entry->value_length = sizeof(cyc_tree);
  }
  cyc_entry_sum_trees(entry);
  cyc_table_recount(table, entry);
}

void cyc_table_close(cyc_table *table) {
  const cyc_place at = table->open;
  assert(at.bucket != NULL);
  cyc_entry *entry = cyc_entry_at(at);
  const uint64_t hash = entry->hash;
  cyc_table_recount_trees(table, entry);
  table->open = (cyc_place){0};
  if (cyc_entry_trees(entry)->count == 0) {
    cyc_table_remove_at(table, at);
  } else if (cyc_entry_is_timed(entry) && cyc_timed_is_over(entry, table->time)) {
    /* The caller removed the last member that had not expired, and reports that the key is gone. */
    cyc_table_report(table, entry, CYC_EXPIRY_MEMBERS);
    cyc_table_remove_at(table, at);
  } else if (table->is_open_new) {
    balance(table);
  } else {
    cyc_tree_sweep(&table->garbage, CYC_GARBAGE_STEP);
  }
  cyc_table_note_written(table, hash);
}

static bool put_copy(
    cyc_table *table, const cyc_table_item *item, const uint8_t *target, uint32_t length) {
  if (item->key == NULL) return false;
  const uint8_t *value = item->value;
  cyc_decoded decoded;
  if (item->compact != NULL) {
    decoded = cyc_compact_decode(item->compact, true);
    value = (const uint8_t *)decoded.trees;
  } else if (item->kind & CYC_KIND_TREES) {
    /* Shared before the target goes, which may share the same nodes. */
    for (uint32_t i = 0; i < item->value_length / sizeof(cyc_tree); i++) {
      cyc_tree_share((const cyc_tree *)(const void *)item->value + i);
    }
  }
  cyc_table_put(table, target, length, item->kind, value, item->value_length, item->deadline);
  cyc_table_note_written(table, cyc_entry_hash(target, length, table->seed));
  return true;
}

bool cyc_table_copy(
    cyc_table *table, const uint8_t *key, uint32_t length, const uint8_t *target,
    uint32_t target_length) {
  const cyc_table_item item = cyc_table_get(table, key, length);
  return put_copy(table, &item, target, target_length);
}

bool cyc_table_copy_from(
    cyc_table *table, const cyc_table *other, const uint8_t *key, uint32_t length) {
  const cyc_table_item item = cyc_table_peek(other, key, length);
  return put_copy(table, &item, key, length);
}

bool cyc_table_move_from(cyc_table *table, cyc_table *other, const uint8_t *key, uint32_t length) {
  cyc_place at;
  if (!find(other, cyc_entry_hash(key, length, other->seed), key, length, &at)) return false;
  cyc_entry *entry = cyc_entry_at(at);
  /* Copying a collection shares its nodes. */
  if (entry->kind & CYC_KIND_TREES || other->snapshot != NULL || table->is_undoable) {
    return cyc_table_copy_from(table, other, key, length) && cyc_table_remove(other, key, length);
  }
  const uint64_t deadline = cyc_table_detach(other, at);
  cyc_table_remove(table, key, length);
  entry->hash = cyc_entry_hash(key, length, table->seed);
  cyc_usage_note_new(&table->usage, &table->space, entry);
  cyc_table_reinstate(table, entry, deadline);
  return true;
}

/* ---- Sums -------------------------------------------------------------------------------------*/

cyc_table_state cyc_table_current(const cyc_table *table) {
  return (cyc_table_state){
      .count = table->space.count,
      .digest = table->digest,
      .used_bytes = table->used,
      .time = table->time,
  };
}

uint64_t cyc_table_allocated_bytes(const cyc_table *table) {
  uint64_t bytes = sizeof *table + table->space.entry_bytes + cyc_space_overhead(&table->space)
      + cyc_snapshot_bytes(table);
  for (const cyc_retired *item = table->retired; item != NULL; item = item->rest) {
    bytes += item->space.entry_bytes + cyc_space_overhead(&item->space);
  }
  return bytes;
}
