/*
 * Fuzzes the table and its trees: the input is a program of operations, run on a table and on
 * nothing else; what must hold after every step is checked by the code's own asserts, by the
 * sanitizers, and at the end here: a snapshot begun in the middle, read in pieces while operations
 * went on, rebuilds a table with the digest that the first one had when it began.
 */
#include "CCycladesTable.h"

#include <stdlib.h>
#include <string.h>

typedef struct program {
  const uint8_t *at;
  size_t left;
} program;

static uint32_t draw(program *input, uint32_t limit) {
  uint32_t value = 0;
  for (unsigned i = 0; i < 2 && input->left > 0; i++, input->left--) {
    value = value << 8 | *input->at++;
  }
  return value % limit;
}

enum {
  HASH = CYC_KIND_TREES | 1,
  LIST = CYC_KIND_TREES | 2,
  ZSET = CYC_KIND_TREES | 4,
  STREAM = CYC_KIND_TREES | 5,
};
static const uint8_t ORDERS[][2] = {
    {CYC_TREE_SORTED, 0}, {CYC_TREE_SEQUENCE, 0}, {CYC_TREE_SORTED, CYC_TREE_INDEX},
    {CYC_TREE_KEYED, 0}};

static uint8_t bytes_of[70000];
static bool is_undoable;

static cyc_tree_key score_key(cyc_tree_item member) {
  double score;
  memcpy(&score, member.value, sizeof score);
  return cyc_tree_score_key(score, member.key + 4, member.key_length - 4);
}

static void check_scored(const cyc_tree *trees) {
  if (!cyc_tree_is_valid(trees + 1) || trees[0].count != trees[1].count) abort();
  for (uint64_t rank = 0; rank < trees->count; rank++) {
    const cyc_tree_key key = score_key(cyc_tree_at(trees, rank));
    if (!cyc_tree_find(trees + 1, &key).is_there) abort();
  }
}

static void change_scored(cyc_table *table, program *input, const uint8_t *key, uint32_t length) {
  cyc_tree *trees = cyc_table_open(table, key, length, ZSET, ORDERS[2], 2);
  for (uint32_t i = draw(input, 60) + 1; i > 0; i--) {
    const uint32_t number = draw(input, 90);
    const double score = (draw(input, 20) - 5.0) / 3;
    cyc_tree_put_score(trees, bytes_of + number, number % 70, score, cyc_table_garbage(table));
  }
  check_scored(trees);
  cyc_table_close(table);
}

/* A table that is rebuilt from pieces. */
static void take(cyc_table *copy, const cyc_table_piece *piece) {
  const cyc_table_item *item = &piece->item;
  if (!(item->kind & CYC_KIND_TREES)) {
    if (piece->offset == 0) {
      cyc_table_put(
          copy, item->key, item->key_length, item->kind, piece->bytes, piece->byte_count,
          item->deadline);
    } else {
      cyc_table_write(
          copy, item->key, item->key_length, (uint32_t)piece->offset, piece->bytes,
          piece->byte_count);
    }
    return;
  }
  const unsigned trees = item->value_length / sizeof(cyc_tree);
  cyc_tree *tree = cyc_table_open(
      copy, item->key, item->key_length, item->kind,
      ORDERS[item->kind == LIST ? 1 : trees == 2 ? 2 : item->kind == STREAM ? 3 : 0], trees);
  uint32_t items;
  if (!cyc_tree_append_run(tree, piece->bytes, piece->byte_count, &items)) abort();
  for (uint64_t rank = piece->offset; trees == 2 && rank < tree->count; rank++) {
    const cyc_tree_key key = score_key(cyc_tree_at(tree, rank));
    cyc_tree_put(tree + 1, &key, NULL, 0, cyc_table_garbage(copy));
  }
  if (items != piece->count || !cyc_tree_is_valid(tree)) abort();
  cyc_table_close(copy);
  cyc_table_set_deadline(copy, item->key, item->key_length, item->deadline);
}

