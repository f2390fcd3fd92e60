/* See node.h. Every change is made by rank, so sequences and sorted trees share all of this. */
#include "node.h"
#include "entry.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { LEAF_MERGED = LEAF_MAX * 3 / 4 };
enum { FAN_MIN = FAN / 4, FAN_MERGED = FAN * 3 / 4 };

_Thread_local uint32_t cyc_leaf_limit = LEAF_MAX;

void cyc_tree_limit_leaves(uint32_t bytes) {
  cyc_leaf_limit = bytes != 0 && bytes < LEAF_MAX ? bytes : LEAF_MAX;
}

/* ---- Nodes ------------------------------------------------------------------------------------*/

static leaf *leaf_create(uint32_t capacity) {
  capacity = (capacity + 8 + sizeof(leaf) + 15) / 16 * 16 - 8 - sizeof(leaf);
  leaf *node = cyc_table_allocate(NULL, sizeof *node + capacity);
  node->head = (cyc_node){.references = 1, .used = 0, .capacity = capacity};
  return node;
}

cyc_node *cyc_node_create(uint32_t capacity) { return &leaf_create(capacity)->head; }

static inner *inner_create(uint16_t level) {
  inner *node = cyc_table_allocate(NULL, sizeof *node);
  node->head = (cyc_node){.references = 1, .level = level};
  node->cached.bytes = 0;
  return node;
}

void cyc_node_release(cyc_node *node, cyc_tree_garbage *garbage) {
  if (--node->references != 0) return;
  /* An inner node's union is unused, a leaf's contents are of no more interest. */
  node->next = garbage->nodes;
  garbage->nodes = node;
}

void cyc_tree_sweep(cyc_tree_garbage *garbage, uint64_t nodes) {
  while (garbage->nodes != NULL && nodes-- > 0) {
    cyc_node *node = garbage->nodes;
    garbage->nodes = node->next;
    for (unsigned i = 0; node->level != 0 && i < node->fill; i++) {
      cyc_node_release(AS_INNER(node)->children[i], garbage);
    }
    free(node);
  }
}

/* Makes the node at a slot one that only this tree has. */
static cyc_node *own(cyc_node **slot) {
  cyc_node *node = *slot;
  if (node->references == 1) {
    if (node->level != 0) AS_INNER(node)->cached.bytes = 0;
    return node;
  }
  node->references--;
  if (node->level == 0) {
    leaf *copy = leaf_create(node->used);
    copy->head.fill = node->fill;
    copy->head.used = node->used;
    memcpy(copy->items, AS_LEAF(node)->items, node->used);
    return *slot = &copy->head;
  }
  inner *copy = cyc_table_allocate(NULL, sizeof *copy);
  memcpy(copy, node, sizeof *copy);
  copy->head.references = 1;
  copy->cached.bytes = 0;
  for (unsigned i = 0; i < node->fill; i++) copy->children[i]->references++;
  return *slot = &copy->head;
}

static uint64_t lead_of_node(const cyc_node *node) {
  if (node->level != 0) return AS_INNER(node)->leads[0];
  if (node->fill == 0) return 0;
  cyc_tree_item item;
  read_item(AS_LEAF(node)->items, &item);
  return big_endian(item.key, item.key_length);
}

uint64_t cyc_node_count(const cyc_node *node) {
  if (node->level == 0) return node->fill;
  uint64_t count = 0;
  for (unsigned i = 0; i < node->fill; i++) count += AS_INNER(node)->counts[i];
  return count;
}

/* Brings what an inner node knows of a child up to date. */
static void note_child(inner *node, unsigned i) {
  node->leads[i] = lead_of_node(node->children[i]);
  node->counts[i] = cyc_node_count(node->children[i]);
}

/* Opens (by > 0) or closes (by < 0) a gap among an inner node's children. */
static void shift_children(inner *node, unsigned at, int by) {
  const unsigned from = by > 0 ? at : at + (unsigned)-by;
  const unsigned to = by > 0 ? at + (unsigned)by : at;
  const unsigned count = node->head.fill - from;
  memmove(node->leads + to, node->leads + from, count * sizeof *node->leads);
  memmove(node->counts + to, node->counts + from, count * sizeof *node->counts);
  memmove(node->children + to, node->children + from, count * sizeof *node->children);
  node->head.fill = (uint16_t)(node->head.fill + by);
}

