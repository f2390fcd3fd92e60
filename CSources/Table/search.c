/*
 * Lookups and changes by key, in sorted trees.
 *
 * A lookup records its path. Most changes stay within one leaf that no other tree shares, and are
 * made on that path. The others go by rank (tree.c), which descends again.
 */
#include "node.h"

#include <assert.h>
#include <math.h>

/* Each level takes at least twice as many insertions as the one below. */
enum { DEPTH_MAX = 64 };

typedef struct path {
  unsigned depth;
  inner *parents[DEPTH_MAX];
  uint8_t children[DEPTH_MAX];
  cyc_node *leaf;
  uint32_t rank, offset; /* within the leaf, in items and in bytes */
  bool is_shared, is_there;
  cyc_tree_item item; /* if it is there */
} path;

/* The IDs of a stream's neighbours share their leads, so the next words are compared inline. */
static inline int compare_after_lead(const cyc_tree_item *item, const cyc_tree_key *key) {
  const uint32_t length = item->key_length;
  if (key->head_length != 0 || length != key->tail_length || length < 16 || length > 24) {
    return compare(item, key);
  }
  const uint32_t at = memcmp(item->key + 8, key->tail + 8, 8) != 0 ? 8 : length - 8;
  const uint64_t own = big_endian(item->key + at, 8), other = big_endian(key->tail + at, 8);
  return own < other ? -1 : own > other;
}

/* For a node whose lead is that of the key. */
static bool starts_after(const cyc_node *node, const cyc_tree_key *key) {
  while (node->level != 0) node = AS_INNER(node)->children[0];
  cyc_tree_item item;
  read_item(AS_LEAF(node)->items, &item);
  return compare_after_lead(&item, key) > 0;
}

/* The last child whose first key is not after `key`, or the first child. */
static unsigned child_of_key(const inner *node, const cyc_tree_key *key, uint64_t lead) {
  /* Without a branch on the leads, which would be mispredicted half of the time. */
  unsigned last = 0;
  for (unsigned count = node->head.fill; count > 1; count -= count / 2) {
    last += count / 2 & -(unsigned)(node->leads[last + count / 2] <= lead);
  }
  /* Of those with the same lead, the last is tried first: streams grow there. */
  if (last == 0 || node->leads[last] != lead || !starts_after(node->children[last], key)) {
    return last;
  }
  unsigned low = 0, high = last; /* the answer is in [low, high) */
  while (high - low > 1) {
    const unsigned middle = (low + high) / 2;
    if (node->leads[middle] == lead && starts_after(node->children[middle], key)) high = middle;
    else low = middle;
  }
  return low;
}

static void find(const cyc_tree *tree, const cyc_tree_key *key, path *found) {
  cyc_node *node = tree->root;
  found->depth = found->rank = 0;
  found->is_there = found->is_shared = false;
  if (node == NULL) return;
  const uint64_t lead = lead_of_key(key);
  for (; node->level != 0; found->depth++) {
    assert(found->depth < DEPTH_MAX);
    const unsigned child = child_of_key(AS_INNER(node), key, lead);
    found->is_shared |= node->references > 1;
    found->parents[found->depth] = AS_INNER(node);
    found->children[found->depth] = (uint8_t)child;
    const bool is_low = node->level <= 2;
    node = AS_INNER(node)->children[child];
    /* Items have no index, so the cache misses of a leaf would come one after the other. */
    for (unsigned at = 0; is_low && at < sizeof(inner); at += 64) {
      __builtin_prefetch((const void *)((uintptr_t)node + at));
    }
  }
  found->leaf = node;
  found->is_shared |= node->references > 1;
  const uint8_t *at = AS_LEAF(node)->items;
  unsigned rank = 0;
  for (; rank < node->fill; rank++) {
    cyc_tree_item item;
    const uint8_t *next = read_item(at, &item);
    const uint64_t own = big_endian(item.key, item.key_length);
    int order = own < lead ? -1 : own > lead;
    if (order == 0) order = compare_after_lead(&item, key);
    if (order >= 0) {
      found->is_there = order == 0;
      found->item = item;
      break;
    }
    at = next;
  }
  found->rank = rank;
  found->offset = (uint32_t)(at - AS_LEAF(node)->items);
}

