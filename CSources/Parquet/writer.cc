// Lines of JSON as a Parquet file. A value that its column's type cannot hold is an error.
#include <arrow/io/interfaces.h>
#include <arrow/util/compression.h>
#include <arrow/util/decimal.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <deque>

#include "module.h"

namespace cyclades {

struct Sink final : arrow::io::OutputStream {
  std::string bytes;
  int64_t position = 0;

  arrow::Status Close() override { return arrow::Status::OK(); }
  bool closed() const override { return false; }
  arrow::Result<int64_t> Tell() const override { return position; }
  using OutputStream::Write;
  arrow::Status Write(const void *data, int64_t count) override {
    bytes.append(static_cast<const char *>(data), size_t(count));
    position += count;
    return arrow::Status::OK();
  }
};

// Reads the cells of one column and batch.
struct Parser {
  const cyc_parquet_column type;
  // The bytes of the values that are not in the input.
  std::deque<std::string> kept = {};

  static std::string_view text(cyc_cell cell) {
    return {reinterpret_cast<const char *>(cell.bytes), cell.length};
  }

  uint8_t *keep(std::string bytes) {
    return reinterpret_cast<uint8_t *>(kept.emplace_back(std::move(bytes)).data());
  }

  template <typename Number> static bool number(cyc_cell cell, Number &value) {
    const char *end = text(cell).data() + cell.length;
    auto result = std::from_chars(text(cell).data(), end, value);
    return result.ec == std::errc() && result.ptr == end;
  }

  bool decimal(cyc_cell cell, arrow::Decimal256 &value, int precision) {
    int32_t digits, scale;
    return arrow::Decimal256::FromString(text(cell), &value, &digits, &scale).ok() && digits <= 76
      && std::abs(scale - type.scale) <= 76 && value.Rescale(scale, type.scale).Value(&value).ok()
      && value.FitsInPrecision(precision);
  }

  bool instant(cyc_cell cell, int64_t &value) {
    if (type.kind == CYC_TYPE_TIME) {
      cell = {keep("1970-01-01 " + std::string(text(cell))), cell.length + 11, 0};
    }
    cyc_date date = cyc_date_parse(cell, 0);
    int64_t unit = power_of_ten(9 - type.scale) * (type.kind == CYC_TYPE_DATE ? 86400 : 1);
    __int128 nanoseconds = __int128(date.seconds) * 1'000'000'000 + date.nanoseconds;
    value = int64_t(nanoseconds / unit);
    return date.status == CYC_DATE_VALID && __int128(value) * unit == nanoseconds;
  }

  bool parse(cyc_cell cell, int64_t &value) {
    if (type.kind >= CYC_TYPE_DATE) return instant(cell, value);
    if (type.kind == CYC_TYPE_UNSIGNED) return number(cell, reinterpret_cast<uint64_t &>(value));
    if (type.kind == CYC_TYPE_INTEGER) return number(cell, value);
    cyc_decimal plain = cyc_cell_decimal(cell, '.');
    value = plain.mantissa;
    if (plain.scale == type.scale) return std::abs(value) < power_of_ten(type.width);
    arrow::Decimal256 wide;
    if (!decimal(cell, wide, type.width)) return false;
    value = int64_t(wide.low_bits());
    return true;
  }

  bool parse(cyc_cell cell, int32_t &value) {
    int64_t wide = 0;
    if (!parse(cell, wide)) return false;
    value = int32_t(wide);
    return wide == value || (type.kind == CYC_TYPE_UNSIGNED && wide == uint32_t(value));
  }

  bool parse(cyc_cell cell, float &value) { return number(cell, value); }
  bool parse(cyc_cell cell, double &value) { return number(cell, value); }

  bool parse(cyc_cell cell, bool &value) {
    value = text(cell) == "true";
    return value || text(cell) == "false";
  }

  bool parse(cyc_cell cell, parquet::FixedLenByteArray &value) {
    arrow::Decimal256 wide;
    if (!decimal(cell, wide, type.width)) return false;
    auto bytes = wide.ToBytes();
    value.ptr = keep(std::string(bytes.rend() - (type.width <= 38 ? 16 : 32), bytes.rend()));
    return true;
  }

  bool parse(cyc_cell cell, parquet::ByteArray &value) {
    if (cell.flags & CYC_CELL_INVALID) throw std::runtime_error("its text is not UTF-8");
    value = {cell.length, cell.bytes};
    if (cell.flags & CYC_CELL_ESCAPED) {
      uint8_t *bytes = keep(std::string(cell.length, 0));
      value = {cyc_json_unescape(cell, bytes), bytes};
    }
    return true;
  }
};

} // namespace cyclades

struct cyc_parquet_writer {
  // Of input for one row group, whose compressed pages stay in memory until it ends.
  static constexpr int64_t group_bytes = 32 << 20;

