/*
 * A hash table from byte strings to values with optional expiry times (deadlines): the keys of one
 * shard.
 *
 *   table.c     the operations below
 *   scan.c      iteration, and counting a subset of the keys
 *   space.c     buckets; incremental growth and shrinking
 *   entry.c     one key with its value in one allocation; digests
 *   deadline.c  the heap of expiry times
 *   expiry.c    the removal of what has expired
 *   snapshot.c  copy-on-write snapshots
 *   undo.c      the undo log
 *   locks.c     the locks of transactions (CCycladesLocks.h)
 *   usage.c     access statistics and eviction
 *   allocator.c the tuning of malloc
 *   tree.c      ordered collections, which values may consist of (CCycladesTree.h)
 *   search.c    their lookups and changes by key
 *   node.c      the nodes of their trees
 *   compact.c   the compact encoding of small collections
 *   views.c     their trees, for reading
 *   timed.c     collections whose members have deadlines (CCycladesTimed.h)
 *
 * Not thread-safe. Nothing here reads a clock or a random source: two tables made with the same
 * seed and given the same calls hold the same state and report the same digest. Memory exhaustion
 * aborts: a decided command cannot be refused, and a replica that skipped it would diverge.
 */
#ifndef CCYCLADES_TABLE_H
#define CCYCLADES_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "CCycladesLocks.h"
#include "CCycladesTimed.h"
#include "CCycladesTree.h"

typedef struct cyc_table cyc_table;
typedef struct cyc_entry cyc_entry;

enum { CYC_TABLE_KEY_MAX = (1 << 30) - 1 };

/* In a kind: the value consists of trees. The other bits are the caller's. */
enum { CYC_KIND_TREES = 0x80 };

/* Deadlines are milliseconds of log time. */
#define CYC_DEADLINE_NONE UINT64_MAX

/* A key as the table sees it. Pointers are valid until the table next changes. */
typedef struct cyc_table_item {
  const uint8_t *key;
  const uint8_t *value;
  uint32_t key_length;
  uint32_t value_length;
  uint64_t deadline;
  uint64_t position; /* the key's hash, by which iteration is ordered */
  uint8_t kind;      /* what the value is, as the caller said */
  /* Set for a collection in the compact encoding. `value` is then zeros; see `cyc_table_view`. */
  const cyc_entry *compact;
} cyc_table_item;

/* Must not change the table. */
typedef void (*cyc_table_visitor)(void *context, const cyc_table_item *item);

/*
 * Disables glibc's fast bins, so that freed blocks are coalesced at once. By default that waits
 * until a large block is next allocated or freed: after a million keys were removed, that one call
 * took 230 ms. It affects the whole process, so call it at the start of a program that mainly runs
 * a store.
 */
void cyc_table_tune_allocator(void);

/* A pass that returns the free pages of the calling thread's heap to the system; see trim.c. */
typedef struct cyc_trim {
  void *held;
  size_t size;
  size_t bytes_left;
} cyc_trim;

cyc_trim cyc_trim_begin(void);
/* Returns true while steps remain. Without cyc_table_tune_allocator, one step trims all heaps. */
bool cyc_trim_step(cyc_trim *trim);
/* Frees what an unfinished pass holds. */
void cyc_trim_end(cyc_trim *trim);

/* `seed` seeds the hash; replicas of one shard use the same one. A client that knows it can choose
 * colliding keys, which makes lookups linear (hash flooding). */
cyc_table *cyc_table_create(uint64_t seed);
/* Replaces the seed of an empty table. */
void cyc_table_seed(cyc_table *table, uint64_t seed);
/* Sizes an empty table for `count` keys, until `cyc_table_take_over`. A snapshot's keys come in
 * hash order, and would pile up in the first buckets of a table that grows with them. */
void cyc_table_expect(cyc_table *table, uint64_t count);
void cyc_table_destroy(cyc_table *table);

/* Sets a function that assigns each key a class below CYC_TABLE_CLASSES; the table counts the keys
 * of each. The table must be empty. By default all keys are of class 0. */
enum { CYC_TABLE_CLASSES = 16 };
typedef uint32_t (*cyc_table_classifier)(const uint8_t *key, uint32_t length);
void cyc_table_classify(cyc_table *table, cyc_table_classifier class_of);

