// Writing the columns of one row group.
#pragma once

#include <parquet/column_page.h>

#include "types.h"

namespace cyclades {

// Whole rows of one leaf.
struct LeafBatch {
  cyc_column values; // without nulls
  int count, levels;
  const int16_t *definitions, *repetitions; // not needed without nulls, and outside lists
};

// Collects a LeafBatch value by value.
class LeafBuilder {
public:
  LeafBuilder() { clear(); }

  void clear() {
    definitions.resize(0);
    repetitions.resize(0);
    values.resize(0);
    *offsets.resize(1) = 0;
  }
  void add_levels(int16_t definition, int16_t repetition = 0) {
    definitions.push(definition);
    repetitions.push(repetition);
  }
  void add(std::string_view bytes) {
    values.append(bytes);
    offsets.push(values.size());
  }
  void add(Exact value) { add(text_of(&value, sizeof value)); }
  void add(double value) { add(text_of(&value, sizeof value)); }

  LeafBatch batch() const {
    cyc_column column = {};
    column.values = values.data();
    column.offsets = offsets.data();
    return {column, offsets.size() - 1, definitions.size(), definitions.data(), repetitions.data()};
  }

private:
  Array<int16_t> definitions, repetitions;
  Bytes values;
  Array<int32_t> offsets;
};

// Adds a nested value, or a null if it is empty, to a builder for each leaf of the field.
void shred(std::string_view value, const Field &field, std::deque<LeafBuilder> &leaves);

// Buffers that the columns of a writer use in turn.
struct Scratch {
  Bytes values, fixed, page;
  std::shared_ptr<arrow::ResizableBuffer> compressed = parquet::AllocateBuffer(heap);
};

// A column chunk, whose compressed pages stay in memory until its row group ends. It fills pages
// for libparquet's PageWriter, because ColumnWriter hashes, compares and encodes a level for every
// value, even of a column without nulls.
class LeafEncoder {
public:
  struct Target {
    const Field &field;
    parquet::ColumnChunkMetaDataBuilder *metadata;
    std::unique_ptr<parquet::PageWriter> pages;
    Scratch &scratch;
  };

  static std::unique_ptr<LeafEncoder> make(Target target);
  virtual ~LeafEncoder() = default;

  void write(const LeafBatch &batch);
  // Writes the pages, and returns their uncompressed size.
  int64_t close();
  int64_t raw_bytes() const { return raw; }
  int64_t stored_bytes() const { return stored; }
  virtual int64_t dictionary_bytes() const = 0;

protected:
  explicit LeafEncoder(Target to) : target(std::move(to)), descriptor(*target.metadata->descr()) {}
  // Appends to `codes` or `plain`. Returns the raw size of the values.
  virtual int64_t add_values(const cyc_column &values, int count) = 0;
  virtual int dictionary_size() const = 0;
  // Appends the dictionary to `plain`.
  virtual void add_dictionary() = 0;
  virtual void set_bounds(parquet::EncodedStatistics &statistics) = 0;

  const Target target;
  const parquet::ColumnDescriptor &descriptor;
  // The values of the open page are in one of these.
  Array<int16_t> codes;
  Bytes plain;

private:
  void end_page();

  Array<int16_t> definitions, repetitions; // no definitions until the page has a null
  std::deque<parquet::DataPageV1> pages;
  int levels = 0;
  int64_t nulls = 0, raw = 0, raw_before_page = 0, stored = 0;
  bool has_coded_page = false, has_plain_page = false;
};

[[noreturn]] inline void fail_to_fit(
  std::string_view value, const parquet::ColumnDescriptor &column) {
  const auto &logical = *column.logical_type();
  fail(std::string(value.substr(0, 100)) + " does not fit "
    + (logical.is_none() ? parquet::TypeToString(column.physical_type()) : logical.ToString()));
}

} // namespace cyclades
