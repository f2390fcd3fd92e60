/* Internal: one key with its value, and the heap of deadlines. */
#ifndef CYC_ENTRY_H
#define CYC_ENTRY_H

#include "CCycladesTable.h"

#include <string.h>

/*
 *   0      8         12          16      20      22      23     24
 *   | u64  | u32     | u32       | u32   | u16   | u8    | u8   | key | cyc_wide | value |
 *   | hash | key len | value len | timer | usage | epoch | kind |
 *
 * Only an entry with room for a long value is *wide*. The others compute what `cyc_wide` holds.
 * `epoch` and `pinned` are the snapshot's (snapshot.c), `uses` and `period` tell how much the key
 * is used (usage.c).
 */
struct cyc_entry {
  uint64_t hash;
  uint32_t key_length : 30;
  uint32_t is_wide : 1;
  uint32_t is_compact : 1; /* the value is a collection in the encoding of compact.c */
  uint32_t value_length;
  uint32_t timer;    /* 1 + place in the heap; 0 when there is no deadline */
  uint16_t period : 11; /* of the last use */
  uint16_t uses : 5;
  uint8_t epoch : 7;  /* of the snapshot that must not visit this entry (again); 0 for none */
  uint8_t pinned : 1; /* waits in the snapshot's queue, which does not own it */
  uint8_t kind;      /* what the value is: the caller's byte */
  uint8_t bytes[];
};

typedef struct __attribute__((packed)) cyc_wide {
  uint64_t sum;      /* of the hashes of a string's chunks, or the digest of a compact tree */
  uint32_t capacity; /* room for the value */
} cyc_wide;

enum {
  CYC_ENTRY_HEAD = offsetof(cyc_entry, bytes),
  /* What the head counts for in memory limits. Those decide what replicas apply, so it is fixed. */
  CYC_ENTRY_HEAD_COST = 36,
};

static inline cyc_wide *cyc_entry_wide(const cyc_entry *entry) {
  return (cyc_wide *)(entry->bytes + entry->key_length);
}

/* The bytes before the value. */
static inline size_t cyc_entry_prefix(const cyc_entry *entry) {
  return (size_t)CYC_ENTRY_HEAD + entry->key_length + entry->is_wide * sizeof(cyc_wide);
}

static inline uint8_t *cyc_entry_value(cyc_entry *entry) {
  return (uint8_t *)entry + cyc_entry_prefix(entry);
}

static inline const uint8_t *cyc_entry_value_const(const cyc_entry *entry) {
  return (const uint8_t *)entry + cyc_entry_prefix(entry);
}

/* How many trees the value consists of; 0 for a string or a compact collection. */
static inline unsigned cyc_entry_tree_count(const cyc_entry *entry) {
  const bool has_trees = entry->kind & CYC_KIND_TREES && !entry->is_compact;
  return has_trees ? entry->value_length / sizeof(cyc_tree) : 0;
}

/* Whether an entry is visited before another one. */
static inline bool cyc_entry_precedes(const cyc_entry *a, const cyc_entry *b) {
  if (a->hash != b->hash) return a->hash < b->hash;
  if (a->key_length != b->key_length) return a->key_length < b->key_length;
  return memcmp(a->bytes, b->bytes, a->key_length) < 0;
}

/* The length of the value, whatever its encoding: that of a string, or of a collection's trees. */
uint32_t cyc_entry_length(const cyc_entry *entry);

/* The room that the value has at least. */
uint32_t cyc_entry_capacity(const cyc_entry *entry);

/* The entry as the table's callers see it. */
cyc_table_item cyc_entry_item(const cyc_entry *entry, uint64_t deadline);

/* The trees of an entry that has them. They are packed, so any address will do. */
static inline cyc_tree *cyc_entry_trees(cyc_entry *entry) {
  return (cyc_tree *)(void *)cyc_entry_value(entry);
}

static inline const cyc_tree *cyc_entry_trees_const(const cyc_entry *entry) {
  return (const cyc_tree *)(const void *)cyc_entry_value_const(entry);
}

/* Frees an entry; the nodes of its trees go to the garbage list. */
void cyc_entry_free(cyc_entry *entry, cyc_tree_garbage *garbage);

/* Adds empty trees to an entry's value until it has `count`. */
void cyc_entry_init_trees(cyc_entry *entry, const uint8_t *orders, unsigned count);

/* Brings the digests of an entry's trees up to date after they changed. */
void cyc_entry_sum_trees(cyc_entry *entry);

/* What the allocator really takes for an entry. */
size_t cyc_entry_bytes(const cyc_entry *entry);

/* What an entry with a value of this length counts for in the table's used bytes: a function of the
 * state alone, so that replicas agree on it whatever their values' spare room. */
uint64_t cyc_entry_cost(const cyc_entry *entry);

uint64_t cyc_entry_hash(const uint8_t *key, uint32_t length, uint64_t seed);

/* Makes an entry with an empty value and room for at least `capacity` bytes. */
cyc_entry *cyc_entry_create(
    uint64_t hash, const uint8_t *key, uint32_t length, uint32_t capacity);

/* A copy of an entry, without its timer and its marks, that has no spare room. It shares the nodes
 * of trees. */
cyc_entry *cyc_entry_clone(const cyc_entry *entry);

/* The room to make for a value that grows by `added` bytes to `needed`, and may grow again. */
uint32_t cyc_entry_grown(uint32_t needed, uint32_t added);

/* Moves the entry so that its value has room for `capacity` bytes. */
cyc_entry *cyc_entry_reserve(cyc_entry *entry, uint32_t capacity);

/* Replaces the value, which must fit. */
void cyc_entry_assign(cyc_entry *entry, const uint8_t *value, uint32_t length);

/* Writes into the value at an offset, filling a gap with zeros; the result must fit. */
void cyc_entry_write(
    cyc_entry *entry, uint32_t offset, const uint8_t *bytes, uint32_t count);

/* Shortens the value to `length` bytes. */
void cyc_entry_truncate(cyc_entry *entry, uint32_t length);

/* The entry's share of the table's digest. */
uint64_t cyc_entry_digest(const cyc_entry *entry, uint64_t deadline);

/* ---- Deadlines --------------------------------------------------------------------------------*/

typedef struct cyc_timer {
  uint64_t deadline;
  cyc_entry *entry;
} cyc_timer;

typedef struct cyc_heap {
  cyc_timer *timers;
  uint32_t count;
  uint32_t capacity;
} cyc_heap;

uint64_t cyc_heap_deadline(const cyc_heap *heap, const cyc_entry *entry);
/* Adds, moves or, with CYC_DEADLINE_NONE, removes the entry's timer. */
void cyc_heap_set(cyc_heap *heap, cyc_entry *entry, uint64_t deadline);
/* Says that the entry has a new address. */
void cyc_heap_relocate(cyc_heap *heap, cyc_entry *entry);
void cyc_heap_clear(cyc_heap *heap);

/* ---- Memory -----------------------------------------------------------------------------------*/

/* realloc that never fails. */
void *cyc_table_allocate(void *old, size_t bytes);

/* Prepares the heap for more allocations, and returns for how many bytes. */
size_t cyc_table_extend_heap(void);
bool cyc_table_is_allocator_tuned(void);
/* The highest value to which glibc raises its mmap threshold by itself. */
enum { CYC_MAPPED_MIN = 32 << 20 };

/* Says that memory is exhausted, and aborts. */
_Noreturn void cyc_table_exhausted(size_t bytes);

#endif
