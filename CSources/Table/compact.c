/*
 * The compact encoding: a small collection inside its entry, in a third to half of the memory.
 *
 *   value   | shape: 2 bits, count: 6 bits | item ... |           in the order of the first tree
 *   item    | u8 length | member | u8 length | value |            lists and sets have no values
 *
 * It leaves out what can be computed: the trees' heads, the members' hashes, the order of scores,
 * and the low zero bytes of each score. Commands work on trees, which are decoded for them.
 *
 * Replicas may differ in which entries are compact, so nothing that they compute may depend on it.
 * Digests, costs and snapshots are those of the trees.
 */
#include "compact.h"

#include "node.h"

#include <stdlib.h>

/* Each command on a compact collection decodes all of it. */
enum { ITEMS_MAX = 32, HASH_BYTES = 4, SCORE_BYTES = 8 };

typedef enum shape { LIST, SET, HASH, SORTED_SET } shape;

static shape shape_of(const cyc_entry *entry) { return cyc_entry_value_const(entry)[0] & 3; }

static unsigned count_of(const cyc_entry *entry) { return cyc_entry_value_const(entry)[0] >> 2; }

unsigned cyc_compact_tree_count(const cyc_entry *entry) {
  return shape_of(entry) == SORTED_SET ? 2 : 1;
}

/* ---- Encoding ---------------------------------------------------------------------------------*/

static uint8_t *put_string(uint8_t *at, const uint8_t *bytes, uint32_t length) {
  *at++ = (uint8_t)length;
  memcpy(at, bytes, length);
  return at + length;
}

cyc_entry *cyc_compact_encode(const cyc_entry *entry) {
  const unsigned tree_count = cyc_entry_tree_count(entry);
  const cyc_tree *tree = cyc_entry_trees_const(entry);
  if (tree_count == 0 || tree_count > 2 || tree->order == CYC_TREE_KEYED || tree->count > ITEMS_MAX
      || tree->bytes > LEAF_MAX || tree[tree_count - 1].count != tree->count) {
    return NULL;
  }
  const uint32_t head = tree->order == CYC_TREE_SEQUENCE ? 0 : HASH_BYTES;
  shape form = head == 0 ? LIST : tree_count == 2 ? SORTED_SET : SET;
  if (tree->order == CYC_TREE_LISTED) form = HASH;
  cyc_tree_item items[ITEMS_MAX];
  cyc_tree_iterator iterator = cyc_tree_iterate(tree, 0);
  for (cyc_tree_item *item = items; cyc_tree_next(&iterator, item); item++) {
    if (item->key_length - head > UINT8_MAX || item->value_length > UINT8_MAX) return NULL;
    if (item->value_length != 0 && form == LIST) return NULL;
    if (item->value_length != 0 && form == SET) form = HASH;
  }
  uint8_t bytes[1 + LEAF_MAX], *at = bytes;
  *at++ = (uint8_t)(tree->count << 2 | form);
  for (const cyc_tree_item *item = items; item < items + tree->count; item++) {
    at = put_string(at, item->key + head, item->key_length - head);
    uint32_t zeros = 0;
    while (form == SORTED_SET && zeros < SCORE_BYTES && item->value[zeros] == 0) zeros++;
    if (form >= HASH) at = put_string(at, item->value + zeros, item->value_length - zeros);
  }
  const uint32_t length = (uint32_t)(at - bytes);
  cyc_entry *compact = cyc_entry_create(entry->hash, entry->bytes, entry->key_length, length);
  memcpy(cyc_entry_value(compact), bytes, length);
  compact->value_length = length;
  compact->is_compact = 1;
  if (compact->is_wide) cyc_entry_wide(compact)->sum = tree->digest;
  return compact;
}

/* ---- Decoding ---------------------------------------------------------------------------------*/

static uint32_t item_size(uint32_t key_length, uint32_t value_length) {
  return length_size(key_length) + length_size(value_length) + key_length + value_length;
}

