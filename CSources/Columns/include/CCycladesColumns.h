// CCycladesColumns: the loops of jobs on tables, each over one batch of typed columns.
//
//   cells ──parse──┐                 ┌─ aggregate ─┐
//                  ├─ columns ─filter┼─ top rows ──┼─ packed pairs ─ shuffle ─ unpack ─┬─ print
//   Parquet ───────┘                 └─ hash join ─┘                                   └─ Parquet
//
// A loop handles the common forms of values, and lists the rows that have another as irregular.
// Swift then decides what these mean. Results live in the batch's arena until its next rows.
#pragma once

#include "CCycladesRows.h"
#include "CCycladesShuffle.h"
#include "cyc_column.h"
#include "parquet_module.h"

// Types that exist only within a job.
enum {
  CYC_TYPE_NUMBER = CYC_TYPE_BINARY + 1, // exact numbers, each with its own decimal places
  CYC_TYPE_WRITTEN_DATE,                 // instants, with how each was written
};

// ---------------------------------------------------------------------------------------------
// Batches

// The most bytes of a number as text.
#define CYC_NUMBER_BYTES 8448
// The most digits of a formula's result.
#define CYC_FORMULA_DIGITS 2000

// Rare arithmetic, on decimal text: '+', '-' or '*' with an infinity, or '/' by a count.
typedef void (*cyc_big_arithmetic)(uint8_t operation, const char *a, const char *b, char *out);

typedef struct cyc_arena cyc_arena;

typedef struct {
  cyc_arena *arena;
  cyc_big_arithmetic big;
  uint32_t count;
  uint8_t *live; // 1 for each row that has passed all conditions and checks so far
  // The live rows when cyc_batch_select was called.
  uint32_t *selected, selected_count;
  // The live rows that the last loop left to Swift, which resets the count.
  uint32_t *irregular, irregular_count;
} cyc_batch;

cyc_batch *cyc_batch_create(cyc_big_arithmetic big);
void cyc_batch_destroy(cyc_batch *batch);
// Frees the columns, and makes all rows live.
void cyc_batch_reset(cyc_batch *batch);
void *cyc_batch_allocate(cyc_batch *batch, size_t bytes);
cyc_parquet_memory cyc_batch_memory(cyc_batch *batch);
void cyc_batch_select(cyc_batch *batch);

cyc_column cyc_nulls(cyc_batch *batch, cyc_layout layout);
// Gives a column a validity bitmap of its own, for cyc_set_null.
cyc_column cyc_nullable(cyc_batch *batch, cyc_column column);
static inline void cyc_set_null(cyc_column *column, uint32_t row) {
  column->validity[row >> 3] &= (uint8_t)~(1u << (row & 7));
}
// The first row of a column without nulls, in each of CYC_BATCH_ROWS rows.
cyc_column cyc_repeat(cyc_batch *batch, cyc_column column);

// ---------------------------------------------------------------------------------------------
// From cells to columns

// The cells of one column, which are `stride` cells apart.
typedef struct {
  cyc_cell *first;
  uint32_t stride;
} cyc_cells;

#define CYC_KEEP_NULLS 1u    // JSON's null is not an empty string
#define CYC_KEEP_LITERALS 2u // JSON's 7 is not "7"
#define CYC_EMPTY_IS_NULL 4u
#define CYC_BARE_IS_NULL 8u // an empty cell without quotes
cyc_column cyc_parse_text(cyc_batch *batch, cyc_cells cells, uint32_t options);
cyc_column cyc_parse_booleans(cyc_batch *batch, cyc_cells cells);
// False unless every cell is one to eight digits, without a leading zero.
bool cyc_parse_small_integers(cyc_batch *batch, cyc_cells cells, cyc_column *integers);

typedef struct {
  uint8_t mark;       // the decimal mark, or 0 if every cell is irregular
  bool is_doubtful;   // whether three decimals might be a group of thousands
  bool assumes_point; // whether they are not, unless they are quoted
  uint32_t currency;  // the bytes of the sign before the column's amounts, the first lowest; or 0
} cyc_number_format;

// Empty and irregular cells are null.
cyc_column cyc_parse_numbers(cyc_batch *batch, cyc_cells cells, cyc_number_format format);
// Sets a row of such a column to plain digits, `inf` or `-inf`.
void cyc_set_number(cyc_batch *batch, cyc_column *column, uint32_t row, const char *text);

// The same for written dates. A time without an offset is in `zone`, or in UTC if that is NULL.
cyc_column cyc_parse_dates(
  cyc_batch *batch, cyc_cells cells, uint8_t order, const char *pattern, cyc_zone *zone);
void cyc_set_date(cyc_column *column, uint32_t row, cyc_date date, cyc_zone *zone);

