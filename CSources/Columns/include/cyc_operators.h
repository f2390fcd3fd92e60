// The operators that keep state from batch to batch. They take the selected rows of a batch, and
// the columns that their fields have at that time. A constructor returns NULL without memory.
#pragma once

#include "CCycladesColumns.h"

// ---------------------------------------------------------------------------------------------
// Aggregation. The pairs of a group, in the order of their keys:
//
//   group [0 spelling]        the number of rows, then a count and a number for each measure
//   group 1 measure value     nothing: a distinct value, or a task's first or last
//   group 1 measure least     a chunk of the values of a percentile

typedef enum {
  CYC_SUM, CYC_MEAN, CYC_MIN, CYC_MAX, // of exact columns
  CYC_PERCENTILE, CYC_DISTINCT, CYC_FIRST_KEY, CYC_LAST_KEY, // of values that are packed as keys
} cyc_function;

typedef struct {
  cyc_function function;
  cyc_field input;
  bool gives_float;     // for a mean
  cyc_decimal fraction; // for a percentile
} cyc_measure;

typedef struct {
  cyc_fields key;        // the group, and then a tag and the spellings if there are any
  uint32_t group_fields; // how many of them are the group
  cyc_measure *measures;
  uint32_t measure_count;
} cyc_aggregation;

typedef struct cyc_combiner cyc_combiner;
cyc_combiner *cyc_combiner_create(cyc_aggregation plan);
void cyc_combiner_destroy(cyc_combiner *combiner);
void cyc_combiner_add(cyc_combiner *combiner, cyc_batch *batch, cyc_pairs *pairs);
size_t cyc_combiner_groups(const cyc_combiner *combiner);
size_t cyc_combiner_bytes(const cyc_combiner *combiner);
// Emits about a megabyte of pairs. Returns false after the last, and is then empty.
bool cyc_combiner_emit(cyc_combiner *combiner, cyc_pairs *pairs);

// Its rows are the key, the number of rows, and a field for each measure: exact for a distinct
// count, a key for the first or last key, and otherwise a number or a float.
typedef struct cyc_reducer cyc_reducer;
cyc_reducer *cyc_reducer_create(cyc_aggregation plan, cyc_big_arithmetic big);
void cyc_reducer_destroy(cyc_reducer *reducer);
// Takes sorted records until the rows are full. Returns how many.
uint32_t cyc_reducer_add(
  cyc_reducer *reducer, const cyc_shuffle_record *records, uint32_t count, cyc_rows *rows);
void cyc_reducer_finish(cyc_reducer *reducer, bool even_if_empty, cyc_rows *rows);

// ---------------------------------------------------------------------------------------------
// Numbers distinct keys from 0, in the order in which they appear.

typedef struct cyc_grouper cyc_grouper;

cyc_grouper *cyc_grouper_create(void);
void cyc_grouper_destroy(cyc_grouper *grouper);
void cyc_grouper_reset(cyc_grouper *grouper);
size_t cyc_grouper_bytes(const cyc_grouper *grouper);
// The number of each selected row's key. NULL if memory is refused.
const uint32_t *cyc_grouper_assign(cyc_grouper *grouper, cyc_batch *batch, cyc_fields key);

// ---------------------------------------------------------------------------------------------
// The first rows of each group in some order, in a bounded heap for each group.

typedef struct cyc_top cyc_top;
cyc_top *cyc_top_create(uint64_t limit);
void cyc_top_destroy(cyc_top *top);
// The key is `group_fields` fields of the group, and then those of the order. The emitted keys end
// with the row's split, which decides between equal rows of different tasks.
void cyc_top_add(cyc_top *top, cyc_batch *batch, cyc_fields key, uint32_t group_fields,
  cyc_fields value, uint32_t split, cyc_pairs *pairs);
size_t cyc_top_bytes(const cyc_top *top);
// Like cyc_combiner_emit.
bool cyc_top_emit(cyc_top *top, cyc_pairs *pairs);

// ---------------------------------------------------------------------------------------------
// Joins. A pair's key is the join key and a tag, so the pairs of one join key come in this order.

static const uint8_t CYC_JOIN_RIGHT = 0;
static const uint8_t CYC_JOIN_MATCHED = 1; // a map task has joined the left rows of this key
static const uint8_t CYC_JOIN_RIGHT_FORM = 2;
static const uint8_t CYC_JOIN_LEFT = 3;
static const uint8_t CYC_JOIN_KEYLESS = 4; // a left row whose key is missing
static const uint8_t CYC_JOIN_LEFT_FORM = 5;
// A joined row. Its key goes on with its place in the input, and ends with the tag again. Its value
// is the row of the larger side, and the offset of its match in the records of the smaller.
static const uint8_t CYC_JOIN_DONE = 6;
#define CYC_JOIN_OFFSET_BYTES 4

// A hash table of the smaller side.
typedef struct cyc_join cyc_join;
// The records are all pairs of that side in order, as in a shuffle block.
cyc_join *cyc_join_create(const uint8_t *records, size_t length, bool is_left);
void cyc_join_destroy(cyc_join *join);
// Emits the joined rows for rows of the larger side. Those that a reducer must see stay selected.
// Rows that match nothing are dropped, unless `keeps_unmatched`. Returns how many were.
uint32_t cyc_join_probe(cyc_join *join, cyc_batch *batch, cyc_fields key, cyc_fields value,
  uint32_t split, bool keeps_unmatched, cyc_pairs *pairs);
