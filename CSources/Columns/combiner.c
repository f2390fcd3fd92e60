// The map side of an aggregation. A group's entry has its number of rows, and then an accumulator
// for each measure.
#include "aggregate.h"
#include "lookup.h"

// The values of a percentile lie in a chain of segments. The header is at the end of each.
typedef struct segment {
  struct segment *previous;
  uint32_t size, used;
} segment;

typedef struct __attribute__((packed, aligned(8), may_alias)) {
  union __attribute__((packed)) {
    wide value;
    big_sum *sum; // with the scale SPILLED
    struct {
      uint8_t *at;
      segment *last;
    };
    struct {
      uint8_t *best; // the first or last key so far, or with SPILLED the text of an extreme
      uint32_t length, capacity;
    };
  };
  uint64_t tally; // the count, above the scale
} accumulator;

#define ONE_MORE (1 << 16)
// The scale of an accumulator that has outgrown 128 bits. No number has it.
#define SPILLED 0x8000

struct cyc_combiner {
  cyc_aggregation plan;
  lookup groups;
  lookup values; // the keys of distinct values, if a measure needs them
  cyc_arena *segments;
  uint64_t longest; // the most values of one group's percentile
  selection chunks;
  cyc_bytes key, value;
  pair_queue queue;
  size_t emitted; // entries of the groups, and then of the values
};

cyc_combiner *cyc_combiner_create(cyc_aggregation plan) {
  cyc_combiner *c = cyc_required(calloc(1, sizeof *c));
  c->plan = plan;
  c->segments = cyc_arena_create();
  bool is_open = cyc_lookup_open(&c->groups, 1 + 3 * plan.measure_count);
  for (uint32_t m = 0; m < plan.measure_count && is_open && !c->values.table; m++) {
    if (plan.measures[m].function == CYC_DISTINCT) is_open = cyc_lookup_open(&c->values, 1);
  }
  if (is_open) return c;
  cyc_combiner_destroy(c);
  return NULL;
}

void cyc_combiner_destroy(cyc_combiner *c) {
  cyc_lookup_close(&c->groups);
  cyc_lookup_close(&c->values);
  cyc_arena_destroy(c->segments);
  cyc_selection_free(&c->chunks);
  cyc_bytes_free(&c->key);
  cyc_bytes_free(&c->value);
  cyc_bytes_free(&c->queue.values);
  free(c);
}

size_t cyc_combiner_groups(const cyc_combiner *c) {
  return cyc_shuffle_table_count(c->groups.table);
}

size_t cyc_combiner_bytes(const cyc_combiner *c) {
  // Emitting a group's values takes two more copies of them, and a reference to each.
  return cyc_shuffle_table_bytes(c->groups.table) + cyc_arena_bytes(c->segments) + 40 * c->longest
    + (c->values.table ? cyc_shuffle_table_bytes(c->values.table) : 0);
}

INLINE accumulator *accumulator_of(uint64_t *entry, uint32_t measure) {
  return (accumulator *)(entry + 1) + measure;
}

INLINE bool is_spilled(const accumulator *a) { return (uint16_t)a->tally == SPILLED; }

// Not for a spilled sum.
INLINE number total_of(const accumulator *a) {
  return is_spilled(a) ? (number){(uintptr_t)a->best, BIG} : (number){a->value, (uint16_t)a->tally};
}

// An infinity goes to the reducer by itself.
static void emit_alone(
  cyc_combiner *c, cyc_batch *batch, uint32_t measure, uint32_t row, cyc_pairs *pairs) {
  number n = number_at(&c->plan.measures[measure].input.column, row);
  c->value.length = 0;
  uint8_t *out = put_varint(reserve(&c->value, c->plan.measure_count + text_bound(n)), 0);
  for (uint32_t m = 0; m < c->plan.measure_count; m++) {
    *out++ = m == measure;
    if (m == measure) out = put_number(out, n);
  }
  commit(&c->value, out);
  emit(pairs, packed_at(cyc_pack(batch, c->plan.key, &row, 1), 0), contents(c->value));
}

static void keep_text(cyc_combiner *c, accumulator *a, number n) {
  const uint32_t bytes = (uint32_t)text_bound(n);
  if (!is_spilled(a) || bytes > a->capacity) {
    a->best = cyc_arena_take(c->segments, a->capacity = 2 * bytes);
  }
  cyc_number_write(n, (char *)a->best);
}

