// The aggregation table: combines as pairs arrive.
//
//   index    | tags 4 x 8 | entries 4 x 8 |   buckets of one cache line; tag 0 = free
//   entries  | key 16 | tag 4 | length 4 | value 8 x words |   dense, in order of first arrival
//   keys     bytes of keys longer than 16, back to back
//
// A key of up to 16 bytes lies in its entry, zero padded; of a longer one the entry holds the first
// 8 bytes and, in the other 8, where the whole key is in `keys`.
//
// Invariants: entry e is named by exactly one slot, whose tag equals the entry's; buckets between a
// key's home and its bucket are full; slots of a bucket are taken in order. Entry 0 is a dummy that
// equals no key, so that a free slot is looked through like any other.
//
// Why dense entries behind a small index, and not one array of entries: frequent keys of real text
// appear early, so they lie together in the first pages and stay in L1/L2; growing rebuilds 8-byte
// slots from the stored tags and moves no entry; and the order of entries, hence of everything that
// is written, depends on the input alone, never on a capacity left over from an earlier task.
//
// A batch runs in three passes - load, hash and prefetch buckets, find candidates and prefetch
// entries, verify or add in order - so that the misses of 64 keys overlap. In a small table
// nothing is far away, and each key goes through the three alone, which takes fewer instructions.
// A bucket's eight tags are compared at once.
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "hash.h"
#include "order.h"

#if defined(__SSE2__)
#include <emmintrin.h>
#elif defined(__ARM_NEON)
#include <arm_neon.h>
#endif

#define ENTRY_HEAD 24
#define SLOTS 8
#define FIRST_BUCKETS ((uint32_t)1 << 9)
#define FULLEST 5 // entries per bucket, on average, before the index grows
#define MOST_ENTRIES ((size_t)1 << 28)
#define NEAR_ENTRIES 2000 // so many, with their index, stay in the nearest caches
#define AHEAD 16 // places before their turn, lines of memory are asked for

typedef struct {
  uint32_t tags[SLOTS];
  uint32_t entries[SLOTS];
} bucket;

typedef struct {
  uint64_t low, high; // the key, zero padded; or its first 8 bytes and its place in `keys`
  uint32_t tag;
  uint32_t length;
  uint64_t value[];
} entry;

_Static_assert(sizeof(bucket) == 64, "a bucket is a cache line");
_Static_assert(sizeof(entry) == ENTRY_HEAD, "an entry of one word is half a cache line");

struct cyc_shuffle_table {
  cyc_shuffle_region index, entries, keys, refs;
  size_t count;     // entries, the dummy not counted
  size_t key_bytes; // used in `keys`
  uint32_t buckets;
  uint32_t shift; // 32 - log2(buckets)
  uint32_t stride;
  uint32_t value_words;
};

static inline entry *entry_at(const cyc_shuffle_table *table, size_t number) {
  return (entry *)(table->entries.bytes + number * table->stride);
}

static inline const uint8_t *entry_key(const cyc_shuffle_table *table, const entry *e) {
  return e->length <= INLINE_KEY ? (const uint8_t *)&e->low : table->keys.bytes + e->high;
}

// Bit i is set when tags[i] == tag.
static inline uint32_t equal_tags(const uint32_t *tags, uint32_t tag) {
#if defined(__SSE2__)
  const __m128i wanted = _mm_set1_epi32((int)tag);
  __m128i low = _mm_cmpeq_epi32(_mm_loadu_si128((const __m128i *)tags), wanted);
  __m128i high = _mm_cmpeq_epi32(_mm_loadu_si128((const __m128i *)(tags + 4)), wanted);
  __m128i both = _mm_packs_epi32(low, high);
  return (uint32_t)_mm_movemask_epi8(_mm_packs_epi16(both, _mm_setzero_si128()));
#elif defined(__ARM_NEON)
  const uint32x4_t wanted = vdupq_n_u32(tag);
  uint16x4_t low = vmovn_u32(vceqq_u32(vld1q_u32(tags), wanted));
  uint16x8_t both = vmovn_high_u32(low, vceqq_u32(vld1q_u32(tags + 4), wanted));
  return vaddvq_u16(vandq_u16(both, (uint16x8_t){1, 2, 4, 8, 16, 32, 64, 128}));
#else
  uint32_t mask = 0;
  for (int i = 0; i < SLOTS; i++) mask |= (uint32_t)(tags[i] == tag) << i;
  return mask;
#endif
}

