#include "text.h"

#include <charconv>

namespace cyclades {

template <typename... Values> static std::string formatted(const char *format, Values... values) {
  char text[96];
  return std::string(text, std::snprintf(text, sizeof text, format, values...));
}

bool is_utf8(const cyc_column &column, int count) {
  const auto *bytes = static_cast<const uint8_t *>(column.values);
  const int32_t end = column.offsets[count];
  uint32_t flags = cyc_cell_flags(bytes, end);
  if (flags == 0) return true;
  auto cuts_character = [&](int32_t at) { return at < end && (bytes[at] & 0xC0) == 0x80; };
  return !(flags & CYC_CELL_INVALID)
    && std::none_of(column.offsets, column.offsets + count, cuts_character);
}

static bool follows_hyphen(int byte) { return byte >= 4 && byte <= 10 && byte % 2 == 0; }

void append_uuid(Bytes &out, const uint8_t *bytes) {
  uint8_t *at = out.extend(36);
  for (int i = 0; i < 16; i++) {
    if (follows_hyphen(i)) *at++ = '-';
    for (int digit : {bytes[i] >> 4, bytes[i] & 15}) *at++ = "0123456789abcdef"[digit];
  }
}

bool parse_uuid(std::string_view text, uint8_t *bytes) {
  if (text.size() != 36) return false;
  const char *at = text.data();
  for (int i = 0; i < 16; i++, at += 2) {
    if (follows_hyphen(i) && *at++ != '-') return false;
    if (std::from_chars(at, at + 2, bytes[i], 16).ptr != at + 2) return false;
  }
  return true;
}

std::string decimal_text(const arrow::Decimal256 &mantissa, int scale) {
  std::string text = mantissa.ToIntegerString();
  int sign = text[0] == '-', digits = int(text.size()) - sign;
  if (digits <= scale) text.insert(sign, scale + 1 - digits, '0');
  if (scale > 0) text.insert(text.size() - scale, 1, '.');
  return text;
}

std::optional<arrow::Decimal256> parse_decimal(std::string_view text, cyc_type type) {
  arrow::Decimal256 value;
  int32_t digits, scale;
  bool fits = arrow::Decimal256::FromString(text, &value, &digits, &scale).ok() && digits <= 76
    && std::abs(scale - type.scale) <= 76 && value.Rescale(scale, type.scale).Value(&value).ok()
    && value.FitsInPrecision(type.width);
  return fits ? std::optional(value) : std::nullopt;
}

static bool is_temporal(cyc_type type) {
  return type.kind >= CYC_TYPE_DATE && type.kind <= CYC_TYPE_TIME;
}

static Exact nanoseconds_per_unit(cyc_type type) {
  return power_of_ten(9 - type.scale) * (type.kind == CYC_TYPE_DATE ? 86400 : 1);
}

static std::string temporal_text(Exact value, cyc_type type) {
  if (value == CYC_FOREVER || value == -CYC_FOREVER) return value < 0 ? "-infinity" : "infinity";
  // The calendar repeats every 400 years, so any year can be written as one after 1970.
  constexpr Exact second = 1'000'000'000, era = second * 86400 * 146097;
  const Exact time = value * nanoseconds_per_unit(type), rest = (time % era + era) % era;
  cyc_date date = {};
  date.seconds = int64_t(rest / second);
  date.nanoseconds = uint32_t(rest % second);
  date.precision = type.kind == CYC_TYPE_DATE ? CYC_DATE_DAY : CYC_DATE_SECOND;
  date.decimals = date.nanoseconds == 0 ? 0 : date.nanoseconds % 1000 == 0 ? 6 : 9;
  date.zone = type.is_utc && type.kind == CYC_TYPE_TIMESTAMP ? CYC_ZONE_Z : 0;
  uint8_t bytes[CYC_DATE_BYTES];
  std::string text(text_of(bytes, cyc_date_write(date, bytes)));
  if (type.kind == CYC_TYPE_TIME) return date.seconds == 86400 ? "24:00:00" : text.substr(11);
  return formatted("%.4ld", std::stol(text) + long((time - rest) / era * 400)) + text.substr(4);
}

std::string exact_text(Exact value, cyc_type type) {
  if (type.kind == CYC_TYPE_BOOLEAN) return value ? "true" : "false";
  if (is_temporal(type)) return temporal_text(value, type);
  if (type.scale == 0 && value == int64_t(value)) return std::to_string(int64_t(value));
  arrow::Decimal128 mantissa(int64_t(value >> 64), uint64_t(value));
  return decimal_text(arrow::Decimal256(mantissa), type.scale);
}

// A string that is not UTF-8 has \xFF for each byte outside ASCII.
void append_json_string(Bytes &out, std::string_view text) {
  bool is_invalid = cyc_cell_flags(bytes_of(text), uint32_t(text.size())) & CYC_CELL_INVALID;
  out.push('"');
  for (uint8_t byte : text) {
    if (byte == '"' || byte == '\\') out.push('\\');
    if (byte == '\n') out.append("\\n");
    else if (byte < ' ') out.append(formatted("\\u%04x", byte));
    else if (byte >= 128 && is_invalid) out.append(formatted("\\\\x%02X", byte));
    else out.push(byte);
  }
  out.push('"');
}

void append_json(Bytes &out, Exact value, cyc_type type) {
  if (is_temporal(type)) append_json_string(out, exact_text(value, type));
  else out.append(exact_text(value, type));
}

// The shortest digits that read back as the value, with an exponent where Python has one.
void append_json(Bytes &out, double value, cyc_type type) {
  if (std::isnan(value)) return append_json_string(out, "NaN");
  if (std::isinf(value)) return append_json_string(out, value < 0 ? "-inf" : "inf");
  bool is_fixed = value == 0 || (std::abs(value) >= 1e-4 && std::abs(value) < 1e16);
  auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
  char text[40];
  auto end = type.width == 64 ? std::to_chars(text, std::end(text), value, format)
                              : std::to_chars(text, std::end(text), float(value), format);
  out.append(text_of(text, end.ptr - text));
  if (is_fixed && value == std::trunc(value)) out.append(".0");
}

void append_json(Bytes &out, std::string_view value, const Field &field) {
  if (field.type.kind == CYC_TYPE_DECIMAL) return out.append(value);
  if (field.annotation != Field::interval) return append_json_string(out, value);
  auto part = load<std::array<uint32_t, 3>>(value.data());
  out.append(formatted(R"({"months":%u,"days":%u,"milliseconds":%u})", part[0], part[1], part[2]));
}

std::optional<Exact> parse_exact(std::string_view text, cyc_type type) {
  auto cell = [](std::string_view of) { return cyc_cell{bytes_of(of), uint32_t(of.size()), 0}; };
  if (type.kind == CYC_TYPE_BOOLEAN) {
    if (text != "true" && text != "false") return {};
    return text == "true";
  }
  if (is_temporal(type)) {
    std::string whole = type.kind == CYC_TYPE_TIME ? "1970-01-01 " : "";
    cyc_date date = cyc_date_parse(cell(whole.append(text)), 0);
    Exact time = Exact(date.seconds) * 1'000'000'000 + date.nanoseconds;
    if (date.status != CYC_DATE_VALID || time % nanoseconds_per_unit(type) != 0) return {};
    return time / nanoseconds_per_unit(type);
  }
  cyc_decimal plain = cyc_cell_decimal(cell(text), '.');
  if (plain.scale == type.scale) return plain.mantissa;
  auto wide = parse_decimal(text, {CYC_TYPE_DECIMAL, 38, type.scale, false});
  if (!wide) return {};
  return load<Exact>(wide->ToBytes().data());
}

std::optional<double> parse_float(std::string_view text, cyc_type type) {
  auto parse = [&](auto value) -> std::optional<double> {
    const char *end = text.data() + text.size();
    auto result = std::from_chars(text.data(), end, value);
    if (result.ec != std::errc() || result.ptr != end) return {};
    return value;
  };
  return type.width == 32 ? parse(0.0f) : parse(0.0);
}

} // namespace cyclades
