// The few values that are text outside a file: UUIDs, wide decimals, and JSON.
#pragma once

#include <arrow/util/decimal.h>

#include <optional>

#include "types.h"

namespace cyclades {

bool is_utf8(const cyc_column &column, int count);
void append_uuid(Bytes &out, const uint8_t *bytes);
bool parse_uuid(std::string_view text, uint8_t *bytes);
std::string decimal_text(const arrow::Decimal256 &mantissa, int scale);
std::optional<arrow::Decimal256> parse_decimal(std::string_view text, cyc_type type);
std::string exact_text(Exact value, cyc_type type);

void append_json(Bytes &out, Exact value, cyc_type type);
void append_json(Bytes &out, double value, cyc_type type);
void append_json(Bytes &out, std::string_view value, const Field &field);
void append_json_string(Bytes &out, std::string_view text);
std::optional<Exact> parse_exact(std::string_view text, cyc_type type);
std::optional<double> parse_float(std::string_view text, cyc_type type);

} // namespace cyclades
