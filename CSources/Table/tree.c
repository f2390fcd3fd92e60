/*
 * A counted B+ tree of packed items, with shared nodes.
 *
 * A small collection is one leaf: 24 bytes of head and two bytes per item beyond its contents. A
 * large one stays compact as well, where a hash table and a skip list would spend 50 to 100 bytes
 * per item on pointers. What that costs is O(log n) instead of O(1) for a lookup by key: for a
 * million members two inner nodes, which lie in the cache, and a leaf of which half is read.
 *
 * Every change is made by rank: a lookup by key (search.c) yields the rank first. So sequences and
 * sorted trees share one insertion and one removal, those of the nodes (node.h).
 *
 * The digest of a sorted tree is the sum of its items' hashes. That of a sequence is the polynomial
 * sum of hash(i) * R^i, which both ends and an exchange change in O(log n). An item more or less
 * elsewhere takes a look at those between it and the nearer end. Once a command has looked at as
 * many as there are, the digest becomes dirty, and is computed anew at its end.
 */
#include "entry.h"
#include "node.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---- Reading ----------------------------------------------------------------------------------*/

/* The leaf that holds a rank, which becomes the rank in it. */
static const cyc_node *leaf_at(const cyc_tree *tree, uint64_t *rank) {
  const cyc_node *node = tree->root;
  if (*rank == tree->count - 1) {
    while (node->level != 0) node = AS_INNER(node)->children[node->fill - 1];
    *rank = node->fill - 1u;
  }
  while (node->level != 0) {
    const inner *parent = AS_INNER(node);
    unsigned i = 0;
    while (*rank >= parent->counts[i]) *rank -= parent->counts[i++];
    node = parent->children[i];
  }
  return node;
}

cyc_tree_item cyc_tree_at(const cyc_tree *tree, uint64_t rank) {
  assert(rank < tree->count);
  const cyc_node *node = leaf_at(tree, &rank);
  cyc_tree_item item;
  read_item(skip_items(AS_LEAF(node)->items, rank), &item);
  return item;
}

cyc_tree_iterator cyc_tree_iterate(const cyc_tree *tree, uint64_t rank) {
  return (cyc_tree_iterator){.tree = tree, .rank = rank};
}

bool cyc_tree_next(cyc_tree_iterator *iterator, cyc_tree_item *item) {
  if (iterator->rank >= iterator->tree->count) return false;
  if (iterator->left == 0) {
    uint64_t rank = iterator->rank;
    const cyc_node *node = leaf_at(iterator->tree, &rank);
    iterator->at = skip_items(AS_LEAF(node)->items, rank);
    iterator->left = (uint32_t)(node->fill - rank);
  }
  iterator->at = read_item(iterator->at, item);
  iterator->left--;
  iterator->rank++;
  return true;
}

/* ---- Digest -----------------------------------------------------------------------------------*/

/* An odd base has an inverse modulo 2^64, which lets the first item go. */
static const uint64_t BASE = 0x9e3779b97f4a7c15u, INVERSE = 0xf1de83e19937733du;

static uint64_t power_of(uint64_t base, uint64_t exponent) {
  uint64_t result = 1;
  for (uint64_t square = base; exponent != 0; exponent >>= 1, square *= square) {
    if (exponent & 1) result *= square;
  }
  return result;
}

static uint64_t power(uint64_t exponent) { return power_of(BASE, exponent); }

/* The share of the items of a sequence from one rank up to another. */
static uint64_t digest_between(const cyc_tree *tree, uint64_t from, uint64_t to) {
  if (from == to) return 0;
  uint64_t digest = 0, factor = power(from);
  cyc_tree_iterator iterator = cyc_tree_iterate(tree, from);
  cyc_tree_item item;
  while (iterator.rank < to && cyc_tree_next(&iterator, &item)) {
    digest += item_hash(&item) * factor;
    factor *= BASE;
  }
  return digest;
}

/* Whether to rehash the items between a rank and the nearer end. If not, the digest is dirty. */
static bool may_rehash(cyc_tree *tree, uint64_t rank) {
  const uint64_t after = tree->count - 1 - rank;
  const uint64_t rehashed = tree->rehashed + (rank < after ? rank : after);
  tree->is_dirty = rehashed > tree->count || rehashed > UINT32_MAX;
  tree->rehashed = (uint32_t)rehashed;
  return !tree->is_dirty;
}

