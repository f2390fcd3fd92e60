// The module as one translation unit, because Arrow's headers take most of the time to compile.
#include "decoder.cc"
#include "reader.cc"
#include "types.cc"
#include "writer.cc"

extern "C" __attribute__((visibility("default"))) const cyc_parquet cyc_parquet_1;

const cyc_parquet cyc_parquet_1 = [] {
  cyc_parquet module = {};
  module.error = [] { return cyclades::last_error.c_str(); };
  cyclades::add_reader(module);
  cyclades::add_writer(module);
  return module;
}();