/* ---- Leaves -----------------------------------------------------------------------------------*/

leaf *cyc_leaf_splice(cyc_node **slot, uint32_t offset, uint32_t removed, uint32_t added) {
  leaf *node = AS_LEAF(*slot);
  const uint64_t used = (uint64_t)node->head.used - removed + added;
  assert(used <= UINT32_MAX - 64);
  if (used > node->head.capacity || used + LEAF_MAX < node->head.capacity) {
    /* A leaf that fills up gets its full size in a few steps. */
    uint32_t spare = used < LEAF_MAX ? LEAF_MAX - (uint32_t)used : 0;
    if (spare > used / 4) spare = (uint32_t)used / 4;
    leaf *larger = leaf_create((uint32_t)used + spare);
    larger->head.fill = node->head.fill;
    memcpy(larger->items, node->items, offset);
    memcpy(
        larger->items + offset + added, node->items + offset + removed,
        node->head.used - offset - removed);
    free(node);
    node = larger;
    *slot = &larger->head;
  } else if (removed != added) {
    memmove(
        node->items + offset + added, node->items + offset + removed,
        node->head.used - offset - removed);
  }
  node->head.used = (uint32_t)used;
  return node;
}

void cyc_leaf_write(uint8_t *at, const new_item *item) {
  at = store_length(at, item->key->head_length + item->key->tail_length);
  at = store_length(at, item->value_length);
  memcpy(at, item->key->head, item->key->head_length);
  at += item->key->head_length;
  if (item->key->tail_length != 0) memcpy(at, item->key->tail, item->key->tail_length);
  at += item->key->tail_length;
  if (item->value_length != 0) memcpy(at, item->value, item->value_length);
}

void cyc_node_append(cyc_node *node, const new_item *item) {
  assert(node->used + new_item_size(item) <= node->capacity);
  cyc_leaf_write(AS_LEAF(node)->items + node->used, item);
  node->used += new_item_size(item);
  node->fill++;
}

static void leaf_insert(cyc_node **slot, uint64_t rank, const new_item *item) {
  const uint32_t size = new_item_size(item);
  const uint8_t *items = AS_LEAF(*slot)->items;
  const bool is_last = rank == (*slot)->fill;
  const uint32_t offset = is_last ? (*slot)->used : (uint32_t)(skip_items(items, rank) - items);
  leaf *node = cyc_leaf_splice(slot, offset, 0, size);
  cyc_leaf_write(node->items + offset, item);
  node->head.fill++;
}

/* Moves the items from a rank on to a new leaf. */
static cyc_node *leaf_split(cyc_node *node, uint64_t rank) {
  leaf *left = AS_LEAF(node);
  const uint32_t offset = (uint32_t)(skip_items(left->items, rank) - left->items);
  leaf *right = leaf_create(node->used - offset);
  right->head.used = node->used - offset;
  right->head.fill = (uint16_t)(node->fill - rank);
  memcpy(right->items, left->items + offset, right->head.used);
  node->used = offset;
  node->fill = (uint16_t)rank;
  return &right->head;
}

/* The rank at which to split a leaf into halves of about the same size. */
static uint64_t leaf_middle(const cyc_node *node) {
  const uint8_t *begin = AS_LEAF(node)->items, *at = begin;
  uint64_t rank = 0;
  cyc_tree_item item;
  while (rank + 1 < node->fill && (uint32_t)(at - begin) < node->used / 2) {
    at = read_item(at, &item);
    rank++;
  }
  return rank == 0 ? 1 : rank;
}

/* Adds to an owned leaf; returns what has to become its right neighbour, or NULL. In a tree that
 * `is_large`, a new leaf of a list or stream gets its full size at once. */
