// Conditions and formulas.
#include "internal.h"

INLINE uint32_t outcome(int order) { return CYC_LESS << ((order >= 0) + (order > 0)); }

INLINE uint32_t compare(const cyc_column *a, const cyc_column *b, uint32_t row, cyc_layout layout) {
  if (!cyc_is_valid(a, row) || !cyc_is_valid(b, row)) return CYC_UNKNOWN;
  if (layout == CYC_EXACT) return outcome(compare_numbers(number_at(a, row), number_at(b, row)));
  if (layout == CYC_FLOAT) {
    double x = float_at(a, row), y = float_at(b, row);
    return isunordered(x, y) ? CYC_UNKNOWN : outcome((x > y) - (x < y));
  }
  cyc_cell x = bytes_at(a, row), y = bytes_at(b, row);
  return outcome(compare_bytes(x.bytes, x.length, y.bytes, y.length));
}

uint32_t cyc_compare_row(const cyc_column *a, const cyc_column *b, uint32_t row) {
  return compare(a, b, row, a->layout);
}

// Whether the columns have no nulls, and one scale each.
INLINE bool are_uniform(const cyc_column *a, const cyc_column *b) {
  return !a->validity && !b->validity && !a->scales && !b->scales && (a->scale | b->scale) >= 0;
}

void cyc_filter(cyc_batch *batch, cyc_column a, cyc_column b, uint32_t outcomes) {
  uint8_t *restrict live = batch->live;
  const uint32_t count = batch->count;
  if (a.layout == CYC_EXACT && are_uniform(&a, &b) && a.scale == b.scale) {
    const wide *x = a.values, *y = b.values;
    for (uint32_t row = 0; row < count; row++) {
      live[row] &= (uint8_t)(outcomes >> ((x[row] >= y[row]) + (x[row] > y[row])));
    }
    return;
  }
  for (uint32_t row = 0; row < count; row++) {
    live[row] &= (compare(&a, &b, row, a.layout) & outcomes) != 0;
  }
}

void cyc_filter_nulls(cyc_batch *batch, cyc_column column, bool keeps_nulls) {
  if (column.validity == NULL && !keeps_nulls) return;
  for (uint32_t row = 0; row < batch->count; row++) {
    batch->live[row] &= cyc_is_valid(&column, row) != keeps_nulls;
  }
}

static int digits_from(cyc_cell cell, uint32_t from) {
  uint32_t at = from;
  while (at < cell.length && is_digit(cell.bytes[at])) at++;
  return (int)(at - from);
}

// Whether the rest adds nothing to a time or a number, as in 13:00:00 beside 13:00.
static bool ends_in_zeros(cyc_cell cell, uint32_t from) {
  if (cell.length < from + 2 || cell.bytes[from] == '0') return false;
  while (from < cell.length && memchr("0:. T", cell.bytes[from], 5)) from++;
  return from == cell.length;
}

static bool is_misordered(cyc_cell a, cyc_cell b) {
  uint32_t cut = 0;
  while (cut < a.length && cut < b.length && a.bytes[cut] == b.bytes[cut]) cut++;
  const int left = digits_from(a, cut), right = digits_from(b, cut);
  if ((left == 0 || right == 0) && (cut == 0 || !is_digit(a.bytes[cut - 1]))) return false;
  if (cut == a.length) return ends_in_zeros(b, cut);
  if (cut == b.length) return ends_in_zeros(a, cut);
  return left != right && (left < right) != (a.bytes[cut] < b.bytes[cut]);
}

void cyc_find_misordered(cyc_batch *batch, cyc_column a, cyc_column b) {
  for (uint32_t row = 0; row < batch->count; row++) {
    if (!cyc_is_valid(&a, row) || !cyc_is_valid(&b, row)) continue;
    if (is_misordered(bytes_at(&a, row), bytes_at(&b, row))) report(batch, row);
  }
}

typedef int64_t __attribute__((may_alias)) half;

INLINE int64_t excess(const half *value) { return value[1] ^ value[0] >> 63; }

// For uniform columns of 64-bit values, which cannot overflow. Returns false for others.
APART bool calculate_narrow(
  uint32_t count, uint8_t operation, const cyc_column *a, const cyc_column *b, cyc_column *result) {
  if (!are_uniform(a, b) || a->scale > 18 || b->scale > 18) return false;
  // As pairs of words, or the compiler multiplies all 128 bits.
  const half *x = a->values, *y = b->values;
  wide *out = result->values;
  const int scale = a->scale > b->scale ? a->scale : b->scale;
  const int64_t x_unit = (int64_t)cyc_powers[scale - a->scale];
  const int64_t y_unit = (int64_t)cyc_powers[scale - b->scale] * (operation == '-' ? -1 : 1);
  int64_t lost = 0;
  if (operation == '*') {
    for (const wide *end = out + count; out < end; x += 2, y += 2) {
      lost |= excess(x) | excess(y);
      *out++ = (wide)*x * *y;
    }
  } else {
    for (const wide *end = out + count; out < end; x += 2, y += 2) {
      lost |= excess(x) | excess(y);
      *out++ = (wide)*x * x_unit + (wide)*y * y_unit;
    }
  }
  if (lost != 0) return false;
  result->scale = operation == '*' ? a->scale + b->scale : scale;
  result->scales = NULL;
  return true;
}

APART void calculate_big(
  cyc_batch *batch, uint8_t operation, number a, number b, cyc_column *column, uint32_t row) {
  char room[CYC_NUMBER_BYTES];
  number n = cyc_arithmetic(batch->big, operation, a, b, room);
  int digits = 0;
  for (const char *at = room + strspn(room, "-0."); *at != 0; at++) digits += *at != '.';
  bool is_long = digits > CYC_FORMULA_DIGITS || cyc_decimal_places(n) > CYC_FORMULA_DIGITS;
  if (is_long) report(batch, row);
  if (is_long || strcmp(room, "NaN") == 0) {
    clear_valid(batch, column, row);
    n = (number){0, 0};
  }
  store_number(batch, column, row, n);
}

cyc_column cyc_calculate(cyc_batch *batch, uint8_t operation, cyc_column a, cyc_column b) {
  cyc_column column = new_numbers(batch);
  if (calculate_narrow(batch->count, operation, &a, &b, &column)) return column;
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    number n = {0, 0};
    if (!cyc_is_valid(&a, row) || !cyc_is_valid(&b, row)) {
      clear_valid(batch, &column, row);
    } else if (!LIKELY(try_arithmetic(operation, number_at(&a, row), number_at(&b, row), &n))) {
      calculate_big(batch, operation, number_at(&a, row), number_at(&b, row), &column, row);
      continue;
    }
    set_exact(&column, row, n.value);
    column.scales[row] = (int16_t)n.scale;
  }
  return column;
}
