// Batches of columns, or lines of JSON, as a Parquet file.
#include <arrow/io/interfaces.h>
#include <arrow/util/compression.h>

#include "encoder.h"
#include "text.h"

namespace cyclades {

// Collects the file in pieces that reuse the memory of written pages, so a row group is held once.
class Sink final : public arrow::io::OutputStream {
public:
  arrow::Status Close() override { return arrow::Status::OK(); }
  bool closed() const override { return false; }
  arrow::Result<int64_t> Tell() const override { return position; }
  using OutputStream::Write;
  arrow::Status Write(const void *data, int64_t count) override {
    for (std::string_view rest = text_of(data, count); !rest.empty();) {
      if (pieces.empty() || pieces.back().size() == piece_bytes) {
        pieces.emplace_back().reserve(piece_bytes);
      }
      const std::string_view fitting = rest.substr(0, piece_bytes - pieces.back().size());
      pieces.back().append(fitting);
      rest.remove_prefix(fitting.size());
    }
    position += count;
    return arrow::Status::OK();
  }

  // The next piece, which is valid until the next call. Empty if there is none.
  std::string_view take() {
    if (pieces.empty()) return {};
    taken = std::move(pieces.front());
    pieces.pop_front();
    return taken;
  }

private:
  static constexpr size_t piece_bytes = 256 << 10;

  std::deque<std::string> pieces;
  std::string taken;
  int64_t position = 0;
};

class Writer {
public:
  explicit Writer(const char *name) {
    PARQUET_ASSIGN_OR_THROW(codec, arrow::util::Codec::GetCompressionType(name));
    PARQUET_THROW_NOT_OK(sink->Write(parquet::kParquetMagic, 4));
  }

  void add_column(cyc_parquet_column column) {
    if (footer) fail("a column was added after the first row");
    fields.push_back(in_column(column.name, [&] { return field_of(column); }));
  }

  void write(const cyc_column *columns, int rows) {
    write_lines();
    write_rows(rows, [&](const Field &field, size_t i) { write_column(field, columns[i], rows); });
  }

  // A batch ends by the size of its lines alone, so that equal rows give equal files.
  void write_json(std::string_view text) {
    while (!text.empty()) {
      size_t length = std::min(text.find('\n'), text.size());
      lines.append(text.substr(0, length));
      lines.push('\n');
      text.remove_prefix(std::min(length + 1, text.size()));
      if (lines.size() >= 128 << 10) write_lines();
    }
  }

  std::string_view take(bool is_last) {
    if (is_last && !is_closed) {
      begin_file();
      write_lines();
      end_group();
      is_closed = true;
      parquet::WriteFileMetaData(*footer->Finish(arrow_metadata(schema, fields)), sink.get());
    }
    return sink->take();
  }

private:
  // A row group ends at any of these sizes. MemoryShare.parquetBytes budgets for them.
  static constexpr int64_t group_raw_bytes = 32 << 20;
  static constexpr int64_t group_stored_bytes = 12 << 20;
  static constexpr int64_t group_dictionary_bytes = 16 << 20;

  void begin_file() {
    if (is_closed) fail("rows were written after the end of the file");
    if (footer) return;
    schema.Init(schema_of(fields));
    parquet::WriterProperties::Builder properties;
    properties.memory_pool(heap)->compression(codec);
    footer = parquet::FileMetaDataBuilder::Make(&schema, properties.build());
  }

  void add_encoders(const Field &field) {
    for (const Field &child : field.children) add_encoders(child);
    if (field.form != Field::scalar) return;
    auto *chunk = group->NextColumnChunk();
    auto pages = parquet::PageWriter::Open(sink, codec, chunk, -1, -1, heap,
      /*buffered_row_group=*/false, nullptr, nullptr, /*page_write_checksum_enabled=*/true);
    encoders.push_back(LeafEncoder::make({field, chunk, std::move(pages), scratch}));
  }

  int64_t total(int64_t (LeafEncoder::*size)() const) const {
    int64_t sum = 0;
    for (const auto &encoder : encoders) sum += (*encoder.*size)();
    return sum;
  }

  template <typename Body> void write_rows(int rows, Body write_field) {
    if (rows == 0) return;
    begin_file();
    if (!group) {
      group = footer->AppendRowGroup();
      for (const Field &field : fields) add_encoders(field);
    }
    for (size_t i = 0; i < fields.size(); i++) {
      in_column(fields[i].name, [&] { write_field(fields[i], i); });
    }
    group_rows += rows;
    if (total(&LeafEncoder::raw_bytes) >= group_raw_bytes
      || total(&LeafEncoder::dictionary_bytes) >= group_dictionary_bytes
      || total(&LeafEncoder::stored_bytes) >= group_stored_bytes) {
      end_group();
    }
  }

  void end_group() {
    if (!group) return;
    int64_t size = 0;
    for (auto &encoder : encoders) size += std::exchange(encoder, nullptr)->close();
    encoders.clear();
    group->set_num_rows(std::exchange(group_rows, 0));
    std::exchange(group, nullptr)->Finish(size);
  }

  // Writes what `fill` adds to the builders.
  template <typename Body> void build(const Field &field, Body fill) {
    const int leaves = field.end_leaf - field.first_leaf;
    while (std::ssize(builders) < leaves) builders.emplace_back();
    for (int i = 0; i < leaves; i++) builders[i].clear();
    fill();
    for (int i = 0; i < leaves; i++) encoders[field.first_leaf + i]->write(builders[i].batch());
  }