  std::shared_ptr<parquet::WriterProperties> properties;
  std::shared_ptr<cyclades::Sink> sink = std::make_shared<cyclades::Sink>();
  parquet::schema::NodeVector nodes;
  std::vector<cyc_parquet_column> types;
  std::unique_ptr<parquet::ParquetFileWriter> file;
  parquet::RowGroupWriter *group = nullptr;
  int64_t taken = 0;
  // The lines of the batch. It ends by their size alone, so that equal rows give equal files.
  std::string lines;
  std::vector<cyc_cell> members;

  explicit cyc_parquet_writer(const char *codec) {
    PARQUET_ASSIGN_OR_THROW(auto compression, arrow::util::Codec::GetCompressionType(codec));
    parquet::WriterProperties::Builder builder;
    builder.memory_pool(arrow::system_memory_pool())->compression(compression);
    properties = builder.enable_page_checksum()->build();
  }

  template <typename Physical> void write_column(size_t column) {
    const size_t stride = 2 * types.size(), rows = members.size() / stride;
    cyclades::Parser parser{types[column]};
    std::vector<int16_t> levels(rows);
    auto values = std::make_unique<typename Physical::c_type[]>(rows);
    for (size_t row = 0, count = 0; row < rows; row++) {
      cyc_cell cell = members[row * stride + 2 * column + 1];
      levels[row] = cell.length > 0 || !(cell.flags & CYC_CELL_JSON);
      if (levels[row] == 0 || parser.parse(cell, values[count++])) continue;
      throw std::runtime_error(std::string(parser.text(cell).substr(0, 100)) + " does not fit "
        + nodes[column]->logical_type()->ToString());
    }
    static_cast<parquet::TypedColumnWriter<Physical> *>(group->column(int(column)))
      ->WriteBatch(int64_t(rows), levels.data(), nullptr, values.get());
  }

  void write_column(size_t column) {
    switch (group->column(int(column))->type()) {
    case parquet::Type::BOOLEAN: return write_column<parquet::BooleanType>(column);
    case parquet::Type::INT32: return write_column<parquet::Int32Type>(column);
    case parquet::Type::INT64: return write_column<parquet::Int64Type>(column);
    case parquet::Type::FLOAT: return write_column<parquet::FloatType>(column);
    case parquet::Type::DOUBLE: return write_column<parquet::DoubleType>(column);
    case parquet::Type::BYTE_ARRAY: return write_column<parquet::ByteArrayType>(column);
    default: return write_column<parquet::FLBAType>(column);
    }
  }

  void write_batch() {
    members.clear();
    for (size_t start = 0, end; start < lines.size(); start = end + 1) {
      end = std::min(lines.find('\n', start), lines.size());
      auto row = members.insert(members.end(), 2 * types.size(), cyc_cell{});
      int32_t count = cyc_json_members(reinterpret_cast<const uint8_t *>(&lines[start]),
        uint32_t(end - start), &*row, uint32_t(types.size()));
      if (count != std::ssize(types)) throw std::runtime_error("a value is not valid JSON");
    }
    if (group == nullptr || taken >= group_bytes) group = file->AppendBufferedRowGroup(), taken = 0;
    for (size_t column = 0; column < types.size(); column++) {
      cyclades::in_column(nodes[column]->name(), [&] { write_column(column); });
    }
    taken += std::ssize(lines);
    lines.clear();
  }

  void write(std::string_view text, bool is_last) {
    using parquet::schema::GroupNode;
    sink->bytes.clear();
    if (!file) {
      auto root = GroupNode::Make("schema", parquet::Repetition::REQUIRED, nodes);
      file = parquet::ParquetFileWriter::Open(
        sink, std::static_pointer_cast<GroupNode>(root), properties);
    }
    while (!text.empty()) {
      size_t length = std::min(text.find('\n'), text.size() - 1) + 1;
      lines += text.substr(0, length);
      text.remove_prefix(length);
      if (lines.size() >= 128 << 10) write_batch();
    }
    if (is_last && !lines.empty()) write_batch();
    if (is_last) file->Close();
  }
};

void cyclades::add_writer(cyc_parquet &module) {
  using Writer = cyc_parquet_writer;
  module.create = [](const char *codec) {
    return guarded<Writer *>(nullptr, [&] { return new Writer(codec); });
  };
  module.destroy = [](Writer *writer) { delete writer; };
  module.add_column = [](Writer *writer, cyc_parquet_column column) {
    return guarded(false, [&] {
      writer->nodes.push_back(node_of(column));
      writer->types.push_back(column);
      return true;
    });
  };
  module.write = [](Writer *writer, const void *text, int64_t length, bool last, const void **out) {
    return guarded<int64_t>(-1, [&] {
      writer->write({static_cast<const char *>(text), size_t(length)}, last);
      *out = writer->sink->bytes.data();
      return std::ssize(writer->sink->bytes);
    });
  };
}
