// From the cells of CSV and JSON to columns.
#include "internal.h"

INLINE cyc_cell cell_at(cyc_cells cells, uint32_t row) {
  return cells.first[(size_t)row * cells.stride];
}

cyc_column cyc_parse_text(cyc_batch *batch, cyc_cells cells, uint32_t options) {
  const uint32_t count = batch->count;
  size_t bytes = 0;
  uint32_t flags = 0;
  for (uint32_t row = 0; row < count; row++) {
    bytes += cell_at(cells, row).length;
    flags |= cell_at(cells, row).flags;
  }
  cyc_column column = new_bytes(batch, bytes);
  uint8_t *const start = column.values, *out = start;
  int32_t *const ends = column.offsets + 1;
  for (uint32_t row = 0; row < count; row++) {
    cyc_cell cell = cell_at(cells, row);
    out = copy(out, cell.bytes, cell.length);
    ends[row] = (int32_t)(out - start);
    if (LIKELY(cell.length > 0)) continue;
    const bool is_bare = !(cell.flags & CYC_CELL_QUOTED);
    if (options & CYC_EMPTY_IS_NULL || (options & CYC_BARE_IS_NULL && is_bare)
      || (options & CYC_KEEP_NULLS && cell.flags & CYC_CELL_JSON)) {
      clear_valid(batch, &column, row);
    }
  }
  if (options & CYC_KEEP_LITERALS && flags & CYC_CELL_JSON) {
    column.literals = PER_ROW(batch, uint8_t);
    for (uint32_t row = 0; row < count; row++) {
      column.literals[row] = (cell_at(cells, row).flags & CYC_CELL_JSON) != 0;
    }
  }
  return column;
}

void cyc_column_cells(cyc_batch *batch, cyc_column column, cyc_cells cells) {
  for (uint32_t row = 0; row < batch->count; row++) {
    cells.first[(size_t)row * cells.stride] = cyc_is_valid(&column, row)
      ? bytes_at(&column, row)
      : (cyc_cell){column.values, 0, CYC_CELL_JSON};
  }
}

INLINE void leave(cyc_batch *batch, cyc_column *column, uint32_t row, cyc_cell cell) {
  set_exact(column, row, 0);
  clear_valid(batch, column, row);
  if (cell.length > 0) report(batch, row);
}

cyc_column cyc_parse_booleans(cyc_batch *batch, cyc_cells cells) {
  cyc_column column = new_exact(batch, NULL, 0);
  for (uint32_t row = 0; row < batch->count; row++) {
    cyc_cell cell = cell_at(cells, row);
    const char *word = cell.length == 4 ? "true" : "false";
    if (cell.length == strlen(word) && !strncasecmp((const char *)cell.bytes, word, cell.length)) {
      set_exact(&column, row, cell.length == 4);
    } else {
      leave(batch, &column, row, cell);
    }
  }
  return column;
}

// The number of digits at the start of a word from which '0' was taken.
INLINE uint32_t leading_digits(uint64_t word) {
  uint64_t others = ((word + 0x76 * ONES) | word) & 0x80 * ONES;
  return others == 0 ? 8 : (uint32_t)__builtin_ctzll(others) / 8;
}

// The value of its first 1 to 8 digits, in three multiplications.
INLINE int64_t digits_value(uint64_t word, uint32_t count) {
  word <<= 64 - 8 * count;
  word = (word * (10 << 8 | 1)) >> 8 & 0x00FF00FF00FF00FF;
  word = (word * (100 << 16 | 1)) >> 16 & 0x0000FFFF0000FFFF;
  return (int64_t)((word * (10000ull << 32 | 1)) >> 32);
}

bool cyc_parse_small_integers(cyc_batch *batch, cyc_cells cells, cyc_column *integers) {
  cyc_column column = new_exact(batch, NULL, 0);
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    const cyc_cell cell = cell_at(cells, row);
    if (cell.length == 0) return false;
    const uint64_t word = load_word(cell.bytes) ^ '0' * ONES;
    if (cell.length > leading_digits(word) || ((uint8_t)word == 0 && cell.length > 1)) return false;
    set_exact(&column, row, digits_value(word, cell.length));
  }
  *integers = column;
  return true;
}

// Like cyc_cell_decimal, without a branch on the number of digits, up to 8 on each side.
INLINE cyc_decimal read_decimal(cyc_cell cell, uint8_t mark) {
  const uint32_t sign = cell.bytes[0] == '-', length = cell.length - sign;
  const uint8_t *at = cell.bytes + sign;
  uint64_t word = load_word(at) ^ '0' * ONES;
  uint32_t whole = leading_digits(word), scale = 0;
  if (whole == 0 || whole + sign > cell.length) return cyc_cell_decimal(cell, mark);
  int64_t value = digits_value(word, whole);
  if (whole < length) {
    word = load_word(at + whole + 1) ^ '0' * ONES;
    scale = length - whole - 1;
    if (at[whole] != mark || scale - 1 >= leading_digits(word)) return cyc_cell_decimal(cell, mark);
    value = value * (int64_t)cyc_powers[scale] + digits_value(word, scale);
  }
  return (cyc_decimal){sign ? -value : value, (int32_t)scale};
}

