// Builds runs from the input, and checks lookups, merges and damage against a model. It also passes
// the input itself to the decoders, with a right checksum.

#include "../../CSources/Runs/runs.h"

#include <assert.h>
#include <stdlib.h>

enum { RUNS = 3, KEYS = 256, SALT = 7 };

typedef struct {
  uint8_t *bytes;
  size_t size, index;
  cyc_run_layout layout;
} run;

// Ascending, and some are prefixes of the next.
static size_t key_of(unsigned number, uint8_t *key) {
  memset(key, 'k', 4);
  key[0] = (uint8_t)(number / 4);
  return 1 + number % 4;
}

static run build(const cyc_run_row *rows, size_t block_size, uint64_t rows_max) {
  cyc_run_builder *builder = cyc_run_builder_create(SALT, block_size, rows_max);
  run result = {0};
  for (unsigned number = 0; number <= KEYS; number++) {
    if (number == KEYS) {
      result.index = cyc_run_builder_finish(builder);
    } else if (rows[number].value) {
      uint8_t key[4];
      cyc_run_row row = rows[number];
      row.key_size = key_of(number, key);
      row.key = key;
      assert(cyc_run_builder_add(builder, &row));
      assert(!cyc_run_builder_add(builder, &row));
    }
    const uint8_t *output;
    size_t size = cyc_run_builder_output(builder, &output);
    if (number < KEYS) size /= 2;
    if (size == 0) continue;
    result.bytes = realloc(result.bytes, result.size + size);
    memcpy(result.bytes + result.size, output, size);
    result.size += size;
    cyc_run_builder_consume(builder, size);
  }
  cyc_run_builder_destroy(builder);
  assert(cyc_run_index_open(result.bytes + result.index, result.size - result.index, result.index,
                            SALT, &result.layout));
  return result;
}

static cyc_merge_input block_of(const run *r, uint64_t block) {
  if (block >= r->layout.blocks) return (cyc_merge_input){.is_last = true};
  uint64_t start = cyc_run_block_offset(r->bytes + r->index, block);
  uint64_t end = cyc_run_block_offset(r->bytes + r->index, block + 1);
  return (cyc_merge_input){.rows = r->bytes + start,
                           .size = cyc_run_block_open(r->bytes + start, end - start, start, SALT)};
}

static bool is_same(const cyc_run_row *a, const cyc_run_row *b) {
  return a->kind == b->kind && (a->kind != CYC_RUN_EXPIRING || a->deadline == b->deadline) &&
         cyc_run_compare(a->value, a->value_size, b->value, b->value_size) == 0;
}

static void check_lookups(const run *r, const cyc_run_row *model) {
  for (unsigned number = 0; number < KEYS; number++) {
    uint8_t key[4];
    size_t size = key_of(number, key);
    cyc_merge_input block =
        block_of(r, cyc_run_find_block(r->bytes + r->index, &r->layout, key, size));
    size_t position = cyc_run_row_seek(block.rows, block.size, key, size);
    cyc_run_row row;
    bool is_found = cyc_run_row_next(block.rows, block.size, &position, &row) &&
                    cyc_run_compare(row.key, row.key_size, key, size) == 0;
    assert(is_found == (model[number].value != NULL));
    if (!is_found) continue;
    assert(is_same(&row, &model[number]));
    assert(cyc_run_may_contain(r->bytes + r->index, &r->layout, cyc_run_hash(key, size)));
  }
}

static void check_merge(const run *runs, cyc_run_row model[RUNS][KEYS]) {
  cyc_merge_input inputs[RUNS] = {0};
  uint64_t next[RUNS] = {0};
  for (unsigned number = 0; number <= KEYS; number++) {
    const cyc_run_row *wanted[RUNS];
    ptrdiff_t count = 0, found;
    for (int i = 0; i < RUNS && number < KEYS; i++) {
      if (model[i][number].value) wanted[count++] = &model[i][number];
    }
    if (count == 0 && number < KEYS) continue;
    cyc_run_row rows[RUNS];
    while ((found = cyc_run_merge_next(inputs, RUNS, rows)) < 0) {
      inputs[-1 - found] = block_of(&runs[-1 - found], next[-1 - found]++);
    }
    assert(found == count);
    for (ptrdiff_t i = 0; i < count; i++) assert(is_same(&rows[i], wanted[i]));
  }
}

static void check_damage(run *r, size_t at) {
  r->bytes[at] ^= 0x10;
  cyc_run_layout layout;
  bool is_noticed =
      !cyc_run_index_open(r->bytes + r->index, r->size - r->index, r->index, SALT, &layout);
  for (uint64_t block = 0; !is_noticed && block < r->layout.blocks; block++) {
    is_noticed = block_of(r, block).size == 0;
  }
  assert(is_noticed);
  r->bytes[at] ^= 0x10;
}

static void decode(const uint8_t *data, size_t size) {
  uint8_t *bytes = malloc(size + 8);
  uint64_t checksum = XXH3_64bits_withSeed(data, size, SALT);
  memcpy(bytes, data, size);
  memcpy(bytes + size, &checksum, 8);
  size_t rows_size = cyc_run_block_open(bytes, size + 8, 0, SALT), position = 0, count = 0;
  uint64_t offsets[64] = {0};
  cyc_run_row row;
  while (count < 63 && cyc_run_row_next(bytes, rows_size, &position, &row)) {
    offsets[++count] = position;
  }
  cyc_run_sort(bytes, rows_size, offsets, count);
  cyc_run_row_seek(bytes, size, data, size / 2);
  cyc_run_layout layout;
  if (cyc_run_index_open(bytes, size + 8, data[0], SALT, &layout)) {
    cyc_run_may_contain(bytes, &layout, checksum);
    cyc_run_block_offset(bytes, cyc_run_find_block(bytes, &layout, data, size));
  }
  free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size < 4) return 0;
  decode(data, size);
  cyc_run_row model[RUNS][KEYS] = {0};
  for (size_t at = 3; at + 3 <= size; at += 3) {
    size_t rest = size - at;
    model[data[at] % RUNS][data[at + 1]] =
        (cyc_run_row){.value = data + at,
                      .value_size = data[at + 2] < rest ? data[at + 2] : rest,
                      .deadline = at,
                      .kind = data[at] >> 6};
  }
  run runs[RUNS];
  for (int i = 0; i < RUNS; i++) {
    runs[i] = build(model[i], 16 + 4u * data[0], KEYS);
    run other = build(model[i], 16 + 4u * data[0], 16 * KEYS);
    assert(cyc_run_compare(other.bytes, other.size, runs[i].bytes, runs[i].size) == 0);
    free(other.bytes);
    check_lookups(&runs[i], model[i]);
    check_damage(&runs[i], (size_t)(data[1] << 8 | data[2]) % runs[i].size);
  }
  check_merge(runs, model);
  // Random bytes rarely have an index's sizes, so a real one is changed too.
  run *first = &runs[0];
  first->bytes[first->index + data[1] % (first->size - first->index)] ^= data[2];
  decode(first->bytes + first->index, first->size - first->index - 8);
  for (int i = 0; i < RUNS; i++) free(runs[i].bytes);
  return 0;
}
