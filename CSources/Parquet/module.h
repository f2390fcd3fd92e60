// What the files of the Parquet module share. Inside it, errors are exceptions.
#pragma once

#include <parquet/api/reader.h>
#include <parquet/api/writer.h>

#include <stdexcept>
#include <string>

extern "C" {
#include "CCycladesRows.h"
}

namespace cyclades {

inline thread_local std::string last_error;

// Keeps exceptions from crossing the C interface.
template <typename Result, typename Body> Result guarded(Result failure, Body body) {
  try {
    return body();
  } catch (const std::exception &error) {
    last_error = error.what();
    return failure;
  }
}

template <typename Body> auto in_column(const std::string &name, Body body) {
  try {
    return body();
  } catch (const std::exception &error) {
    throw std::runtime_error("column \"" + name + "\": " + error.what());
  }
}

constexpr int64_t power_of_ten(int exponent) {
  return exponent <= 0 ? 1 : 10 * power_of_ten(exponent - 1);
}

cyc_parquet_column type_of(const parquet::ColumnDescriptor &column);
parquet::schema::NodePtr node_of(cyc_parquet_column type);

// Turns a column of one row group into text.
struct Decoder {
  virtual ~Decoder() = default;
  // The number of rows that are decoded and not taken yet; at least 1.
  virtual int ready() = 0;
  // Sets every `stride`th cell, until the next call of either function. Returns their flags.
  virtual uint32_t take(int rows, cyc_cell *cells, size_t stride) = 0;
  virtual bool is_done() = 0;
};

std::unique_ptr<Decoder> make_decoder(
  std::shared_ptr<parquet::ColumnReader> reader, cyc_parquet_column type, int batch, bool binary);

void add_reader(cyc_parquet &module);
void add_writer(cyc_parquet &module);

} // namespace cyclades
