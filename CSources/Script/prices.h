#ifndef CYCLADES_SCRIPT_PRICES_H
#define CYCLADES_SCRIPT_PRICES_H

#include <stdbool.h>
#include <stdint.h>

#include "gates.h"

// What work costs, in steps. An instruction costs one. A field named `_bytes` holds the bytes that
// one step pays for.
typedef struct cyc_script_prices {
  // Whether work that can end early is charged as far as it went, and not for its worst case.
  bool is_exact;

  uint32_t small_block;   // besides a step per 16 bytes
  uint32_t block_bytes;   // of a large block
  uint32_t string;        // interned
  uint32_t string_bytes;
  uint32_t copied_bytes;  // out of Lua
  uint32_t read_bytes;    // by a function that looks at each
  uint32_t written_bytes;
  uint32_t source_bytes;
  uint32_t cache_miss;  // a lookup in a large hash table
  uint32_t number;      // formatted as a string
  uint32_t error;       // caught

  uint32_t command;
  uint32_t argument;
  uint32_t received_value;  // in a command's reply
  uint32_t returned_value;

  uint32_t next_item;
  uint32_t shifted_item;
  uint32_t visited_item;  // by table.concat and table.foreach
  uint32_t sorted_item;   // in one pass
  uint32_t json_value;
  uint32_t json_number;     // besides `json_value`
  uint32_t json_separator;  // decoded
  uint32_t msgpack_value;
  uint32_t struct_item;
  uint32_t math_function;
  uint32_t power;
} cyc_script_prices;

const cyc_script_prices *cyc_script_prices_of(uint32_t cluster_version);

#endif