// The size of an index for so many entries.
static uint32_t buckets_for(size_t entries) {
  uint32_t buckets = FIRST_BUCKETS;
  while (buckets * (size_t)FULLEST < entries) buckets *= 2;
  return buckets;
}

static int clear_index(cyc_shuffle_table *table, uint32_t buckets) {
  int error = cyc_shuffle_region_ensure(&table->index, (size_t)buckets * sizeof(bucket));
  if (error != 0) return error;
  memset(table->index.bytes, 0, (size_t)buckets * sizeof(bucket));
  table->buckets = buckets;
  table->shift = 32 - (uint32_t)__builtin_ctz(buckets);
  return 0;
}

cyc_shuffle_table *cyc_shuffle_table_create(uint32_t value_words, size_t limit) {
  assert(value_words >= 1 && value_words <= CYC_SHUFFLE_VALUE_WORDS);
  cyc_shuffle_table *table = calloc(1, sizeof *table);
  if (table == NULL) return NULL;
  table->value_words = value_words;
  table->stride = ENTRY_HEAD + 8 * value_words;
  int error = cyc_shuffle_region_open_small(&table->index, limit * 2);
  if (error == 0) error = cyc_shuffle_region_open_small(&table->entries, limit);
  if (error == 0) error = cyc_shuffle_region_open_small(&table->keys, limit);
  if (error == 0) error = cyc_shuffle_region_open_small(&table->refs, limit * 2);
  if (error == 0) error = cyc_shuffle_region_ensure(&table->entries, table->stride);
  if (error == 0) ((entry *)table->entries.bytes)->length = UINT32_MAX;
  if (error == 0) error = clear_index(table, FIRST_BUCKETS);
  if (error != 0) {
    cyc_shuffle_table_destroy(table);
    errno = -error;
    return NULL;
  }
  return table;
}

void cyc_shuffle_table_destroy(cyc_shuffle_table *table) {
  if (table == NULL) return;
  cyc_shuffle_region_close(&table->index);
  cyc_shuffle_region_close(&table->entries);
  cyc_shuffle_region_close(&table->keys);
  cyc_shuffle_region_close(&table->refs);
  free(table);
}

void cyc_shuffle_table_reset(cyc_shuffle_table *table) {
  // The next task will need about what this one did; growing costs more than clearing.
  int error = clear_index(table, buckets_for(table->count));
  table->count = 0;
  table->key_bytes = 0;
  assert(error == 0); // these buckets were ready before
  (void)error;
}

size_t cyc_shuffle_table_count(const cyc_shuffle_table *table) {
  return table->count;
}

size_t cyc_shuffle_table_bytes(const cyc_shuffle_table *table) {
  // Of the index, what these entries need and not what an earlier task has left: a map task writes
  // its output by this figure, and a repeated one must write the same.
  size_t index = buckets_for(table->count) * sizeof(bucket);
  return table->count * table->stride + table->key_bytes + index;
}

// Names a new entry in the first free slot from its home on. It must not be there yet.
static inline void link_entry(
  bucket *index, uint32_t mask, uint32_t at, uint32_t tag, size_t number) {
  uint32_t free = equal_tags(index[at].tags, 0);
  while (free == 0) free = equal_tags(index[at = (at + 1) & mask].tags, 0);
  int slot = __builtin_ctz(free);
  index[at].tags[slot] = tag;
  index[at].entries[slot] = (uint32_t)number;
}

static int grow_index(cyc_shuffle_table *table, uint32_t buckets) {
  int error = clear_index(table, buckets);
  if (error != 0) return error;
  bucket *index = (bucket *)table->index.bytes;
  for (size_t number = 1; number <= table->count; number++) {
    // Entries are read in order, but their buckets lie anywhere.
    if (number + AHEAD <= table->count) {
      __builtin_prefetch(&index[bucket_of(entry_at(table, number + AHEAD)->tag, table->shift)], 1);
    }
    uint32_t tag = entry_at(table, number)->tag;
    link_entry(index, buckets - 1, bucket_of(tag, table->shift), tag, number);
  }
  return 0;
}