APART bool fold_any(cyc_combiner *c, accumulator *a, cyc_function function, number n) {
  if (!is_finite_number(n)) return false;
  number total = n;
  if (function >= CYC_MIN) {
    if (a->tally != 0 && !is_better(function, n, total_of(a))) {
      a->tally += ONE_MORE;
      return true;
    }
    if (n.scale == BIG || is_spilled(a)) {
      keep_text(c, a, n);
      total.scale = SPILLED;
    }
  } else if (a->tally == 0 ? n.scale == BIG : !try_arithmetic('+', total_of(a), n, &total)) {
    if (!is_spilled(a)) a->sum = cyc_big_sum_add(NULL, total_of(a), c->segments);
    a->sum = cyc_big_sum_add(a->sum, n, c->segments);
    total.scale = SPILLED;
  }
  if (total.scale != SPILLED) a->value = total.value;
  a->tally = (a->tally / ONE_MORE + 1) * ONE_MORE + (uint64_t)total.scale;
  return true;
}

// The usual case: the accumulator has the number's scale or a larger one, and keeps it.
INLINE bool fold_usual(accumulator *a, cyc_function function, number n, bool has_scales) {
  const uint32_t places = (uint32_t)((uint16_t)a->tally - (uint16_t)n.scale);
  if (has_scales ? places > 18 || !is_narrow(n.value) : places != 0) return false;
  wide value = has_scales ? (wide)(int64_t)n.value * (int64_t)cyc_powers[places] : n.value;
  if (function == CYC_SUM) {
    if (__builtin_add_overflow(a->value, value, &value)) return false;
    a->value = value;
  } else if (a->tally == 0 || (function == CYC_MIN ? value < a->value : value > a->value)) {
    return false;
  }
  a->tally += ONE_MORE;
  return true;
}

INLINE void fold_as(cyc_combiner *c, cyc_batch *batch, uint32_t measure, uint64_t **entries,
  cyc_pairs *pairs, cyc_function function, bool has_scales) {
  const cyc_column column = c->plan.measures[measure].input.column;
  const uint32_t *rows = batch->selected;
  for (uint32_t i = 0, count = batch->selected_count; i < count; i++) {
    const uint32_t row = rows[i];
    if (!cyc_is_valid(&column, row)) continue;
    accumulator *a = accumulator_of(entries[i], measure);
    number n = {exact_at(&column, row), has_scales ? column.scales[row] : column.scale};
    if (LIKELY(fold_usual(a, function, n, has_scales))) continue;
    if (!fold_any(c, a, function, n)) emit_alone(c, batch, measure, row, pairs);
  }
}

// Sums a column of one scale without nulls, from row `from` up to one that needs `fold_any`.
APART size_t sum_uniform(const cyc_column *column, const uint32_t *rows, size_t from, size_t count,
  uint64_t *const *entries, size_t offset) {
  const wide *values = column->values;
  const uint16_t scale = (uint16_t)column->scale;
#pragma clang loop unroll_count(4)
  for (; from < count; from++) {
    accumulator *a = (accumulator *)(entries[from] + offset);
    wide sum;
    if (!LIKELY((uint16_t)a->tally == scale)) break;
    if (!LIKELY(!__builtin_add_overflow(a->value, values[rows[from]], &sum))) break;
    a->value = sum;
    a->tally += ONE_MORE;
  }
  return from;
}

// Each function gets its own loops.
INLINE void fold(cyc_combiner *c, cyc_batch *batch, uint32_t measure, uint64_t **entries,
  cyc_pairs *pairs, cyc_function function) {
  const cyc_column *column = &c->plan.measures[measure].input.column;
  if (function == CYC_SUM && !column->scales && !column->validity) {
    const uint32_t *rows = batch->selected, count = batch->selected_count, offset = 1 + 3 * measure;
    for (size_t i = 0; (i = sum_uniform(column, rows, i, count, entries, offset)) < count; i++) {
      accumulator *a = accumulator_of(entries[i], measure);
      if (fold_any(c, a, CYC_SUM, number_at(column, rows[i]))) continue;
      emit_alone(c, batch, measure, rows[i], pairs);
    }
  } else if (column->scales) {
    fold_as(c, batch, measure, entries, pairs, function, true);
  } else {
    fold_as(c, batch, measure, entries, pairs, function, false);
  }
}