  void write_column(const Field &field, const cyc_column &column, int rows) {
    LeafBatch batch = {column, rows, rows, nullptr, nullptr};
    if (column.validity) remove_nulls(batch);
    bool has_layout = column.layout == (field.is_nested() ? CYC_BYTES : field.layout())
      && !column.codes && !column.scales && field.type.kind != CYC_TYPE_NULL;
    if (batch.count > 0 && !has_layout) fail("its values do not have the layout of its type");
    if (!field.is_nested()) return encoders[field.first_leaf]->write(batch);
    build(field, [&] {
      for (int row = 0; row < rows; row++) {
        shred(cyc_is_valid(&column, row) ? text_at(column, row) : "", field, builders);
      }
    });
  }

  void remove_nulls(LeafBatch &batch) {
    cyc_column &column = batch.values;
    const int rows = batch.levels;
    int16_t *levels = definitions.resize(rows);
    for (int row = 0; row < rows; row++) levels[row] = cyc_is_valid(&column, row);
    batch.definitions = levels;
    batch.count = int(std::count(levels, levels + rows, 1));
    if (batch.count == 0 || batch.count == rows || column.codes) return;
    auto compact = [&]<typename T>(const T *values) {
      T *out = reinterpret_cast<T *>(dense.resize(rows * sizeof(T)));
      for (int row = 0, at = 0; row < rows; at += levels[row++]) out[at] = values[row];
      return out;
    };
    if (column.layout == CYC_EXACT) column.values = compact(static_cast<Exact *>(column.values));
    if (column.layout == CYC_FLOAT) column.values = compact(static_cast<double *>(column.values));
    if (column.layout == CYC_BYTES) {
      const int32_t end = column.offsets[rows];
      column.offsets = compact(column.offsets);
      column.offsets[batch.count] = end;
    }
  }

  void write_lines() {
    const size_t stride = 2 * fields.size();
    int rows = 0;
    members.resize(0);
    for (std::string_view text = lines.text(); !text.empty(); rows++) {
      const auto length = uint32_t(text.find('\n'));
      int32_t count =
        cyc_json_members(bytes_of(text), length, members.extend(stride), uint32_t(fields.size()));
      if (count != std::ssize(fields)) fail("a value is not valid JSON");
      text.remove_prefix(length + 1);
    }
    write_rows(rows, [&](const Field &field, size_t i) {
      if (field.is_nested()) fail("nested values cannot be written from JSON");
      build(field, [&] {
        for (int row = 0; row < rows; row++) add_member(field, members[row * stride + 2 * i + 1]);
      });
    });
    lines.resize(0);
  }

  void add_member(const Field &field, cyc_cell cell) {
    LeafBuilder &builder = builders.front();
    const bool is_null = cell.length == 0 && (cell.flags & CYC_CELL_JSON);
    builder.add_levels(!is_null);
    if (is_null) return;
    std::string_view text = text_of(cell.bytes, cell.length);
    if (cell.flags & CYC_CELL_ESCAPED) {
      uint8_t *bytes = dense.resize(cell.length);
      text = text_of(bytes, cyc_json_unescape(cell, bytes));
    }
    auto add = [&](auto parsed) {
      if (parsed && field.type.kind != CYC_TYPE_NULL) return builder.add(*parsed);
      fail_to_fit(text, *schema.Column(field.first_leaf));
    };
    switch (field.layout()) {
    case CYC_EXACT: return add(parse_exact(text, field.type));
    case CYC_FLOAT: return add(parse_float(text, field.type));
    case CYC_BYTES: return builder.add(text);
    }
  }

  arrow::Compression::type codec;
  std::shared_ptr<Sink> sink = std::make_shared<Sink>();
  std::vector<Field> fields;
  parquet::SchemaDescriptor schema;
  std::unique_ptr<parquet::FileMetaDataBuilder> footer;
  bool is_closed = false;

  parquet::RowGroupMetaDataBuilder *group = nullptr;
  int64_t group_rows = 0;
  Scratch scratch;
  std::vector<std::unique_ptr<LeafEncoder>> encoders;

  std::deque<LeafBuilder> builders;
  Array<int16_t> definitions;
  Bytes dense, lines;
  Array<cyc_cell> members;
};

} // namespace cyclades

struct cyc_parquet_writer : cyclades::Writer {
  using Writer::Writer;
};

void cyclades::add_writer(cyc_parquet &module) {
  using Handle = cyc_parquet_writer;
  module.create = [](const char *codec) {
    return guarded<Handle *>(nullptr, [&] { return new Handle(codec); });
  };
  module.destroy = [](Handle *writer) { delete writer; };
  module.add_column = [](Handle *writer, cyc_parquet_column column) {
    return succeeds([&] { writer->add_column(column); });
  };
  module.write = [](Handle *writer, const cyc_column *columns, int32_t rows) {
    return succeeds([&] { writer->write(columns, rows); });
  };
  module.write_json = [](Handle *writer, const void *lines, int64_t length) {
    return succeeds([&] { writer->write_json(text_of(lines, length)); });
  };
  module.take = [](Handle *writer, bool is_last, const void **out) {
    return guarded<int64_t>(-1, [&] {
      std::string_view bytes = writer->take(is_last);
      *out = bytes.data();
      return std::ssize(bytes);
    });
  };
}