// Room for a whole batch of new keys, so that nothing moves or fails while it is applied.
static int reserve_batch(cyc_shuffle_table *table, const uint32_t *lengths, uint32_t count) {
  size_t entries = table->count + count, long_keys = 0;
  for (uint32_t i = 0; i < count; i++) {
    if (lengths[i] > INLINE_KEY) long_keys += lengths[i];
  }
  if (entries > MOST_ENTRIES) return -ENOMEM;
  // The old index stays valid when a new one is refused: ensure comes before any change.
  size_t buckets = table->buckets;
  while (buckets * FULLEST < entries) buckets *= 2;
  int error = cyc_shuffle_region_ensure(&table->index, buckets * sizeof(bucket));
  if (error == 0) error = cyc_shuffle_region_ensure(&table->entries, (entries + 1) * table->stride);
  if (error == 0 && long_keys > 0) {
    size_t keys = table->key_bytes + long_keys + CYC_SHUFFLE_SLACK;
    error = cyc_shuffle_region_ensure(&table->keys, keys);
  }
  if (error == 0 && buckets > table->buckets) error = grow_index(table, (uint32_t)buckets);
  return error;
}

// Whether two keys of more than 16 bytes are equal. Their first and last 16 are all there is of
// most, and loading those costs less than a call.
static inline int same_long_key(const uint8_t *a, const uint8_t *b, uint32_t length) {
  if (length > 2 * INLINE_KEY) return memcmp(a, b, length) == 0;
  uint64_t x[4], y[4];
  memcpy(x, a, 16);
  memcpy(y, b, 16);
  memcpy(x + 2, a + length - 16, 16);
  memcpy(y + 2, b + length - 16, 16);
  return ((x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3])) == 0;
}

static inline int same_key(
  const uint8_t *long_keys, const entry *e, const uint8_t *key, uint32_t length, uint64_t low,
  uint64_t high) {
  if (e->length != length || e->low != low) return 0;
  if (length <= INLINE_KEY) return e->high == high;
  return same_long_key(long_keys + e->high, key, length);
}

static entry *add(
  cyc_shuffle_table *table, uint32_t tag, const uint8_t *key, uint32_t length, uint64_t low,
  uint64_t high) {
  entry *e = entry_at(table, ++table->count);
  e->low = low;
  e->high = high;
  e->tag = tag;
  e->length = length;
  memset(e->value, 0, table->value_words * 8);
  if (length > INLINE_KEY) {
    e->high = table->key_bytes;
    memcpy(table->keys.bytes + table->key_bytes, key, length);
    table->key_bytes += length;
  }
  return e;
}

// The entry of a key from bucket `at` on, or NULL.
static inline entry *find(
  const cyc_shuffle_table *table, uint32_t at, uint32_t tag, const uint8_t *key, uint32_t length,
  uint64_t low, uint64_t high) {
  const bucket *index = (const bucket *)table->index.bytes;
  for (;; at = (at + 1) & (table->buckets - 1)) {
    for (uint32_t hits = equal_tags(index[at].tags, tag); hits != 0; hits &= hits - 1) {
      entry *e = entry_at(table, index[at].entries[__builtin_ctz(hits)]);
      if (same_key(table->keys.bytes, e, key, length, low, high)) return e;
    }
    if (index[at].tags[SLOTS - 1] == 0) return NULL;
  }
}

// The entry of a key that is not in its home bucket when its batch begins: further on, or added
// since, or new.
static __attribute__((noinline)) entry *find_or_add(
  cyc_shuffle_table *table, uint32_t home, uint32_t tag, const uint8_t *key, uint32_t length,
  uint64_t *fresh, uint32_t place) {
  uint64_t low, high;
  load_key(key, length, &low, &high);
  entry *e = find(table, home, tag, key, length, low, high);
  if (e != NULL) return e;
  e = add(table, tag, key, length, low, high);
  link_entry((bucket *)table->index.bytes, table->buckets - 1, home, tag, table->count);
  *fresh |= 1ULL << place;
  return e;
}

// The keys of a batch, each with the entry that its tag names in its home bucket, or the dummy.
typedef struct {
  uint64_t lows[CYC_SHUFFLE_BATCH], highs[CYC_SHUFFLE_BATCH];
  uint32_t tags[CYC_SHUFFLE_BATCH], homes[CYC_SHUFFLE_BATCH];
  entry *candidates[CYC_SHUFFLE_BATCH];
} probes;