typedef struct cyc_key_counts {
  uint64_t keys;
  uint64_t expiring; /* those with a deadline */
  uint64_t timed;    /* those with members that have one */
} cyc_key_counts;
cyc_key_counts cyc_table_counts_of(const cyc_table *table, uint32_t class);

/* Finds a key; the item's `key` is NULL when there is none. O(1). */
cyc_table_item cyc_table_get(cyc_table *table, const uint8_t *key, uint32_t length);
/* The same, but it does not count as a use. */
cyc_table_item cyc_table_peek(const cyc_table *table, const uint8_t *key, uint32_t length);

/* The trees of an item's `compact` collection, for reading. They are valid, and take memory, until
 * the table changes or `cyc_table_release_views` is called. */
const cyc_tree *cyc_table_view(cyc_table *table, const cyc_entry *compact);
void cyc_table_release_views(cyc_table *table);

/* A key to prefetch. */
typedef struct cyc_table_key {
  const uint8_t *bytes;
  uint32_t length;
} cyc_table_key;

/* Prefetches what lookups of these keys will touch. A lookup has two or three cache misses, and
 * those of a batch can overlap. Changes nothing. */
void cyc_table_prefetch(const cyc_table *table, const cyc_table_key *keys, uint32_t count);

/* A digest of a key's value and deadline, never 0; 0 when there is no such key. It changes as soon
 * as a member expires. O(1), or O(log n) for a timed collection. */
uint64_t cyc_table_version(const cyc_table *table, const uint8_t *key, uint32_t length);

/* A key's share of the used bytes (cyc_table_state); 0 if it is missing. O(1). */
uint64_t cyc_table_cost(const cyc_table *table, const uint8_t *key, uint32_t length);

/* Sets value and deadline of a key. O(1) and the value's length. `value` may lie in the table, but
 * not in the entry of the same key. `kind` is a byte of the caller's, kept with the value. */
void cyc_table_put(
    cyc_table *table, const uint8_t *key, uint32_t length, uint8_t kind, const uint8_t *value,
    uint32_t value_length, uint64_t deadline);

/* Writes `count` > 0 bytes at `offset` of a key's value, which is made or made longer as needed; a
 * gap is filled with zeros. Returns the value's new length. Keeps the deadline. O(count and gap),
 * amortised. */
uint32_t cyc_table_write(
    cyc_table *table, const uint8_t *key, uint32_t length, uint32_t offset, const uint8_t *bytes,
    uint32_t count);

/* Sets the deadline of a key; false when there is no such key. O(log of keys with deadlines). */
bool cyc_table_set_deadline(
    cyc_table *table, const uint8_t *key, uint32_t length, uint64_t deadline);

/* Removes a key; false when there is none. */
bool cyc_table_remove(cyc_table *table, const uint8_t *key, uint32_t length);

/*
 * Values that consist of trees. `open` gives access to those of a key, to change them; `close` ends
 * it, and removes the key when its first tree is empty. In between no other function of the table
 * may be called but `mark` and `garbage`.
 *
 * Without the key, `count` empty trees of the given orders are made; with a count of 0, NULL is
 * returned and nothing is open. A key that is there must have trees. With CYC_TIMED_TREES, it gets
 * those that it lacks, and `close` takes them away again if no member has a deadline.
 */
cyc_tree *cyc_table_open(
    cyc_table *table, const uint8_t *key, uint32_t length, uint8_t kind, const uint8_t *orders,
    uint32_t count);
/* Adds bits to the kind of the open key. */
void cyc_table_mark(cyc_table *table, uint8_t bits);
/* The bit of a kind that says that the collection has outgrown Redis' compact encodings. Only a
 * hash without it may be listed. */
enum { CYC_KIND_LARGE = 0x40 };
uint8_t cyc_table_open_kind(const cyc_table *table);
/* Whether the open key has the trees of a timed collection. */
bool cyc_table_is_open_timed(const cyc_table *table);
/* The list on which tree functions put nodes to be freed. */
cyc_tree_garbage *cyc_table_garbage(cyc_table *table);
void cyc_table_close(cyc_table *table);