/* Update the digest for an item that was just inserted at `rank`, or is about to be removed. */
static void digest_add(cyc_tree *tree, const cyc_tree_item *item, uint64_t rank) {
  if (tree->order == CYC_TREE_INDEX || tree->is_dirty) return;
  const uint64_t hash = item_hash(item);
  if (tree->order != CYC_TREE_SEQUENCE) {
    tree->digest += hash;
  } else if (may_rehash(tree, rank)) {
    const uint64_t before = rank < tree->count / 2
        ? digest_between(tree, 0, rank)
        : tree->digest - digest_between(tree, rank + 1, tree->count) * INVERSE;
    tree->digest = before + hash * power(rank) + (tree->digest - before) * BASE;
  }
}

static void digest_remove(cyc_tree *tree, const cyc_tree_item *item, uint64_t rank) {
  if (tree->order == CYC_TREE_INDEX || tree->is_dirty) return;
  const uint64_t hash = item_hash(item);
  if (tree->order != CYC_TREE_SEQUENCE) {
    tree->digest -= hash;
  } else if (may_rehash(tree, rank)) {
    const uint64_t others = tree->digest - hash * power(rank);
    const uint64_t before = rank < tree->count / 2
        ? digest_between(tree, 0, rank)
        : others - digest_between(tree, rank + 1, tree->count);
    tree->digest = before + (others - before) * INVERSE;
  }
}

uint64_t cyc_tree_compute_digest(const cyc_tree *tree) {
  if (tree->order == CYC_TREE_SEQUENCE) return digest_between(tree, 0, tree->count);
  uint64_t digest = 0;
  cyc_tree_iterator iterator = cyc_tree_iterate(tree, 0);
  for (cyc_tree_item item; cyc_tree_next(&iterator, &item);) digest += item_hash(&item);
  return digest;
}

uint64_t cyc_tree_digest(cyc_tree *tree) {
  tree->rehashed = 0;
  if (tree->is_dirty) {
    tree->is_dirty = 0;
    tree->digest = digest_between(tree, 0, tree->count);
  }
  return tree->digest;
}

/* ---- Trees ------------------------------------------------------------------------------------*/

void cyc_tree_insert(
    cyc_tree *tree, uint64_t rank, const cyc_tree_key *key, const uint8_t *value,
    uint32_t value_length) {
  assert(rank <= tree->count);
  const new_item item = {key, value, value_length};
  cyc_node *root = tree->root != NULL ? tree->root : cyc_node_create(new_item_size(&item));
  cyc_node_insert(&root, rank, &item);
  tree->root = root;
  tree->count++;
  tree->bytes += new_item_size(&item);
  if (tree->order == CYC_TREE_INDEX) return;
  const cyc_tree_item added = key->head_length == 0
      ? (cyc_tree_item){key->tail, value, key->tail_length, value_length}
      : cyc_tree_at(tree, rank);
  digest_add(tree, &added, rank);
}

/* Sets the root after a removal, without levels that have become needless. */
static void shrink(cyc_tree *tree, cyc_node *root, cyc_tree_garbage *garbage) {
  while (root != NULL && (tree->count == 0 || (root->level != 0 && root->fill == 1))) {
    cyc_node *below = tree->count == 0 ? NULL : AS_INNER(root)->children[0];
    if (below != NULL) below->references++;
    cyc_node_release(root, garbage);
    root = below;
  }
  tree->root = root;
}

void cyc_tree_remove(cyc_tree *tree, uint64_t rank, cyc_tree_garbage *garbage) {
  const cyc_tree_item item = cyc_tree_at(tree, rank);
  digest_remove(tree, &item, rank);
  tree->bytes -= length_size(item.key_length) + length_size(item.value_length)
      + (uint64_t)item.key_length + item.value_length;
  cyc_node *root = tree->root;
  cyc_node_remove(&root, rank, garbage);
  tree->count--;
  shrink(tree, root, garbage);
}