// Each makes the cells irregular that may be of a kind.
void cyc_find_ambiguous(cyc_batch *batch, cyc_cells cells); // 1.200 or 1,200
void cyc_find_words(cyc_batch *batch, cyc_cells cells, const uint64_t *filter); // or blanks
void cyc_find_digits(cyc_batch *batch, cyc_cells cells, bool has_digit);
void cyc_find_codes(cyc_batch *batch, cyc_cells cells);     // 007, +47 or 12E3
void cyc_find_variants(cyc_batch *batch, cyc_cells cells);  // more than lower case and plain digits
void cyc_find_combining(cyc_batch *batch, cyc_cells cells); // perhaps not in NFC
void cyc_find_invalid(cyc_batch *batch, cyc_column column); // not UTF-8

// Points cells at the values of a column of bytes.
void cyc_column_cells(cyc_batch *batch, cyc_column column, cyc_cells cells);

// ---------------------------------------------------------------------------------------------
// Conversions. A row that the new type cannot hold is irregular.

// A float is its shortest decimal, and NaN is null.
cyc_column cyc_to_numbers(cyc_batch *batch, cyc_column column);
// The same values, faster, but perhaps with other trailing zeros.
cyc_column cyc_to_padded_numbers(cyc_batch *batch, cyc_column column);
// The same, but a whole float in the range of 64-bit integers has its exact value.
cyc_column cyc_to_whole_numbers(cyc_batch *batch, cyc_column floats);
cyc_column cyc_to_scale(cyc_batch *batch, cyc_column numbers, int32_t scale, bool rounds);
cyc_column cyc_to_floats(cyc_batch *batch, cyc_column numbers, bool is_single, bool rounds);
// A 32-bit 0.1 becomes the 64-bit 0.1.
cyc_column cyc_to_doubles(cyc_batch *batch, cyc_column floats);
cyc_column cyc_without_nan(cyc_batch *batch, cyc_column column);
// Between dates, timestamps and written dates. Local times become instants in `zone`.
cyc_column cyc_to_time(
  cyc_batch *batch, cyc_column column, cyc_type from, cyc_type to, cyc_zone *zone);

// The year, or the number of the month, day or hour, by a precision of cyc_date. The calendar of
// an instant is that of `zone`. Each hour has a second number for when the zone repeats it.
cyc_column cyc_to_periods(
  cyc_batch *batch, cyc_column column, cyc_type from, uint8_t precision, cyc_zone *zone);
// Those periods as written dates. A repeated hour has its offset.
cyc_column cyc_period_dates(
  cyc_batch *batch, cyc_column periods, uint8_t precision, cyc_zone *zone);

// ---------------------------------------------------------------------------------------------
// Conditions and formulas

// The outcomes of a comparison, as a set.
#define CYC_LESS 1u
#define CYC_EQUAL 2u
#define CYC_GREATER 4u
#define CYC_UNKNOWN 8u // a side is null or NaN

// The columns have one layout.
uint32_t cyc_compare_row(const cyc_column *a, const cyc_column *b, uint32_t row);
void cyc_filter(cyc_batch *batch, cyc_column a, cyc_column b, uint32_t outcomes);
void cyc_filter_nulls(cyc_batch *batch, cyc_column column, bool keeps_nulls);
// Finds text whose digits have another order than its bytes, as in $9 and $10.
void cyc_find_misordered(cyc_batch *batch, cyc_column a, cyc_column b);

// '+', '-' or '*' of exact columns. A result with too many digits is irregular.
cyc_column cyc_calculate(cyc_batch *batch, uint8_t operation, cyc_column a, cyc_column b);

// One exact number, in a form that Swift can import: (high * 2^64 + low) / 10^scale.
typedef struct {
  uint64_t low;
  int64_t high;
  int32_t scale;
} cyc_exact;

cyc_exact cyc_exact_power(int32_t exponent);
// '+', '-' or '*'. False if the result needs more than 128 bits.
bool cyc_exact_calculate(uint8_t operation, cyc_exact a, cyc_exact b, cyc_exact *result);
int32_t cyc_exact_compare(cyc_exact a, cyc_exact b);
// Writes plain digits and a zero byte, and returns the number of the digits' bytes.
size_t cyc_exact_write(cyc_exact n, uint8_t *out);

// Room for the digits of a single key.
#define CYC_KEY_DIGITS 512
// Writes plain digits as a key of CYC_PACK_NUMBER_KEY, and returns its length.
size_t cyc_number_key_write(const char *digits, void *out);
// The reverse, from the start of `length` bytes. Returns 0 if they do not begin with such a key.
size_t cyc_number_key_read(const void *key, size_t length, char *digits);

