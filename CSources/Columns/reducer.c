// The reduce side of an aggregation. The counts of a group come before the values that it lists.
#include "aggregate.h"

typedef struct {
  uint64_t count;
  number folded;
  char room[CYC_NUMBER_BYTES]; // for a big `folded`
  cyc_bytes key;               // the last distinct value, or the first
  selection values;
} total;

struct cyc_reducer {
  cyc_aggregation plan;
  cyc_big_arithmetic big;
  bool has_group;
  cyc_bytes key; // of the group's first pair
  uint32_t group_length;
  uint64_t rows;
  total totals[];
};

cyc_reducer *cyc_reducer_create(cyc_aggregation plan, cyc_big_arithmetic big) {
  cyc_reducer *r = calloc(1, sizeof *r + plan.measure_count * sizeof(total));
  if (r == NULL) return NULL;
  r->plan = plan;
  r->big = big;
  reserve(&r->key, 0);
  return r;
}

void cyc_reducer_destroy(cyc_reducer *r) {
  for (uint32_t m = 0; m < r->plan.measure_count; m++) {
    cyc_bytes_free(&r->totals[m].key);
    cyc_selection_free(&r->totals[m].values);
  }
  cyc_bytes_free(&r->key);
  free(r);
}

static void add_counts(cyc_reducer *r, const uint8_t *at) {
  r->rows += get_varint(&at);
  for (uint32_t m = 0; m < r->plan.measure_count; m++) {
    const cyc_function function = r->plan.measures[m].function;
    total *t = &r->totals[m];
    const uint64_t count = get_varint(&at), before = t->count;
    t->count += count;
    if (count == 0 || !is_folded(function)) continue;
    number next = get_number(&at);
    if (before > 0 && function < CYC_MIN) {
      t->folded = cyc_arithmetic(r->big, '+', t->folded, next, t->room);
    } else if (before == 0 || is_better(function, next, t->folded)) {
      if (next.scale == BIG) next.value = (uintptr_t)strcpy(t->room, big_text(next));
      t->folded = next;
    }
  }
}

// A percentile lies `weight` of the way from the value at the returned rank to the next.
static uint64_t rank_of(cyc_decimal fraction, uint64_t count, number *weight) {
  wide place = (wide)fraction.mantissa * (count - 1), one = cyc_powers[fraction.scale];
  *weight = (number){place % one, fraction.scale};
  return (uint64_t)(place / one);
}

static void add_listed(cyc_reducer *r, cyc_shuffle_record record) {
  const uint32_t start = r->group_length + 2, m = record.key[start - 1];
  const cyc_shuffle_key value = {record.key + start, record.key_length - start};
  const cyc_measure *measure = &r->plan.measures[m];
  total *t = &r->totals[m];
  if (measure->function == CYC_PERCENTILE) {
    cyc_selection_add(&t->values, rank_of(measure->fraction, t->count, &(number){0, 0}), value,
      (cyc_shuffle_key){record.value, record.value_length});
    return;
  }
  if (t->count > 0) {
    if (measure->function == CYC_FIRST_KEY) return;
    if (compare_bytes(value.bytes, value.length, t->key.bytes, t->key.length) == 0) return;
  }
  t->count++;
  t->key.length = 0;
  append(&t->key, value);
}

static number number_of(const cyc_field *field, const uint8_t *key, char *room) {
  if (field->packing == CYC_PACK_EXACT) return (number){get_exact(&key), field->column.scale};
  if (field->packing == CYC_PACK_NUMBER_KEY) return cyc_get_number_key(&key, room);
  return cyc_float_number(get_float_key(key), field->column.is_single, room);
}

static number percentile(const cyc_reducer *r, const cyc_measure *measure, total *t) {
  number weight;
  cyc_selection_finish(&t->values, rank_of(measure->fraction, t->count, &weight));
  number n = number_of(&measure->input, t->values.found[0].bytes, t->room);
  if (weight.value != 0) {
    char room[CYC_NUMBER_BYTES];
    number next = number_of(&measure->input, t->values.found[1].bytes, room);
    number rest = {cyc_powers[weight.scale] - weight.value, weight.scale};
    next = cyc_arithmetic(r->big, '*', next, weight, room);
    n = cyc_arithmetic(r->big, '+', cyc_arithmetic(r->big, '*', n, rest, t->room), next, t->room);
  }
  return cyc_trimmed(n, t->room);
}

static double float_mean(const cyc_reducer *r, total *t) {
  const number sum = t->folded;
  const wide exact = (wide)1 << 53;
  if (sum.scale >= 0 && sum.scale <= 15 && sum.value > -exact && sum.value < exact) {
    wide divisor = cyc_powers[sum.scale] * t->count;
    if (divisor < exact) return (double)(int64_t)sum.value / (double)(int64_t)divisor;
  }
  return cyc_number_float(cyc_mean(r->big, sum, t->count, t->room), false);
}

static void write_total(cyc_reducer *r, const cyc_measure *measure, total *t, cyc_bytes *row) {
  if (t->count == 0) {
    append_byte(row, 0);
  } else if (measure->function > CYC_DISTINCT) {
    append(row, contents(t->key));
  } else if (measure->function == CYC_DISTINCT) {
    commit(row, put_exact(reserve(row, 0), t->count));
  } else if (measure->gives_float) {
    commit(row, put_float(reserve(row, 0), float_mean(r, t)));
  } else {
    number n = t->folded;
    if (measure->function == CYC_MEAN) n = cyc_mean(r->big, n, t->count, t->room);
    if (measure->function == CYC_PERCENTILE) n = percentile(r, measure, t);
    commit(row, put_number(reserve(row, text_bound(n)), n));
  }
  t->count = 0;
}

void cyc_reducer_finish(cyc_reducer *r, bool even_if_empty, cyc_rows *rows) {
  if (!r->has_group && !even_if_empty) return;
  append(&rows->packed, contents(r->key));
  commit(&rows->packed, put_exact(reserve(&rows->packed, 0), r->rows));
  for (uint32_t m = 0; m < r->plan.measure_count; m++) {
    write_total(r, &r->plan.measures[m], &r->totals[m], &rows->packed);
  }
  cyc_rows_end(rows);
  r->has_group = false;
  r->key.length = r->rows = 0;
}

uint32_t cyc_reducer_add(
  cyc_reducer *r, const cyc_shuffle_record *records, uint32_t count, cyc_rows *rows) {
  uint32_t taken = 0;
  for (; taken < count && !cyc_rows_are_full(rows); taken++) {
    const cyc_shuffle_record record = records[taken];
    if (!r->has_group || record.key_length < r->group_length
      || memcmp(record.key, r->key.bytes, r->group_length) != 0) {
      cyc_reducer_finish(r, false, rows);
      append(&r->key, (cyc_shuffle_key){record.key, record.key_length});
      r->has_group = true;
      r->group_length = r->plan.group_fields == r->plan.key.count
        ? record.key_length
        : cyc_packed_length(group_of(&r->plan), record.key);
    }
    if (record.key_length > r->group_length && record.key[r->group_length] == LIST_TAG) {
      add_listed(r, record);
    } else {
      add_counts(r, record.value);
    }
  }
  return taken;
}
