#pragma once
// Sorted, immutable runs of rows. Nothing here does I/O.
//
//   run    = block...  index
//   block  = row...  u64 XXH3 of the rows, seeded with the run's salt plus the block's offset
//   row    = varint key size  varint (value size << 2 | kind)  [u64 deadline]  key  value
//   index  = u64 offset of each block, and the end   u32 offset of each separator, and the end
//            separators   Bloom filter   footer
//   footer = u64 blocks  u64 size of the separators  u64 size of the filter  u64 rows
//            u64 XXH3 of the rest of the index, seeded with the salt
//
// Keys are ordered by their bytes. A block's separator is the shortest prefix of its first key that
// is above all earlier keys. Equal rows give equal bytes, however they were merged.

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
  CYC_RUN_VALUE,
  CYC_RUN_TOMBSTONE,
  CYC_RUN_DELTA,     // changes to an older row
  CYC_RUN_EXPIRING,  // a value with a deadline
};

typedef struct {
  const uint8_t *key, *value;
  size_t key_size, value_size;
  uint64_t deadline;
  uint8_t kind;
} cyc_run_row;

/// Negative, zero or positive, as memcmp. A prefix comes first.
int cyc_run_compare(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size);

// ---------------------------------------------------------------------------------------- writing

typedef struct cyc_run_builder cyc_run_builder;

/// `rows_max` only sizes the filter's memory. Aborts if memory runs out, as all builder calls do.
cyc_run_builder *cyc_run_builder_create(uint64_t salt, size_t block_size, uint64_t rows_max);
void cyc_run_builder_destroy(cyc_run_builder *builder);
/// False, with nothing added, unless the key is above the last one.
bool cyc_run_builder_add(cyc_run_builder *builder, const cyc_run_row *row);
/// Appends the index, and returns its offset.
uint64_t cyc_run_builder_finish(cyc_run_builder *builder);
/// The finished bytes that were not consumed yet. They are valid until the next row is added.
size_t cyc_run_builder_output(const cyc_run_builder *builder, const uint8_t **bytes);
void cyc_run_builder_consume(cyc_run_builder *builder, size_t size);
/// A hash of all rows, once the run is finished.
uint64_t cyc_run_builder_digest(const cyc_run_builder *builder);

/// Sorts `count` offsets of encoded rows within `rows` by key. The rows must be well formed.
void cyc_run_sort(const uint8_t *rows, size_t size, uint64_t *offsets, size_t count);
/// The most bytes that precede a row's key.
enum { CYC_RUN_HEADER_MAX = 28 };
/// Writes what precedes the row's key, and returns its size.
size_t cyc_run_row_header(const cyc_run_row *row, uint8_t *header);

// ---------------------------------------------------------------------------------------- reading

/// Where the parts of a verified index are.
typedef struct {
  uint64_t blocks, rows;
  size_t separator_offsets, separators, filter, filter_size;
} cyc_run_layout;

/// Verifies an index that follows `offset` bytes of blocks.
bool cyc_run_index_open(const uint8_t *index, size_t size, uint64_t offset, uint64_t salt,
                        cyc_run_layout *layout);
/// A key's group is its part through the last such byte, which UTF-8 never has.
#define CYC_RUN_GROUP_END 255
/// Of the key's group if it has one, so that the filter also tells whether a run has a group.
uint64_t cyc_run_hash(const uint8_t *key, size_t size);
/// False if the run has no key with this hash. About 1 % of the other keys pass at most.
bool cyc_run_may_contain(const uint8_t *index, const cyc_run_layout *layout, uint64_t hash);
/// The only block that may have a key; 0 in a run without blocks.
uint64_t cyc_run_find_block(const uint8_t *index, const cyc_run_layout *layout, const uint8_t *key,
                            size_t size);
/// `block` may be the number of blocks, for their end.
uint64_t cyc_run_block_offset(const uint8_t *index, uint64_t block);

/// The size of a block's rows; 0 if its checksum or a row is wrong.
size_t cyc_run_block_open(const uint8_t *block, size_t size, uint64_t offset, uint64_t salt);
/// Decodes the row at `*position` and steps over it; false at the end, or if it is malformed.
bool cyc_run_row_next(const uint8_t *rows, size_t size, size_t *position, cyc_run_row *row);
/// Steps to the first row whose key is not below `key`, and returns its position.
size_t cyc_run_row_seek(const uint8_t *rows, size_t size, const uint8_t *key, size_t key_size);

// ---------------------------------------------------------------------------------------- merging

/// The verified rows of a run's current block.
typedef struct {
  const uint8_t *rows;
  size_t size, position;
  bool is_last;
} cyc_merge_input;

/// Takes the smallest key of the inputs, and stores its rows in the order of the inputs.
///
/// Returns their number, which is 0 at the end, or -1 - i if input i needs its next block.
ptrdiff_t cyc_run_merge_next(cyc_merge_input *inputs, size_t count, cyc_run_row *rows);
