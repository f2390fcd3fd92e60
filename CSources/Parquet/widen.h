// Parquet's physical values in the layouts of cyc_column.
#pragma once

#include <arrow/util/float16.h>

#include "decoder.h"
#include "text.h"

namespace cyclades {

struct Widener {
  const Field &field;
  int fixed_length;
  int count, room;
  cyc_parquet_memory memory;

  template <typename Out, typename In, typename Convert>
  cyc_column map(const In *values, Convert convert) const {
    Out *__restrict out = allocate<Out>(memory, room);
    for (int i = 0, end = count; i < end; i++) out[i] = convert(values[i]);
    cyc_column column = {};
    column.layout = std::is_same_v<Out, double> ? CYC_FLOAT : CYC_EXACT;
    column.values = out;
    column.scale = field.type.scale;
    column.is_single = column.layout == CYC_FLOAT && field.type.width < 64;
    return column;
  }

  cyc_column operator()(const bool *values) const { return map<Exact>(values, std::identity()); }

  template <std::floating_point T> cyc_column operator()(const T *values) const {
    return map<double>(values, std::identity());
  }

  template <std::signed_integral T> cyc_column operator()(const T *values) const {
    if (field.type.kind == CYC_TYPE_UNSIGNED) {
      return map<Exact>(values, [](T value) { return std::make_unsigned_t<T>(value); });
    }
    if (!field.can_be_infinite()) return map<Exact>(values, std::identity());
    return map<Exact>(values, [](T value) -> Exact {
      constexpr T infinity = std::numeric_limits<T>::max();
      if (value > -infinity && value < infinity) [[likely]] return value;
      return value < 0 ? -CYC_FOREVER : CYC_FOREVER;
    });
  }

  cyc_column operator()(const parquet::Int96 *values) const {
    return map<Exact>(values, [](const parquet::Int96 &value) {
      Exact day = int32_t(value.value[2]) - parquet::kJulianToUnixEpochDays;
      Exact time = day * 86'400'000'000'000 + load<int64_t>(&value);
      // Spark's last years overflow its 64 bits of microseconds when it adds the Julian epoch.
      return time < Exact(INT64_MIN) * 1000 ? time + (Exact(1000) << 64) : time;
    });
  }

  std::string_view text(parquet::ByteArray value) const { return text_of(value.ptr, value.len); }
  std::string_view text(parquet::FLBA value) const { return text_of(value.ptr, fixed_length); }

  static Exact big_endian(std::string_view bytes) {
    const size_t size = bytes.size();
    const char *end = bytes.data() + size;
    // Two loads that overlap, since a page has no slack.
    if (size >= 4 && size <= 8) {
      int64_t high = int32_t(__builtin_bswap32(load<uint32_t>(bytes.data())));
      return high << 8 * (size - 4) | __builtin_bswap32(load<uint32_t>(end - 4));
    }
    if (size > 8 && size <= 16) {
      Exact high = int64_t(__builtin_bswap64(load<uint64_t>(bytes.data())));
      return high << 8 * (size - 8) | __builtin_bswap64(load<uint64_t>(end - 8));
    }
    if (size == 0) fail("a decimal has no bytes");
    Exact value = int8_t(bytes[0]);
    for (uint8_t byte : bytes.substr(1)) {
      if (value << 8 >> 8 != value) fail("a decimal has more digits than its type");
      value = value << 8 | byte;
    }
    return value;
  }

  // Byte arrays of fixed or any length. They may be read up to the end of `page`.
  template <typename T> cyc_column operator()(const T *values, std::string_view page) const {
    if (field.layout() == CYC_EXACT) {
      return map<Exact>(values, [*this](T value) { return big_endian(text(value)); });
    }
    if (field.layout() == CYC_FLOAT) {
      using arrow::util::Float16;
      return map<double>(values, [](T x) { return Float16::FromLittleEndian(x.ptr).ToDouble(); });
    }
    cyc_column column = {};
    column.layout = CYC_BYTES;
    column.offsets = allocate<int32_t>(memory, size_t(room) + 1);
    column.offsets[0] = 0;
    if (field.annotation == Field::uuid || field.type.kind == CYC_TYPE_DECIMAL) {
      spell(values, column);
    } else {
      copy(values, page, column);
    }
    return column;
  }

  template <typename T> void spell(const T *values, cyc_column &column) const {
    const bool is_decimal = field.type.kind == CYC_TYPE_DECIMAL;
    Bytes out;
    for (int i = 0; i < count; i++) {
      if (is_decimal) {
        std::string_view bytes = text(values[i]);
        std::string reversed;
        if (field.is_little_endian) bytes = reversed.assign(bytes.rbegin(), bytes.rend());
        PARQUET_ASSIGN_OR_THROW(auto mantissa,
          arrow::Decimal256::FromBigEndian(bytes_of(bytes), int32_t(bytes.size())));
        out.append(decimal_text(mantissa, field.type.scale));
      } else {
        append_uuid(out, values[i].ptr);
      }
      column.offsets[i + 1] = out.size();
    }
    column.values = allocate<char>(memory, out.size());
    std::ranges::copy(out.text(), static_cast<char *>(column.values));
    if (is_decimal) column.literals = allocate_filled<uint8_t>(memory, room, 1);
  }

  template <typename T>
  void copy(const T *values, std::string_view page, cyc_column &column) const {
    const int end = count;
    size_t total = 0;
    for (int i = 0; i < end; i++) column.offsets[i + 1] = int32_t(total += text(values[i]).size());
    if (total > INT32_MAX) fail("a value or page is larger than 2 GiB");
    char *out = allocate<char>(memory, total);
    column.values = out;
    const size_t safe = page.size() < 32 ? 0 : page.size() - 32;
    for (int i = 0; i < end; i++) {
      std::string_view value = text(values[i]);
      bool has_slack = uintptr_t(value.data()) - uintptr_t(page.data()) < safe;
      if (value.size() <= 32 && has_slack) std::memcpy(out, value.data(), 32);
      else std::ranges::copy(value, out);
      out += value.size();
    }
    column.has_invalid = !is_utf8(column, count);
  }
};

} // namespace cyclades
