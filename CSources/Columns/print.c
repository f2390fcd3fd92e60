// Typed values as text, for output that is text.
#include "packing.h"

// With an exponent where Python has one.
static char *print_float(double value, bool is_single, char *out) {
  if (isnan(value)) return stpcpy(out, "NaN");
  if (signbit(value)) *out++ = '-';
  value = fabs(value);
  if (value == 0 || isinf(value) || (value >= 1e-4 && value < 1e16)) {
    return cyc_number_write(cyc_float_number(value, is_single, NULL), out);
  }
  cyc_decimal digits = cyc_shortest(value, is_single);
  int places = digit_count((uint64_t)digits.mantissa) - 1, exponent = places - digits.scale;
  out = cyc_number_write((number){digits.mantissa, places}, out);
  out = stpcpy(out, exponent < 0 ? "e-" : "e+");
  if (abs(exponent) < 10) *out++ = '0';
  return cyc_number_write((number){abs(exponent), 0}, out);
}

// Writes `mark`, and `count` digits with leading zeros.
static char *print_part(char mark, wide value, int count, char *out) {
  char *end = cyc_number_write((number){cyc_powers[count] + value, 0}, out);
  *out = mark;
  return end;
}

// A time of day or a duration.
static char *print_clock(wide value, int scale, char *out) {
  if (value < 0) *out++ = '-';
  wide seconds = (wide)magnitude(value) / cyc_powers[scale];
  wide nanoseconds = (wide)magnitude(value) % cyc_powers[scale] * cyc_powers[9 - scale];
  if (seconds < 10 * 3600) *out++ = '0';
  out = cyc_number_write((number){seconds / 3600, 0}, out);
  out = print_part(':', seconds % 60, 2, print_part(':', seconds / 60 % 60, 2, out));
  if (nanoseconds == 0) return out;
  return print_part('.', nanoseconds, 9, out) - (nanoseconds % 1000 == 0 ? 3 : 0);
}

static char *print_date(wide value, cyc_type type, cyc_zone *zone, char *out) {
  if (magnitude(value) == CYC_FOREVER) return stpcpy(out, value < 0 ? "-infinity" : "infinity");
  cyc_date date = cyc_date_of(value, type);
  if (zone && type.is_utc) {
    date.offset = (int16_t)(cyc_zone_offset(zone, date.seconds) / 60);
    date.zone = CYC_ZONE_COLON;
  }
  const uint32_t length = cyc_date_write(date, (uint8_t *)out);
  // The last hours of 9999 are already the year 10000 in eastern zones.
  return length == 0 && zone ? print_date(value, type, NULL, out) : out + length;
}

static char *print_binary(cyc_cell cell, char *out) {
  bool is_text = !(cyc_cell_flags(cell.bytes, cell.length) & CYC_CELL_INVALID);
  for (uint32_t at = 0; at < cell.length; at++) {
    uint8_t byte = cell.bytes[at];
    if (is_text || (byte >= ' ' && byte < 127 && byte != '\\')) {
      *out++ = (char)byte;
      continue;
    }
    out = stpcpy(out, "\\x");
    *out++ = "0123456789ABCDEF"[byte >> 4];
    *out++ = "0123456789ABCDEF"[byte & 15];
  }
  return out;
}

static char *print_value(const cyc_column *column, uint32_t row, cyc_type type, cyc_zone *zone,
  char *out, uint8_t *is_literal) {
  switch (type.kind) {
  case CYC_TYPE_BINARY: return print_binary(bytes_at(column, row), out);
  case CYC_TYPE_TIME:
  case CYC_TYPE_DURATION: return print_clock(exact_at(column, row), type.scale, out);
  case CYC_TYPE_DATE:
  case CYC_TYPE_TIMESTAMP:
  case CYC_TYPE_WRITTEN_DATE: return print_date(exact_at(column, row), type, zone, out);
  case CYC_TYPE_BOOLEAN:
    *is_literal = 1;
    return stpcpy(out, exact_at(column, row) ? "true" : "false");
  case CYC_TYPE_FLOAT: out = print_float(float_at(column, row), column->is_single, out); break;
  default: out = cyc_number_write(number_at(column, row), out);
  }
  // JSON has no infinity and no NaN.
  *is_literal = is_digit((uint8_t)out[-1]);
  return out;
}

// Integers without nulls are the commonest column, and most are short.
static cyc_column print_integers(cyc_batch *batch, const wide *values) {
  const uint32_t count = batch->count;
  cyc_column column = new_bytes(batch, 48 * (size_t)count);
  column.literals = memset(PER_ROW(batch, uint8_t), 1, count);
  char *const start = column.values, *out = start;
  int32_t *const ends = column.offsets + 1;
  for (uint32_t row = 0; row < count; row++) {
    const wide value = values[row];
    out = LIKELY((unsigned_wide)value < 100000000) ? write_small((uint32_t)value, out)
                                                   : cyc_number_write((number){value, 0}, out);
    ends[row] = (int32_t)(out - start);
  }
  return column;
}

cyc_column cyc_print(cyc_batch *batch, cyc_column source, cyc_type type, cyc_zone *zone) {
  if (source.layout == CYC_BYTES && !(type.kind == CYC_TYPE_BINARY && source.has_invalid)) {
    if (type.kind == CYC_TYPE_NESTED || type.kind == CYC_TYPE_DECIMAL) {
      size_t count = source.codes ? source.entries : batch->count;
      source.literals = memset(cyc_batch_allocate(batch, count), 1, count);
    }
    return source;
  }
  if ((type.kind == CYC_TYPE_INTEGER || type.kind == CYC_TYPE_UNSIGNED)
    && source.layout == CYC_EXACT && !source.validity && !source.scales && source.scale == 0) {
    return print_integers(batch, source.values);
  }
  size_t bytes = source.layout == CYC_BYTES ? 4 * cyc_column_bytes(batch, &source)
    : source.layout == CYC_EXACT            ? cyc_number_bytes(batch, &source)
                                            : 32 * batch->count;
  cyc_column column = new_bytes(batch, bytes);
  column.validity = source.validity;
  column.literals = memset(PER_ROW(batch, uint8_t), 0, batch->count);
  char *out = column.values;
  for (uint32_t row = 0; row < batch->count; row++) {
    if (cyc_is_valid(&source, row)) {
      const char *start = out;
      out = print_value(&source, row, type, zone, out, &column.literals[row]);
      if (out == start && source.layout == CYC_EXACT) report(batch, row);
    }
    end_value(&column, row, out);
  }
  return column;
}
