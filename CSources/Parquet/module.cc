// The module as one translation unit, because Arrow's headers take most of the time to compile.
#include "arrow_schema.cc"
#include "decoder.cc"
#include "encoder.cc"
#include "nested.cc"
#include "reader.cc"
#include "text.cc"
#include "types.cc"
#include "writer.cc"

extern "C" __attribute__((visibility("default"))) const cyc_parquet cyc_parquet_4;

const cyc_parquet cyc_parquet_4 = [] {
  cyc_parquet module = {};
  module.error = [] { return cyclades::last_error.c_str(); };
  cyclades::add_reader(module);
  cyclades::add_writer(module);
  return module;
}();
