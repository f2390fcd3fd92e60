/*
 * Entries and digests.
 *
 * Key and value share one allocation: a lookup that hits touches the bucket's cache line and the
 * entry's, and a small entry has 24 bytes of overhead. Sizes are rounded up to what malloc hands
 * out anyway, so a value that changes its length a little stays where it is. A value that grows by
 * being written to at its end gets an eighth more room than it needs, up to one mebibyte.
 *
 * The digest of a table is the sum of its entries' digests, so it does not depend on history, and
 * changing an entry means to subtract its old share and add the new one. A value enters its entry's
 * digest as the sum of the hashes of its 4 KiB chunks, each seeded with its number: appending to a
 * large value hashes the last chunk again and not the whole.
 */
#include "entry.h"

#include "compact.h"
#include "timed.h"
#include "zeros.h"

#include "../CXXHash/wide.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CHUNK = 4096, PREALLOCATE_MIN = 64, PREALLOCATE_MAX = 1 << 20 };

/* An entry with room for more is wide. Hashing less takes about as long as loading a sum. */
enum { NARROW_MAX = 3 * sizeof(cyc_tree) };

/* Of the buckets, a key has 64 / (2.5 ... 5) bytes: this much on the average over sizes. */
enum { BUCKET_SHARE = 17 };

_Static_assert(CYC_ENTRY_HEAD == 24, "an entry's overhead");

_Noreturn void cyc_table_exhausted(size_t bytes) {
  fprintf(stderr, "cyclades: out of memory: the key table could not allocate %zu bytes\n", bytes);
  abort();
}

void *cyc_table_allocate(void *old, size_t bytes) {
  void *memory = old == NULL ? malloc(bytes) : realloc(old, bytes);
  if (memory == NULL) cyc_table_exhausted(bytes);
  return memory;
}

uint64_t cyc_entry_hash(const uint8_t *key, uint32_t length, uint64_t seed) {
  return XXH3_64bits_withSeed(key, length, seed);
}

/* What malloc really hands out on 64-bit glibc: a multiple of 16, less its 8-byte header. */
static size_t rounded(size_t bytes) {
  return ((bytes + 8 + 15) & ~(size_t)15) - 8;
}

static uint64_t trees_cost(const cyc_entry *entry) {
  uint64_t cost = 0;
  for (unsigned i = 0; i < cyc_entry_tree_count(entry); i++) {
    cost += cyc_tree_cost(&cyc_entry_trees_const(entry)[i]);
  }
  return cost;
}

/* Sum of the hashes of the chunks that hold bytes [from, to) of a value of `length` bytes. */
static uint64_t chunk_sum(const uint8_t *value, uint32_t length, uint32_t from, uint32_t to) {
  uint64_t sum = 0;
  for (uint64_t at = from & ~(uint32_t)(CHUNK - 1); at < to && at < length; at += CHUNK) {
    const size_t size = length - at < CHUNK ? (size_t)(length - at) : CHUNK;
    sum += size > 512
        ? cyc_xxh3_64_wide(value + at, size, at / CHUNK + 1)
        : XXH3_64bits_withSeed(value + at, size, at / CHUNK + 1);
  }
  return sum;
}

static uint32_t room(size_t prefix, uint32_t capacity) {
  const size_t free_bytes = rounded(prefix + capacity) - prefix;
  return free_bytes > UINT32_MAX ? UINT32_MAX : (uint32_t)free_bytes;
}

uint32_t cyc_entry_capacity(const cyc_entry *entry) {
  return entry->is_wide ? cyc_entry_wide(entry)->capacity
                        : room(cyc_entry_prefix(entry), entry->value_length);
}

uint32_t cyc_entry_length(const cyc_entry *entry) {
  return entry->is_compact ? cyc_compact_tree_count(entry) * sizeof(cyc_tree) : entry->value_length;
}

cyc_table_item cyc_entry_item(const cyc_entry *entry, uint64_t deadline) {
  static const uint8_t no_trees[sizeof(cyc_decoded)];
  return (cyc_table_item){
      .key = entry->bytes,
      .value = entry->is_compact ? no_trees : cyc_entry_value_const(entry),
      .key_length = entry->key_length,
      .value_length = cyc_entry_length(entry),
      .deadline = deadline,
      .position = entry->hash,
      .kind = entry->kind,
      .compact = entry->is_compact ? entry : NULL,
  };
}

