// The interface of the Parquet module, a shared library that is built from CSources/Parquet.
#pragma once

#include "cyc_column.h"

// The module's cyc_parquet. The number changes with every change of this interface.
#define CYC_PARQUET_SYMBOL "cyc_parquet_4"

// Added to a nested column whose values are wanted as JSON, and not in the module's own encoding.
#define CYC_PARQUET_JSON 0x40000000

typedef struct {
  const char *name;
  cyc_type type;
  const char *zone; // of a timestamp, as Arrow names it; empty for none and for UTC
  // What else the writer needs to restore the type, in ASCII: the shape of a nested column, or that
  // text is a UUID. Empty for plain types. Nested values can share a column if this is equal.
  const char *detail;
  bool is_member; // of a struct
} cyc_parquet_column;

typedef struct {
  int64_t offset, length;
} cyc_parquet_range;

// Where the buffers of a batch come from. They are aligned to 16 bytes, and followed by
// CYC_COLUMN_SLACK writable bytes.
typedef struct {
  void *(*allocate)(void *context, size_t bytes);
  void *context;
} cyc_parquet_memory;

typedef struct {
  int64_t nulls;     // -1 if unknown
  bool has_bounds;   // false if they are absent or cannot be trusted
  cyc_column bounds; // two rows, between which all values but NaN lie
} cyc_parquet_statistics;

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
  // A value of the footer's key-value metadata, or null.
  const char *(*metadata)(cyc_parquet_reader *, const char *key);
  int32_t (*group_count)(cyc_parquet_reader *);
  int64_t (*row_count)(cyc_parquet_reader *, int32_t group);
  // Where a column of a row group is in the file, with all its leaves if it is nested.
  bool (*chunk)(cyc_parquet_reader *, int32_t group, int32_t column, cyc_parquet_range *range);
  cyc_parquet_statistics (*statistics)(cyc_parquet_reader *, int32_t group, int32_t column,
    cyc_parquet_memory memory);
  // Begins a row group. Negative columns are passed over.
  bool (*begin)(cyc_parquet_reader *, int32_t group, const int32_t *columns, int32_t count);
  // Decodes up to `limit` rows, and returns their number, which is 0 at the end of the row group.
  // They are fewer if their values, counted without dictionaries, would exceed a few MiB.
  // A dictionary belongs to the reader, and is valid until the next call.
  int32_t (*next)(cyc_parquet_reader *, int32_t limit, cyc_parquet_memory memory, cyc_column *out);

  cyc_parquet_writer *(*create)(const char *codec);
  void (*destroy)(cyc_parquet_writer *);
  bool (*add_column)(cyc_parquet_writer *, cyc_parquet_column column);
  // Takes columns without codes or scales, in the layouts and units of their types. A value that
  // its type cannot hold is an error.
  bool (*write)(cyc_parquet_writer *, const cyc_column *columns, int32_t rows);
  // For jobs on pairs, whose values write themselves as JSON: takes whole lines, with a member for
  // each column.
  bool (*write_json)(cyc_parquet_writer *, const void *lines, int64_t length);
  // Returns the length of the file's next bytes, which are valid until the next call. Call it
  // until it returns 0.
  int64_t (*take)(cyc_parquet_writer *, bool is_last, const void **bytes);
} cyc_parquet;
