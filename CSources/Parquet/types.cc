// Parquet's logical and physical types, to and from ours.
#include "types.h"

#include <arrow/util/key_value_metadata.h>
#include <parquet/parquet_version.h>

#include <sstream>

namespace cyclades {

using parquet::LogicalType;
using parquet::Repetition;
using parquet::schema::GroupNode;
using parquet::schema::Node;
using parquet::schema::NodePtr;
using parquet::schema::PrimitiveNode;
using Unit = LogicalType::TimeUnit;

template <typename Logical> static cyc_type timed(int kind, const LogicalType &logical) {
  const auto &time = static_cast<const Logical &>(logical);
  int scale = time.time_unit() == Unit::MILLIS ? 3 : time.time_unit() == Unit::MICROS ? 6 : 9;
  return {kind, 0, scale, time.is_adjusted_to_utc()};
}

// Also sets the annotation of the field.
static cyc_type type_of(const PrimitiveNode &node, Field &field) {
  auto type = [](int kind, int width = 0, int scale = 0) {
    return cyc_type{kind, width, scale, false};
  };
  const LogicalType &logical = *node.logical_type();
  if (logical.is_null()) return type(CYC_TYPE_NULL);
  if (logical.is_date()) return type(CYC_TYPE_DATE);
  if (logical.is_float16()) return type(CYC_TYPE_FLOAT, 16);
  if (logical.is_time()) return timed<parquet::TimeLogicalType>(CYC_TYPE_TIME, logical);
  if (logical.is_timestamp()) {
    return timed<parquet::TimestampLogicalType>(CYC_TYPE_TIMESTAMP, logical);
  }
  if (logical.is_decimal()) {
    const auto &decimal = static_cast<const parquet::DecimalLogicalType &>(logical);
    bool is_integer = node.physical_type() == Type::INT32 || node.physical_type() == Type::INT64;
    if (decimal.precision() > (is_integer ? 38 : 76)) return type(CYC_TYPE_UNSUPPORTED);
    return type(CYC_TYPE_DECIMAL, decimal.precision(), decimal.scale());
  }
  if (logical.is_int()) {
    const auto &integer = static_cast<const parquet::IntLogicalType &>(logical);
    return type(integer.is_signed() ? CYC_TYPE_INTEGER : CYC_TYPE_UNSIGNED, integer.bit_width());
  }
  if (logical.is_UUID()) field.annotation = Field::uuid;
  if (logical.is_string() || logical.is_enum() || logical.is_JSON() || logical.is_UUID()) {
    return type(CYC_TYPE_TEXT);
  }
  if (!logical.is_none()) field.annotation = Field::unknown;
  if (logical.is_interval()) field.annotation = Field::interval;
  if (logical.is_BSON()) field.annotation = Field::bson;
#if PARQUET_VERSION_MAJOR >= 21
  if (logical.is_geometry()) {
    field.annotation = Field::geometry;
    field.reference_system = static_cast<const parquet::GeometryLogicalType &>(logical).crs();
  }
  if (logical.is_geography()) {
    const auto &geography = static_cast<const parquet::GeographyLogicalType &>(logical);
    field.annotation = Field::geography;
    field.reference_system = geography.crs();
    field.edge_algorithm = int(geography.algorithm());
  }
#endif
  switch (node.physical_type()) {
  case Type::BOOLEAN: return type(CYC_TYPE_BOOLEAN);
  case Type::INT32: return type(CYC_TYPE_INTEGER, 32);
  case Type::INT64: return type(CYC_TYPE_INTEGER, 64);
  case Type::INT96: field.annotation = Field::int96; return type(CYC_TYPE_TIMESTAMP, 0, 9);
  case Type::FLOAT: return type(CYC_TYPE_FLOAT, 32);
  case Type::DOUBLE: return type(CYC_TYPE_FLOAT, 64);
  default: return type(CYC_TYPE_BINARY);
  }
}

// A walk down a schema, which is copied for each node.
struct SchemaWalk {
  int &leaves;
  int16_t definition = 0, repetition = 0;
  int depth = 0;
  bool is_in_variant = false;

  void enter(Field &field, bool is_optional) {
    if (++depth > 200) fail("a column is nested more than 200 levels deep");
    definition += is_optional;
    field.definition = definition;
    field.first_leaf = leaves;
  }