size_t cyc_entry_bytes(const cyc_entry *entry) {
  return cyc_entry_prefix(entry) + cyc_entry_capacity(entry) + 8 + trees_cost(entry);
}

uint64_t cyc_entry_cost(const cyc_entry *entry) {
  const size_t bytes = (size_t)CYC_ENTRY_HEAD_COST + entry->key_length + cyc_entry_length(entry);
  const size_t timer = entry->timer != 0 ? sizeof(cyc_timer) : 0;
  const size_t scheduled = cyc_entry_is_timed(entry) ? sizeof(cyc_timer) + entry->key_length : 0;
  const uint64_t trees = entry->is_compact ? cyc_compact_cost(entry) : trees_cost(entry);
  return rounded(bytes) + 8 + BUCKET_SHARE + timer + scheduled + trees;
}

static cyc_entry *create(
    uint64_t hash, const uint8_t *key, uint32_t length, uint32_t capacity, bool is_wide) {
  const cyc_entry head = {.hash = hash, .key_length = length, .is_wide = is_wide};
  capacity = room(cyc_entry_prefix(&head), capacity);
  cyc_entry *entry = cyc_table_allocate(NULL, cyc_entry_prefix(&head) + capacity);
  *entry = head;
  if (length != 0) memcpy(entry->bytes, key, length);
  if (is_wide) *cyc_entry_wide(entry) = (cyc_wide){.capacity = capacity};
  return entry;
}

cyc_entry *cyc_entry_create(
    uint64_t hash, const uint8_t *key, uint32_t length, uint32_t capacity) {
  return create(hash, key, length, capacity, capacity > NARROW_MAX);
}

cyc_entry *cyc_entry_clone(const cyc_entry *entry) {
  cyc_entry *clone =
      create(entry->hash, entry->bytes, entry->key_length, entry->value_length, entry->is_wide);
  if (entry->is_wide) cyc_entry_wide(clone)->sum = cyc_entry_wide(entry)->sum;
  clone->is_compact = entry->is_compact;
  clone->value_length = entry->value_length;
  clone->kind = entry->kind;
  clone->period = entry->period;
  clone->uses = entry->uses;
  cyc_zeros_copy(cyc_entry_value(clone), cyc_entry_value_const(entry), entry->value_length);
  for (unsigned i = 0; i < cyc_entry_tree_count(clone); i++) {
    cyc_tree_share(&cyc_entry_trees(clone)[i]);
  }
  return clone;
}

void cyc_entry_free(cyc_entry *entry, cyc_tree_garbage *garbage) {
  for (unsigned i = 0; i < cyc_entry_tree_count(entry); i++) {
    cyc_tree_drop(&cyc_entry_trees(entry)[i], garbage);
  }
  free(entry);
}

void cyc_entry_init_trees(cyc_entry *entry, const uint8_t *orders, unsigned count) {
  for (unsigned i = cyc_entry_tree_count(entry); i < count; i++) {
    cyc_entry_trees(entry)[i] = (cyc_tree){.order = orders[i]};
  }
  entry->value_length = (uint32_t)(count * sizeof(cyc_tree));
}

void cyc_entry_sum_trees(cyc_entry *entry) { cyc_tree_digest(cyc_entry_trees(entry)); }

uint32_t cyc_entry_grown(uint32_t needed, uint32_t added) {
  const uint32_t share = needed / 8 + PREALLOCATE_MIN;
  const uint32_t extra = share < PREALLOCATE_MAX ? share : PREALLOCATE_MAX;
  /* Another piece of that size would not fit anyway. Snapshots restore values in such pieces. */
  if (added > extra) return needed;
  return needed <= UINT32_MAX - extra ? needed + extra : UINT32_MAX;
}

