// The layouts of cyc_column as Parquet's physical values. A value that does not fit is an error.
#pragma once

#include <arrow/util/float16.h>

#include "encoder.h"
#include "text.h"

namespace cyclades {

// A byte array whose first 16 bytes decide most comparisons.
struct String {
  Bits prefix; // big-endian, padded with zeros
  std::string_view text;

  // Reads 16 bytes even of shorter text.
  static String of(std::string_view text) {
    static constexpr auto masks = [] {
      std::array<Bits, 17> all = {};
      for (int i = 1; i <= 16; i++) all[i] = all[i - 1] << 8 | 255;
      return all;
    }();
    return {byte_swapped(load<Bits>(text.data()) & masks[std::min<size_t>(text.size(), 16)]), text};
  }

  bool operator<(const String &other) const {
    return prefix != other.prefix ? prefix < other.prefix : text < other.text;
  }
};

struct Narrower {
  const Field &field;
  const parquet::ColumnDescriptor &descriptor;
  const cyc_column &column;
  const int count;
  Bytes &fixed;

  template <typename T> std::pair<Exact, Exact> range() const {
    const int width = field.type.width;
    constexpr Exact most = Exact(~Bits(0) >> (129 - 8 * sizeof(T)));
    switch (field.type.kind) {
    case CYC_TYPE_BOOLEAN: return {0, 1};
    case CYC_TYPE_INTEGER: return {-(Exact(1) << (width - 1)), (Exact(1) << (width - 1)) - 1};
    case CYC_TYPE_UNSIGNED: return {0, (Exact(1) << width) - 1};
    case CYC_TYPE_DECIMAL: return {1 - power_of_ten(width), power_of_ten(width) - 1};
    case CYC_TYPE_DATE:
    case CYC_TYPE_TIMESTAMP: return {1 - most, most - 1};
    default: return {-most - 1, most};
    }
  }

  template <typename T> void operator()(T *__restrict out) const {
    const auto *values = static_cast<const Exact *>(column.values);
    const auto [least, most] = range<T>();
    const int places = field.written_scale() - field.type.scale;
    int i = 0;
    if (places == 0) {
      const Bits span = Bits(most) - least;
      const int end = count;
      for (; i < end && Bits(values[i]) - least <= span; i++) out[i] = T(values[i]);
    }
    for (const Exact factor = power_of_ten(std::abs(places)); i < count; i++) {
      Exact value = values[i];
      if (field.can_be_infinite() && (value == CYC_FOREVER || value == -CYC_FOREVER)) {
        out[i] = T(value < 0 ? least - 1 : most + 1);
        continue;
      }
      bool fits = places < 0 ? value % factor == 0 : value >= least && value <= most;
      if (fits) value = places < 0 ? value / factor : value * factor;
      if (!fits || value < least || value > most) {
        fail_to_fit(exact_text(values[i], field.type), descriptor);
      }
      out[i] = T(value);
    }
  }

  void check_overflow(double value, bool became_infinite) const {
    if (!became_infinite || std::isinf(value)) return;
    Bytes text;
    append_json(text, value, {CYC_TYPE_FLOAT, 64, 0, false});
    fail_to_fit(text.text(), descriptor);
  }

  const double *floats() const { return static_cast<const double *>(column.values); }

  void operator()(double *out) const { std::copy_n(floats(), count, out); }

  void operator()(float *out) const {
    for (int i = 0; i < count; i++) {
      out[i] = float(floats()[i]);
      check_overflow(floats()[i], std::isinf(out[i]));
    }
  }

  void operator()(String *__restrict out) const {
    if (descriptor.physical_type() == Type::BYTE_ARRAY) {
      if (field.type.kind == CYC_TYPE_TEXT && !is_utf8(column, count)) {
        fail("its text is not UTF-8");
      }
      const cyc_column strings = column; // a copy, which stores cannot alias
      for (int i = 0, end = count; i < end; i++) out[i] = String::of(text_at(strings, i));
      return;
    }
    const size_t length = descriptor.type_length();
    uint8_t *bytes = fixed.resize(count * length);
    for (int i = 0; i < count; i++, bytes += length) {
      if (!store_fixed(i, bytes, length)) fail_to_fit(text_at(column, i), descriptor);
      out[i] = String::of(text_of(bytes, length));
      // Negative decimals sort first.
      if (field.type.kind == CYC_TYPE_DECIMAL) out[i].prefix ^= Bits(1) << 127;
    }
  }

  bool store_fixed(int index, uint8_t *bytes, size_t length) const {
    if (field.type.kind == CYC_TYPE_FLOAT) {
      auto half = arrow::util::Float16::FromDouble(floats()[index]);
      check_overflow(floats()[index], half.is_infinity());
      half.ToLittleEndian(bytes);
      return true;
    }
    std::string_view text = text_at(column, index);
    if (field.annotation == Field::uuid) return parse_uuid(text, bytes);
    if (field.type.kind == CYC_TYPE_DECIMAL) {
      auto mantissa = parse_decimal(text, field.type);
      if (mantissa) std::ranges::reverse_copy(mantissa->ToBytes(), bytes);
      return mantissa.has_value();
    }
    std::ranges::copy(text.substr(0, length), bytes);
    return text.size() == length;
  }
};

} // namespace cyclades
