// What the files of this target share: memory, exact numbers, and access to columns.
#pragma once

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "CCycladesColumns.h"

#define INLINE static inline __attribute__((always_inline))
// For a loop that needs all the registers, or a rare case that should take none.
#define APART static __attribute__((noinline))
#define LIKELY(condition) __builtin_expect(!!(condition), 1)
#define ONES 0x0101010101010101ull // times a byte, that byte in all of a word

typedef __int128 wide;
typedef unsigned __int128 unsigned_wide;

// ---------------------------------------------------------------------------------------------
// Memory. Callers bound what they ask for, and a refusal ends the process as it does in Swift.

void *cyc_required(void *memory);
cyc_arena *cyc_arena_create(void);
void cyc_arena_destroy(cyc_arena *arena);
void cyc_arena_reset(cyc_arena *arena);
size_t cyc_arena_bytes(const cyc_arena *arena);
// Aligned to 16 bytes. What follows is readable, but may belong to the next allocation.
void *cyc_arena_take(cyc_arena *arena, size_t bytes);
void cyc_bytes_grow(cyc_bytes *buffer, size_t more);

#define PER_ROW(batch, type) ((type *)cyc_batch_allocate(batch, (batch)->count * sizeof(type)))

// Returns the end of the bytes, after which `more` and slack may be written.
INLINE uint8_t *reserve(cyc_bytes *buffer, size_t more) {
  if (buffer->length + more + CYC_COLUMN_SLACK > buffer->capacity) cyc_bytes_grow(buffer, more);
  return buffer->bytes + buffer->length;
}

INLINE void commit(cyc_bytes *buffer, const uint8_t *end) {
  buffer->length = (size_t)(end - buffer->bytes);
}

// Both sides have slack, so a short copy needs no call.
INLINE uint8_t *copy(uint8_t *out, const uint8_t *bytes, size_t length) {
  if (LIKELY(length <= 16)) memmove(out, bytes, 16);
  else memcpy(out, bytes, length);
  return out + length;
}

INLINE uint64_t load_word(const uint8_t *bytes) {
  uint64_t word;
  memcpy(&word, bytes, 8);
  return word;
}

INLINE bool is_digit(uint8_t byte) { return (uint8_t)(byte - '0') <= 9; }

INLINE uint8_t least_byte(const uint8_t *bytes, size_t length) {
  uint8_t least = 0xFF;
  for (size_t at = 0; at < length; at++) least = bytes[at] < least ? bytes[at] : least;
  return least;
}

INLINE int compare_bytes(const uint8_t *a, size_t a_length, const uint8_t *b, size_t b_length) {
  int order = memcmp(a, b, a_length < b_length ? a_length : b_length);
  return order != 0 ? order : (a_length > b_length) - (a_length < b_length);
}

// ---------------------------------------------------------------------------------------------
// Exact numbers

// The scale of a number that is too long or infinite. Its value is then the address of its text.
#define BIG (-1)

// value / 10^scale.
typedef struct {
  wide value;
  int scale;
} number;

extern const wide cyc_powers[39];

INLINE bool is_narrow(wide value) { return value == (int64_t)value; }
INLINE unsigned_wide magnitude(wide value) {
  return value < 0 ? -(unsigned_wide)value : (unsigned_wide)value;
}
INLINE const char *big_text(number n) { return (const char *)(uintptr_t)n.value; }
INLINE size_t text_bound(number n) {
  return 48 + (n.scale == BIG ? strlen(big_text(n)) : (size_t)n.scale);
}

bool cyc_multiply_wide(wide a, wide b, wide *product);

// These return false on overflow.
INLINE bool multiply(wide a, wide b, wide *product) {
  if (!LIKELY(is_narrow(a) && is_narrow(b))) {
    wide result;
    if (!cyc_multiply_wide(a, b, &result)) return false;
    *product = result;
  } else {
    *product = (wide)(int64_t)a * (int64_t)b;
  }
  return true;
}

INLINE bool shift_left(wide *value, int places) {
  return places <= 38 ? multiply(*value, cyc_powers[places], value) : *value == 0;
}

// Brings two numbers to the larger of their scales.
INLINE bool align(number *a, number *b) {
  if ((a->scale | b->scale) < 0) return false;
  if (a->scale >= b->scale) {
    if (!shift_left(&b->value, a->scale - b->scale)) return false;
    b->scale = a->scale;
  } else {
    if (!shift_left(&a->value, b->scale - a->scale)) return false;
    a->scale = b->scale;
  }
  return true;
}

INLINE bool try_arithmetic(uint8_t operation, number a, number b, number *result) {
  if (operation == '*') {
    result->scale = a.scale + b.scale;
    return (a.scale | b.scale) >= 0 && result->scale <= CYC_FORMULA_DIGITS
      && multiply(a.value, b.value, &result->value);
  }
  if (!align(&a, &b)) return false;
  result->scale = a.scale;
  return operation == '+' ? !__builtin_add_overflow(a.value, b.value, &result->value)
                          : !__builtin_sub_overflow(a.value, b.value, &result->value);
}