static cyc_node *leaf_add(cyc_node **slot, uint64_t rank, const new_item *item, bool is_large) {
  cyc_node *node = *slot;
  const uint32_t size = new_item_size(item);
  if (node->fill == 0 || (node->used + size <= cyc_leaf_limit && node->fill < UINT16_MAX)) {
    leaf_insert(slot, rank, item);
    return NULL;
  }
  if (rank == 0 || rank == node->fill) {
    /* At an end nothing is moved: ends are where sequences grow, and where large items stay put. */
    const bool will_fill = is_large && size < LEAF_MIN && item->key->head_length == 0;
    cyc_node *fresh = cyc_node_create(will_fill ? LEAF_MAX : size);
    leaf_insert(&fresh, 0, item);
    if (rank != 0) return fresh;
    *slot = fresh;
    return node;
  }
  const uint64_t middle = leaf_middle(node);
  cyc_node *right = leaf_split(node, middle);
  if (rank <= middle) leaf_insert(slot, rank, item);
  else leaf_insert(&right, rank - middle, item);
  return right;
}

/* ---- Insertion --------------------------------------------------------------------------------*/

static inner *inner_split(inner *node, unsigned at) {
  inner *right = inner_create(node->head.level);
  const unsigned count = node->head.fill - at;
  memcpy(right->leads, node->leads + at, count * sizeof *node->leads);
  memcpy(right->counts, node->counts + at, count * sizeof *node->counts);
  memcpy(right->children, node->children + at, count * sizeof *node->children);
  right->head.fill = (uint16_t)count;
  node->head.fill = (uint16_t)at;
  return right;
}

static void cache_summary(inner *node) {
  uint64_t bytes = 0;
  for (unsigned i = 0; i < node->head.fill; i++) bytes += node->children[i]->used;
  /* Hashing large items once more would stall this insertion. */
  if (bytes <= 1 << 20) node->cached = cyc_node_summarize(node);
}

/* Puts a child into a node that may be full; returns what becomes its right neighbour, or NULL. */
static cyc_node *inner_add(inner *node, unsigned at, cyc_node *child) {
  inner *right = NULL, *target = node;
  if (node->head.fill == FAN) {
    right = inner_split(node, at == FAN ? FAN - 1 : at == 1 ? 1 : FAN / 2);
    if (node->head.level == 1 && (at == FAN || at == 1)) cache_summary(at == FAN ? node : right);
    if (at > node->head.fill) {
      at -= node->head.fill;
      target = right;
    }
  }
  shift_children(target, at, 1);
  target->children[at] = child;
  note_child(target, at);
  return right == NULL ? NULL : &right->head;
}

static cyc_node *add(cyc_node **slot, uint64_t rank, const new_item *item, bool is_large) {
  if (own(slot)->level == 0) return leaf_add(slot, rank, item, is_large);
  inner *node = AS_INNER(*slot);
  unsigned i = 0;
  /* Between two children the left one takes it, so that appending goes to the last. */
  while (i + 1 < node->head.fill && rank > node->counts[i]) rank -= node->counts[i++];
  is_large = is_large || node->head.level > 1 || node->head.fill >= FAN_MIN;
  cyc_node *right = add(&node->children[i], rank, item, is_large);
  if (right == NULL) {
    node->counts[i]++;
    if (rank == 0) node->leads[i] = lead_of_node(node->children[i]);
    return NULL;
  }
  note_child(node, i);
  return inner_add(node, i + 1, right);
}

/* Gives a node that has split a parent. */
static void grow(cyc_node **slot, cyc_node *right) {
  if (right == NULL) return;
  inner *parent = inner_create((uint16_t)((*slot)->level + 1));
  parent->head.fill = 2;
  parent->children[0] = *slot;
  parent->children[1] = right;
  note_child(parent, 0);
  note_child(parent, 1);
  *slot = &parent->head;
}

void cyc_node_insert(cyc_node **slot, uint64_t rank, const new_item *item) {
  grow(slot, add(slot, rank, item, false));
}

static cyc_node *add_leaf(cyc_node **slot, cyc_node *last) {
  if ((*slot)->level == 0) return last;
  inner *node = AS_INNER(own(slot));
  const unsigned i = node->head.fill - 1u;
  cyc_node *right = add_leaf(&node->children[i], last);
  note_child(node, i);
  return right == NULL ? NULL : inner_add(node, i + 1, right);
}