  void repeat(Field &field) {
    definition++;
    field.repetition = ++repetition;
  }
};

// Follows the backward-compatibility rules for lists and maps in the format's LogicalTypes.md.
// With `is_element`, the caller has already made a list of the node's repetition.
static Field read_node(const Node &node, SchemaWalk walk, bool is_element = false) {
  Field field;
  field.name = node.name();
  field.is_required = walk.is_in_variant && node.is_required();
  walk.enter(field, node.is_optional());
  auto add_members = [&](const GroupNode &group) {
    for (int i = 0; i < group.field_count(); i++) {
      Field member = read_node(*group.field(i), walk);
      if (member.end_leaf > member.first_leaf) field.children.push_back(std::move(member));
    }
  };
  const LogicalType &logical = *node.logical_type();
  if (node.is_repeated() && !is_element) {
    field.form = Field::list;
    walk.repeat(field);
    field.children.push_back(read_node(node, walk, true));
  } else if (node.is_primitive()) {
    field.type = type_of(static_cast<const PrimitiveNode &>(node), field);
    walk.leaves++;
  } else if (const auto &group = static_cast<const GroupNode &>(node);
             (logical.is_list() || logical.is_map()) && group.field_count() == 1
             && group.field(0)->is_repeated()) {
    const Node &inner = *group.field(0);
    const auto *entry = inner.is_group() ? static_cast<const GroupNode *>(&inner) : nullptr;
    int members = entry ? entry->field_count() : 0;
    bool is_wrapper = members == 1 && !entry->field(0)->is_repeated() && inner.name() != "array"
      && inner.name() != node.name() + "_tuple";
    walk.repeat(field);
    if (is_wrapper || (logical.is_map() && members == 2)) add_members(*entry);
    else field.children.push_back(read_node(inner, walk, true));
    field.form = field.children.size() == 2 ? Field::map : Field::list;
  } else {
    field.form = Field::structure;
#if PARQUET_VERSION_MAJOR >= 21
    if (logical.is_variant()) field.annotation = Field::variant;
#endif
    walk.is_in_variant |= field.annotation == Field::variant;
    add_members(group);
  }
  if (field.form == Field::list && !field.children.empty()) field.children[0].name = "element";
  if (field.form == Field::map) {
    field.children[0].name = "key";
    field.children[0].is_required = true;
    field.children[1].name = "value";
  }
  field.end_leaf = walk.leaves;
  return field;
}

// Spark stores only instants as INT96, and its local times as INT64.
static void mark_instants(std::vector<Field> &fields) {
  for (Field &field : fields) {
    field.type.is_utc |= field.annotation == Field::int96;
    mark_instants(field.children);
  }
}

std::vector<Field> fields_of(const parquet::FileMetaData &file) {
  const GroupNode &root = *file.schema()->group_node();
  std::vector<Field> fields;
  for (int i = 0, leaves = 0; i < root.field_count(); i++) {
    fields.push_back(read_node(*root.field(i), {leaves}));
  }
  read_arrow_schema(file, fields);
  const auto &metadata = file.key_value_metadata();
  if (metadata && metadata->Contains("org.apache.spark.sql.parquet.row.metadata")) {
    mark_instants(fields);
  }
  std::erase_if(fields, [](const Field &field) { return field.end_leaf == field.first_leaf; });
  return fields;
}

static NodePtr scalar_node(const Field &field, Repetition::type repetition) {
  auto node = [&](std::shared_ptr<const LogicalType> logical, Type::type stored, int length = -1) {
    return PrimitiveNode::Make(field.name, repetition, logical, stored, length);
  };
  switch (field.annotation) {
  case Field::uuid: return node(LogicalType::UUID(), Type::FIXED_LEN_BYTE_ARRAY, 16);
  case Field::interval: return node(LogicalType::Interval(), Type::FIXED_LEN_BYTE_ARRAY, 12);
  case Field::bson: return node(LogicalType::BSON(), Type::BYTE_ARRAY);
#if PARQUET_VERSION_MAJOR >= 21
  case Field::geometry:
    return node(LogicalType::Geometry(field.reference_system), Type::BYTE_ARRAY);
  case Field::geography: {
    auto edges = LogicalType::EdgeInterpolationAlgorithm(field.edge_algorithm);
    return node(LogicalType::Geography(field.reference_system, edges), Type::BYTE_ARRAY);
  }
#endif
  default: break;
  }
  const cyc_type type = field.type;
  const int scale = field.written_scale();
  auto unit = scale == 3 ? Unit::MILLIS : scale == 6 ? Unit::MICROS : Unit::NANOS;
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
    if (type.width == 16) return node(LogicalType::Float16(), Type::FIXED_LEN_BYTE_ARRAY, 2);
    return node(LogicalType::None(), type.width == 32 ? Type::FLOAT : Type::DOUBLE);
  case CYC_TYPE_DATE: return node(LogicalType::Date(), Type::INT32);
  case CYC_TYPE_TIMESTAMP: return node(LogicalType::Timestamp(type.is_utc, unit), Type::INT64);
  case CYC_TYPE_TIME:
    return node(LogicalType::Time(type.is_utc, unit), scale == 3 ? Type::INT32 : Type::INT64);
  case CYC_TYPE_DURATION: return node(LogicalType::None(), Type::INT64);
  case CYC_TYPE_NULL: return node(LogicalType::Null(), Type::INT32);
  case CYC_TYPE_BINARY: return node(LogicalType::None(), Type::BYTE_ARRAY);
  case CYC_TYPE_TEXT: return node(LogicalType::String(), Type::BYTE_ARRAY);
  default: fail("its type cannot be written as Parquet");
  }
}

