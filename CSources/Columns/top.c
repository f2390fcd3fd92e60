// The first rows of each group. A group's heap has its worst row on top, so most rows are turned
// away by one comparison, before their values are packed.
#include "lookup.h"

typedef struct {
  uint32_t arrival; // of equal rows, the first wins
  uint32_t order_length, value_length;
  uint8_t bytes[]; // the order after its prefix, and the value
} kept_row;

typedef struct {
  uint64_t prefix;
  kept_row *row;
} item;

typedef struct __attribute__((may_alias)) {
  uint64_t count;
  // Both begin with the prefix of the worst row, which then costs no further cache miss.
  union {
    item few[2];
    struct {
      uint64_t worst;
      item *many;
    };
  };
} heap;

typedef struct {
  uint32_t arrival, split;
} split_start;

struct cyc_top {
  lookup groups;
  cyc_arena *arena;
  uint64_t limit;
  uint32_t arrivals;
  cyc_bytes splits; // of split_start, in ascending order
  cyc_bytes key;
  size_t emitted_groups, emitted_rows;
};

cyc_top *cyc_top_create(uint64_t limit) {
  cyc_top *top = cyc_required(calloc(1, sizeof *top));
  top->limit = limit;
  top->arena = cyc_arena_create();
  if (cyc_lookup_open(&top->groups, sizeof(heap) / 8)) return top;
  cyc_top_destroy(top);
  return NULL;
}

void cyc_top_destroy(cyc_top *top) {
  cyc_lookup_close(&top->groups);
  cyc_arena_destroy(top->arena);
  cyc_bytes_free(&top->key);
  cyc_bytes_free(&top->splits);
  free(top);
}

size_t cyc_top_bytes(const cyc_top *top) {
  // It must be emptied before the count of arrivals wraps.
  if (top->arrivals > INT32_MAX) return SIZE_MAX / 2;
  return cyc_shuffle_table_bytes(top->groups.table) + cyc_arena_bytes(top->arena);
}

INLINE item *items_of(heap *h) { return h->count <= 2 ? h->few : h->many; }
INLINE uint32_t tail(uint32_t order_length) { return order_length > 8 ? order_length - 8 : 0; }

INLINE uint32_t row_size(uint32_t order_length, uint32_t value_length) {
  return ((uint32_t)sizeof(kept_row) + tail(order_length) + value_length + 15) & ~15u;
}

INLINE int compare_tail(const uint8_t *bytes, uint32_t order_length, const kept_row *row) {
  return compare_bytes(bytes, tail(order_length), row->bytes, tail(row->order_length));
}

INLINE bool is_worse(item a, item b) {
  if (a.prefix != b.prefix) return a.prefix > b.prefix;
  int order = compare_tail(a.row->bytes, a.row->order_length, b.row);
  return order != 0 ? order > 0 : a.row->arrival > b.row->arrival;
}

INLINE bool admits(const cyc_top *top, heap *h, cyc_shuffle_key order) {
  if (h->count < top->limit) return true;
  uint64_t prefix = key_prefix(order.bytes, order.length);
  if (prefix != h->worst || order.length <= 8) return prefix < h->worst;
  return compare_tail(order.bytes + 8, order.length, items_of(h)[0].row) < 0;
}

static void replace_top(item *items, size_t count, item next) {
  size_t at = 0;
  for (size_t child = 1; child < count; at = child, child = 2 * at + 1) {
    child += child + 1 < count && is_worse(items[child + 1], items[child]);
    if (!is_worse(items[child], next)) break;
    items[at] = items[child];
  }
  items[at] = next;
}

static void push(cyc_top *top, heap *h, item next) {
  item *items = items_of(h);
  size_t at = h->count++;
  // The capacity is 2, 4, 8 and so on.
  if (at >= 2 && (at & (at - 1)) == 0) {
    items = memcpy(cyc_arena_take(top->arena, 2 * at * sizeof(item)), items, at * sizeof(item));
    h->many = items;
  }
  for (; at > 0 && is_worse(next, items[(at - 1) / 2]); at = (at - 1) / 2) {
    items[at] = items[(at - 1) / 2];
  }
  items[at] = next;
}

