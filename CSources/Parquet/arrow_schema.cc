// The Arrow schema in a file's metadata, for what Parquet's own types cannot say.
#include <arrow/io/memory.h>
#include <arrow/ipc/dictionary.h>
#include <arrow/ipc/reader.h>
#include <arrow/ipc/writer.h>
#include <arrow/util/base64.h>
#include <arrow/util/key_value_metadata.h>
#include <parquet/arrow/schema.h>

#include <cstring>

#include "types.h"

namespace cyclades {

static constexpr char schema_key[] = "ARROW:schema";

static const arrow::FieldVector &children_of(const arrow::DataType &type) {
  return type.id() == arrow::Type::MAP ? type.field(0)->type()->fields() : type.fields();
}

static void apply_arrow_types(const arrow::FieldVector &stored, std::vector<Field> &fields) {
  for (size_t i = 0; stored.size() == fields.size() && i < fields.size(); i++) {
    Field &field = fields[i];
    const arrow::DataType *type = stored[i]->type().get();
    if (type->id() == arrow::Type::DICTIONARY) {
      type = static_cast<const arrow::DictionaryType *>(type)->value_type().get();
    }
    if (type->id() == arrow::Type::TIMESTAMP && field.type.kind == CYC_TYPE_TIMESTAMP) {
      const std::string &zone = static_cast<const arrow::TimestampType *>(type)->timezone();
      if (field.type.is_utc && zone != "UTC") field.zone = zone;
    }
    // See `narrow_integers`. No other integer is stored as bytes.
    if (arrow::is_integer(type->id()) && field.type.kind == CYC_TYPE_BINARY) {
      bool is_signed = arrow::is_signed_integer(type->id());
      field.type = {is_signed ? CYC_TYPE_DECIMAL : CYC_TYPE_UNSUPPORTED, 39, 0, false};
      field.is_little_endian = true;
    }
    bool is_int64 = field.type.kind == CYC_TYPE_INTEGER && field.type.width == 64;
    if (type->id() == arrow::Type::DURATION && is_int64) {
      int scale = 3 * static_cast<const arrow::DurationType *>(type)->unit();
      field.type = {CYC_TYPE_DURATION, 0, scale, false};
    }
    apply_arrow_types(children_of(*type), field.children);
  }
}

// The value of a member of the JSON object that `text` begins with; empty if there is none.
static std::string json_member(std::string_view text, std::string_view name) {
  cyc_cell members[2 * 16];
  int count = cyc_json_members(bytes_of(text), uint32_t(text.size()), members, 16);
  // The error may be only that more follows.
  if (count < 0) count = cyc_json_members(bytes_of(text), uint32_t(-1 - count), members, 16);
  for (int i = 0; i < std::min(count, 16); i++) {
    const cyc_cell key = members[2 * i], value = members[2 * i + 1];
    if (text_of(key.bytes, key.length) != name) continue;
    std::string found(text_of(value.bytes, value.length));
    if (value.flags & CYC_CELL_ESCAPED) {
      found.resize(cyc_json_unescape(value, reinterpret_cast<uint8_t *>(found.data())));
    }
    return found;
  }
  return "";
}

// fastparquet stores zones only in the metadata of pandas.
static void read_pandas_zones(std::string_view json, std::vector<Field> &fields) {
  const std::string columns = json_member(json, "columns");
  for (size_t at = columns.find('{'); at != columns.npos; at = columns.find('{', at + 1)) {
    const std::string_view column = std::string_view(columns).substr(at);
    const std::string zone = json_member(json_member(column, "metadata"), "timezone");
    if (zone.empty() || zone == "UTC") continue;
    auto field = std::ranges::find(fields, json_member(column, "name"), &Field::name);
    if (field == fields.end() || field->type.kind != CYC_TYPE_TIMESTAMP) continue;
    field->type.is_utc = true;
    field->zone = zone.starts_with("UTC") ? zone.substr(3) : zone;
  }
}

// Polars has integers of 128 bits, for which Arrow refuses the whole schema. This gives them 64
// bits in the schema's FlatBuffer. Its slots are those of Arrow's Message.fbs and Schema.fbs.
class IntegerNarrower {
public:
  explicit IntegerNarrower(std::string &bytes) : bytes(bytes) {}