// ---------------------------------------------------------------------------------------------
// Packed rows, which the shuffle carries. Keys compare by their bytes as their values do, and
// no field is a prefix of another.

typedef enum {
  CYC_PACK_EXACT, // of one scale; also a key
  CYC_PACK_FLOAT,
  CYC_PACK_NUMBER,
  CYC_PACK_BYTES,
  CYC_PACK_FLOAT_KEY,  // -0.0 is 0.0, and all NaNs are one
  CYC_PACK_NUMBER_KEY, // 1.0 is 1
  CYC_PACK_BYTES_KEY,
  CYC_PACK_TAG, // one constant byte
} cyc_packing;

typedef struct {
  cyc_column column; // for unpacking, only `scale` and `is_single` are given
  cyc_packing packing;
  uint8_t tag;
  // Keys with one of these cannot be unpacked. Null is otherwise the least value.
  bool is_descending, has_nulls_last;
} cyc_field;

typedef struct {
  cyc_field *all;
  uint32_t count;
} cyc_fields;

// The length of the key fields at the start of a packed row.
uint32_t cyc_packed_length(cyc_fields fields, const uint8_t *row);

// Where a map task's pairs go.
typedef struct {
  cyc_shuffle_log *log;
  const cyc_shuffle_partitioner *partitioner;
  bool is_full; // memory was refused, and pairs are lost
} cyc_pairs;

// Emits a pair for each selected row.
void cyc_emit_rows(cyc_batch *batch, cyc_fields key, cyc_fields value, cyc_pairs *pairs);

// Bytes that grow as needed, and are followed by slack.
typedef struct {
  uint8_t *bytes;
  size_t length, capacity;
} cyc_bytes;

void cyc_bytes_append(cyc_bytes *buffer, const void *bytes, size_t length);
// Makes room for so many more.
void cyc_bytes_reserve(cyc_bytes *buffer, size_t more);
void cyc_bytes_free(cyc_bytes *buffer);

// Where this thread keeps the address of its running task's counters. Swift has no thread-local
// variables.
intptr_t **cyc_task_counters(void);
// The same for the task's time zone.
void **cyc_task_zone(void);
// Sets the default zone of `DateFormatter`, which reads TZ only when the process starts. Without a
// name, it has that many seconds from UTC.
void cyc_set_formatter_zone(const char *name, double offset);

// The packed rows of the next batch of output.
typedef struct {
  cyc_bytes packed;
  uint32_t count;
  uint32_t *ends; // with room for CYC_BATCH_ROWS
} cyc_rows;

// Ends the row whose bytes were appended.
static inline void cyc_rows_end(cyc_rows *rows) {
  rows->ends[rows->count++] = (uint32_t)rows->packed.length;
}

// It depends on the rows alone, so that equal rows give equal Parquet files.
static inline bool cyc_rows_are_full(const cyc_rows *rows) {
  return rows->count >= 1024 || rows->packed.length >= 256 << 10;
}

// Appends the values of records until the rows are full. Returns how many.
uint32_t cyc_rows_add(cyc_rows *rows, const cyc_shuffle_record *records, uint32_t count);
// Makes the rows the batch, and sets the fields' columns.
void cyc_unpack(cyc_batch *batch, const cyc_rows *rows, cyc_fields fields);

// ---------------------------------------------------------------------------------------------
// Text output

// A date outside the years 0 to 9999 is irregular. Instants have the offset of `zone`.
cyc_column cyc_print(cyc_batch *batch, cyc_column column, cyc_type type, cyc_zone *zone);

typedef struct {
  uint8_t separator; // 0 for JSON
  bool is_alone;     // whether the table has no other column
  bool is_doubtful;  // whether to quote 1.200
  bool quotes_empty; // whether empty text is "", unlike null
  bool quotes_words; // whether NA and the other default words for a missing value are text
  bool is_short;     // whether JSON has \n in the place of \u000a, as JSONEncoder writes it
  // If set, text that a spreadsheet would take for a formula is escaped, unless it is a number.
  bool (*is_number)(const uint8_t *text, uint32_t length);
  const uint8_t *prefix; // what precedes the cell, with slack
  uint32_t prefix_length;
} cyc_cell_format;

// A cell with CYC_CELL_JSON is JSON as it stands, or null if it is empty.
void cyc_write_cell(const cyc_cell_format *format, cyc_cell cell, cyc_bytes *out);
// Writes the lines of a batch, from columns of bytes without codes. These may be only the columns
// from `first` on, or stop before the line's end. If `ends` is set, it gets where each row ends.
void cyc_write_rows(cyc_batch *batch, const cyc_column *columns, const cyc_cell_format *formats,
  uint32_t first, uint32_t width, bool ends_lines, cyc_bytes *out, size_t *ends);

#include "cyc_operators.h"
