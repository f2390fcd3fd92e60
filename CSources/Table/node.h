/*
 * The nodes of a tree, and how they change: see tree.c for what they are to it.
 *
 *   leaf    | head | item item item ... free |              about LEAF_MAX bytes of items (item.h)
 *   inner   | head | leads | counts | children |            up to FAN children
 *
 * `leads` holds the first eight bytes of each child's first key, as a big-endian number: a search
 * in an inner node reads one array, and follows a child only where they tie.
 *
 * Nodes are counted references. Whoever changes a node with more than one owner duplicates it
 * first; since its parents were treated so before, a node with one reference under a parent with
 * one reference is reached by this tree only.
 */
#ifndef CYC_TABLE_NODE_H
#define CYC_TABLE_NODE_H

#include "include/CCycladesTree.h"
#include "item.h"

enum { LEAF_MAX = 1000, LEAF_MIN = LEAF_MAX / 4, FAN = 32 };

/* The size at which a leaf is split: LEAF_MAX, except in simulations. */
extern _Thread_local uint32_t cyc_leaf_limit;

struct cyc_node {
  uint32_t references;
  uint16_t level; /* 0 for a leaf */
  uint16_t fill;  /* items of a leaf, children of an inner node */
  union {
    struct {
      uint32_t used, capacity; /* bytes */
    };
    cyc_node *next; /* in the garbage */
  };
};

typedef struct leaf {
  cyc_node head;
  uint8_t items[];
} leaf;

/* What some items add to a tree's sums: the digest of a sorted tree, that of a sequence which
 * begins with them, and their size. */
typedef struct summary {
  uint64_t sum, polynomial, bytes;
} summary;

typedef struct inner {
  cyc_node head;
  uint64_t leads[FAN];
  uint64_t counts[FAN];
  cyc_node *children[FAN];
  /* Lets a trim skip the items below. It is set when a parent of leaves fills up at one end, as in
   * lists and streams, and any change below clears its `bytes`. */
  summary cached;
} inner;

#define AS_LEAF(node) ((leaf *)(void *)(node))
#define AS_INNER(node) ((inner *)(void *)(node))

/* An item on its way into a leaf. */
typedef struct new_item {
  const cyc_tree_key *key;
  const uint8_t *value;
  uint32_t value_length;
} new_item;

static inline uint32_t new_item_size(const new_item *item) {
  const uint32_t key = item->key->head_length + item->key->tail_length;
  return length_size(key) + length_size(item->value_length) + key + item->value_length;
}

/* An empty leaf with room for so many bytes. */
cyc_node *cyc_node_create(uint32_t capacity);

/* Replaces `removed` bytes at an offset of an owned leaf by a gap of `added`. */
leaf *cyc_leaf_splice(cyc_node **slot, uint32_t offset, uint32_t removed, uint32_t added);

void cyc_leaf_write(uint8_t *at, const new_item *item);

/* Appends an item to a leaf that has room for it. */
void cyc_node_append(cyc_node *node, const new_item *item);

/* The digest of a tree, from its items. */
uint64_t cyc_tree_compute_digest(const cyc_tree *tree);

/* The summary of the items below a parent of leaves. */
summary cyc_node_summarize(const inner *node);

/* Drops one reference. An unreferenced node goes to the garbage list. */
void cyc_node_release(cyc_node *node, cyc_tree_garbage *garbage);

/* The items below a node. */
uint64_t cyc_node_count(const cyc_node *node);

/* The functions below edit, by rank, the subtree that `slot` points to. They copy shared nodes on
 * the way down (copy-on-write). */

/* Inserts an item. If the node has to split, it is replaced by a parent of the two halves. */
void cyc_node_insert(cyc_node **slot, uint64_t rank, const new_item *item);

/* Removes an item. The last one leaves an empty node. */
void cyc_node_remove(cyc_node **slot, uint64_t rank, cyc_tree_garbage *garbage);

/* Removes a range of items, but not all. */
void cyc_node_remove_range(cyc_node **slot, uint64_t from, uint64_t to, cyc_tree_garbage *garbage);

/* Removes the items at ascending ranks, which count from `base`, and adds them to `removed`. */
void cyc_node_remove_ranks(
    cyc_node **slot, const uint64_t *ranks, uint64_t count, uint64_t base, summary *removed,
    cyc_tree_garbage *garbage);

/* Adds a leaf after the last one. */
void cyc_node_append_leaf(cyc_node **slot, cyc_node *last);

/* Gives an item another value, in its leaf however long it is. */
void cyc_node_replace(cyc_node **slot, uint64_t rank, const uint8_t *value, uint32_t length);

/* Checks the invariants of a node and of all below it. */
bool cyc_node_is_valid(const cyc_node *node);

#endif