static void change_sorted(
    cyc_table *table, program *input, uint8_t kind, const uint8_t *key, uint32_t length) {
  cyc_tree *tree = cyc_table_open(table, key, length, kind, ORDERS[kind == HASH ? 0 : 3], 1);
  cyc_tree_garbage *garbage = cyc_table_garbage(table);
  for (uint32_t i = draw(input, 60) + 1; i > 0; i--) {
    uint8_t field[4];
    const uint32_t number = draw(input, 3000);
    memcpy(field, &number, sizeof field);
    const cyc_tree_key member = cyc_tree_member_key(field, sizeof field);
    const cyc_tree_found found = cyc_tree_find(tree, &member);
    const uint32_t size = number % 97 == 0 ? 3000 : number % 50;
    if (i % 2 == 0) {
      if (cyc_tree_put(tree, &member, bytes_of + i, size, garbage) == found.is_there) abort();
    } else if (!found.is_there) cyc_tree_insert(tree, found.rank, &member, bytes_of, size);
    else if (number % 3 != 0) cyc_tree_remove(tree, found.rank, garbage);
    else cyc_tree_replace(tree, found.rank, bytes_of, (size + number) % 300, garbage);
  }
  if (!cyc_tree_is_valid(tree)) abort();
  cyc_table_close(table);
}

static void change_list(cyc_table *table, program *input, const uint8_t *key, uint32_t length) {
  cyc_tree *tree = cyc_table_open(table, key, length, LIST, ORDERS[1], 1);
  for (uint32_t i = draw(input, 60) + 1; i > 0; i--) {
    const uint32_t where = draw(input, 4), size = draw(input, 90);
    const uint64_t rank = where == 0 ? 0 : where == 1 ? tree->count
        : tree->count == 0           ? 0 : draw(input, (uint32_t)tree->count);
    const cyc_tree_key item = {.tail = bytes_of + size, .tail_length = size};
    const uint64_t there = rank == tree->count ? rank - 1 : rank;
    if (tree->count == 0 || size % 4 < 2) cyc_tree_insert(tree, rank, &item, NULL, 0);
    else if (size % 4 == 2)
      cyc_tree_exchange(tree, there, &item, NULL, 0, cyc_table_garbage(table));
    else cyc_tree_remove(tree, there, cyc_table_garbage(table));
  }
  const uint64_t kept = cyc_tree_digest(tree);
  tree->is_dirty = 1; /* what was kept up to date is what is computed anew */
  if (kept != cyc_tree_digest(tree) || !cyc_tree_is_valid(tree)) abort();
  cyc_table_close(table);
}