// The commonest amounts, such as -$1,250.50 and (45.00). They have a point and two decimals.
APART cyc_decimal read_amount(cyc_cell cell, uint32_t currency) {
  const cyc_decimal other = {0, -1};
  if (cell.length < 4 || cell.length > 19) return other;
  const bool is_enclosed = cell.bytes[0] == '(' && cell.bytes[cell.length - 1] == ')';
  const bool is_negative = is_enclosed || cell.bytes[0] == '-';
  const uint8_t *at = cell.bytes + is_negative, *point = cell.bytes + cell.length - is_enclosed - 3;
  for (bool has_sign = !is_digit(*at); has_sign && currency != 0; currency >>= 8) {
    if (*at++ != (uint8_t)currency) return other;
  }
  if (at >= point || *point != '.' || !is_digit(*at)) return other;
  if (*at == '0' && at + 1 < point) return other;
  const bool is_grouped = point - at > 4 && point[-4] == ',';
  int64_t value = 0;
  for (; at < point + 3; at++) {
    if (at == point) continue;
    const bool is_mark = is_grouped && (point - at) % 4 == 0;
    if (is_mark ? *at != ',' : !is_digit(*at)) return other;
    if (!is_mark) value = value * 10 + (*at - '0');
  }
  return (cyc_decimal){is_negative ? -value : value, 2};
}

cyc_column cyc_parse_numbers(cyc_batch *batch, cyc_cells cells, cyc_number_format format) {
  cyc_column column = new_numbers(batch);
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    cyc_cell cell = cell_at(cells, row);
    cyc_decimal found = read_decimal(cell, format.mark);
    if (found.scale < 0 && format.mark == '.') found = read_amount(cell, format.currency);
    bool is_doubtful = format.is_doubtful && found.scale == 3 && !(cell.flags & CYC_CELL_JSON)
      && (!format.assumes_point || cell.flags & CYC_CELL_QUOTED);
    if (LIKELY(found.scale >= 0 && format.mark != 0 && !is_doubtful)) {
      set_exact(&column, row, found.mantissa);
      column.scales[row] = (int16_t)found.scale;
    } else {
      leave(batch, &column, row, cell);
      column.scales[row] = 0;
    }
  }
  return column;
}

void cyc_set_number(cyc_batch *batch, cyc_column *column, uint32_t row, const char *text) {
  store_number(batch, column, row, cyc_number_read(text));
  set_valid(column, row);
}

cyc_column cyc_parse_dates(
  cyc_batch *batch, cyc_cells cells, uint8_t order, const char *pattern, cyc_zone *zone) {
  cyc_column column = new_exact(batch, NULL, 0);
  for (uint32_t row = 0; row < batch->count; row++) {
    cyc_cell cell = cell_at(cells, row);
    cyc_date date = pattern ? cyc_date_match(cell, pattern) : cyc_date_parse(cell, order);
    if (date.status == CYC_DATE_VALID && (date.order == 0 || order == 0 || date.order == order)) {
      cyc_set_date(&column, row, date, zone);
    } else {
      leave(batch, &column, row, cell);
    }
  }
  return column;
}

// ---------------------------------------------------------------------------------------------
// Cells that Swift must look at

#define FIND(condition) \
  for (uint32_t row = 0, count = batch->count; row < count; row++) { \
    const cyc_cell cell = cell_at(cells, row); \
    if (condition) report(batch, row); \
  }

INLINE bool is_padded(cyc_cell cell) {
  return (cell.bytes[0] == '0' || cell.bytes[0] == '+') && cell.length > 1
    && is_digit(cell.bytes[1]);
}

INLINE bool has_byte(cyc_cell cell, bool (*test)(uint8_t)) {
  for (uint32_t at = 0; at < cell.length; at++) {
    if (test(cell.bytes[at])) return true;
  }
  return false;
}

static bool is_exponent(uint8_t byte) { return (byte | 0x20) == 'e'; }
static bool has_variants(uint8_t byte) { return !is_digit(byte) && (byte < '_' || byte > 'z'); }

void cyc_find_ambiguous(cyc_batch *batch, cyc_cells cells) {
  FIND(cyc_ambiguous_mark(cell) != 0 && !(cell.flags & CYC_CELL_JSON))
}

void cyc_find_words(cyc_batch *batch, cyc_cells cells, const uint64_t *filter) {
  FIND(cell.length == 0 || cell.bytes[0] <= ' ' || cyc_may_be_word(filter, cell.bytes, cell.length))
}

void cyc_find_digits(cyc_batch *batch, cyc_cells cells, bool has_digit) {
  FIND(has_byte(cell, is_digit) == has_digit)
}

void cyc_find_codes(cyc_batch *batch, cyc_cells cells) {
  FIND(is_padded(cell) || has_byte(cell, is_exponent))
}

void cyc_find_variants(cyc_batch *batch, cyc_cells cells) {
  FIND(is_padded(cell) || has_byte(cell, has_variants))
}

void cyc_find_combining(cyc_batch *batch, cyc_cells cells) {
  FIND(cyc_cell_flags(cell.bytes, cell.length) & CYC_CELL_COMBINING)
}

void cyc_find_invalid(cyc_batch *batch, cyc_column column) {
  for (uint32_t row = 0; row < batch->count; row++) {
    if (!cyc_is_valid(&column, row)) continue;
    cyc_cell cell = bytes_at(&column, row);
    if (cyc_cell_flags(cell.bytes, cell.length) & CYC_CELL_INVALID) report(batch, row);
  }
}
