// The interface of the Parquet module, a shared library that is built from CSources/Parquet.
#pragma once

#include "CCycladesRows.h"

// The module's cyc_parquet. The number changes with every change of this interface.
#define CYC_PARQUET_SYMBOL "cyc_parquet_1"

// Added to a column whose integers and decimals may be cells with CYC_CELL_BINARY.
#define CYC_PARQUET_BINARY 0x40000000

// The same as StoredType.Kind in Swift.
enum {
  CYC_TYPE_TEXT, CYC_TYPE_BOOLEAN, CYC_TYPE_INTEGER, CYC_TYPE_UNSIGNED, CYC_TYPE_DECIMAL,
  CYC_TYPE_FLOAT, CYC_TYPE_DATE, CYC_TYPE_TIMESTAMP, CYC_TYPE_TIME, CYC_TYPE_NULL, CYC_TYPE_NESTED,
  CYC_TYPE_UNSUPPORTED
};

typedef struct {
  const char *name;
  int32_t kind;
  int32_t width; // bits, or the precision of a decimal
  int32_t scale; // decimal places, also of seconds
  bool is_utc;
  bool is_member; // of a struct
} cyc_parquet_column;

typedef struct {
  int64_t offset, length;
} cyc_parquet_range;

typedef struct cyc_parquet_reader cyc_parquet_reader;
typedef struct cyc_parquet_writer cyc_parquet_writer;

// Reads exactly the range, or fails.
typedef bool (*cyc_parquet_source)(void *context, void *out, cyc_parquet_range range);

// A function that fails returns null, false or -1.
typedef struct {
  // Why this thread's last call failed.
  const char *(*error)(void);

  // Reads the footer. `memory` limits the buffers for pages.
  cyc_parquet_reader *(*open)(cyc_parquet_source source, void *context, int64_t size,
    int64_t memory);
  void (*close)(cyc_parquet_reader *);
  // Null past the last column.
  const cyc_parquet_column *(*column)(cyc_parquet_reader *, int32_t index);
  int32_t (*group_count)(cyc_parquet_reader *);
  int64_t (*row_count)(cyc_parquet_reader *, int32_t group);
  // Where a column of a row group is in the file.
  bool (*chunk)(cyc_parquet_reader *, int32_t group, int32_t column, cyc_parquet_range *range);
  // Begins a row group. The column -1 is all nulls.
  bool (*begin)(cyc_parquet_reader *, int32_t group, const int32_t *columns, int32_t count);
  // Decodes some rows into cells like those of JSON, row after row, and returns their number.
  // `flags` is the union of the cells' flags.
  int32_t (*next)(cyc_parquet_reader *, cyc_cell **cells, uint32_t *flags);

  cyc_parquet_writer *(*create)(const char *codec);
  void (*destroy)(cyc_parquet_writer *);
  bool (*add_column)(cyc_parquet_writer *, cyc_parquet_column column);
  // Takes whole lines of JSON, with a member for each column. Returns the length of the file's
  // next bytes.
  int64_t (*write)(cyc_parquet_writer *, const void *lines, int64_t length, bool is_last,
    const void **bytes);
} cyc_parquet;
