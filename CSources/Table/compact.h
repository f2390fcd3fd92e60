/* Internal: the compact encoding of small collections (compact.c), and views of it (views.c). */
#ifndef CYC_COMPACT_H
#define CYC_COMPACT_H

#include "entry.h"

/* The trees of a compact collection, each a single leaf. Only a sorted set has the second. */
typedef struct cyc_decoded {
  cyc_tree trees[2];
} cyc_decoded;

/* A new entry with the same key and value, in the compact encoding; NULL if that has no room. */
cyc_entry *cyc_compact_encode(const cyc_entry *entry);

/* Trees that the caller owns. Reading them needs no digest. */
cyc_decoded cyc_compact_decode(const cyc_entry *entry, bool needs_digest);

/* Frees trees that were only read. */
void cyc_decoded_free(cyc_decoded *decoded);

unsigned cyc_compact_tree_count(const cyc_entry *entry);

/* What the trees would count for in the used bytes. */
uint64_t cyc_compact_cost(const cyc_entry *entry);

/* The count and the digest of the first tree, without its items. */
cyc_tree cyc_compact_summary(const cyc_entry *entry);

/* The collections that were decoded for reading: open addressing, at most half full. */
typedef struct cyc_views {
  struct cyc_view **slots;
  uint64_t slot_count, count;
} cyc_views;

#endif
