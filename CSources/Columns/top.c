// The first rows of each group. A group's heap has its worst row on top, so most rows are turned
// away by one comparison, before their values are packed.
#include "lookup.h"

typedef struct {
  uint64_t arrival; // of equal rows, the first wins
  uint32_t order_length, value_length, capacity;
  uint8_t bytes[];
} kept_row;

typedef struct {
  uint64_t prefix;
  kept_row *row;
} item;

typedef struct __attribute__((may_alias)) {
  item *items;
  uint64_t count;
  uint64_t worst; // the prefix of items[0], where it costs no further cache miss
} heap;

struct cyc_top {
  lookup groups;
  cyc_arena *arena;
  uint64_t limit, arrivals;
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
  free(top);
}

size_t cyc_top_bytes(const cyc_top *top) {
  return cyc_shuffle_table_bytes(top->groups.table) + cyc_arena_bytes(top->arena);
}

INLINE bool is_worse(item a, item b) {
  if (a.prefix != b.prefix) return a.prefix > b.prefix;
  int order = compare_bytes(a.row->bytes, a.row->order_length, b.row->bytes, b.row->order_length);
  return order != 0 ? order > 0 : a.row->arrival > b.row->arrival;
}

INLINE bool admits(const cyc_top *top, const heap *h, cyc_shuffle_key order) {
  if (h->count < top->limit) return true;
  uint64_t prefix = key_prefix(order.bytes, order.length);
  if (prefix != h->worst || order.length <= 8) return prefix < h->worst;
  const kept_row *worst = h->items[0].row;
  return compare_bytes(order.bytes, order.length, worst->bytes, worst->order_length) < 0;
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
  size_t at = h->count++;
  // The capacity is 2, 4, 8 and so on.
  if (at != 1 && (at & (at - 1)) == 0) {
    item *larger = cyc_arena_take(top->arena, (at > 0 ? 2 * at : 2) * sizeof(item));
    h->items = at > 0 ? memcpy(larger, h->items, at * sizeof(item)) : larger;
  }
  for (; at > 0 && is_worse(next, h->items[(at - 1) / 2]); at = (at - 1) / 2) {
    h->items[at] = h->items[(at - 1) / 2];
  }
  h->items[at] = next;
}

static void keep(cyc_top *top, heap *h, cyc_shuffle_key order, cyc_shuffle_key value) {
  const bool is_full = h->count == top->limit;
  const uint32_t length = order.length + value.length;
  kept_row *row = is_full ? h->items[0].row : NULL;
  if (row == NULL || row->capacity < length) {
    uint32_t size = ((uint32_t)offsetof(kept_row, bytes) + length + 15) & ~15u;
    row = cyc_arena_take(top->arena, size);
    row->capacity = size - (uint32_t)offsetof(kept_row, bytes);
  }
  row->arrival = top->arrivals++;
  row->order_length = order.length;
  row->value_length = value.length;
  memcpy(mempcpy(row->bytes, order.bytes, order.length), value.bytes, value.length);
  item next = {key_prefix(order.bytes, order.length), row};
  if (is_full) replace_top(h->items, h->count, next);
  else push(top, h, next);
  h->worst = h->items[0].prefix;
}

void cyc_top_add(cyc_top *top, cyc_batch *batch, cyc_fields key, uint32_t group_fields,
  cyc_fields value, cyc_pairs *pairs) {
  const uint32_t total = batch->selected_count;
  const cyc_fields group = {key.all, group_fields};
  const cyc_fields order = {key.all + group_fields, key.count - group_fields};
  uint64_t **heaps = cyc_lookup(&top->groups, batch, group, batch->selected, total);
  pairs->is_full |= heaps == NULL;
  if (heaps == NULL) return;
  const packed orders = cyc_pack(batch, order, batch->selected, total);
  uint32_t *places = PER_ROW(batch, uint32_t), *rows = PER_ROW(batch, uint32_t), count = 0;
  for (uint32_t i = 0; i < total; i++) {
    if (i + 16 < total) __builtin_prefetch(heaps[i + 16] + 2);
    if (!admits(top, (heap *)heaps[i], packed_at(orders, i))) continue;
    __builtin_prefetch(((heap *)heaps[i])->items);
    places[count] = i;
    rows[count++] = batch->selected[i];
  }
  const packed values = cyc_pack(batch, value, rows, count);
  for (uint32_t i = 0; i < count; i++) {
    const heap *ahead = (heap *)heaps[places[i + 8 < count ? i + 8 : i]];
    if (ahead->count > 0) __builtin_prefetch(ahead->items[0].row, 1);
    heap *h = (heap *)heaps[places[i]];
    cyc_shuffle_key rank = packed_at(orders, places[i]);
    if (admits(top, h, rank)) keep(top, h, rank, packed_at(values, i));
  }
}

// Equal rows must reach the shuffle in their order of arrival.
static void sort_heap(heap *h) {
  for (size_t count = h->count; count > 1; count--) {
    item worst = h->items[0];
    replace_top(h->items, count - 1, h->items[count - 1]);
    h->items[count - 1] = worst;
  }
}

bool cyc_top_emit(cyc_top *top, cyc_pairs *pairs) {
  const size_t limit = cyc_shuffle_log_bytes(pairs->log) + EMIT_BYTES;
  for (; top->emitted_groups < cyc_shuffle_table_count(top->groups.table); top->emitted_groups++) {
    cyc_shuffle_record group = cyc_shuffle_table_entry(top->groups.table, top->emitted_groups);
    heap *h = (heap *)group.value;
    if (top->emitted_rows == 0) sort_heap(h);
    while (top->emitted_rows < h->count) {
      const kept_row *row = h->items[top->emitted_rows++].row;
      top->key.length = 0;
      append(&top->key, (cyc_shuffle_key){group.key, group.key_length});
      append(&top->key, (cyc_shuffle_key){row->bytes, row->order_length});
      emit(pairs, contents(top->key),
        (cyc_shuffle_key){row->bytes + row->order_length, row->value_length});
      if (cyc_shuffle_log_bytes(pairs->log) > limit) return true;
    }
    top->emitted_rows = 0;
  }
  cyc_lookup_reset(&top->groups);
  cyc_arena_reset(top->arena);
  top->emitted_groups = 0;
  return false;
}