static uint64_t rank_of(const path *found) {
  uint64_t rank = found->rank;
  for (unsigned level = 0; level < found->depth; level++) {
    for (unsigned i = 0; i < found->children[level]; i++) rank += found->parents[level]->counts[i];
  }
  return rank;
}

/* Searches the items below a node one by one, and counts those that it passes. */
static bool find_listed(const cyc_node *node, const cyc_tree_key *key, uint64_t *rank) {
  const uint32_t hash = __builtin_bswap32((uint32_t)(lead_of_key(key) >> 32));
  const uint8_t *at = AS_LEAF(node)->items;
  for (unsigned i = 0; i < node->fill; i++) {
    if (node->level != 0) {
      if (find_listed(AS_INNER(node)->children[i], key, rank)) return true;
      continue;
    }
    cyc_tree_item item;
    at = read_item(at, &item);
    if (memcmp(item.key, &hash, sizeof hash) == 0 && compare(&item, key) == 0) return true;
    ++*rank;
  }
  return false;
}

cyc_tree_found cyc_tree_find(const cyc_tree *tree, const cyc_tree_key *key) {
  if (tree->order == CYC_TREE_LISTED) {
    uint64_t rank = 0;
    const bool is_there = tree->root != NULL && find_listed(tree->root, key, &rank);
    return (cyc_tree_found){rank, is_there};
  }
  path found;
  find(tree, key, &found);
  return (cyc_tree_found){rank_of(&found), found.is_there};
}

static void clear_summary(const path *found) {
  if (found->depth != 0) found->parents[found->depth - 1]->cached.bytes = 0;
}

/* Inserts or removes the bytes of one item in the leaf of a path. It must not be the leaf's first,
 * whose lead the parents have. */
static uint8_t *splice(cyc_tree *tree, const path *found, uint32_t removed, uint32_t added) {
  const uint64_t change = added != 0 ? 1 : UINT64_MAX;
  for (unsigned level = 0; level < found->depth; level++) {
    found->parents[level]->counts[found->children[level]] += change;
  }
  clear_summary(found);
  tree->count += change;
  tree->bytes += (uint64_t)added - removed;
  const unsigned last = found->depth - 1;
  cyc_node **slot = &found->parents[last]->children[found->children[last]];
  leaf *node = cyc_leaf_splice(slot, found->offset, removed, added);
  node->head.fill = (uint16_t)(node->head.fill + change);
  return node->items + found->offset;
}

static bool may_splice(const path *found) {
  return found->depth != 0 && found->rank != 0 && !found->is_shared;
}

static void put(cyc_tree *tree, path *found, const new_item *item, cyc_tree_garbage *garbage) {
  const uint32_t length = item->value_length, size = new_item_size(item);
  if (found->is_there) {
    if (found->is_shared || found->item.value_length != length) {
      cyc_tree_replace(tree, rank_of(found), item->value, length, garbage);
      return;
    }
    clear_summary(found);
    tree->digest -= item_hash(&found->item);
    if (length != 0) memcpy((uint8_t *)found->item.value, item->value, length);
  } else {
    if (!may_splice(found) || (uint64_t)found->leaf->used + size > cyc_leaf_limit) {
      cyc_tree_insert(tree, rank_of(found), item->key, item->value, length);
      return;
    }
    uint8_t *at = splice(tree, found, 0, size);
    cyc_leaf_write(at, item);
    read_item(at, &found->item);
  }
  if (tree->order != CYC_TREE_INDEX) tree->digest += item_hash(&found->item);
}

bool cyc_tree_put(
    cyc_tree *tree, const cyc_tree_key *key, const uint8_t *value, uint32_t value_length,
    cyc_tree_garbage *garbage) {
  if (tree->order == CYC_TREE_LISTED) cyc_tree_sort(tree, garbage);
  path found;
  find(tree, key, &found);
  put(tree, &found, &(new_item){key, value, value_length}, garbage);
  return !found.is_there;
}