static void end_segment(accumulator *a) {
  if (a->last) a->last->used = a->last->size - (uint32_t)((uint8_t *)a->last - a->at);
}

static void add_segment(cyc_combiner *c, accumulator *a, uint32_t bytes) {
  uint64_t count = a->tally / ONE_MORE;
  uint32_t size = (bytes + 4 * (uint32_t)(count < 1024 ? count : 1024) + 31) & ~15u;
  if (count > c->longest) c->longest = count;
  end_segment(a);
  a->at = cyc_arena_take(c->segments, size + sizeof(segment));
  segment *next = (segment *)(a->at + size);
  *next = (segment){a->last, size, 0};
  a->last = next;
}

static void keep_values(cyc_combiner *c, cyc_batch *batch, uint32_t measure, uint64_t **entries) {
  cyc_field *input = &c->plan.measures[measure].input;
  const uint32_t count = batch->selected_count;
  const packed keys = cyc_pack(batch, (cyc_fields){input, 1}, batch->selected, count);
  for (uint32_t i = 0; i < count; i++) {
    if (i + 16 < count) __builtin_prefetch(accumulator_of(entries[i + 16], measure)->at, 1);
    if (!cyc_is_valid(&input->column, batch->selected[i])) continue;
    accumulator *a = accumulator_of(entries[i], measure);
    cyc_shuffle_key key = packed_at(keys, i);
    uint32_t bytes = 2 + (key.length < 16 ? 16 : key.length);
    if ((uintptr_t)a->last - (uintptr_t)a->at < bytes) add_segment(c, a, bytes);
    a->at = copy(put_varint(a->at, key.length), key.bytes, key.length);
    a->tally += ONE_MORE;
  }
}

static void keep_best(cyc_combiner *c, cyc_batch *batch, uint32_t measure, uint64_t **entries) {
  cyc_field *input = &c->plan.measures[measure].input;
  const bool wants_first = c->plan.measures[measure].function == CYC_FIRST_KEY;
  const uint32_t count = batch->selected_count;
  const packed keys = cyc_pack(batch, (cyc_fields){input, 1}, batch->selected, count);
  for (uint32_t i = 0; i < count; i++) {
    if (!cyc_is_valid(&input->column, batch->selected[i])) continue;
    accumulator *a = accumulator_of(entries[i], measure);
    cyc_shuffle_key key = packed_at(keys, i);
    if (a->best && (compare_bytes(key.bytes, key.length, a->best, a->length) < 0) != wants_first) {
      continue;
    }
    if (key.length > a->capacity) {
      a->capacity = (key.length + 15) & ~15u;
      a->best = cyc_arena_take(c->segments, a->capacity);
    }
    a->length = key.length;
    memcpy(a->best, key.bytes, key.length);
  }
}

static bool keep_distinct(cyc_combiner *c, cyc_batch *batch, uint32_t measure) {
  const uint32_t width = c->plan.group_fields;
  cyc_field *fields = cyc_batch_allocate(batch, (width + 3) * sizeof *fields);
  memcpy(fields, c->plan.key.all, width * sizeof *fields);
  fields[width] = (cyc_field){.packing = CYC_PACK_TAG, .tag = LIST_TAG};
  fields[width + 1] = (cyc_field){.packing = CYC_PACK_TAG, .tag = (uint8_t)measure};
  fields[width + 2] = c->plan.measures[measure].input;
  uint32_t *rows = PER_ROW(batch, uint32_t), count = 0;
  for (uint32_t i = 0; i < batch->selected_count; i++) {
    rows[count] = batch->selected[i];
    count += cyc_is_valid(&fields[width + 2].column, rows[count]);
  }
  // The measures share the table, so codes would not tell their keys apart.
  packed keys = cyc_pack(batch, (cyc_fields){fields, width + 3}, rows, count);
  return cyc_lookup_packed(&c->values, keys, count, PER_ROW(batch, uint64_t *));
}

