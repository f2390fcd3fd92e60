/* Internal: the buckets that entries lie in, with the heap of their deadlines. */
#ifndef CYC_SPACE_H
#define CYC_SPACE_H

#include "entry.h"

enum { CYC_LANES = 7, CYC_LINK = CYC_LANES - 1 };

typedef struct cyc_bucket {
  uint8_t tags[CYC_LANES];
  uint8_t chained; /* lanes[CYC_LINK] is the next bucket */
  void *lanes[CYC_LANES];
} cyc_bucket;

typedef struct cyc_space {
  cyc_bucket *now;
  cyc_bucket *old; /* being emptied, or NULL */
  unsigned bits, old_bits;
  bool is_filling;   /* sized for keys that are yet to come, so it does not shrink */
  uint64_t moved;    /* buckets of the smaller array behind the frontier */
  uint64_t unmapped; /* bytes at the beginning of `old` that are given back already */
  uint64_t count;
  uint64_t overflow; /* buckets outside the arrays */
  uint64_t entry_bytes;
  cyc_heap heap;
  cyc_tree schedule; /* of the timed entries (timed.h) */
} cyc_space;

/* Where an entry is. */
typedef struct cyc_place {
  cyc_bucket *bucket;
  unsigned lane;
} cyc_place;

static inline cyc_entry *cyc_entry_at(cyc_place at) {
  return at.bucket->lanes[at.lane];
}

static inline unsigned cyc_lanes_of(const cyc_bucket *b) {
  return b->chained ? CYC_LINK : CYC_LANES;
}

void cyc_space_open(cyc_space *space);

/* See `cyc_table_expect`. */
void cyc_space_expect(cyc_space *space, uint64_t count);

/* Finds some entry with this hash. */
bool cyc_space_find_hash(const cyc_space *space, uint64_t hash, cyc_place *at);

bool cyc_space_find(
    const cyc_space *space, uint64_t hash, const uint8_t *key, uint32_t length, cyc_place *at);

/* Prefetch the bucket of a hash and then, once that has arrived, its candidate entries. */
void cyc_space_prefetch_bucket(const cyc_space *space, uint64_t hash);
void cyc_space_prefetch_entry(const cyc_space *space, uint64_t hash);

/* Adds an entry whose key is not there. */
void cyc_space_insert(cyc_space *space, cyc_entry *entry);

/* Empties a lane; the entry, whose hash is given, is the caller's from then on. */
void cyc_space_vacate(cyc_space *space, uint64_t hash, cyc_place at);

/* Goes on with growing or shrinking, or begins it; called after every insertion and removal. */
void cyc_space_balance(cyc_space *space);

/* Bytes of the buckets and the heap. */
uint64_t cyc_space_overhead(const cyc_space *space);

/* The bucket, at the head of its chain, that covers a position. `*next` becomes the first position
 * after it, 0 when it is the last. */
cyc_bucket *cyc_space_bucket(const cyc_space *space, uint64_t position, uint64_t *next);

/* ---- Retired spaces ---------------------------------------------------------------------------*/

/* A space that is freed incrementally: freeing millions of entries at once would stall. */
typedef struct cyc_retired {
  cyc_space space;
  uint64_t cleared;
  struct cyc_retired *rest;
} cyc_retired;

/* Hands a space over to be freed; it must not be used again. */
void cyc_retired_add(cyc_retired **retired, cyc_space *space);

/* Frees the entries of at most `buckets` buckets. */
void cyc_retired_free(cyc_retired **retired, uint64_t buckets, cyc_tree_garbage *garbage);

#endif