void cyc_tree_overwrite_last(
    cyc_tree *tree, const uint8_t *value, uint32_t value_length, uint32_t key_length,
    cyc_tree_garbage *garbage) {
  cyc_node *node = tree->root, *parent = NULL;
  while (node->references == 1 && node->level != 0) {
    parent = node;
    node = AS_INNER(node)->children[node->fill - 1];
  }
  if (node->references > 1) {
    cyc_tree_replace(tree, tree->count - 1, value, value_length, garbage);
    return;
  }
  assert(key_length + value_length < node->used);
  uint8_t *old = AS_LEAF(node)->items + node->used - value_length;
  const cyc_tree_item item = {old - key_length, old, key_length, value_length};
  if (parent != NULL) AS_INNER(parent)->cached.bytes = 0;
  tree->digest -= item_hash(&item);
  memcpy(old, value, value_length);
  tree->digest += item_hash(&item);
}

bool cyc_tree_put_last(
    cyc_tree *tree, const cyc_tree_key *key, const uint8_t *value, uint32_t value_length,
    cyc_tree_garbage *garbage) {
  const cyc_tree_found found = cyc_tree_find(tree, key);
  if (found.is_there) {
    cyc_tree_replace(tree, found.rank, value, value_length, garbage);
    return false;
  }
  if (found.rank != tree->count) tree->order = CYC_TREE_LISTED;
  cyc_tree_insert(tree, tree->count, key, value, value_length);
  return true;
}

void cyc_tree_sort(cyc_tree *tree, cyc_tree_garbage *garbage) {
  if (tree->order != CYC_TREE_LISTED) return;
  cyc_tree sorted = {.order = CYC_TREE_SORTED};
  cyc_tree_iterator iterator = cyc_tree_iterate(tree, 0);
  for (cyc_tree_item item; cyc_tree_next(&iterator, &item);) {
    const cyc_tree_key key = {.tail = item.key, .tail_length = item.key_length};
    cyc_tree_put(&sorted, &key, item.value, item.value_length, garbage);
  }
  cyc_tree_drop(tree, garbage);
  *tree = sorted;
}

bool cyc_tree_index_scores(cyc_tree *trees, uint64_t from, cyc_tree_garbage *garbage) {
  cyc_tree_iterator iterator = cyc_tree_iterate(trees, from);
  for (cyc_tree_item item; cyc_tree_next(&iterator, &item);) {
    double score = NAN;
    if (item.value_length == sizeof score) memcpy(&score, item.value, sizeof score);
    if (isnan(score)) return false;
    const cyc_tree_key key = cyc_tree_score_key(score, item.key + 4, item.key_length - 4);
    cyc_tree_put(trees + 1, &key, NULL, 0, garbage);
  }
  return true;
}

static void remove_from_index(cyc_tree *index, const cyc_tree_key *key, cyc_tree_garbage *garbage) {
  path found;
  find(index, key, &found);
  assert(found.is_there);
  const uint32_t size = new_item_size(&(new_item){.key = key});
  if (may_splice(&found) && found.leaf->used - size >= LEAF_MIN) splice(index, &found, size, 0);
  else cyc_tree_remove(index, rank_of(&found), garbage);
}

double cyc_tree_put_score(
    cyc_tree *trees, const uint8_t *member, uint32_t length, double score,
    cyc_tree_garbage *garbage) {
  if (score == 0) score = 0; /* without its sign */
  const cyc_tree_key key = cyc_tree_member_key(member, length);
  path found;
  find(trees, &key, &found);
  double old = NAN;
  if (found.is_there) {
    memcpy(&old, found.item.value, sizeof old);
    if (old == score) return old;
    const cyc_tree_key before = cyc_tree_score_key(old, member, length);
    remove_from_index(trees + 1, &before, garbage);
  }
  put(trees, &found, &(new_item){&key, (const uint8_t *)&score, sizeof score}, garbage);
  const cyc_tree_key after = cyc_tree_score_key(score, member, length);
  cyc_tree_put(trees + 1, &after, NULL, 0, garbage);
  return old;
}