static inline __attribute__((always_inline)) void probe(
  const cyc_shuffle_table *table, const uint8_t *const *keys, const uint32_t *lengths,
  uint32_t count, probes *p) {
  bucket *const index = (bucket *)table->index.bytes;
  uint8_t *const entries = table->entries.bytes;
  const uint32_t shift = table->shift, stride = table->stride;
  for (uint32_t i = 0; i < count; i++) {
    load_key(keys[i], lengths[i], &p->lows[i], &p->highs[i]);
    p->tags[i] = tag_of(keys[i], lengths[i], p->lows[i], p->highs[i]);
    p->homes[i] = bucket_of(p->tags[i], shift);
    if (count > 1) __builtin_prefetch(&index[p->homes[i]], 1);
  }
  for (uint32_t i = 0; i < count; i++) {
    uint32_t hits = equal_tags(index[p->homes[i]].tags, p->tags[i]);
    uint32_t number = index[p->homes[i]].entries[__builtin_ctz(hits | 1 << (SLOTS - 1))];
    p->candidates[i] = (entry *)(entries + (hits != 0 ? number : 0) * (size_t)stride);
    if (count > 1) __builtin_prefetch(p->candidates[i], 1);
  }
}

// Locates some keys of a batch, from one on, for which there is room.
static inline __attribute__((always_inline)) void locate_some(
  cyc_shuffle_table *table, const uint8_t *const *keys, const uint32_t *lengths, uint32_t from,
  uint32_t count, uint64_t **values, uint64_t *fresh) {
  // What the loop stores might be the table, for all the compiler knows.
  const uint8_t *const long_keys = table->keys.bytes;
  probes p;
  probe(table, keys + from, lengths + from, count, &p);
  for (uint32_t i = 0; i < count; i++) {
    const uint8_t *key = keys[from + i];
    uint32_t length = lengths[from + i];
    entry *e = p.candidates[i];
    if (!same_key(long_keys, e, key, length, p.lows[i], p.highs[i])) {
      e = find_or_add(table, p.homes[i], p.tags[i], key, length, fresh, from + i);
    }
    values[from + i] = e->value;
  }
}

int cyc_shuffle_table_locate(
  cyc_shuffle_table *table, const uint8_t *const *keys, const uint32_t *lengths, uint32_t count,
  uint64_t **values, uint64_t *fresh) {
  assert(count <= CYC_SHUFFLE_BATCH);
  int error = reserve_batch(table, lengths, count);
  if (error != 0) return error;
  uint64_t added = 0;
  if (table->count <= NEAR_ENTRIES) {
    for (uint32_t i = 0; i < count; i++) {
      locate_some(table, keys, lengths, i, 1, values, &added);
    }
  } else {
    locate_some(table, keys, lengths, 0, count, values, &added);
  }
  *fresh = added;
  return 0;
}

void cyc_shuffle_table_find(
  const cyc_shuffle_table *table, const uint8_t *const *keys, const uint32_t *lengths,
  uint32_t count, uint64_t **values, uint64_t *absent) {
  assert(count <= CYC_SHUFFLE_BATCH);
  probes p;
  probe(table, keys, lengths, count, &p);
  for (uint32_t i = 0; i < count; i++) {
    entry *e = p.candidates[i];
    if (!same_key(table->keys.bytes, e, keys[i], lengths[i], p.lows[i], p.highs[i])) {
      e = find(table, p.homes[i], p.tags[i], keys[i], lengths[i], p.lows[i], p.highs[i]);
    }
    values[i] = e != NULL ? e->value : absent;
  }
}

cyc_shuffle_record cyc_shuffle_table_entry(const cyc_shuffle_table *table, size_t index) {
  const entry *e = entry_at(table, index + 1);
  return (cyc_shuffle_record){
    entry_key(table, e), (const uint8_t *)e->value, e->length, 8 * table->value_words};
}

static cyc_shuffle_key key_at(const void *owner, uint64_t where) {
  const cyc_shuffle_table *table = owner;
  const entry *e = entry_at(table, where & PLACE_MASK);
  return (cyc_shuffle_key){entry_key(table, e), e->length};
}

// First the entry; when that is there, what it has of a long key.
static void fetch(const void *owner, uint64_t where, int again) {
  const cyc_shuffle_table *table = owner;
  const entry *e = entry_at(table, where & PLACE_MASK);
  if (!again) __builtin_prefetch(e);
  else if (e->length > INLINE_KEY) __builtin_prefetch(table->keys.bytes + e->high);
}

static inline size_t encoded_size(const cyc_shuffle_table *table, const entry *e) {
  return varint_size(e->length) + e->length + 8 * (size_t)table->value_words;
}