static NodePtr node_of(Field &field, SchemaWalk walk) {
  walk.enter(field, !field.is_required);
  if (field.form == Field::scalar) walk.leaves++;
  if (field.form == Field::list || field.form == Field::map) walk.repeat(field);
  parquet::schema::NodeVector children;
  for (Field &child : field.children) children.push_back(node_of(child, walk));
  field.end_leaf = walk.leaves;

  auto repetition = field.is_required ? Repetition::REQUIRED : Repetition::OPTIONAL;
  if (field.form == Field::scalar) return scalar_node(field, repetition);
  std::shared_ptr<const LogicalType> logical;
#if PARQUET_VERSION_MAJOR >= 21
  if (field.annotation == Field::variant) logical = LogicalType::Variant();
#endif
  if (field.form != Field::structure) {
    bool is_map = field.form == Field::map;
    children = {GroupNode::Make(is_map ? "key_value" : "list", Repetition::REPEATED, children)};
    logical = is_map ? LogicalType::Map() : LogicalType::List();
  }
  return GroupNode::Make(field.name, repetition, children, logical);
}

NodePtr schema_of(std::vector<Field> &fields) {
  parquet::schema::NodeVector nodes;
  int leaves = 0;
  for (Field &field : fields) {
    nodes.push_back(in_column(field.name, [&] { return node_of(field, {leaves}); }));
  }
  return GroupNode::Make("schema", Repetition::REQUIRED, nodes);
}

// The detail of a nested field is a series of numbers. A sequence begins with its length.
template <typename Visit> static void visit_detail(Field &field, Visit &visit) {
  auto length = [&](auto &sequence) {
    size_t size = sequence.size();
    visit(size);
    sequence.resize(size);
  };
  auto string = [&](std::string &text) {
    length(text);
    for (char &byte : text) visit(reinterpret_cast<uint8_t &>(byte));
  };
  auto numbers = [&](auto &...values) { (visit(values), ...); };
  numbers(field.form, field.annotation, field.is_required, field.edge_algorithm);
  numbers(field.type.kind, field.type.width, field.type.scale, field.type.is_utc);
  string(field.zone);
  string(field.reference_system);
  length(field.children);
  for (Field &child : field.children) {
    string(child.name);
    visit_detail(child, visit);
  }
}

std::string detail_of(const Field &field) {
  if (field.annotation == Field::uuid) return "uuid";
  if (field.annotation == Field::int96) return "int96";
  if (!field.is_nested()) return "";
  std::string detail;
  auto print = [&](auto value) { detail += std::to_string(int(value)) + ' '; };
  Field column = field;
  column.is_required = false;
  visit_detail(column, print);
  detail.pop_back();
  return detail;
}

Field field_of(cyc_parquet_column column) {
  const std::string detail = column.detail ? column.detail : "";
  Field field;
  field.name = column.name;
  field.type = column.type;
  if (column.type.kind == CYC_TYPE_NESTED) {
    std::istringstream numbers(detail);
    auto parse = [&]<typename T>(T &value) {
      int number;
      if (!(numbers >> number)) fail("the shape of its nested values is unknown");
      value = T(number);
    };
    visit_detail(field, parse);
  } else if (column.type.kind == CYC_TYPE_TIMESTAMP) {
    if (column.zone && column.type.is_utc) field.zone = column.zone;
    if (detail == "int96") field.annotation = Field::int96;
  } else if (column.type.kind == CYC_TYPE_TEXT && detail == "uuid") {
    field.annotation = Field::uuid;
  }
  return field;
}

} // namespace cyclades