/* Lists the members with their stored values. Returns trees that lack only nodes and digests. */
static cyc_decoded parse(const cyc_entry *entry, cyc_tree_item *items) {
  const shape form = shape_of(entry);
  cyc_decoded decoded = {{
      {.count = count_of(entry), .order = form == LIST ? CYC_TREE_SEQUENCE : CYC_TREE_SORTED},
      {.count = form == SORTED_SET ? count_of(entry) : 0, .order = CYC_TREE_INDEX},
  }};
  /* The fields of a large hash are sorted, however few it has. */
  if (form == HASH && !(entry->kind & CYC_KIND_LARGE)) decoded.trees[0].order = CYC_TREE_LISTED;
  const uint8_t *at = cyc_entry_value_const(entry) + 1;
  for (cyc_tree_item *item = items; item < items + count_of(entry); item++) {
    item->key_length = *at++;
    item->key = at;
    at += item->key_length;
    item->value_length = form >= HASH ? *at++ : 0;
    item->value = at;
    at += item->value_length;
    decoded.trees[0].bytes += item_size(
        item->key_length + (form == LIST ? 0 : HASH_BYTES),
        form == SORTED_SET ? SCORE_BYTES : item->value_length);
    if (form == SORTED_SET) decoded.trees[1].bytes += item_size(SCORE_BYTES + item->key_length, 0);
  }
  return decoded;
}

uint64_t cyc_compact_cost(const cyc_entry *entry) {
  cyc_tree_item items[ITEMS_MAX];
  const cyc_decoded decoded = parse(entry, items);
  return cyc_tree_cost(&decoded.trees[0]) + cyc_tree_cost(&decoded.trees[1]);
}

static double score_of(const cyc_tree_item *item) {
  uint64_t bits = 0;
  for (uint32_t i = 0; i < item->value_length; i++) {
    bits = bits >> 8 | (uint64_t)item->value[i] << 56;
  }
  double score;
  memcpy(&score, &bits, sizeof score);
  return score;
}

static void build_members(cyc_tree *tree, shape form, const cyc_tree_item *items) {
  tree->root = cyc_node_create((uint32_t)tree->bytes);
  for (const cyc_tree_item *item = items; item < items + tree->count; item++) {
    const cyc_tree_key key = form == LIST
        ? (cyc_tree_key){.tail = item->key, .tail_length = item->key_length}
        : cyc_tree_member_key(item->key, item->key_length);
    const double score = form == SORTED_SET ? score_of(item) : 0;
    const new_item scored = {&key, (const uint8_t *)&score, SCORE_BYTES};
    const new_item plain = {&key, item->value, item->value_length};
    cyc_node_append(tree->root, form == SORTED_SET ? &scored : &plain);
  }
}

static void build_index(cyc_tree *tree, const cyc_tree_item *items) {
  struct {
    double score;
    const cyc_tree_item *item;
  } sorted[ITEMS_MAX];
  for (unsigned i = 0, j; i < tree->count; i++) {
    const double score = score_of(&items[i]);
    const cyc_tree_key member = {.tail = items[i].key, .tail_length = items[i].key_length};
    for (j = i; j > 0 && sorted[j - 1].score >= score; j--) {
      if (sorted[j - 1].score == score && compare(sorted[j - 1].item, &member) < 0) break;
      sorted[j] = sorted[j - 1];
    }
    sorted[j].score = score;
    sorted[j].item = &items[i];
  }
  tree->root = cyc_node_create((uint32_t)tree->bytes);
  for (unsigned i = 0; i < tree->count; i++) {
    const cyc_tree_item *item = sorted[i].item;
    const cyc_tree_key key = cyc_tree_score_key(sorted[i].score, item->key, item->key_length);
    cyc_node_append(tree->root, &(new_item){.key = &key});
  }
}

static uint64_t digest_of(const cyc_entry *entry, const cyc_tree *first) {
  return entry->is_wide ? cyc_entry_wide(entry)->sum : cyc_tree_compute_digest(first);
}

cyc_decoded cyc_compact_decode(const cyc_entry *entry, bool needs_digest) {
  cyc_tree_item items[ITEMS_MAX];
  cyc_decoded decoded = parse(entry, items);
  build_members(&decoded.trees[0], shape_of(entry), items);
  if (shape_of(entry) == SORTED_SET) build_index(&decoded.trees[1], items);
  if (needs_digest) decoded.trees[0].digest = digest_of(entry, &decoded.trees[0]);
  return decoded;
}

void cyc_decoded_free(cyc_decoded *decoded) {
  for (unsigned i = 0; i < 2; i++) {
    free(decoded->trees[i].root);
    decoded->trees[i].root = NULL;
  }
}

cyc_tree cyc_compact_summary(const cyc_entry *entry) {
  cyc_tree_item items[ITEMS_MAX];
  cyc_decoded decoded = parse(entry, items);
  if (!entry->is_wide) build_members(&decoded.trees[0], shape_of(entry), items);
  decoded.trees[0].digest = digest_of(entry, &decoded.trees[0]);
  cyc_decoded_free(&decoded);
  return decoded.trees[0];
}
