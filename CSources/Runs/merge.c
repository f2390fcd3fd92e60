// Merges a few runs. With so few inputs, comparing all of them is as fast as a heap.

#include "runs.h"

ptrdiff_t cyc_run_merge_next(cyc_merge_input *inputs, size_t count, cyc_run_row *rows) {
  cyc_run_row smallest = {0};
  size_t first = count;
  for (size_t i = 0; i < count; i++) {
    size_t position = inputs[i].position;
    cyc_run_row row;
    if (!cyc_run_row_next(inputs[i].rows, inputs[i].size, &position, &row)) {
      if (inputs[i].is_last) continue;
      return -1 - (ptrdiff_t)i;
    }
    if (first == count ||
        cyc_run_compare(row.key, row.key_size, smallest.key, smallest.key_size) < 0) {
      smallest = row;
      first = i;
    }
  }
  ptrdiff_t found = 0;
  for (size_t i = first; i < count; i++) {
    size_t position = inputs[i].position;
    cyc_run_row *row = &rows[found];
    if (cyc_run_row_next(inputs[i].rows, inputs[i].size, &position, row) &&
        cyc_run_compare(row->key, row->key_size, smallest.key, smallest.key_size) == 0) {
      inputs[i].position = position;
      found++;
    }
  }
  return found;
}
