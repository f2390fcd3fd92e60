// A batch's live rows, and columns that need no input.
#include "CCycladesBuffer.h"
#include "internal.h"

typedef struct {
  cyc_batch batch;
  uint8_t live[CYC_BATCH_ROWS];
  uint32_t selected[CYC_BATCH_ROWS], irregular[CYC_BATCH_ROWS];
} storage;

cyc_batch *cyc_batch_create(cyc_big_arithmetic big) {
  storage *s = cyc_required(malloc(sizeof *s));
  s->batch = (cyc_batch){
    cyc_arena_create(), big, .live = s->live, .selected = s->selected, .irregular = s->irregular};
  cyc_batch_reset(&s->batch);
  return &s->batch;
}

void cyc_batch_destroy(cyc_batch *batch) {
  cyc_arena_destroy(batch->arena);
  free(batch);
}

void cyc_batch_reset(cyc_batch *batch) {
  cyc_arena_reset(batch->arena);
  memset(batch->live, 1, CYC_BATCH_ROWS);
  batch->count = batch->selected_count = batch->irregular_count = 0;
}

void *cyc_batch_allocate(cyc_batch *batch, size_t bytes) {
  uint8_t *start = cyc_arena_take(batch->arena, bytes + CYC_COLUMN_SLACK);
  // A column has slack of its own, and must not use the arena's.
  CYC_POISON(start + bytes + CYC_COLUMN_SLACK, CYC_COLUMN_SLACK);
  return start;
}

static void *allocate(void *batch, size_t bytes) { return cyc_batch_allocate(batch, bytes); }

cyc_parquet_memory cyc_batch_memory(cyc_batch *batch) {
  return (cyc_parquet_memory){allocate, batch};
}

void cyc_batch_select(cyc_batch *batch) {
  const uint8_t *live = batch->live;
  uint32_t *selected = batch->selected, rows = batch->count, count = 0;
  if (memchr(live, 0, rows) == NULL) {
    for (; count < rows; count++) selected[count] = count;
  } else {
    for (uint32_t row = 0; row < rows; count += live[row++]) selected[count] = row;
  }
  batch->selected_count = count;
}

static void *zeros(cyc_batch *batch, size_t bytes) {
  return memset(cyc_batch_allocate(batch, bytes), 0, bytes);
}

cyc_column cyc_nulls(cyc_batch *batch, cyc_layout layout) {
  void *nothing = zeros(batch, (batch->count + 1) * sizeof(wide));
  return (cyc_column){layout, nothing, nothing, .offsets = nothing};
}

cyc_column cyc_nullable(cyc_batch *batch, cyc_column column) {
  size_t bytes = (batch->count + 7) / 8;
  uint8_t *own = cyc_batch_allocate(batch, bytes);
  column.validity = column.validity ? memcpy(own, column.validity, bytes) : memset(own, 255, bytes);
  return column;
}

cyc_column cyc_repeat(cyc_batch *batch, cyc_column column) {
  column.validity = NULL;
  if (column.layout == CYC_BYTES) {
    column.codes = zeros(batch, CYC_BATCH_ROWS * sizeof(int32_t));
    column.entries = 1;
    return column;
  }
  size_t size = column.layout == CYC_EXACT ? sizeof(wide) : sizeof(double);
  uint8_t *values = cyc_batch_allocate(batch, CYC_BATCH_ROWS * size);
  for (size_t row = 0; row < CYC_BATCH_ROWS; row++) {
    memcpy(values + row * size, column.values, size);
  }
  if (column.scales) column.scale = column.scales[0];
  column.scales = NULL;
  column.values = values;
  return column;
}

size_t cyc_column_bytes(const cyc_batch *batch, const cyc_column *column) {
  if (column->codes == NULL) return (size_t)column->offsets[batch->count];
  size_t bytes = 0;
  for (uint32_t row = 0; row < batch->count; row++) bytes += bytes_at(column, row).length;
  return bytes;
}

size_t cyc_number_bytes(const cyc_batch *batch, const cyc_column *column) {
  size_t bytes = 0;
  for (uint32_t row = 0; row < batch->count; row++) bytes += text_bound(number_at(column, row));
  return bytes;
}
