// The prices of work by cluster version. They decide where a script stops, so those of a released
// version must never change.

#ifdef CYCLADES_SCRIPTS

#include "prices.h"

// A step takes at most 0.1 microseconds.
static const cyc_script_prices version1 = {
  .block_bytes = 64, .string_bytes = 64, .copied_bytes = 64, .read_bytes = 16, .written_bytes = 16,
  .source_bytes = 8, .number = 10, .error = 20,
  .command = 250, .argument = 1, .returned_value = 30,
  .shifted_item = 5, .visited_item = 1, .sorted_item = 1, .json_value = 20, .msgpack_value = 20,
  .struct_item = 10, .math_function = 10, .power = 22,
};

// A step takes about 10 nanoseconds, and at least 2.7 of Redis' time, on the machine of
// docs/server/limits.md. ScriptPriceTests.swift has Redis' times.
static const cyc_script_prices version3 = {
  .is_exact = true,
  .small_block = 6, .block_bytes = 16, .string = 3, .string_bytes = 32, .copied_bytes = 32,
  .read_bytes = 4, .written_bytes = 4, .source_bytes = 1, .cache_miss = 4, .number = 24,
  .error = 40,
  .command = 56, .argument = 20, .received_value = 14, .returned_value = 20,
  .next_item = 3, .shifted_item = 2, .visited_item = 4, .sorted_item = 6, .json_value = 5,
  .json_number = 40, .json_separator = 10, .msgpack_value = 4, .struct_item = 6, .math_function = 9,
  .power = 16,
};

const cyc_script_prices *cyc_script_prices_of(uint32_t cluster_version) {
  return cluster_version < GATE_HIGHER_LIMITS ? &version1 : &version3;
}

#endif
