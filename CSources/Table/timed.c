/* Deadlines of members: CCycladesTimed.h has the layout. */
#include "timed.h"

#include "item.h"

#include <assert.h>

enum { MEMBERS, DEADLINES, INDEX };
enum { HASH_BYTES = 4, DEADLINE_BYTES = 8 };

/* Removing a member hashes it for the digest, so every so many bytes count as one more. */
enum { BYTES_PER_STEP = 4096 };

static cyc_tree_key deadline_key(uint64_t deadline, const uint8_t *name, uint32_t length) {
  cyc_tree_key key = {.head_length = DEADLINE_BYTES, .tail = name, .tail_length = length};
  const uint64_t word = __builtin_bswap64(deadline);
  memcpy(key.head, &word, sizeof word);
  return key;
}

/* The deadline at a rank of an index or a schedule; CYC_DEADLINE_NONE after the last. */
static uint64_t deadline_at(const cyc_tree *index, uint64_t rank) {
  if (rank == index->count) return CYC_DEADLINE_NONE;
  return big_endian(cyc_tree_at(index, rank).key, DEADLINE_BYTES);
}

static void insert_key(cyc_tree *tree, cyc_tree_key key) {
  const cyc_tree_found found = cyc_tree_find(tree, &key);
  assert(!found.is_there);
  cyc_tree_insert(tree, found.rank, &key, NULL, 0);
}

static void remove_key(cyc_tree *tree, cyc_tree_key key, cyc_tree_garbage *garbage) {
  const cyc_tree_found found = cyc_tree_find(tree, &key);
  assert(found.is_there);
  cyc_tree_remove(tree, found.rank, garbage);
}

/* ---- Members ----------------------------------------------------------------------------------*/

uint64_t cyc_timed_deadline(const cyc_tree *trees, const uint8_t *member, uint32_t length) {
  const cyc_tree_key key = cyc_tree_member_key(member, length);
  const cyc_tree_found found = cyc_tree_find(&trees[DEADLINES], &key);
  if (!found.is_there) return CYC_DEADLINE_NONE;
  return big_endian(cyc_tree_at(&trees[DEADLINES], found.rank).value, DEADLINE_BYTES);
}

uint64_t cyc_timed_count_expired(const cyc_tree *trees, uint64_t time) {
  if (time == UINT64_MAX) return trees[INDEX].count;
  const cyc_tree_key key = deadline_key(time + 1, NULL, 0);
  return cyc_tree_find(&trees[INDEX], &key).rank;
}

uint64_t cyc_timed_next_deadline(const cyc_tree *trees, uint64_t time) {
  return deadline_at(&trees[INDEX], cyc_timed_count_expired(trees, time));
}

void cyc_timed_set(
    cyc_tree *trees, const uint8_t *member, uint32_t length, uint64_t deadline,
    cyc_tree_garbage *garbage) {
  const cyc_tree_key key = cyc_tree_member_key(member, length);
  const cyc_tree_found found = cyc_tree_find(&trees[DEADLINES], &key);
  if (found.is_there) {
    const cyc_tree_item old = cyc_tree_at(&trees[DEADLINES], found.rank);
    remove_key(
        &trees[INDEX], deadline_key(big_endian(old.value, DEADLINE_BYTES), member, length),
        garbage);
    cyc_tree_remove(&trees[DEADLINES], found.rank, garbage);
  }
  if (deadline == CYC_DEADLINE_NONE) return;
  const cyc_tree_key indexed = deadline_key(deadline, member, length);
  cyc_tree_insert(&trees[DEADLINES], found.rank, &key, indexed.head, DEADLINE_BYTES);
  insert_key(&trees[INDEX], indexed);
}

static bool is_deadline_of_member(const cyc_tree *trees, const cyc_tree_item *item) {
  const cyc_tree_key key = {.tail = item->key, .tail_length = item->key_length};
  return item->value_length == DEADLINE_BYTES
      && big_endian(item->value, DEADLINE_BYTES) <= INT64_MAX
      && cyc_tree_find(&trees[MEMBERS], &key).is_there;
}

bool cyc_timed_append_run(
    cyc_tree *trees, const uint8_t *run, uint32_t byte_count, uint32_t *items,
    cyc_tree_garbage *garbage) {
  cyc_tree *deadlines = &trees[DEADLINES];
  const uint64_t before = deadlines->count;
  bool is_valid = cyc_tree_append_run(deadlines, run, byte_count, items);
  cyc_tree_item item;
  for (cyc_tree_iterator i = cyc_tree_iterate(deadlines, before);
       is_valid && cyc_tree_next(&i, &item);) {
    is_valid = is_deadline_of_member(trees, &item);
  }
  if (!is_valid) {
    while (deadlines->count > before) cyc_tree_remove(deadlines, deadlines->count - 1, garbage);
    return false;
  }
  for (cyc_tree_iterator i = cyc_tree_iterate(deadlines, before); cyc_tree_next(&i, &item);) {
    const uint64_t deadline = big_endian(item.value, DEADLINE_BYTES);
    insert_key(
        &trees[INDEX], deadline_key(deadline, item.key + HASH_BYTES, item.key_length - HASH_BYTES));
  }
  return true;
}

bool cyc_timed_is_over(const cyc_entry *entry, uint64_t time) {
  const cyc_tree *trees = cyc_entry_trees_const(entry);
  return trees[INDEX].count == trees[MEMBERS].count
      && deadline_at(&trees[INDEX], trees[INDEX].count - 1) <= time;
}

uint64_t cyc_timed_remove_expired(
    cyc_entry *entry, uint64_t time, uint64_t budget, cyc_tree_garbage *garbage) {
  cyc_tree *trees = cyc_entry_trees(entry);
  while (budget > 0 && trees[INDEX].count > 0 && deadline_at(&trees[INDEX], 0) <= time) {
    const cyc_tree_item first = cyc_tree_at(&trees[INDEX], 0);
    const cyc_tree_key key =
        cyc_tree_member_key(first.key + DEADLINE_BYTES, first.key_length - DEADLINE_BYTES);
    const uint64_t before = trees[MEMBERS].bytes;
    remove_key(&trees[MEMBERS], key, garbage);
    remove_key(&trees[DEADLINES], key, garbage);
    cyc_tree_remove(&trees[INDEX], 0, garbage);
    const uint64_t steps = 1 + (before - trees[MEMBERS].bytes) / BYTES_PER_STEP;
    budget -= steps < budget ? steps : budget;
  }
  return budget;
}

/* ---- The schedule -----------------------------------------------------------------------------*/

static cyc_tree_key schedule_key(const cyc_entry *entry) {
  const uint64_t first = deadline_at(&cyc_entry_trees_const(entry)[INDEX], 0);
  return deadline_key(first, entry->bytes, entry->key_length);
}

void cyc_schedule_add(cyc_tree *schedule, const cyc_entry *entry) {
  insert_key(schedule, schedule_key(entry));
}

void cyc_schedule_remove(cyc_tree *schedule, const cyc_entry *entry, cyc_tree_garbage *garbage) {
  remove_key(schedule, schedule_key(entry), garbage);
}

uint64_t cyc_schedule_deadline(const cyc_tree *schedule) { return deadline_at(schedule, 0); }

cyc_table_key cyc_schedule_first(const cyc_tree *schedule) {
  const cyc_tree_item item = cyc_tree_at(schedule, 0);
  return (cyc_table_key){item.key + DEADLINE_BYTES, item.key_length - DEADLINE_BYTES};
}
