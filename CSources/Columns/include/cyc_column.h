// One column of a batch of rows, in the memory layout of Apache Arrow.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CYC_BATCH_ROWS 2048
#define CYC_COLUMN_SLACK 64 // readable bytes after the bytes of a column

// What values mean. The same as StoredType.Kind in Swift.
enum {
  CYC_TYPE_TEXT, CYC_TYPE_BOOLEAN, CYC_TYPE_INTEGER, CYC_TYPE_UNSIGNED, CYC_TYPE_DECIMAL,
  CYC_TYPE_FLOAT, CYC_TYPE_DATE, CYC_TYPE_TIMESTAMP, CYC_TYPE_TIME, CYC_TYPE_NULL, CYC_TYPE_NESTED,
  CYC_TYPE_UNSUPPORTED, CYC_TYPE_DURATION, CYC_TYPE_BINARY
};

typedef struct {
  int32_t kind;
  int32_t width; // bits of an integer or a float, or the precision of a decimal; otherwise 0
  int32_t scale; // decimal places, also of seconds
  bool is_utc;
} cyc_type;

// How values are held. Narrow types are widened, so that each loop exists for only three layouts.
typedef enum {
  // Arrow's Decimal128: booleans, integers, decimals of up to 38 digits, days since 1970, and
  // timestamps, times and durations in the unit of their type.
  CYC_EXACT,
  // Arrow's Float64.
  CYC_FLOAT,
  // Arrow's Binary, or a dictionary of it: text, binary and nested values, and the digits of
  // decimals that are wider than Decimal128.
  CYC_BYTES,
} cyc_layout;

// The date or timestamp `infinity`, in any unit. Its negative is `-infinity`.
#define CYC_FOREVER ((__int128)1 << 120)

// A null row has the value 0, no bytes, or the code 0.
typedef struct {
  cyc_layout layout;
  uint8_t *validity; // a bit for each row, set unless it is null; or NULL if none is
  void *values;

  // CYC_EXACT: the decimal places of all values, or of each if `scales` is set.
  int32_t scale;
  int16_t *scales;

  // CYC_FLOAT: whether the values were widened from at most 32 bits.
  bool is_single;

  // CYC_BYTES: value i is from offsets[i] to offsets[i + 1], and offsets[0] is 0.
  int32_t *offsets;
  uint8_t *literals;   // if set, 1 for each value that is JSON as it stands and 0 for a string
  int32_t *codes;      // if set, the value of each row
  uint32_t entries;    // with `codes`, the number of values, which is at least 1
  uint64_t dictionary; // with `codes`, a number from 1 that no other dictionary has in this process
  bool has_invalid;    // whether some text or binary value may not be UTF-8
} cyc_column;

static inline bool cyc_is_valid(const cyc_column *column, uint32_t row) {
  return column->validity == NULL || (column->validity[row >> 3] >> (row & 7) & 1) != 0;
}