int cyc_compare_by_keys(number a, number b);

INLINE int compare_numbers(number a, number b) {
  if (!LIKELY(align(&a, &b))) return cyc_compare_by_keys(a, b);
  return (a.value > b.value) - (a.value < b.value);
}

// A big result refers to `text`, or to `room`, which has CYC_NUMBER_BYTES.
number cyc_number_read(const char *text);
number cyc_arithmetic(cyc_big_arithmetic big, uint8_t operation, number a, number b, char *room);
number cyc_mean(cyc_big_arithmetic big, number sum, uint64_t count, char *room);
number cyc_float_number(double value, bool is_single, char *room);
number cyc_trimmed(number n, char *room);
int cyc_decimal_places(number n);
double cyc_number_float(number n, bool is_single);

// Whether a number is neither infinite nor NaN.
INLINE bool is_finite_number(number n) {
  return n.scale != BIG || is_digit((uint8_t)big_text(n)[*big_text(n) == '-']);
}

// '+', '-' or '*' of finite numbers.
number cyc_big_calculate(uint8_t operation, number a, number b, char *room);

// An exact sum of finite numbers of any sizes. It begins as NULL, and may move within the arena.
typedef struct big_sum big_sum;
big_sum *cyc_big_sum_add(big_sum *sum, number n, cyc_arena *arena);
number cyc_big_sum_total(const big_sum *sum, char *room);

// Writes plain digits and a zero byte, and returns the address of that.
char *cyc_number_write(number n, char *out);
// The fewest digits that read back as a finite value. The scale may be negative.
cyc_decimal cyc_shortest(double value, bool is_single);

// ---------------------------------------------------------------------------------------------
// Columns

INLINE wide exact_at(const cyc_column *column, uint32_t row) {
  return ((const wide *)column->values)[row];
}

INLINE double float_at(const cyc_column *column, uint32_t row) {
  return ((const double *)column->values)[row];
}

INLINE number number_at(const cyc_column *column, uint32_t row) {
  return (number){exact_at(column, row), column->scales ? column->scales[row] : column->scale};
}

INLINE cyc_cell bytes_at(const cyc_column *column, uint32_t row) {
  uint32_t at = column->codes ? (uint32_t)column->codes[row] : row;
  int32_t start = column->offsets[at];
  return (cyc_cell){(const uint8_t *)column->values + start,
    (uint32_t)(column->offsets[at + 1] - start),
    column->literals && column->literals[at] ? CYC_CELL_JSON : 0};
}

INLINE void set_exact(cyc_column *column, uint32_t row, wide value) {
  ((wide *)column->values)[row] = value;
}

INLINE void set_valid(cyc_column *column, uint32_t row) {
  column->validity[row >> 3] |= (uint8_t)(1u << (row & 7));
}

// Makes a row null. The column's bitmap is its own, or it has none yet.
INLINE void clear_valid(cyc_batch *batch, cyc_column *column, uint32_t row) {
  if (column->validity == NULL) column->validity = cyc_nullable(batch, *column).validity;
  cyc_set_null(column, row);
}

// Copies the text of a big number into the batch.
INLINE void store_number(cyc_batch *batch, cyc_column *column, uint32_t row, number n) {
  if (n.scale == BIG) {
    n.value = (uintptr_t)strcpy(cyc_batch_allocate(batch, text_bound(n)), big_text(n));
  }
  set_exact(column, row, n.value);
  column->scales[row] = (int16_t)n.scale;
}

INLINE void report(cyc_batch *batch, uint32_t row) {
  if (batch->live[row]) batch->irregular[batch->irregular_count++] = row;
}

INLINE cyc_column new_exact(cyc_batch *batch, uint8_t *validity, int scale) {
  return (cyc_column){CYC_EXACT, validity, PER_ROW(batch, wide), .scale = scale};
}

INLINE cyc_column new_numbers(cyc_batch *batch) {
  return (cyc_column){CYC_EXACT, NULL, PER_ROW(batch, wide), .scales = PER_ROW(batch, int16_t)};
}

INLINE cyc_column new_bytes(cyc_batch *batch, size_t bytes) {
  cyc_column column = {
    CYC_BYTES, NULL, cyc_batch_allocate(batch, bytes), .offsets = PER_ROW(batch, int32_t)};
  column.offsets[0] = 0;
  return column;
}

INLINE void end_value(cyc_column *column, uint32_t row, const void *end) {
  column->offsets[row + 1] = (int32_t)((const uint8_t *)end - (const uint8_t *)column->values);
}

// The bytes of all rows, also where they share the values of a dictionary.
size_t cyc_column_bytes(const cyc_batch *batch, const cyc_column *column);
// A bound on the text of all numbers.
size_t cyc_number_bytes(const cyc_batch *batch, const cyc_column *column);
// A finite value of a column of dates, timestamps or written dates.
cyc_date cyc_date_of(wide value, cyc_type type);
