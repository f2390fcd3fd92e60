// Rows, and the blocks that hold them.

#include "runs.h"

#include <stdlib.h>

int cyc_run_compare(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) {
  size_t common = a_size < b_size ? a_size : b_size;
  int order = common == 0 ? 0 : memcmp(a, b, common);
  return order != 0 ? order : (a_size > b_size) - (a_size < b_size);
}

static size_t put_varint(uint8_t *target, uint64_t value) {
  size_t size = 0;
  for (; value >= 0x80; value >>= 7) target[size++] = (uint8_t)(value | 0x80);
  target[size] = (uint8_t)value;
  return size + 1;
}

static bool get_varint(const uint8_t *bytes, size_t size, size_t *position, uint64_t *value) {
  *value = 0;
  for (unsigned shift = 0; shift < 64 && *position < size; shift += 7) {
    uint8_t byte = bytes[(*position)++];
    *value |= (uint64_t)(byte & 0x7F) << shift;
    if (byte < 0x80) return true;
  }
  return false;
}

size_t cyc_run_row_header(const cyc_run_row *row, uint8_t *header) {
  size_t size = put_varint(header, row->key_size);
  size += put_varint(header + size, (uint64_t)row->value_size << 2 | row->kind);
  if (row->kind != CYC_RUN_EXPIRING) return size;
  memcpy(header + size, &row->deadline, 8);
  return size + 8;
}

bool cyc_run_row_next(const uint8_t *rows, size_t size, size_t *position, cyc_run_row *row) {
  size_t at = *position;
  uint64_t key_size, tagged, deadline = UINT64_MAX;
  if (!get_varint(rows, size, &at, &key_size) || !get_varint(rows, size, &at, &tagged)) {
    return false;
  }
  if ((tagged & 3) == CYC_RUN_EXPIRING) {
    if (size - at < 8) return false;
    deadline = load64(rows + at);
    at += 8;
  }
  uint64_t value_size = tagged >> 2;
  if (key_size > size - at || value_size > size - at - key_size) return false;
  *row = (cyc_run_row){.key = rows + at,
                       .key_size = key_size,
                       .value = rows + at + key_size,
                       .value_size = value_size,
                       .deadline = deadline,
                       .kind = tagged & 3};
  *position = at + key_size + value_size;
  return true;
}

size_t cyc_run_row_seek(const uint8_t *rows, size_t size, const uint8_t *key, size_t key_size) {
  size_t position = 0, next = 0;
  cyc_run_row row;
  while (cyc_run_row_next(rows, size, &next, &row) &&
         cyc_run_compare(row.key, row.key_size, key, key_size) < 0) {
    position = next;
  }
  return position;
}

size_t cyc_run_block_open(const uint8_t *block, size_t size, uint64_t offset, uint64_t salt) {
  if (size <= 8) return 0;
  size -= 8;
  if (XXH3_64bits_withSeed(block, size, salt + offset) != load64(block + size)) return 0;
  size_t position = 0;
  cyc_run_row row;
  while (cyc_run_row_next(block, size, &position, &row)) continue;
  return position == size ? size : 0;
}

typedef struct {
  const uint8_t *key;
  size_t key_size;
  uint64_t offset;
} sorted_row;

static int compare_rows(const void *first, const void *second) {
  const sorted_row *a = first, *b = second;
  return cyc_run_compare(a->key, a->key_size, b->key, b->key_size);
}

void cyc_run_sort(const uint8_t *rows, size_t size, uint64_t *offsets, size_t count) {
  if (count < 2) return;
  sorted_row *sorted = malloc(count * sizeof *sorted);
  if (!sorted) abort();
  for (size_t i = 0; i < count; i++) {
    size_t position = offsets[i];
    cyc_run_row row;
    if (!cyc_run_row_next(rows, size, &position, &row)) abort();
    sorted[i] = (sorted_row){row.key, row.key_size, offsets[i]};
  }
  qsort(sorted, count, sizeof *sorted, compare_rows);
  for (size_t i = 0; i < count; i++) offsets[i] = sorted[i].offset;
  free(sorted);
}