/* Gives `target`, another key, the value and deadline of a key; false when there is none. O(1) for
 * trees, which are shared. */
bool cyc_table_copy(
    cyc_table *table, const uint8_t *key, uint32_t length, const uint8_t *target,
    uint32_t target_length);

/* Gives a key the value and deadline that it has in another table, in the same way. */
bool cyc_table_copy_from(
    cyc_table *table, const cyc_table *other, const uint8_t *key, uint32_t length);

/* The same, and removes the key from the other table. A string is usually not copied for that. */
bool cyc_table_move_from(cyc_table *table, cyc_table *other, const uint8_t *key, uint32_t length);

/* Removes every key. O(1): the memory is freed incrementally, as the table is used. */
void cyc_table_clear(cyc_table *table);

/* Frees a bounded part of the memory of removed keys; false when none is left. */
bool cyc_table_sweep(cyc_table *table);

/* When to call advance next: the earliest deadline, or the millisecond after the table's time while
 * expired keys or members wait to be removed; CYC_DEADLINE_NONE if there is nothing to do. */
uint64_t cyc_table_next_deadline(const cyc_table *table);

/* Whether expired keys or members wait to be removed. */
bool cyc_table_has_expired(const cyc_table *table);

/* Advances the table's time, which never goes back. Keys with a deadline at or before it have
 * expired, and are invisible to everything but the sums. Each call removes a bounded number of
 * them, earliest first, and returns that number. It removes expired members in the same way. */
uint64_t cyc_table_advance(cyc_table *table, uint64_t time);

/* How many members `advance` has removed from this table so far. */
uint64_t cyc_table_expired_members(const cyc_table *table);

/* What has expired. */
typedef enum cyc_expiry {
  CYC_EXPIRY_KEY,
  CYC_EXPIRY_MEMBERS,
  CYC_EXPIRY_LAST_MEMBERS /* and the key goes with them */
} cyc_expiry;

/* Must not change the table. */
typedef void (*cyc_expiry_visitor)(void *context, const cyc_table_item *item, cyc_expiry what);

/* Calls `visit` for every expired key, and batch of members, that is removed; NULL turns it off. */
void cyc_table_on_expiry(cyc_table *table, cyc_expiry_visitor visit, void *context);

/* How eviction ranks keys: the key of least merit goes first. */
typedef enum cyc_merit {
  CYC_MERIT_NONE,      /* all keys are equal */
  CYC_MERIT_RECENCY,   /* LRU */
  CYC_MERIT_FREQUENCY, /* LFU */
  CYC_MERIT_TIME       /* a late deadline */
} cyc_merit;

typedef struct cyc_policy {
  cyc_merit merit;
  bool is_volatile; /* only keys with a deadline are evictable */
} cyc_policy;

/* Says for which policy uses are recorded, and sets their time, in monotonic milliseconds. */
void cyc_table_track(cyc_table *table, cyc_policy policy, bool is_leading, uint64_t now);

uint64_t cyc_table_evictable_count(const cyc_table *table, bool is_volatile);

enum { CYC_VICTIMS_MAX = 16 };

typedef struct cyc_victim {
  cyc_table_key key;
  double coldness; /* positive, and comparable between tables; the highest goes first */
} cyc_victim;

/* Writes the coldest of a few hundred keys to `out`, and returns their number. Further calls, with
 * no change in between, sample other keys until none is left. Replicas may disagree. O(1). */
uint32_t cyc_table_victims(cyc_table *table, cyc_policy policy, bool is_first, cyc_victim *out);

/* Says that keys were evicted, so that other keys are sampled next. */
void cyc_table_note_eviction(cyc_table *table, bool is_leading);

/* A different key with a deadline for each number below their count, in no particular order. */
cyc_table_item cyc_table_sample_expiring(const cyc_table *table, uint32_t number);

/* Sets the time of a table that was restored from another, without removing expired keys. */
void cyc_table_take_over(cyc_table *table, uint64_t time);

/* The sums over all keys, including expired ones that are not yet removed. Each depends only on the
 * keys, values and deadlines, and not on their history. */
typedef struct cyc_table_state {
  uint64_t count;
  uint64_t digest;
  uint64_t used_bytes; /* of keys, their share of buckets and heap; without spare room */
  uint64_t time;
} cyc_table_state;