summary cyc_node_summarize(const inner *node) {
  summary total = {0};
  uint64_t factor = 1;
  for (unsigned i = 0; i < node->head.fill; i++) {
    const uint8_t *at = AS_LEAF(node->children[i])->items, *end = at + node->children[i]->used;
    for (cyc_tree_item item; at < end; factor *= BASE) {
      at = read_item(at, &item);
      const uint64_t hash = item_hash(&item);
      total.sum += hash;
      total.polynomial += hash * factor;
    }
    total.bytes += node->children[i]->used;
  }
  return total;
}

/* Adds a range of the items below a node; `factor` is that of the next item in the polynomial. */
static void add_range(
  const cyc_node *node, uint64_t from, uint64_t to, bool is_hashed, uint64_t *factor,
  summary *total) {
  if (node->level == 0) {
    const uint8_t *begin = skip_items(AS_LEAF(node)->items, from), *at = begin;
    for (cyc_tree_item item; from < to; from++, *factor *= BASE) {
      at = read_item(at, &item);
      const uint64_t hash = is_hashed ? item_hash(&item) : 0;
      total->sum += hash;
      total->polynomial += hash * *factor;
    }
    total->bytes += (uint64_t)(at - begin);
    return;
  }
  for (uint64_t i = 0, start = 0; start < to; start += AS_INNER(node)->counts[i++]) {
    const uint64_t count = AS_INNER(node)->counts[i];
    if (start + count <= from) continue;
    const uint64_t low = from > start ? from - start : 0;
    const uint64_t high = to - start < count ? to - start : count;
    const cyc_node *child = AS_INNER(node)->children[i];
    if (node->level != 2 || high - low != count || AS_INNER(child)->cached.bytes == 0) {
      add_range(child, low, high, is_hashed, factor, total);
      continue;
    }
    total->sum += AS_INNER(child)->cached.sum;
    total->polynomial += AS_INNER(child)->cached.polynomial * *factor;
    total->bytes += AS_INNER(child)->cached.bytes;
    *factor *= power(count);
  }
}

/* A summary, with the digest that a tree's order calls for. */
typedef struct share {
  uint64_t digest, bytes;
} share;

static share share_between(const cyc_tree *tree, uint64_t from, uint64_t to) {
  const bool is_hashed = tree->order != CYC_TREE_INDEX;
  uint64_t factor = power(from);
  summary total = {0};
  if (from < to) add_range(tree->root, from, to, is_hashed, &factor, &total);
  const uint64_t digest = tree->order == CYC_TREE_SEQUENCE ? total.polynomial : total.sum;
  return (share){is_hashed ? digest : 0, total.bytes};
}

void cyc_tree_remove_range(cyc_tree *tree, uint64_t from, uint64_t to, cyc_tree_garbage *garbage) {
  assert(from <= to && to <= tree->count);
  const uint64_t count = to - from;
  if (count == 0) return;
  /* Of the shares before, within and after the range, the largest follows from the other two. */
  const uint64_t bounds[4] = {0, from, to, tree->count};
  const unsigned outer = from > tree->count - to ? 0 : 2;
  const unsigned largest = count > bounds[outer + 1] - bounds[outer] ? 1 : outer;
  const bool is_sequence = tree->order == CYC_TREE_SEQUENCE;
  share shares[3] = {0};
  shares[largest] = (share){tree->digest, tree->bytes};
  for (unsigned i = 0; i < 3; i++) {
    /* Only a sequence must tell the two sides apart. */
    if (i == largest || (!is_sequence && i != 1 && largest != 1)) continue;
    shares[i] = share_between(tree, bounds[i], bounds[i + 1]);
    shares[largest].digest -= shares[i].digest;
    shares[largest].bytes -= shares[i].bytes;
  }
  tree->digest = shares[0].digest + shares[2].digest * (is_sequence ? power_of(INVERSE, count) : 1);
  tree->bytes -= shares[1].bytes;
  tree->count -= count;
  cyc_node *root = tree->root;
  if (tree->count != 0) cyc_node_remove_range(&root, from, to, garbage);
  shrink(tree, root, garbage);
}

/* Moves an iterator past a key that lies ahead; false if it is missing. */
static bool seek(cyc_tree_iterator *iterator, const cyc_tree_key *key) {
  enum { STEPS_MAX = 64 /* about the cost of a search */ };
  cyc_tree_item item;
  for (unsigned i = 0; i < STEPS_MAX && cyc_tree_next(iterator, &item); i++) {
    if (compare(&item, key) == 0) return true;
  }
  const cyc_tree_found found = cyc_tree_find(iterator->tree, key);
  *iterator = cyc_tree_iterate(iterator->tree, found.rank + found.is_there);
  return found.is_there;
}