void cyc_node_append_leaf(cyc_node **slot, cyc_node *last) { grow(slot, add_leaf(slot, last)); }

/* ---- Removal ----------------------------------------------------------------------------------*/

static bool is_small(const cyc_node *node) {
  return node->level == 0 ? node->used < LEAF_MIN : node->fill < FAN_MIN;
}

/* Joins two neighbouring children when they fit into one. */
static void merge(inner *node, unsigned left, cyc_tree_garbage *garbage) {
  if (left + 1 >= node->head.fill) return;
  const cyc_node *a = node->children[left], *b = node->children[left + 1];
  const bool fits = a->level == 0 ? (uint64_t)a->used + b->used <= LEAF_MERGED
                                  : a->fill + b->fill <= FAN_MERGED;
  if (!fits) return;
  cyc_node **slot = &node->children[left];
  if (own(slot)->level == 0) {
    const uint32_t used = (*slot)->used;
    leaf *joined = cyc_leaf_splice(slot, used, 0, b->used);
    memcpy(joined->items + used, AS_LEAF(b)->items, b->used);
    joined->head.fill = (uint16_t)(joined->head.fill + b->fill);
  } else {
    inner *joined = AS_INNER(*slot);
    for (unsigned i = 0; i < b->fill; i++) {
      cyc_node *child = AS_INNER(b)->children[i];
      child->references++;
      joined->children[joined->head.fill] = child;
      joined->leads[joined->head.fill] = AS_INNER(b)->leads[i];
      joined->counts[joined->head.fill++] = AS_INNER(b)->counts[i];
    }
  }
  cyc_node_release(node->children[left + 1], garbage);
  shift_children(node, left + 1, -1);
  note_child(node, left);
}

void cyc_node_remove(cyc_node **slot, uint64_t rank, cyc_tree_garbage *garbage) {
  if (own(slot)->level == 0) {
    const uint8_t *items = AS_LEAF(*slot)->items, *at = skip_items(items, rank);
    const uint32_t size = (uint32_t)(skip_items(at, 1) - at);
    cyc_leaf_splice(slot, (uint32_t)(at - items), size, 0)->head.fill--;
    return;
  }
  inner *node = AS_INNER(*slot);
  unsigned i = 0;
  while (rank >= node->counts[i]) rank -= node->counts[i++];
  cyc_node_remove(&node->children[i], rank, garbage);
  note_child(node, i);
  if (node->counts[i] == 0) {
    cyc_node_release(node->children[i], garbage);
    shift_children(node, i, -1);
  } else if (is_small(node->children[i])) {
    merge(node, i, garbage);
    if (i > 0) merge(node, i - 1, garbage);
  }
}

void cyc_node_remove_range(cyc_node **slot, uint64_t from, uint64_t to, cyc_tree_garbage *garbage) {
  if (own(slot)->level == 0) {
    const uint8_t *items = AS_LEAF(*slot)->items, *at = skip_items(items, from);
    const uint32_t size = (uint32_t)(skip_items(at, to - from) - at);
    cyc_leaf_splice(slot, (uint32_t)(at - items), size, 0)->head.fill -= (uint16_t)(to - from);
    return;
  }
  inner *node = AS_INNER(*slot);
  unsigned first = 0;
  uint64_t left = to - from;
  while (from >= node->counts[first]) from -= node->counts[first++];
  for (unsigned i = first; left != 0; from = 0) {
    const uint64_t count = node->counts[i] - from < left ? node->counts[i] - from : left;
    left -= count;
    if (count == node->counts[i]) {
      cyc_node_release(node->children[i], garbage);
      shift_children(node, i, -1);
    } else {
      cyc_node_remove_range(&node->children[i], from, from + count, garbage);
      note_child(node, i++);
    }
  }
  merge(node, first, garbage);
  if (first > 0) merge(node, first - 1, garbage);
}

