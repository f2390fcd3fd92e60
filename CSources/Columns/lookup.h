// Finds the entries of a batch's keys in a hash table.
//
// Where all columns of the key are dictionaries or integers in a small range, their codes index an
// array of the entries that were found before, and most rows are neither packed nor hashed.
#pragma once

#include "packing.h"

#define CODED_FIELDS 8

// The codes of one column: 0 for null, and `size` - 1 values from `least` on.
typedef struct {
  uint64_t dictionary;
  int64_t least;
  uint32_t size;
} code_range;

typedef struct {
  cyc_shuffle_table *table;
  // If set, keys are not added, and this stands for the entry of one that is absent.
  uint64_t *absent;
  code_range ranges[CODED_FIELDS];
  cyc_bytes by_code; // of uint64_t *; empty if the ranges are not in use
  uint64_t rows;     // since `by_code` was cleared
} lookup;

bool cyc_lookup_open(lookup *l, uint32_t value_words);
void cyc_lookup_close(lookup *l);
void cyc_lookup_reset(lookup *l);
// The value words of each row's entry, which are 0 in a new one. NULL if memory is refused.
uint64_t **cyc_lookup(
  lookup *l, cyc_batch *batch, cyc_fields key, const uint32_t *rows, uint32_t count);
// The same by hash alone. Returns false if memory is refused.
bool cyc_lookup_packed(lookup *l, packed keys, uint32_t count, uint64_t **entries);
