// Turns ascending rows into a run.

#include "runs.h"

#include <stdlib.h>

typedef struct {
  uint8_t *bytes;
  size_t size, capacity;
} byte_list;

struct cyc_run_builder {
  uint64_t salt, rows, digest;
  size_t block_size;
  // Finished bytes up to `block_start`, and then the open block.
  byte_list output;
  size_t consumed, block_start;
  // Of the open block, within the run.
  uint64_t offset;
  byte_list block_offsets, separator_offsets, separators, last_key;
  uint8_t *filter;
  size_t filter_size;
};

static void append(byte_list *list, const void *bytes, size_t size) {
  if (size == 0) return;
  if (size > list->capacity - list->size) {
    list->capacity = list->size + size + list->size / 2 + 64;
    list->bytes = realloc(list->bytes, list->capacity);
    if (!list->bytes) abort();
  }
  memcpy(list->bytes + list->size, bytes, size);
  list->size += size;
}

static void append64(byte_list *list, uint64_t value) { append(list, &value, sizeof value); }

static size_t filter_size_for(uint64_t rows) {
  size_t size = FILTER_LINE;
  while (size * 8 / FILTER_BITS_PER_ROW_MIN < rows) size *= 2;
  return size;
}

cyc_run_builder *cyc_run_builder_create(uint64_t salt, size_t block_size, uint64_t rows_max) {
  cyc_run_builder *b = calloc(1, sizeof *b);
  if (!b) abort();
  b->salt = salt;
  b->block_size = block_size;
  b->filter_size = filter_size_for(rows_max);
  b->filter = calloc(1, b->filter_size);
  if (!b->filter) abort();
  return b;
}

void cyc_run_builder_destroy(cyc_run_builder *b) {
  free(b->output.bytes);
  free(b->block_offsets.bytes);
  free(b->separator_offsets.bytes);
  free(b->separators.bytes);
  free(b->last_key.bytes);
  free(b->filter);
  free(b);
}

static void close_block(cyc_run_builder *b) {
  size_t size = b->output.size - b->block_start;
  if (size == 0) return;
  uint64_t checksum =
      XXH3_64bits_withSeed(b->output.bytes + b->block_start, size, b->salt + b->offset);
  append64(&b->output, checksum);
  b->digest = XXH3_64bits_withSeed(&checksum, sizeof checksum, b->digest);
  b->offset += size + sizeof checksum;
  b->block_start = b->output.size;
}

static void add_index_entry(cyc_run_builder *b) {
  if (b->separators.size > UINT32_MAX) abort();
  uint32_t start = (uint32_t)b->separators.size;
  append64(&b->block_offsets, b->offset);
  append(&b->separator_offsets, &start, sizeof start);
}

static void open_block(cyc_run_builder *b, const cyc_run_row *row) {
  if (b->consumed > 0) {
    b->output.size -= b->consumed;
    memmove(b->output.bytes, b->output.bytes + b->consumed, b->output.size);
    b->block_start = b->output.size;
    b->consumed = 0;
  }
  add_index_entry(b);
  if (b->rows == 0) return;
  size_t common = 0;
  while (common < b->last_key.size && b->last_key.bytes[common] == row->key[common]) common++;
  append(&b->separators, row->key, common + 1);
}

bool cyc_run_builder_add(cyc_run_builder *b, const cyc_run_row *row) {
  if (b->rows > 0 &&
      cyc_run_compare(row->key, row->key_size, b->last_key.bytes, b->last_key.size) <= 0) {
    return false;
  }
  uint8_t header[CYC_RUN_HEADER_MAX];
  size_t header_size = cyc_run_row_header(row, header);
  size_t size = header_size + row->key_size + row->value_size;
  // So a large row has a block of its own, and its neighbours are read without it.
  if (b->output.size - b->block_start + size + 8 > b->block_size) close_block(b);
  if (b->output.size == b->block_start) open_block(b, row);
  append(&b->output, header, header_size);
  append(&b->output, row->key, row->key_size);
  append(&b->output, row->value, row->value_size);
  b->last_key.size = 0;
  append(&b->last_key, row->key, row->key_size);

  uint64_t hash = cyc_run_hash(row->key, row->key_size);
  uint8_t *line = b->filter + filter_line(hash, b->filter_size);
  for (unsigned probe = 0; probe < FILTER_PROBES; probe++) {
    unsigned bit = filter_bit(hash, probe);
    line[bit / 8] |= (uint8_t)(1 << bit % 8);
  }
  b->rows++;
  return true;
}

uint64_t cyc_run_builder_finish(cyc_run_builder *b) {
  close_block(b);
  uint64_t blocks = b->block_offsets.size / 8;
  add_index_entry(b);
  while (b->filter_size > filter_size_for(b->rows)) {
    b->filter_size /= 2;
    for (size_t i = 0; i < b->filter_size; i++) b->filter[i] |= b->filter[b->filter_size + i];
  }
  size_t start = b->output.size;
  append(&b->output, b->block_offsets.bytes, b->block_offsets.size);
  append(&b->output, b->separator_offsets.bytes, b->separator_offsets.size);
  append(&b->output, b->separators.bytes, b->separators.size);
  append(&b->output, b->filter, b->filter_size);
  append64(&b->output, blocks);
  append64(&b->output, b->separators.size);
  append64(&b->output, b->filter_size);
  append64(&b->output, b->rows);
  append64(&b->output,
           XXH3_64bits_withSeed(b->output.bytes + start, b->output.size - start, b->salt));
  b->block_start = b->output.size;
  return b->offset;
}

size_t cyc_run_builder_output(const cyc_run_builder *b, const uint8_t **bytes) {
  *bytes = b->output.bytes ? b->output.bytes + b->consumed : NULL;
  return b->block_start - b->consumed;
}

void cyc_run_builder_consume(cyc_run_builder *b, size_t size) { b->consumed += size; }

uint64_t cyc_run_builder_digest(const cyc_run_builder *b) { return b->digest; }