int cyc_shuffle_table_arrange(
  cyc_shuffle_table *table, const cyc_shuffle_partitioner *how, int sorted, uint64_t *counts,
  uint64_t *bytes) {
  uint32_t partitions = how->partitions;
  assert(partitions >= 1 && partitions <= CYC_SHUFFLE_PARTITIONS);
  // What is asked once per entry is kept where the refs that are not dealt out yet will lie.
  size_t refs_bytes = table->count * sizeof(cyc_shuffle_ref);
  size_t more_bytes = sorted ? refs_bytes : table->count * sizeof(uint16_t);
  int error = cyc_shuffle_region_ensure(&table->refs, refs_bytes + more_bytes);
  uint64_t *places = error != 0 ? NULL : malloc(partitions * sizeof *places);
  if (places == NULL) return error != 0 ? error : -ENOMEM;
  memset(counts, 0, partitions * sizeof *counts);
  memset(bytes, 0, partitions * sizeof *bytes);
  cyc_shuffle_ref *refs = (cyc_shuffle_ref *)table->refs.bytes;
  uint16_t *chosen = (uint16_t *)(refs + table->count);
  for (size_t number = 1; number <= table->count; number++) {
    const entry *e = entry_at(table, number);
    uint32_t partition = how->choose == NULL && how->boundaries == NULL
      ? partition_of(e->tag, partitions)
      : cyc_shuffle_partition(how, entry_key(table, e), e->length);
    chosen[number - 1] = (uint16_t)partition;
    counts[partition]++;
    bytes[partition] += encoded_size(table, e);
  }
  starts_from_counts(counts, places, partitions);
  for (size_t number = 1; number <= table->count; number++) {
    const entry *e = entry_at(table, number);
    uint32_t partition = chosen[number - 1];
    refs[places[partition]++] = (cyc_shuffle_ref){
      sorted ? key_prefix(entry_key(table, e), e->length) : 0,
      (uint64_t)partition << PLACE_BITS | number};
  }
  if (sorted) {
    cyc_shuffle_keys keys = {table, key_at, fetch};
    sort_partitions(refs, refs + table->count, places, partitions, &keys);
  }
  free(places);
  return 0;
}

static inline const entry *arranged(const cyc_shuffle_table *table, uint64_t at) {
  const cyc_shuffle_ref *refs = (const cyc_shuffle_ref *)table->refs.bytes;
  return entry_at(table, refs[at].where & PLACE_MASK);
}

// Asks for what entry number `at` and those after it will be read from.
static inline void fetch_arranged(const cyc_shuffle_table *table, uint64_t at) {
  const cyc_shuffle_ref *refs = (const cyc_shuffle_ref *)table->refs.bytes;
  if (at + 2 * AHEAD < table->count) fetch(table, refs[at + 2 * AHEAD].where, 0);
  if (at + AHEAD < table->count) fetch(table, refs[at + AHEAD].where, 1);
}

size_t cyc_shuffle_table_size(const cyc_shuffle_table *table, uint64_t at) {
  return encoded_size(table, arranged(table, at));
}

uint64_t cyc_shuffle_table_write(
  const cyc_shuffle_table *table, uint64_t from, uint64_t to, uint8_t *out, size_t capacity,
  size_t *used) {
  assert(to <= table->count);
  uint8_t *at = out;
  uint64_t next = from;
  for (; next < to; next++) {
    fetch_arranged(table, next);
    const entry *e = arranged(table, next);
    if (encoded_size(table, e) > capacity - (size_t)(at - out)) break;
    at = varint_write(at, e->length);
    const uint8_t *key = entry_key(table, e);
    // Most keys are short: a copy of fixed size is no call. Behind the key are the rest of its
    // entry or the slack of `keys`, and what is written too much is written over.
    if (e->length <= 32 && capacity - (size_t)(at - out) >= 32) memcpy(at, key, 32);
    else memcpy(at, key, e->length);
    memcpy(at + e->length, e->value, 8 * table->value_words);
    at += e->length + 8 * table->value_words;
  }
  *used = (size_t)(at - out);
  return next - from;
}

uint32_t cyc_shuffle_table_read(
  const cyc_shuffle_table *table, uint64_t from, cyc_shuffle_record *records, uint32_t limit) {
  uint32_t count = 0;
  for (; count < limit && from + count < table->count; count++) {
    fetch_arranged(table, from + count);
    const entry *e = arranged(table, from + count);
    records[count] = (cyc_shuffle_record){
      entry_key(table, e), (const uint8_t *)e->value, e->length, 8 * table->value_words};
  }
  return count;
}