void cyc_combiner_add(cyc_combiner *c, cyc_batch *batch, cyc_pairs *pairs) {
  const uint32_t count = batch->selected_count, words = 3 * c->plan.measure_count;
  uint64_t **entries = cyc_lookup(&c->groups, batch, c->plan.key, batch->selected, count);
  pairs->is_full |= entries == NULL;
  if (entries == NULL) return;
  for (uint32_t i = 0; i < count; i++) {
    __builtin_prefetch(entries[i] + words, 1);
    entries[i][0]++;
  }
  for (uint32_t m = 0; m < c->plan.measure_count; m++) {
    switch (c->plan.measures[m].function) {
    case CYC_SUM:
    case CYC_MEAN: fold(c, batch, m, entries, pairs, CYC_SUM); break;
    case CYC_MIN: fold(c, batch, m, entries, pairs, CYC_MIN); break;
    case CYC_MAX: fold(c, batch, m, entries, pairs, CYC_MAX); break;
    case CYC_PERCENTILE: keep_values(c, batch, m, entries); break;
    case CYC_DISTINCT: pairs->is_full |= !keep_distinct(c, batch, m); break;
    default: keep_best(c, batch, m, entries);
    }
  }
}

static void emit_values(
  cyc_combiner *c, const uint8_t *key, uint32_t measure, accumulator *a, cyc_pairs *pairs) {
  c->key.length = 0;
  append(&c->key, (cyc_shuffle_key){key, cyc_packed_length(group_of(&c->plan), key)});
  append_byte(&c->key, LIST_TAG);
  append_byte(&c->key, (uint8_t)measure);
  if (c->plan.measures[measure].function != CYC_PERCENTILE) {
    append(&c->key, (cyc_shuffle_key){a->best, a->length});
    emit(pairs, contents(c->key), (cyc_shuffle_key){key, 0});
    return;
  }
  end_segment(a);
  for (segment *s = a->last; s != NULL; s = s->previous) {
    __builtin_prefetch(s->previous);
    append(&c->chunks.keys, (cyc_shuffle_key){(uint8_t *)s - s->size, s->used});
  }
  cyc_selection_emit(&c->chunks, &c->key, pairs);
}

APART uint8_t *put_spilled(uint8_t *out, const accumulator *a, cyc_function function) {
  char room[CYC_NUMBER_BYTES];
  return put_number(out,
    function >= CYC_MIN ? cyc_number_read((char *)a->best) : cyc_big_sum_total(a->sum, room));
}

static void emit_group(cyc_combiner *c, cyc_shuffle_record group, cyc_pairs *pairs) {
  uint64_t *entry = (uint64_t *)group.value;
  size_t bytes = 0;
  for (uint32_t m = 0; m < c->plan.measure_count; m++) {
    bytes += is_spilled(accumulator_of(entry, m)) ? CYC_NUMBER_BYTES + 32 : 32;
  }
  uint8_t *out = put_varint(reserve(&c->queue.values, bytes), entry[0]);
  for (uint32_t m = 0; m < c->plan.measure_count; m++) {
    accumulator *a = accumulator_of(entry, m);
    out = put_varint(out, a->tally / ONE_MORE);
    if (a->tally == 0 && a->best == NULL) continue;
    const cyc_function function = c->plan.measures[m].function;
    if (!is_folded(function)) emit_values(c, group.key, m, a, pairs);
    else if (is_spilled(a)) out = put_spilled(out, a, function);
    else out = put_number(out, total_of(a));
  }
  enqueue(&c->queue, (cyc_shuffle_key){group.key, group.key_length}, out, pairs);
}

bool cyc_combiner_emit(cyc_combiner *c, cyc_pairs *pairs) {
  const size_t groups = cyc_combiner_groups(c);
  const size_t all = groups + (c->values.table ? cyc_shuffle_table_count(c->values.table) : 0);
  const size_t limit = cyc_shuffle_log_bytes(pairs->log) + EMIT_BYTES;
  for (; c->emitted < all; c->emitted++) {
    if (cyc_shuffle_log_bytes(pairs->log) > limit) return true;
    if (c->emitted < groups) {
      emit_group(c, cyc_shuffle_table_entry(c->groups.table, c->emitted), pairs);
      continue;
    }
    cyc_shuffle_record one = cyc_shuffle_table_entry(c->values.table, c->emitted - groups);
    cyc_shuffle_key key = {one.key, one.key_length};
    enqueue(&c->queue, key, reserve(&c->queue.values, 0), pairs);
  }
  flush_queue(&c->queue, pairs);
  cyc_lookup_reset(&c->groups);
  if (c->values.table) cyc_lookup_reset(&c->values);
  cyc_arena_reset(c->segments);
  c->emitted = c->longest = 0;
  return false;
}