  // The message follows a marker and its length.
  void narrow_integers() { narrow_fields(follow(slot(follow(slot(follow(8), 2)), 1)), 0); }

private:
  std::string &bytes;
  int fields_left = 1 << 20;

  // Offset 0 stands for what is absent or outside the bytes.
  template <typename T> T at(size_t offset) const {
    T value = 0;
    if (offset > 0 && offset < bytes.size() && sizeof(T) <= bytes.size() - offset) {
      std::memcpy(&value, &bytes[offset], sizeof(T));
    }
    return value;
  }

  size_t follow(size_t offset) const { return offset ? offset + at<uint32_t>(offset) : 0; }

  size_t slot(size_t table, size_t number) const {
    const size_t vtable = table - size_t(int64_t(at<int32_t>(table))), entry = 4 + 2 * number;
    const size_t offset = entry < at<uint16_t>(vtable) ? at<uint16_t>(vtable + entry) : 0;
    return table && offset ? table + offset : 0;
  }

  void narrow_fields(size_t list, int depth) {
    const uint8_t integer_type = 2;
    for (size_t i = 0; depth < 200 && i < at<uint32_t>(list) && fields_left-- > 0; i++) {
      const size_t field = follow(list + 4 + 4 * i), width = slot(follow(slot(field, 3)), 0);
      if (at<uint8_t>(slot(field, 2)) == integer_type && at<int32_t>(width) == 128) {
        bytes[width] = 64;
      }
      narrow_fields(follow(slot(field, 5)), depth + 1);
    }
  }
};

// A schema that this Arrow cannot read is ignored, because the Parquet types hold without it.
void read_arrow_schema(const parquet::FileMetaData &file, std::vector<Field> &fields) {
  const auto &metadata = file.key_value_metadata();
  int index = metadata ? metadata->FindKey(schema_key) : -1;
  if (index < 0) {
    if (metadata) read_pandas_zones(metadata->Get("pandas").ValueOr(""), fields);
    return;
  }
  arrow::Result<std::string> bytes = arrow::util::base64_decode(metadata->value(index));
  if (!bytes.ok()) return;
  IntegerNarrower(*bytes).narrow_integers();
  arrow::io::BufferReader input(std::make_shared<arrow::Buffer>(*bytes));
  arrow::ipc::DictionaryMemo dictionaries;
  auto schema = arrow::ipc::ReadSchema(&input, &dictionaries);
  if (schema.ok()) apply_arrow_types((*schema)->fields(), fields);
}

static bool needs_arrow_type(const Field &field) {
  return !field.zone.empty() || field.type.kind == CYC_TYPE_DURATION
    || std::ranges::any_of(field.children, needs_arrow_type);
}

static arrow::FieldVector with_arrow_types(
  arrow::FieldVector inferred, const std::vector<Field> &fields) {
  for (size_t i = 0; i < fields.size(); i++) {
    const Field &field = fields[i];
    if (!needs_arrow_type(field)) continue;
    auto type = inferred.at(i)->type();
    auto children = with_arrow_types(children_of(*type), field.children);
    auto unit = arrow::TimeUnit::type(field.written_scale() / 3);
    switch (field.form) {
    case Field::structure: type = arrow::struct_(children); break;
    case Field::list: type = arrow::list(children.at(0)); break;
    case Field::map: type = arrow::map(children.at(0)->type(), children.at(1)); break;
    case Field::scalar:
      type = field.zone.empty() ? arrow::duration(unit) : arrow::timestamp(unit, field.zone);
    }
    inferred[i] = inferred[i]->WithType(type);
  }
  return inferred;
}

std::shared_ptr<const arrow::KeyValueMetadata> arrow_metadata(
  const parquet::SchemaDescriptor &schema, const std::vector<Field> &fields) {
  if (std::ranges::none_of(fields, needs_arrow_type)) return nullptr;
  std::shared_ptr<arrow::Schema> inferred;
  PARQUET_THROW_NOT_OK(parquet::arrow::FromParquetSchema(&schema, &inferred));
  arrow::Schema whole(with_arrow_types(inferred->fields(), fields));
  PARQUET_ASSIGN_OR_THROW(auto bytes, arrow::ipc::SerializeSchema(whole, heap));
  return arrow::key_value_metadata({schema_key}, {arrow::util::base64_encode(bytes->ToString())});
}

} // namespace cyclades