void cyc_tree_remove_indexed(
    cyc_tree *tree, uint64_t from, uint64_t to, const uint8_t *prefix, uint32_t prefix_length,
    uint32_t suffix_length, cyc_tree_garbage *garbage) {
  assert(tree->order == CYC_TREE_KEYED);
  if (from == to) return;
  uint64_t *ranks = cyc_table_allocate(NULL, (to - from) * sizeof *ranks), count = 0;
  uint8_t *bytes = cyc_table_allocate(NULL, prefix_length + suffix_length);
  memcpy(bytes, prefix, prefix_length);
  const cyc_tree_key key = {.tail = bytes, .tail_length = prefix_length + suffix_length};
  cyc_tree_iterator index = cyc_tree_iterate(tree, from), target = cyc_tree_iterate(tree, 0);
  for (cyc_tree_item item; index.rank < to && cyc_tree_next(&index, &item);) {
    if (item.key_length < suffix_length) continue;
    memcpy(bytes + prefix_length, item.key + item.key_length - suffix_length, suffix_length);
    if (!seek(&target, &key) || target.rank > from) continue;
    if (count == 0 || target.rank - 1 > ranks[count - 1]) ranks[count++] = target.rank - 1;
  }
  cyc_tree_remove_range(tree, from, to, garbage);
  if (count != 0) {
    summary removed = {0};
    cyc_node *root = tree->root;
    cyc_node_remove_ranks(&root, ranks, count, 0, &removed, garbage);
    tree->digest -= removed.sum;
    tree->bytes -= removed.bytes;
    tree->count -= count;
    shrink(tree, root, garbage);
  }
  free(bytes);
  free(ranks);
}

/* What the item at a rank adds to the digest. */
static uint64_t digest_share(const cyc_tree *tree, uint64_t rank) {
  if (tree->order == CYC_TREE_INDEX || tree->is_dirty) return 0;
  const cyc_tree_item item = cyc_tree_at(tree, rank);
  return item_hash(&item) * (tree->order == CYC_TREE_SEQUENCE ? power(rank) : 1);
}

void cyc_tree_exchange(
    cyc_tree *tree, uint64_t rank, const cyc_tree_key *key, const uint8_t *value,
    uint32_t value_length, cyc_tree_garbage *garbage) {
  const uint64_t digest = tree->digest - digest_share(tree, rank);
  const uint8_t is_dirty = tree->is_dirty;
  tree->is_dirty = 1; /* neither step is to reckon with a digest */
  cyc_tree_insert(tree, rank, key, value, value_length);
  cyc_tree_remove(tree, rank + 1, garbage);
  tree->is_dirty = is_dirty;
  tree->digest = digest + digest_share(tree, rank);
}

/* Whether the leaf of a rank has other items and would be too large for them with so much more. */
static bool is_crowded(const cyc_tree *tree, uint64_t rank, uint32_t more) {
  const cyc_node *leaf = leaf_at(tree, &rank);
  return leaf->fill > 1 && (uint64_t)leaf->used + more > cyc_leaf_limit;
}

void cyc_tree_replace(
    cyc_tree *tree, uint64_t rank, const uint8_t *value, uint32_t value_length,
    cyc_tree_garbage *garbage) {
  assert(tree->order != CYC_TREE_SEQUENCE && tree->order != CYC_TREE_INDEX);
  cyc_tree_item item = cyc_tree_at(tree, rank);
  const uint32_t old = item.value_length;
  if (value_length > old && is_crowded(tree, rank, value_length - old)) {
    /* Only an insertion splits a leaf. Its bytes must not lie in the tree. */
    uint8_t *bytes = cyc_table_allocate(NULL, item.key_length);
    memcpy(bytes, item.key, item.key_length);
    const cyc_tree_key key = {.tail = bytes, .tail_length = item.key_length};
    cyc_tree_exchange(tree, rank, &key, value, value_length, garbage);
    free(bytes);
    return;
  }
  tree->digest -= item_hash(&item);
  tree->bytes -= length_size(old) + (uint64_t)old;
  tree->bytes += length_size(value_length) + (uint64_t)value_length;
  cyc_node *root = tree->root;
  cyc_node_replace(&root, rank, value, value_length);
  tree->root = root;
  item = cyc_tree_at(tree, rank);
  tree->digest += item_hash(&item);
}

