// Parquet's logical and physical types, to and from ours.
#include "module.h"

namespace cyclades {

using parquet::LogicalType;
using parquet::Type;
using Unit = LogicalType::TimeUnit;

template <typename Logical> static cyc_parquet_column timed(int kind, const LogicalType &logical) {
  const auto &time = static_cast<const Logical &>(logical);
  int scale = time.time_unit() == Unit::MILLIS ? 3 : time.time_unit() == Unit::MICROS ? 6 : 9;
  return {nullptr, kind, 0, scale, time.is_adjusted_to_utc(), false};
}

cyc_parquet_column type_of(const parquet::ColumnDescriptor &column) {
  auto type = [](int kind, int width = 0, int scale = 0) {
    return cyc_parquet_column{nullptr, kind, width, scale, false, false};
  };
  const LogicalType &logical = *column.logical_type();
  if (column.max_repetition_level() > 0) return type(CYC_TYPE_NESTED);
  if (logical.is_null()) return type(CYC_TYPE_NULL);
  if (logical.is_date()) return type(CYC_TYPE_DATE);
  if (logical.is_time()) return timed<parquet::TimeLogicalType>(CYC_TYPE_TIME, logical);
  if (logical.is_timestamp()) {
    return timed<parquet::TimestampLogicalType>(CYC_TYPE_TIMESTAMP, logical);
  }
  if (logical.is_decimal()) {
    const auto &decimal = static_cast<const parquet::DecimalLogicalType &>(logical);
    int kind = decimal.precision() <= 76 ? CYC_TYPE_DECIMAL : CYC_TYPE_UNSUPPORTED;
    return type(kind, decimal.precision(), decimal.scale());
  }
  if (logical.is_int()) {
    const auto &integer = static_cast<const parquet::IntLogicalType &>(logical);
    return type(integer.is_signed() ? CYC_TYPE_INTEGER : CYC_TYPE_UNSIGNED, integer.bit_width());
  }
  if (logical.is_string() || logical.is_enum() || logical.is_JSON() || logical.is_UUID()) {
    return type(CYC_TYPE_TEXT);
  }
  if (!logical.is_none()) return type(CYC_TYPE_UNSUPPORTED);
  switch (column.physical_type()) {
  case Type::BOOLEAN: return type(CYC_TYPE_BOOLEAN);
  case Type::INT32: return type(CYC_TYPE_INTEGER, 32);
  case Type::INT64: return type(CYC_TYPE_INTEGER, 64);
  // Spark's timestamps, which have microseconds and more years than 64 bits of nanoseconds hold.
  case Type::INT96: return type(CYC_TYPE_TIMESTAMP, 0, 6);
  case Type::FLOAT: return type(CYC_TYPE_FLOAT, 32);
  case Type::DOUBLE: return type(CYC_TYPE_FLOAT, 64);
  default: return type(CYC_TYPE_TEXT);
  }
}

parquet::schema::NodePtr node_of(cyc_parquet_column type) {
  auto node = [&](std::shared_ptr<const LogicalType> logical, Type::type stored, int length = -1) {
    return parquet::schema::PrimitiveNode::Make(
      type.name, parquet::Repetition::OPTIONAL, logical, stored, length);
  };
  auto unit = type.scale == 3 ? Unit::MILLIS : type.scale == 6 ? Unit::MICROS : Unit::NANOS;
  switch (type.kind) {
  case CYC_TYPE_BOOLEAN: return node(LogicalType::None(), Type::BOOLEAN);
  case CYC_TYPE_INTEGER:
  case CYC_TYPE_UNSIGNED:
    return node(LogicalType::Int(type.width, type.kind == CYC_TYPE_INTEGER),
      type.width == 64 ? Type::INT64 : Type::INT32);
  case CYC_TYPE_DECIMAL: {
    auto logical = LogicalType::Decimal(type.width, type.scale);
    if (type.width <= 18) return node(logical, type.width <= 9 ? Type::INT32 : Type::INT64);
    return node(logical, Type::FIXED_LEN_BYTE_ARRAY, type.width <= 38 ? 16 : 32);
  }
  case CYC_TYPE_FLOAT:
    return node(LogicalType::None(), type.width == 32 ? Type::FLOAT : Type::DOUBLE);
  case CYC_TYPE_DATE: return node(LogicalType::Date(), Type::INT32);
  case CYC_TYPE_TIMESTAMP: return node(LogicalType::Timestamp(type.is_utc, unit), Type::INT64);
  case CYC_TYPE_TIME:
    return node(LogicalType::Time(type.is_utc, unit), type.scale == 3 ? Type::INT32 : Type::INT64);
  default: return node(LogicalType::String(), Type::BYTE_ARRAY);
  }
}

} // namespace cyclades
