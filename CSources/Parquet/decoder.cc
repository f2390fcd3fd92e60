// Values as the text that a table would have for them, so that jobs treat all formats alike.
#include <arrow/util/decimal.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstring>

#include "module.h"

namespace cyclades {
namespace {

// Writes one value after another. Strings stay in their page.
struct Printer {
  static constexpr size_t value_bytes = 80;

  cyc_parquet_column type;
  int fixed_length;
  bool is_uuid, is_binary;
  char *at = nullptr;

  cyc_cell cell(const char *start, char *end, uint32_t flags) {
    at = end;
    return {reinterpret_cast<const uint8_t *>(start), uint32_t(end - start), flags};
  }

  cyc_cell word(std::string_view text, uint32_t flags) {
    return cell(at, std::copy(text.begin(), text.end(), at), flags);
  }

  // From the last digit to the first, so that they need not be counted.
  cyc_cell decimal(uint64_t magnitude, bool is_negative, int scale) {
    char *end = at + 22, *start = end;
    for (int i = 0; i < scale; i++, magnitude /= 10) *--start = char('0' + magnitude % 10);
    if (scale > 0) *--start = '.';
    do *--start = char('0' + magnitude % 10);
    while ((magnitude /= 10) != 0);
    if (is_negative) *--start = '-';
    return cell(start, end, CYC_CELL_JSON);
  }

  cyc_cell decimal(int64_t value) {
    auto mantissa = reinterpret_cast<const uint8_t *>(value);
    if (is_binary) return {mantissa, uint32_t(type.scale), CYC_CELL_BINARY};
    return decimal(value < 0 ? -uint64_t(value) : uint64_t(value), value < 0, type.scale);
  }

  [[gnu::noinline]] cyc_cell decimal(const uint8_t *bytes, uint32_t length) {
    if (length > 0 && length <= 16 && type.scale <= 18) {
      __int128 value = int8_t(bytes[0]);
      for (uint32_t i = 1; i < length; i++) value = value * 256 + bytes[i];
      if (value == int64_t(value)) return decimal(int64_t(value));
    }
    PARQUET_ASSIGN_OR_THROW(auto value, arrow::Decimal256::FromBigEndian(bytes, int32_t(length)));
    std::string text = value.ToIntegerString();
    size_t sign = text[0] == '-', scale = size_t(type.scale);
    if (text.size() - sign <= scale) text.insert(sign, scale + 1 + sign - text.size(), '0');
    if (scale > 0) text.insert(text.size() - scale, ".");
    return word(text, CYC_CELL_JSON);
  }