cyc_tree cyc_tree_share(const cyc_tree *tree) {
  if (tree->root != NULL) tree->root->references++;
  return *tree;
}

void cyc_tree_drop(cyc_tree *tree, cyc_tree_garbage *garbage) {
  if (tree->root != NULL) cyc_node_release(tree->root, garbage);
  *tree = (cyc_tree){.order = tree->order};
}

/* A leaf's share of its parent. Replicas must agree on costs, so it does not follow the layout. */
enum { PARENT_SHARE = 37 };

uint64_t cyc_tree_cost(const cyc_tree *tree) {
  if (tree->count == 0) return 0;
  /* Items, a third of free room in leaves, and the nodes' heads and places in their parents. */
  const uint64_t leaves = tree->bytes / (LEAF_MAX * 2 / 3) + 1;
  return tree->bytes + (leaves > 1 ? tree->bytes / 3 : 0)
      + leaves * (sizeof(leaf) + 8 + (leaves > 1 ? PARENT_SHARE : 0));
}

/* ---- Runs -------------------------------------------------------------------------------------*/

const uint8_t *cyc_tree_run(
    const cyc_tree *tree, uint64_t rank, uint32_t bytes, uint32_t *items, uint32_t *byte_count) {
  assert(rank < tree->count);
  const cyc_node *node = leaf_at(tree, &rank);
  const uint8_t *begin = skip_items(AS_LEAF(node)->items, rank), *end = begin;
  *items = 0;
  while (rank + *items < node->fill) {
    cyc_tree_item item;
    const uint8_t *next = read_item(end, &item);
    if (*items != 0 && (uint64_t)(next - begin) > bytes) break;
    end = next;
    ++*items;
  }
  *byte_count = (uint32_t)(end - begin);
  return begin;
}

/* The most members of a listed tree, whose validation is quadratic. */
enum { LISTED_MAX = 512 };

/* Reads a length of at most 30 bits that nobody has checked. */
static bool check_length(const uint8_t **at, const uint8_t *end, uint32_t *value) {
  *value = 0;
  for (unsigned shift = 0; shift < 35 && *at < end; shift += 7) {
    const uint32_t byte = *(*at)++;
    if (shift == 28 && byte > 3) return false;
    *value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return byte != 0 || shift == 0;
  }
  return false;
}

static bool is_member_key(const cyc_tree_key *key) {
  if (key->tail_length < 4) return false;
  const cyc_tree_key expected = cyc_tree_member_key(key->tail + 4, key->tail_length - 4);
  return memcmp(expected.head, key->tail, 4) == 0;
}

/* Reads an item that nobody has checked; returns the place after it, or NULL. */
static const uint8_t *check_item(const uint8_t *at, const uint8_t *end, cyc_tree_item *item) {
  if (!check_length(&at, end, &item->key_length) || !check_length(&at, end, &item->value_length)
      || (uint64_t)item->key_length + item->value_length > (uint64_t)(end - at)) {
    return NULL;
  }
  item->key = at;
  item->value = at + item->key_length;
  return item->value + item->value_length;
}

/* Whether an item may follow the last one, which has no key in an empty tree. */
static bool is_next(const cyc_tree *tree, const cyc_tree_item *last, const cyc_tree_item *item) {
  const cyc_tree_key key = {.tail = item->key, .tail_length = item->key_length};
  if (tree->order == CYC_TREE_SEQUENCE) return true;
  if (tree->order == CYC_TREE_SORTED && !is_member_key(&key)) return false;
  return last->key == NULL || compare(last, &key) < 0;
}

static void append_leaf(cyc_tree *tree, const uint8_t *items, uint32_t size, uint16_t count) {
  cyc_node *last = cyc_node_create(size), *root = tree->root;
  memcpy(AS_LEAF(last)->items, items, size);
  last->used = size;
  last->fill = count;
  if (root != NULL) cyc_node_append_leaf(&root, last);
  tree->root = root != NULL ? root : last;
  tree->count += count;
  tree->bytes += size;
}