cyc_entry *cyc_entry_reserve(cyc_entry *entry, uint32_t capacity) {
  assert(capacity >= entry->value_length && !entry->is_compact);
  const uint32_t length = entry->value_length;
  const bool widens = !entry->is_wide && capacity > NARROW_MAX;
  if (widens || length == 0) entry->is_wide = capacity > NARROW_MAX;
  capacity = room(cyc_entry_prefix(entry), capacity);
  entry = cyc_table_allocate(entry, cyc_entry_prefix(entry) + capacity);
  if (widens) {
    memmove(cyc_entry_value(entry), cyc_entry_wide(entry), length);
    cyc_entry_wide(entry)->sum = chunk_sum(cyc_entry_value(entry), length, 0, length);
  }
  if (entry->is_wide) cyc_entry_wide(entry)->capacity = capacity;
  return entry;
}

/* The sum of whole chunks of zeros. Reading them from the value would fault in its pages. */
static uint64_t zero_chunk_sum(uint32_t from, uint32_t to) {
  static const uint8_t zeros[CHUNK];
  uint64_t sum = 0;
  for (uint32_t at = from; at < to; at += CHUNK) {
    sum += XXH3_64bits_withSeed(zeros, CHUNK, at / CHUNK + 1);
  }
  return sum;
}

void cyc_entry_assign(cyc_entry *entry, const uint8_t *value, uint32_t length) {
  assert(!entry->is_wide || length <= cyc_entry_wide(entry)->capacity);
  if (length != 0) memcpy(cyc_entry_value(entry), value, length);
  entry->value_length = length;
  if (entry->is_wide) cyc_entry_wide(entry)->sum = chunk_sum(value, length, 0, length);
}

void cyc_entry_write(
    cyc_entry *entry, uint32_t offset, const uint8_t *bytes, uint32_t count) {
  cyc_wide unused = {.capacity = UINT32_MAX};
  cyc_wide *wide = entry->is_wide ? cyc_entry_wide(entry) : &unused;
  assert(count != 0 && (uint64_t)offset + count <= wide->capacity);
  uint8_t *value = cyc_entry_value(entry);
  const uint32_t end = offset + count, old = entry->value_length;
  uint32_t from = offset < old ? offset : old; /* the first byte that changes */
  const uint32_t length = end > old ? end : old;
  /* Chunks that change, or did not exist: a last chunk that becomes longer changes as well. */
  const uint32_t to = length > old ? length : end;
  wide->sum -= chunk_sum(value, old, from, to);
  if (offset > old) cyc_zeros_fill(value + old, offset - old);
  if (offset / CHUNK > old / CHUNK + 1) {
    const uint32_t gap = (old / CHUNK + 1) * CHUNK;
    from = offset / CHUNK * CHUNK;
    wide->sum += chunk_sum(value, length, old, gap) + zero_chunk_sum(gap, from);
  }
  memcpy(value + offset, bytes, count);
  entry->value_length = length;
  wide->sum += chunk_sum(value, length, from, to);
}

void cyc_entry_truncate(cyc_entry *entry, uint32_t length) {
  const uint32_t old = entry->value_length;
  assert(length <= old);
  entry->value_length = length;
  if (length == old || !entry->is_wide) return;
  cyc_wide *wide = cyc_entry_wide(entry);
  wide->sum -= chunk_sum(cyc_entry_value(entry), old, length, old);
  wide->sum += chunk_sum(cyc_entry_value(entry), length, length, old);
}

static uint64_t value_sum(const cyc_entry *entry) {
  const uint32_t length = entry->value_length;
  if (!(entry->kind & CYC_KIND_TREES)) {
    return entry->is_wide ? cyc_entry_wide(entry)->sum
                          : chunk_sum(cyc_entry_value_const(entry), length, 0, length);
  }
  const cyc_tree *trees = cyc_entry_trees_const(entry);
  const cyc_tree first = entry->is_compact ? cyc_compact_summary(entry) : trees[0];
  const uint64_t words[2] = {first.digest, first.count};
  const uint64_t sum = XXH3_64bits(words, sizeof words);
  if (!cyc_entry_is_timed(entry)) return sum;
  const uint64_t deadlines = trees[1].digest;
  return XXH3_64bits_withSeed(&deadlines, sizeof deadlines, sum);
}

uint64_t cyc_entry_digest(const cyc_entry *entry, uint64_t deadline) {
  const uint64_t shape = (uint64_t)entry->kind << 32 | cyc_entry_length(entry);
  const uint64_t words[4] = {entry->hash, value_sum(entry), shape, deadline};
  return XXH3_64bits(words, sizeof words);
}