static void step(cyc_table *table, program *input, uint64_t *time) {
  uint8_t key[16] = {0};
  const uint32_t choice = draw(input, 100), number = draw(input, is_undoable ? 24 : 400);
  const uint32_t length = 4 + number % 9;
  memcpy(key, &number, sizeof number);
  const cyc_table_key keys[] = {{key, length}, {bytes_of, number}};
  cyc_table_prefetch(table, keys, 2);
  const cyc_table_item item = cyc_table_get(table, key, length);
  if (item.compact != NULL) {
    if (!cyc_tree_is_valid(cyc_table_view(table, item.compact))) abort();
    if (item.kind == ZSET) check_scored(cyc_table_view(table, item.compact));
  }
  const uint64_t deadline = choice % 3 == 0 ? *time + draw(input, 50) + 1 : CYC_DEADLINE_NONE;
  if (choice < 20) {
    cyc_table_put(table, key, length, 0, bytes_of, draw(input, 300), deadline);
  } else if (choice < 30) {
    if (item.key == NULL || item.kind == 0) {
      cyc_table_write(table, key, length, draw(input, 5000), bytes_of, draw(input, 99) + 1);
    }
  } else if (choice < 38) {
    if (item.key == NULL || item.kind == ZSET) change_scored(table, input, key, length);
  } else if (choice < 55) {
    const uint8_t kind = number % 2 == 0 ? HASH : STREAM;
    if (item.key == NULL || item.kind == kind) change_sorted(table, input, kind, key, length);
  } else if (choice < 70) {
    if (item.key == NULL || item.kind == LIST) change_list(table, input, key, length);
  } else if (choice < 74) {
    cyc_table_remove(table, key, length);
  } else if (choice < 78) {
    const bool ends = number % 2 == 0;
    const cyc_policy policy = {choice % 4, ends};
    cyc_victim victims[CYC_VICTIMS_MAX];
    cyc_table_track(table, policy, true, 0);
    if (cyc_table_victims(table, policy, true, victims) == 0) return;
    const cyc_table_key least = victims[0].key;
    const uint64_t end = cyc_table_peek(table, least.bytes, least.length).deadline;
    if (ends && end == CYC_DEADLINE_NONE) abort();
    memcpy(key, least.bytes, least.length);
    cyc_table_remove(table, key, least.length);
    cyc_table_note_eviction(table, true);
  } else if (choice < 85) {
    cyc_table_set_deadline(table, key, length, deadline);
  } else if (choice < 93) {
    uint8_t target[8] = {9};
    target[1] = (uint8_t)draw(input, 40);
    cyc_table_copy(table, key, length, target, sizeof target);
  } else if (choice < 99) {
    if (is_undoable) return;
    *time += draw(input, 9);
    /* Without removing them, keys can be met that have expired. */
    if (choice % 2 == 0) cyc_table_take_over(table, *time);
    else cyc_table_advance(table, *time);
  } else if (number < 40) {
    cyc_table_clear(table);
  }
}

/* Takes a step, or several under the undo log. A rollback must restore the sums. */
static void steps(cyc_table *table, program *input, uint64_t *time) {
  const uint32_t choice = draw(input, 40);
  if (choice < 32) return step(table, input, time);
  const cyc_table_state before = cyc_table_current(table);
  const uint64_t deadline = cyc_table_next_deadline(table);
  const cyc_key_counts counts = cyc_table_counts_of(table, 0);
  cyc_table_undo_begin(table);
  is_undoable = true;
  for (uint32_t i = draw(input, 60); i > 0; i--) step(table, input, time);
  is_undoable = false;
  cyc_table_undo_end(table, choice % 2 == 0);
  if (choice % 2 != 0) return;
  const cyc_table_state after = cyc_table_current(table);
  const cyc_key_counts later = cyc_table_counts_of(table, 0);
  if (memcmp(&before, &after, sizeof after) != 0 || memcmp(&counts, &later, sizeof later) != 0
      || deadline != cyc_table_next_deadline(table)) {
    abort();
  }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (bytes_of[1] == 0) for (size_t i = 0; i < sizeof bytes_of; i++) bytes_of[i] = (uint8_t)(i * 7);
  program input = {data, size};
  uint64_t time = 1;
  cyc_table *table = cyc_table_create(5), *copy = cyc_table_create(5);
  const size_t begin = size / 3;
  while (input.left > begin * 2) steps(table, &input, &time);
  const cyc_table_state before = cyc_table_snapshot_begin(table);
  bool is_whole = false;
  while (input.left > 0) {
    steps(table, &input, &time);
    cyc_table_piece piece;
    for (uint32_t i = draw(&input, 5); i > 0 && !is_whole; i--) {
      if (cyc_table_snapshot_next(table, 700, &piece)) take(copy, &piece);
      else is_whole = true;
    }
  }
  cyc_table_piece piece;
  while (!is_whole && cyc_table_snapshot_next(table, 700, &piece)) take(copy, &piece);
  cyc_table_snapshot_end(table);
  const cyc_table_state after = cyc_table_current(copy);
  if (after.digest != before.digest || after.count != before.count) abort();
  if (after.used_bytes != before.used_bytes) abort();
  cyc_table_destroy(table);
  cyc_table_destroy(copy);
  return 0;
}