  [[gnu::noinline]] cyc_cell instant(int64_t seconds, int64_t nanoseconds) {
    cyc_date date = {};
    date.seconds = seconds - (nanoseconds < 0);
    date.nanoseconds = uint32_t(nanoseconds < 0 ? nanoseconds + 1'000'000'000 : nanoseconds);
    date.precision = type.kind == CYC_TYPE_DATE ? CYC_DATE_DAY : CYC_DATE_SECOND;
    date.decimals = nanoseconds == 0 ? 0 : nanoseconds % 1000 == 0 ? 6 : 9;
    date.zone = type.is_utc && type.kind == CYC_TYPE_TIMESTAMP ? CYC_ZONE_Z : 0;
    uint32_t length = cyc_date_write(date, reinterpret_cast<uint8_t *>(at));
    if (length == 0) throw std::runtime_error("a date is outside the years 0 to 9999");
    if (type.kind != CYC_TYPE_TIME) return cell(at, at + length, 0);
    return seconds == 86400 ? word("24:00:00", 0) : cell(at + 11, at + length, 0);
  }

  cyc_cell print(bool value) { return word(value ? "true" : "false", CYC_CELL_JSON); }

  template <std::signed_integral Integer> cyc_cell print(Integer value) {
    switch (type.kind) {
    case CYC_TYPE_UNSIGNED: return decimal(std::make_unsigned_t<Integer>(value), false, 0);
    case CYC_TYPE_DATE: return instant(int64_t(value) * 86400, 0);
    case CYC_TYPE_TIME:
    case CYC_TYPE_TIMESTAMP: {
      int64_t unit = power_of_ten(type.scale);
      return instant(value / unit, value % unit * (1'000'000'000 / unit));
    }
    default: return decimal(value);
    }
  }

  // The shortest digits that read back as the value, with an exponent where Python has one.
  template <std::floating_point Float> cyc_cell print(Float value) {
    if (std::isnan(value)) return word("NaN", 0);
    if (std::isinf(value)) return word(value < 0 ? "-inf" : "inf", 0);
    bool is_fixed = value == 0 || (std::abs(value) >= 1e-4 && std::abs(value) < 1e16);
    auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
    char *end = std::to_chars(at, at + value_bytes, value, format).ptr;
    if (is_fixed && value == std::trunc(value)) end = std::copy_n(".0", 2, end);
    return cell(at, end, CYC_CELL_JSON);
  }

  cyc_cell print(parquet::Int96 value) {
    int64_t time, day = int64_t(value.value[2]) - parquet::kJulianToUnixEpochDays;
    std::memcpy(&time, &value, sizeof time);
    return instant(day * 86400 + time / 1'000'000'000, time % 1'000'000'000);
  }

  cyc_cell print(parquet::ByteArray value) {
    if (type.kind == CYC_TYPE_DECIMAL) return decimal(value.ptr, value.len);
    if (value.len == 0) return word("", 0);
    bool is_ascii =
      value.len <= 3 && (value.ptr[0] | value.ptr[value.len / 2] | value.ptr[value.len - 1]) < 128;
    return {value.ptr, value.len, is_ascii ? 0 : cyc_cell_flags(value.ptr, value.len)};
  }

  cyc_cell print(parquet::FixedLenByteArray value) {
    if (!is_uuid) return print(parquet::ByteArray(uint32_t(fixed_length), value.ptr));
    char *end = at;
    for (int i = 0; i < 32; i++) {
      if (i >= 8 && i <= 20 && i % 4 == 0) *end++ = '-';
      *end++ = "0123456789abcdef"[value.ptr[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
    }
    return cell(at, end, 0);
  }
};

template <typename Physical> class TypedDecoder final : public Decoder {
public:
  TypedDecoder(
    std::shared_ptr<parquet::ColumnReader> column, cyc_parquet_column type, int batch, bool binary)
    : reader(std::static_pointer_cast<parquet::TypedColumnReader<Physical>>(column)),
      format{type, column->descr()->type_length(), column->descr()->logical_type()->is_UUID(),
        binary},
      present(column->descr()->max_definition_level()), levels(size_t(batch)),
      values(new typename Physical::c_type[levels.size()]),
      text(levels.size() * Printer::value_bytes + CYC_ROWS_SLACK) {}

  // A batch ends with its page, which the next batch replaces.
  int ready() override {
    if (row < rows) return rows - row;
    int64_t count = 0;
    auto start = levels.begin();
    rows = int(reader->ReadBatch(std::ssize(levels), levels.data(), nullptr, values.get(), &count));
    if (rows <= 0 || count != (present == 0 ? rows : std::count(start, start + rows, present))) {
      throw std::runtime_error("it has fewer values than the file has rows");
    }
    row = 0, value = values.get();
    return rows;
  }

  [[gnu::flatten]] uint32_t take(int count, cyc_cell *cells, size_t stride) override {
    // Local copies, which stores of characters cannot alias.
    Printer printer = format;
    printer.at = text.data();
    const auto *next = value;
    const int16_t *level = levels.data() + row, wanted = present;
    uint32_t flags = 0;
    auto print_all = [&](auto print) {
      for (int i = 0; i < count; i++, cells += stride) {
        cyc_cell cell = level[i] == wanted ? print(*next++) : printer.word("", CYC_CELL_JSON);
        *cells = cell, flags |= cell.flags;
      }
    };
    bool is_signed = format.type.kind == CYC_TYPE_INTEGER || format.type.kind == CYC_TYPE_DECIMAL;
    if constexpr (std::signed_integral<typename Physical::c_type>) {
      if (is_signed) print_all([&](int64_t number) { return printer.decimal(number); });
    } else {
      is_signed = false;
    }
    if (!is_signed) print_all([&](auto other) { return printer.print(other); });
    row += count, value = next;
    return flags;
  }

  bool is_done() override { return row == rows && !reader->HasNext(); }

private:
  std::shared_ptr<parquet::TypedColumnReader<Physical>> reader;
  const Printer format;
  const int16_t present;
  std::vector<int16_t> levels;
  std::unique_ptr<typename Physical::c_type[]> values;
  std::vector<char> text;
  const typename Physical::c_type *value = nullptr;
  int row = 0, rows = 0;
};

} // namespace

std::unique_ptr<Decoder> make_decoder(
  std::shared_ptr<parquet::ColumnReader> reader, cyc_parquet_column type, int batch, bool binary) {
  auto make = [&](auto physical) -> std::unique_ptr<Decoder> {
    return std::make_unique<TypedDecoder<decltype(physical)>>(reader, type, batch, binary);
  };
  switch (reader->type()) {
  case parquet::Type::BOOLEAN: return make(parquet::BooleanType{});
  case parquet::Type::INT32: return make(parquet::Int32Type{});
  case parquet::Type::INT64: return make(parquet::Int64Type{});
  case parquet::Type::INT96: return make(parquet::Int96Type{});
  case parquet::Type::FLOAT: return make(parquet::FloatType{});
  case parquet::Type::DOUBLE: return make(parquet::DoubleType{});
  case parquet::Type::BYTE_ARRAY: return make(parquet::ByteArrayType{});
  default: return make(parquet::FLBAType{});
  }
}

} // namespace cyclades
