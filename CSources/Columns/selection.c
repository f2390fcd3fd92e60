#include "selection.h"

#define CHUNK_VALUES 1024

typedef struct {
  uint64_t prefix;
  uint32_t offset, length;
} item;

void cyc_selection_free(selection *s) {
  cyc_bytes_free(&s->keys);
  cyc_bytes_free(&s->items);
  for (int i = 0; i < 2; i++) cyc_bytes_free(&s->found[i]);
}

INLINE cyc_shuffle_key key_of(const selection *s, item one) {
  return (cyc_shuffle_key){s->keys.bytes + one.offset, one.length};
}

INLINE bool is_less(const uint8_t *keys, item a, item b) {
  if (LIKELY((a.prefix != b.prefix) | (a.length <= 8))) return a.prefix < b.prefix;
  return compare_bytes(keys + a.offset, a.length, keys + b.offset, b.length) < 0;
}

static size_t list_items(selection *s) {
  cyc_bytes items = {s->items.bytes, 0, s->items.capacity};
  const uint8_t *start = s->keys.bytes, *end = start + s->keys.length;
  for (const uint8_t *at = start; at < end; items.length += sizeof(item)) {
    uint32_t length = (uint32_t)get_varint(&at);
    item next = {key_prefix(at, length), (uint32_t)(at - start), length};
    *(item *)reserve(&items, sizeof next) = next;
    at += length;
  }
  s->items = items;
  return items.length / sizeof(item);
}

// Moves the items below the pivot, or up to it, to the front without a branch. Returns how many.
INLINE size_t partition(const uint8_t *keys, item *items, size_t count, item pivot, bool or_equal) {
  size_t front = 0;
  for (size_t i = 0; i < count; i++) {
    item next = items[i];
    items[i] = items[front];
    items[front] = next;
    front += or_equal ? !is_less(keys, pivot, next) : is_less(keys, next, pivot);
  }
  return front;
}

// Cuts items in two, of which the first are not greater. Returns 0 if all are equal.
static size_t split(const uint8_t *keys, item *items, size_t count) {
  // The median of three, from places that no usual order of input makes bad.
  uint64_t noise = (count + items[0].prefix) * 0x9E3779B97F4A7C15;
  item a = items[(noise >> 32) * count >> 32], b = items[count / 2], c = items[count - 1];
  bool rises = is_less(keys, a, b);
  item pivot = rises == is_less(keys, b, c) ? b : rises == is_less(keys, a, c) ? c : a;
  size_t cut = partition(keys, items, count, pivot, false);
  return cut > 0 ? cut : partition(keys, items, count, pivot, true) % count;
}

static item least_of(const uint8_t *keys, const item *items, size_t count) {
  item least = items[0];
  for (size_t i = 1; i < count; i++) {
    if (is_less(keys, items[i], least)) least = items[i];
  }
  return least;
}

static void write_chunk(const selection *s, const item *items, size_t count, cyc_bytes *chunk) {
  chunk->length = 0;
  for (size_t i = 0; i < count; i++) {
    cyc_shuffle_key key = key_of(s, items[i]);
    commit(chunk, copy(put_varint(reserve(chunk, key.length), key.length), key.bytes, key.length));
  }
}

static void emit_chunk(
  selection *s, const item *items, size_t count, cyc_bytes *key, cyc_pairs *pairs) {
  const size_t length = key->length;
  const bool is_all = count * sizeof(item) == s->items.length;
  if (!is_all) write_chunk(s, items, count, &s->found[0]);
  append(key, key_of(s, least_of(s->keys.bytes, items, count)));
  emit(pairs, contents(*key), contents(is_all ? s->keys : s->found[0]));
  key->length = length;
}

static void emit_chunks(selection *s, item *items, size_t count, cyc_bytes *key, cyc_pairs *pairs) {
  // Recursion takes the smaller part, which bounds its depth.
  for (size_t cut; count > CHUNK_VALUES && (cut = split(s->keys.bytes, items, count)) > 0;) {
    bool is_front = cut < count - cut;
    emit_chunks(s, is_front ? items : items + cut, is_front ? cut : count - cut, key, pairs);
    items += is_front ? cut : 0;
    count = is_front ? count - cut : cut;
  }
  for (size_t from = 0; from < count; from += CHUNK_VALUES) {
    size_t left = count - from;
    emit_chunk(s, items + from, left < CHUNK_VALUES ? left : CHUNK_VALUES, key, pairs);
  }
}

void cyc_selection_emit(selection *s, cyc_bytes *key, cyc_pairs *pairs) {
  size_t count = list_items(s);
  emit_chunks(s, (item *)s->items.bytes, count, key, pairs);
  s->keys.length = 0;
}

// Passes items that have their final ranks.
static void pass(selection *s, item *items, size_t count, uint64_t rank) {
  const uint64_t wanted = rank - s->passed, next = wanted + 1;
  s->passed += count;
  if (wanted < count) {
    size_t from = 0, to = count, cut;
    while (to - from > 1 && (cut = split(s->keys.bytes, items + from, to - from)) > 0) {
      if (wanted < from + cut) to = from + cut;
      else from += cut;
    }
    s->found[0].length = 0;
    append(&s->found[0], key_of(s, items[wanted]));
  }
  if (next < count) {
    s->found[1].length = 0;
    append(&s->found[1], key_of(s, least_of(s->keys.bytes, items + next, count - next)));
  }
}

void cyc_selection_add(selection *s, uint64_t rank, cyc_shuffle_key least, cyc_shuffle_key chunk) {
  if (s->passed > rank + 1) return;
  append(&s->keys, chunk);
  if (s->keys.length < (256 << 10) + 2 * s->kept) return;
  size_t count = list_items(s);
  item *items = (item *)s->items.bytes;
  item bound = {key_prefix(least.bytes, least.length), (uint32_t)s->keys.length, least.length};
  append(&s->keys, least);
  size_t final = partition(s->keys.bytes, items, count, bound, true);
  pass(s, items, final, rank);
  cyc_bytes rest = {0};
  reserve(&rest, s->keys.length);
  write_chunk(s, items + final, count - final, &rest);
  cyc_bytes_free(&s->keys);
  s->keys = rest;
  s->kept = rest.length;
}

void cyc_selection_finish(selection *s, uint64_t rank) {
  size_t count = list_items(s);
  pass(s, (item *)s->items.bytes, count, rank);
  s->keys.length = s->passed = s->kept = 0;
}
