// The types of columns, independent of how a writer spelled them.
#pragma once

#include "module.h"

namespace cyclades {

struct Field {
  enum Form { scalar, structure, list, map };
  // What `type` does not say. Values from `interval` on only pass through.
  enum Annotation { none, uuid, int96, interval, bson, geometry, geography, variant, unknown };

  std::string name;
  Form form = scalar;
  cyc_type type = {CYC_TYPE_NESTED, 0, 0, false};
  Annotation annotation = none;
  bool is_little_endian = false; // of a decimal, which Polars' integer of 128 bits is read as
  std::string zone;
  std::string reference_system; // of a geometry or geography
  int edge_algorithm = 0;       // of a geography
  bool is_required = false;     // in the output, which is only where the format demands it
  std::vector<Field> children;  // members, an element, or a key and a value

  // Its place in one file.
  int first_leaf = 0, end_leaf = 0;
  int16_t definition = 0; // the level from which it is not null; one more if it has elements
  int16_t repetition = 0; // the level of its elements after the first

  bool is_nested() const { return form != scalar || annotation >= interval; }
  bool can_be_infinite() const {
    return type.kind == CYC_TYPE_DATE || type.kind == CYC_TYPE_TIMESTAMP;
  }

  cyc_layout layout() const {
    switch (type.kind) {
    case CYC_TYPE_FLOAT: return CYC_FLOAT;
    case CYC_TYPE_DECIMAL: return type.width > 38 ? CYC_BYTES : CYC_EXACT;
    case CYC_TYPE_TEXT:
    case CYC_TYPE_BINARY:
    case CYC_TYPE_NESTED: return CYC_BYTES;
    default: return CYC_EXACT;
    }
  }

  // The decimal places in the output. Spark's INT96 has more years than 64 bits of nanoseconds.
  int written_scale() const {
    if (annotation == int96) return 6;
    int unit = std::min(9, (type.scale + 2) / 3 * 3);
    if (type.kind == CYC_TYPE_TIME || type.kind == CYC_TYPE_TIMESTAMP) return std::max(3, unit);
    return type.kind == CYC_TYPE_DURATION ? unit : type.scale;
  }
};

std::vector<Field> fields_of(const parquet::FileMetaData &file);
std::string detail_of(const Field &field);
Field field_of(cyc_parquet_column column);
// Also gives the fields their places.
parquet::schema::NodePtr schema_of(std::vector<Field> &fields);

// Zones and durations are only in the metadata under the key ARROW:schema.
void read_arrow_schema(const parquet::FileMetaData &file, std::vector<Field> &fields);
std::shared_ptr<const arrow::KeyValueMetadata> arrow_metadata(
  const parquet::SchemaDescriptor &schema, const std::vector<Field> &fields);

} // namespace cyclades