/* O(1). */
cyc_table_state cyc_table_current(const cyc_table *table);

/*
 * Sums over a subset of the keys: those that `holds` accepts, given `context`. They start at 0,
 * and each call of `count_part` visits about `count` more keys; it returns false when all are
 * visited. The sums stay exact for the visited keys, whatever changes. Passing NULL for `holds`
 * stops counting.
 */
typedef bool (*cyc_table_filter)(const uint8_t *key, uint32_t length, void *context);
void cyc_table_begin_part(cyc_table *table, cyc_table_filter holds, void *context);
bool cyc_table_count_part(cyc_table *table, uint64_t count);
uint64_t cyc_table_part_bytes(const cyc_table *table);
cyc_key_counts cyc_table_part_counts_of(const cyc_table *table, uint32_t class);

/* The memory that the table has actually allocated, including spare capacity, buckets, malloc's
 * headers and what a snapshot retains. Depends on history. */
uint64_t cyc_table_allocated_bytes(const cyc_table *table);

/*
 * Undo. `end` either keeps the changes since `begin`, or rolls them all back, including the removal
 * of expired keys. In between the table's time must not advance, and no snapshot may be begun, read
 * or ended; one may be under way. Costs O(1) for each key that changes, whatever its size.
 */
void cyc_table_undo_begin(cyc_table *table);
void cyc_table_undo_end(cyc_table *table, bool rolls_back);
/* The memory of the undo log, without the old values that it retains. It depends only on the state
 * at `begin` and on the changes since. */
uint64_t cyc_table_undo_bytes(const cyc_table *table);

/* As a rollback, but returns the new values of the changed keys, or of a large string its new
 * bytes. NULL if all keys were removed. */
typedef struct cyc_write_set cyc_write_set;
cyc_write_set *cyc_table_undo_detach(cyc_table *table);
/* Moves one key into a set of its own, and names it in `key`; NULL if none is left. */
cyc_write_set *cyc_write_set_split(cyc_write_set *writes, cyc_table_key *key);
/* Moves those values into the table. Its keys must be as the rollback has left them, or have had
 * only some of the same changes since. */
void cyc_table_install(cyc_table *table, cyc_write_set *writes);
void cyc_write_set_free(cyc_write_set *writes);

/*
 * Snapshots. After `begin`, `next` returns the table as it was then, piece by piece, while the
 * table is being changed; `end` gives back what the snapshot holds, at any time. One snapshot at a
 * time. Keys come in the order of their positions, except those that change before they are read.
 */

/* A part of one key's value: of a string at most the bytes asked for, of trees a run of packed
 * items of the first tree of about that size. A value comes in order, its pieces one right after
 * the other. An empty value comes as one empty piece. In a timed collection, the items of the
 * second tree follow, and count as items of the value. */
typedef struct cyc_table_piece {
  cyc_table_item item;
  const uint8_t *bytes;
  uint32_t byte_count;
  uint32_t count;  /* bytes, or items */
  uint64_t offset; /* bytes, or items, that came before */
  uint64_t total;  /* bytes, or items, of the whole value */
  bool is_deadlines; /* the items are of the second tree */
} cyc_table_piece;

/* Returns the sums of the table at this moment. O(1), but O(n) after 127 aborted ones in a row. */
cyc_table_state cyc_table_snapshot_begin(cyc_table *table);
/* False at the end. The piece is valid until the table next changes or is next asked. */
bool cyc_table_snapshot_next(cyc_table *table, uint32_t bytes, cyc_table_piece *piece);
void cyc_table_snapshot_end(cyc_table *table);

/*
 * Visits keys in the order of their positions, at least `count` of them if there are as many at or
 * after `cursor`. Returns the cursor to continue from, 0 at the end; start with 0. Keys of equal
 * position are visited together. A key that stays in the table from the first call to the last is
 * visited exactly once, whatever happens to others and to the table's size in between. Two tables
 * with the same seed and keys visit them in the same order, yet may end a call at other places.
 */
uint64_t cyc_table_scan(
    const cyc_table *table, uint64_t cursor, uint64_t count, cyc_table_visitor visit,
    void *context);

#endif