static void sift_leaf(
    cyc_node **slot, const uint64_t *ranks, uint64_t count, uint64_t base, summary *removed) {
  uint8_t *items = AS_LEAF(*slot)->items, *kept = items;
  const uint8_t *at = items;
  for (uint64_t i = 0; i < count; base = ranks[i++] + 1) {
    const uint8_t *gone = skip_items(at, ranks[i] - base);
    memmove(kept, at, (size_t)(gone - at));
    kept += gone - at;
    cyc_tree_item item;
    at = read_item(gone, &item);
    removed->sum += item_hash(&item);
  }
  const uint32_t size = (uint32_t)(at - kept);
  removed->bytes += size;
  cyc_leaf_splice(slot, (uint32_t)(kept - items), size, 0)->head.fill -= (uint16_t)count;
}

void cyc_node_remove_ranks(
    cyc_node **slot, const uint64_t *ranks, uint64_t count, uint64_t base, summary *removed,
    cyc_tree_garbage *garbage) {
  if (own(slot)->level == 0) {
    sift_leaf(slot, ranks, count, base, removed);
    return;
  }
  inner *node = AS_INNER(*slot);
  /* From the last child on, so that the places of the remaining ones stay valid. */
  base += cyc_node_count(*slot);
  for (unsigned i = node->head.fill; count != 0;) {
    const uint64_t end = count;
    base -= node->counts[--i];
    while (count != 0 && ranks[count - 1] >= base) count--;
    if (count == end) continue;
    cyc_node_remove_ranks(&node->children[i], ranks + count, end - count, base, removed, garbage);
    note_child(node, i);
    if (node->counts[i] == 0) {
      cyc_node_release(node->children[i], garbage);
      shift_children(node, i, -1);
    } else if (is_small(node->children[i])) {
      merge(node, i, garbage);
    }
  }
}

/* ---- Values -----------------------------------------------------------------------------------*/

/* Goes down to the leaf of a rank, making the way there this tree's own. */
void cyc_node_replace(cyc_node **slot, uint64_t rank, const uint8_t *value, uint32_t length) {
  if (own(slot)->level != 0) {
    inner *node = AS_INNER(*slot);
    unsigned i = 0;
    while (rank >= node->counts[i]) rank -= node->counts[i++];
    cyc_node_replace(&node->children[i], rank, value, length);
    return;
  }
  const uint8_t *items = AS_LEAF(*slot)->items, *at = skip_items(items, rank);
  const uint32_t offset = (uint32_t)(at - items);
  cyc_tree_item item;
  const uint32_t old = (uint32_t)(read_item(at, &item) - at);
  const uint32_t key_length = item.key_length;
  const uint32_t head = length_size(key_length), gap = length_size(length);
  const uint32_t old_gap = length_size(item.value_length);
  const uint32_t size = head + gap + key_length + length;
  /* The key moves when the length before it takes another number of bytes. */
  if (size > old) cyc_leaf_splice(slot, offset + old, 0, size - old);
  uint8_t *place = AS_LEAF(*slot)->items + offset + head;
  memmove(place + gap, place + old_gap, key_length);
  store_length(place, length);
  if (length != 0) memcpy(place + gap + key_length, value, length);
  if (size < old) cyc_leaf_splice(slot, offset + size, old - size, 0);
}

/* ---- Invariants -------------------------------------------------------------------------------*/

bool cyc_node_is_valid(const cyc_node *node) {
  if (node->references == 0 || node->fill == 0) return false;
  if (node->level == 0) {
    const uint8_t *items = AS_LEAF(node)->items;
    return node->used <= node->capacity
        && (uint32_t)(skip_items(items, node->fill) - items) == node->used;
  }
  const inner *parent = AS_INNER(node);
  for (unsigned i = 0; i < node->fill; i++) {
    const cyc_node *child = parent->children[i];
    if (child->level + 1 != node->level || !cyc_node_is_valid(child)
        || parent->counts[i] != cyc_node_count(child) || parent->leads[i] != lead_of_node(child)) {
      return false;
    }
  }
  if (parent->cached.bytes != 0) {
    const summary actual = cyc_node_summarize(parent);
    if (memcmp(&actual, &parent->cached, sizeof actual) != 0) return false;
  }
  return node->fill <= FAN;
}