/* A run has the layout of leaves, so it is copied a leaf at a time. */
bool cyc_tree_append_run(
    cyc_tree *tree, const uint8_t *run, uint32_t byte_count, uint32_t *items) {
  const uint8_t *at = run, *end = run + byte_count;
  const bool is_sequence = tree->order == CYC_TREE_SEQUENCE;
  uint64_t factor = is_sequence ? power(tree->count) : 1;
  cyc_tree_item last = tree->count == 0 ? (cyc_tree_item){0} : cyc_tree_at(tree, tree->count - 1);
  for (*items = 0; at < end; run = at) {
    uint16_t count = 0;
    for (cyc_tree_item item; at < end; count++) {
      const uint8_t *next = check_item(at, end, &item);
      if (next == NULL || (count != 0 && next - run > cyc_leaf_limit)) break;
      if (!is_next(tree, &last, &item)) break;
      if (tree->order != CYC_TREE_INDEX) tree->digest += item_hash(&item) * factor;
      if (is_sequence) factor *= BASE;
      last = item;
      at = next;
    }
    if (count == 0) return false;
    append_leaf(tree, run, (uint32_t)(at - run), count);
    *items += count;
  }
  return true;
}

bool cyc_tree_append_listed(
    cyc_tree *tree, const uint8_t *run, uint32_t byte_count, uint32_t *items) {
  const uint8_t *end = run + byte_count;
  for (*items = 0; run < end; ++*items) {
    cyc_tree_item item;
    if ((run = check_item(run, end, &item)) == NULL) return false;
    const cyc_tree_key key = {.tail = item.key, .tail_length = item.key_length};
    const cyc_tree_found found = cyc_tree_find(tree, &key);
    if (found.is_there || !is_member_key(&key)) return false;
    if (found.rank != tree->count) tree->order = CYC_TREE_LISTED;
    if (tree->order == CYC_TREE_LISTED && tree->count >= LISTED_MAX) return false;
    cyc_tree_insert(tree, tree->count, &key, item.value, item.value_length);
  }
  return true;
}

void cyc_tree_remove_scores(
    cyc_tree *trees, uint64_t from, uint64_t to, cyc_tree_garbage *garbage) {
  const cyc_tree_item first = cyc_tree_at(trees + 1, from), last = cyc_tree_at(trees + 1, to - 1);
  const double lowest = cyc_tree_score_of(first.key), highest = cyc_tree_score_of(last.key);
  cyc_tree kept = {.order = CYC_TREE_SORTED};
  uint8_t items[LEAF_MAX];
  uint32_t used = 0;
  uint16_t count = 0;
  cyc_tree_iterator iterator = cyc_tree_iterate(trees, to - from == trees->count ? to : 0);
  for (cyc_tree_item item; cyc_tree_next(&iterator, &item);) {
    double score;
    memcpy(&score, item.value, sizeof score);
    if (score > lowest && score < highest) continue;
    if (score == lowest || score == highest) {
      const cyc_tree_key key = cyc_tree_score_key(score, item.key + 4, item.key_length - 4);
      if (compare(&first, &key) <= 0 && compare(&last, &key) >= 0) continue;
    }
    const uint32_t size = length_size(item.key_length) + 1 + item.key_length + item.value_length;
    if (count != 0 && used + size > cyc_leaf_limit) {
      append_leaf(&kept, items, used, count);
      used = count = 0;
    }
    kept.digest += item_hash(&item);
    if (size > LEAF_MAX) {
      append_leaf(&kept, iterator.at - size, size, 1);
    } else {
      memcpy(items + used, iterator.at - size, size);
      used += size;
      count++;
    }
  }
  if (count != 0) append_leaf(&kept, items, used, count);
  cyc_tree_drop(trees, garbage);
  *trees = kept;
  cyc_tree_remove_range(trees + 1, from, to, garbage);
}

bool cyc_tree_is_valid(const cyc_tree *tree) {
  if (tree->root == NULL) return tree->count == 0 && tree->bytes == 0;
  return cyc_node_is_valid(tree->root) && cyc_node_count(tree->root) == tree->count;
}
