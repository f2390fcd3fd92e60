// Conversions between columns of numbers.
#include "internal.h"

// Most floats in tables were decimals with about as many places as their neighbours. A decimal of
// at most 15 digits that reads back as the float is its shortest one, but for trailing zeros.
INLINE bool guess_decimal(double value, int scale, number *found) {
  const double unit = (double)(int64_t)cyc_powers[scale], scaled = value * unit;
  if (!(fabs(scaled) < 1e15)) return false;
  int64_t digits = (int64_t)(scaled + copysign(0.5, scaled));
  if ((double)digits / unit != value) return false;
  // One zero is too common for a branch.
  int64_t tenth = digits / 10, drops = (tenth * 10 == digits) & (scale > 1);
  digits += (tenth - digits) & -drops;
  for (scale -= (int)drops; (scale > 1) & (digits % 10 == 0); scale--) digits /= 10;
  *found = (number){digits, scale};
  return true;
}

static cyc_column floats_to_numbers(cyc_batch *batch, const cyc_column floats) {
  cyc_column column = new_numbers(batch);
  if (floats.validity) column.validity = cyc_nullable(batch, floats).validity;
  char room[CYC_NUMBER_BYTES];
  int scale = 1;
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    double value = float_at(&floats, row);
    number n = {0, 0};
    if (!LIKELY(!floats.is_single && guess_decimal(value, scale, &n))) {
      if (isnan(value)) clear_valid(batch, &column, row);
      else n = cyc_float_number(value, floats.is_single, room);
      if (n.scale > 0 && n.scale <= 18) scale = n.scale;
    }
    store_number(batch, &column, row, n);
  }
  return column;
}

// The same test for a whole column at one scale, in a loop that the compiler vectorises.
APART bool scale_floats(const double *values, size_t count, double unit, int64_t *restrict digits) {
  // Adding this rounds to an integer, which is then in the low bits.
  const double shifter = 0x1.8p52;
  uint64_t misses = 0;
  for (size_t row = 0; row < count; row++) {
    double shifted = values[row] * unit + shifter, error = (shifted - shifter) / unit - values[row];
    uint64_t found = load_word((uint8_t *)&shifted) - load_word((uint8_t *)&shifter);
    // 2^49 has 15 digits.
    misses |= load_word((uint8_t *)&error) | (found + ((uint64_t)1 << 49)) >> 50;
    digits[row] = (int64_t)found;
  }
  return misses == 0;
}

cyc_column cyc_to_padded_numbers(cyc_batch *batch, cyc_column source) {
  if (source.layout != CYC_FLOAT || source.is_single) return cyc_to_numbers(batch, source);
  const uint32_t count = batch->count;
  int scale = 0;
  for (uint32_t row = 0; row < count; row += count / 8 + 1) {
    double value = float_at(&source, row);
    int places = isfinite(value) ? cyc_shortest(value, false).scale : 0;
    if (places > scale) scale = places;
  }
  int64_t *digits = PER_ROW(batch, int64_t);
  if (scale > 15 || !scale_floats(source.values, count, (double)cyc_powers[scale], digits)) {
    return floats_to_numbers(batch, source);
  }
  cyc_column column = new_exact(batch, source.validity, scale);
  for (uint32_t row = 0; row < count; row++) set_exact(&column, row, digits[row]);
  return column;
}

cyc_column cyc_to_numbers(cyc_batch *batch, cyc_column source) {
  if (source.layout == CYC_EXACT) return source;
  if (source.layout == CYC_FLOAT) return floats_to_numbers(batch, source);
  cyc_column column = new_numbers(batch);
  column.validity = source.validity;
  for (uint32_t row = 0; row < batch->count; row++) {
    cyc_cell digits = bytes_at(&source, row);
    char *text = cyc_batch_allocate(batch, digits.length);
    *copy((uint8_t *)text, digits.bytes, digits.length) = 0;
    store_number(batch, &column, row, cyc_number_read(text));
  }
  return column;
}

cyc_column cyc_to_whole_numbers(cyc_batch *batch, cyc_column floats) {
  cyc_column column = floats_to_numbers(batch, floats);
  // Below this, the shortest decimal of a whole float is exact.
  const double least = floats.is_single ? 0x1p24 : 0x1p53;
  for (uint32_t row = 0; row < batch->count; row++) {
    double value = float_at(&floats, row);
    if (fabs(value) >= least && fabs(value) <= 0x1p64) {
      store_number(batch, &column, row, (number){(wide)value, 0});
    }
  }
  return column;
}

INLINE bool rescale(number *n, int scale, bool rounds) {
  if (n->scale == BIG || n->scale - scale > 38) return false;
  if (n->scale <= scale) return shift_left(&n->value, scale - n->scale);
  wide unit = cyc_powers[n->scale - scale], rest = n->value % unit;
  n->value = n->value / unit + rest / (unit / 2);
  return rest == 0 || rounds;
}

cyc_column cyc_to_scale(cyc_batch *batch, cyc_column numbers, int32_t scale, bool rounds) {
  if (numbers.scales == NULL && numbers.scale == scale) return numbers;
  cyc_column column = new_exact(batch, numbers.validity, scale);
  for (uint32_t row = 0; row < batch->count; row++) {
    number n = number_at(&numbers, row);
    if (!rescale(&n, scale, rounds)) report(batch, row);
    set_exact(&column, row, n.value);
  }
  return column;
}

static bool is_kept(number n, double value) {
  char room[CYC_NUMBER_BYTES];
  if (n.scale != BIG && magnitude(n.value) < (unsigned_wide)cyc_powers[15]) return true;
  if (n.scale == 0 && is_narrow(n.value)) return (wide)value == n.value;
  return compare_numbers(n, cyc_float_number(value, false, room)) == 0;
}

cyc_column cyc_to_doubles(cyc_batch *batch, cyc_column floats) {
  double *values = PER_ROW(batch, double);
  char room[CYC_NUMBER_BYTES];
  for (uint32_t row = 0; row < batch->count; row++) {
    values[row] = float_at(&floats, row);
    if (!floats.is_single || !isnormal(values[row])) continue;
    values[row] = cyc_number_float(cyc_float_number(values[row], true, room), false);
  }
  return (cyc_column){CYC_FLOAT, floats.validity, .values = values};
}

cyc_column cyc_to_floats(cyc_batch *batch, cyc_column numbers, bool is_single, bool rounds) {
  double *values = PER_ROW(batch, double);
  for (uint32_t row = 0; row < batch->count; row++) {
    number n = number_at(&numbers, row);
    values[row] = cyc_number_float(n, is_single);
    bool overflows = isinf(values[row]) && (n.scale != BIG || !strchr(big_text(n), 'i'));
    if (overflows || (!rounds && !is_kept(n, values[row]))) report(batch, row);
  }
  return (cyc_column){CYC_FLOAT, numbers.validity, values, .is_single = is_single};
}

cyc_column cyc_without_nan(cyc_batch *batch, cyc_column source) {
  cyc_column column = source;
  for (uint32_t row = 0; source.layout == CYC_FLOAT && row < batch->count; row++) {
    if (LIKELY(!isnan(float_at(&source, row)))) continue;
    if (column.validity == source.validity) column = cyc_nullable(batch, source);
    cyc_set_null(&column, row);
  }
  return column;
}