static void keep(cyc_top *top, heap *h, cyc_shuffle_key order, cyc_shuffle_key value) {
  const bool is_full = h->count == top->limit;
  const uint32_t size = row_size(order.length, value.length);
  kept_row *row = is_full ? items_of(h)[0].row : NULL;
  if (row == NULL || row_size(row->order_length, row->value_length) < size) {
    row = cyc_arena_take(top->arena, size);
  }
  *row = (kept_row){top->arrivals++, order.length, value.length};
  memcpy(mempcpy(row->bytes, order.bytes + 8, tail(order.length)), value.bytes, value.length);
  item next = {key_prefix(order.bytes, order.length), row};
  if (is_full) replace_top(items_of(h), h->count, next);
  else push(top, h, next);
  h->worst = items_of(h)[0].prefix;
}

static uint32_t split_of(const cyc_top *top, uint32_t arrival) {
  const split_start *last = (const split_start *)top->splits.bytes;
  for (size_t count = top->splits.length / sizeof *last; count > 1; count -= count / 2) {
    if (last[count / 2].arrival <= arrival) last += count / 2;
  }
  return last->split;
}

void cyc_top_add(cyc_top *top, cyc_batch *batch, cyc_fields key, uint32_t group_fields,
  cyc_fields value, uint32_t split, cyc_pairs *pairs) {
  if (top->splits.length == 0 || split_of(top, top->arrivals) != split) {
    cyc_bytes_append(&top->splits, &(split_start){top->arrivals, split}, sizeof(split_start));
  }
  const uint32_t total = batch->selected_count;
  const cyc_fields group = {key.all, group_fields};
  const cyc_fields order = {key.all + group_fields, key.count - group_fields};
  uint64_t **heaps = cyc_lookup(&top->groups, batch, group, batch->selected, total);
  pairs->is_full |= heaps == NULL;
  if (heaps == NULL) return;
  const packed orders = cyc_pack(batch, order, batch->selected, total);
  uint32_t *places = PER_ROW(batch, uint32_t), *rows = PER_ROW(batch, uint32_t), count = 0;
  for (uint32_t i = 0; i < total; i++) {
    if (i + 16 < total) __builtin_prefetch(heaps[i + 16] + 1);
    if (!admits(top, (heap *)heaps[i], packed_at(orders, i))) continue;
    __builtin_prefetch(items_of((heap *)heaps[i]));
    places[count] = i;
    rows[count++] = batch->selected[i];
  }
  const packed values = cyc_pack(batch, value, rows, count);
  for (uint32_t i = 0; i < count; i++) {
    heap *ahead = (heap *)heaps[places[i + 8 < count ? i + 8 : i]];
    if (ahead->count > 0) __builtin_prefetch(items_of(ahead)[0].row, 1);
    heap *h = (heap *)heaps[places[i]];
    cyc_shuffle_key rank = packed_at(orders, places[i]);
    if (admits(top, h, rank)) keep(top, h, rank, packed_at(values, i));
  }
}

// Equal rows must reach the shuffle in their order of arrival.
static void sort_heap(heap *h) {
  item *items = items_of(h);
  for (size_t count = h->count; count > 1; count--) {
    item worst = items[0];
    replace_top(items, count - 1, items[count - 1]);
    items[count - 1] = worst;
  }
}

static void emit_row(cyc_top *top, cyc_shuffle_record group, item one, cyc_pairs *pairs) {
  const uint32_t length = one.row->order_length;
  uint8_t *key = reserve(&top->key, group.key_length + length);
  uint8_t *order = copy(key, group.key, group.key_length);
  copy(put_big_endian(order, one.prefix, 8), one.row->bytes, tail(length));
  uint8_t *end = put_exact(order + length, split_of(top, one.row->arrival));
  emit(pairs, (cyc_shuffle_key){key, (uint32_t)(end - key)},
    (cyc_shuffle_key){one.row->bytes + tail(length), one.row->value_length});
}

bool cyc_top_emit(cyc_top *top, cyc_pairs *pairs) {
  const size_t limit = cyc_shuffle_log_bytes(pairs->log) + EMIT_BYTES;
  for (; top->emitted_groups < cyc_shuffle_table_count(top->groups.table); top->emitted_groups++) {
    cyc_shuffle_record group = cyc_shuffle_table_entry(top->groups.table, top->emitted_groups);
    heap *h = (heap *)group.value;
    if (top->emitted_rows == 0) sort_heap(h);
    while (top->emitted_rows < h->count) {
      emit_row(top, group, items_of(h)[top->emitted_rows++], pairs);
      if (cyc_shuffle_log_bytes(pairs->log) > limit) return true;
    }
    top->emitted_rows = 0;
  }
  cyc_lookup_reset(&top->groups);
  cyc_arena_reset(top->arena);
  top->emitted_groups = top->splits.length = top->arrivals = 0;
  return false;
}
