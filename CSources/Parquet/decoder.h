// Reading the columns of one row group.
#pragma once

#include <parquet/column_page.h>

#include "types.h"

namespace cyclades {

// The levels and values of a column chunk. It works on pages, because libparquet's ColumnReader
// gives dictionary indexes only if the footer proves that every page has them.
class LeafDecoder {
public:
  static std::unique_ptr<LeafDecoder> make(
    parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool);
  virtual ~LeafDecoder() = default;

  // The number of levels left in this page or else in the next one, which ends the current run.
  int available();
  // Decodes a run of available levels, and returns the number of its values.
  int decode(int levels);
  // How many of the run's next values fit in `bytes`.
  virtual int fitting(int count, int64_t bytes) = 0;
  // The run's next values, without nulls, in buffers with room for `room` values.
  virtual cyc_column take(int count, int room, cyc_parquet_memory memory) = 0;

  int16_t definition(int index) const { return is_full ? field.definition : definitions[index]; }
  int16_t repetition(int index) const { return repetitions.size() ? repetitions[index] : 0; }

protected:
  LeafDecoder(parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool);
  virtual void set_dictionary(int count, std::string_view data) = 0;
  virtual void set_values(Encoding::type encoding, int count, std::string_view data) = 0;
  virtual void decode_values(int count) = 0;

  const Field &field;
  const parquet::ColumnDescriptor *const descriptor;
  arrow::MemoryPool *const pool;

private:
  void begin_data_page();

  std::unique_ptr<parquet::PageReader> pages;
  std::shared_ptr<parquet::Page> page;
  parquet::LevelDecoder definition_decoder, repetition_decoder;
  Array<int16_t> definitions, repetitions;
  int levels_left = 0;
  bool is_full = false; // the page has no null
};

// The rows of a column. For each batch, all columns answer each function in turn.
struct Decoder {
  virtual ~Decoder() = default;
  // The most rows that the next batch can have; 0 after the last.
  virtual int available() = 0;
  // How many of the next rows fit in about `bytes`; at least 1.
  virtual int prepare(int rows, int64_t bytes) = 0;
  virtual cyc_column take(int rows, cyc_parquet_memory memory) = 0;
};

std::unique_ptr<Decoder> make_flat_decoder(
  parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool);
std::unique_ptr<Decoder> make_nested_decoder(
  parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool, bool as_json);

// The minimum and the maximum.
cyc_column bounds_of(
  const parquet::Statistics &statistics, const Field &field, cyc_parquet_memory memory);

[[noreturn]] inline void fail_short() { fail("it has fewer values than the file has rows"); }

template <typename T> T *allocate_filled(cyc_parquet_memory memory, size_t count, T value) {
  T *values = allocate<T>(memory, count);
  std::fill_n(values, count, value);
  return values;
}

template <typename Test> uint8_t *bitmap(cyc_parquet_memory memory, int rows, Test is_set) {
  auto *bits = allocate_filled<uint8_t>(memory, (rows + 63) / 64 * 8, 0);
  for (int row = 0; row < rows; row++) bits[row >> 3] |= is_set(row) << (row & 7);
  return bits;
}

} // namespace cyclades
