// A Parquet file's columns and row groups.
#include <arrow/buffer.h>
#include <arrow/io/interfaces.h>
#include <arrow/memory_pool.h>
#include <arrow/util/key_value_metadata.h>

#include "decoder.h"

namespace cyclades {

using arrow::Result;
using arrow::Status;

// A damaged header may ask for gigabytes.
struct LimitedPool final : arrow::ProxyMemoryPool {
  const int64_t limit;

  explicit LimitedPool(int64_t bytes) : ProxyMemoryPool(heap), limit(bytes) {}

  Status check(int64_t more) {
    if (more <= limit - bytes_allocated()) return Status::OK();
    return Status::OutOfMemory("its pages need more than ", limit >> 20, " MiB (see --memory)");
  }
  Status Allocate(int64_t size, int64_t alignment, uint8_t **out) override {
    ARROW_RETURN_NOT_OK(check(size));
    return ProxyMemoryPool::Allocate(size, alignment, out);
  }
  Status Reallocate(int64_t before, int64_t size, int64_t alignment, uint8_t **out) override {
    ARROW_RETURN_NOT_OK(check(size - before));
    return ProxyMemoryPool::Reallocate(before, size, alignment, out);
  }
};

struct Source final : arrow::io::RandomAccessFile {
  cyc_parquet_source read = nullptr;
  void *context = nullptr;
  arrow::MemoryPool *pool = nullptr;
  int64_t size = 0, position = 0;

  Status Close() override { return Status::OK(); }
  bool closed() const override { return false; }
  Result<int64_t> GetSize() override { return size; }
  Result<int64_t> Tell() const override { return position; }
  Status Seek(int64_t to) override {
    position = std::clamp<int64_t>(to, 0, size);
    return Status::OK();
  }
  Result<int64_t> Read(int64_t count, void *out) override {
    count = std::clamp<int64_t>(count, 0, size - position);
    if (count > 0 && !read(context, out, {position, count})) return Status::IOError("cannot read");
    position += count;
    return count;
  }
  Result<std::shared_ptr<arrow::Buffer>> Read(int64_t count) override {
    ARROW_ASSIGN_OR_RAISE(auto out, arrow::AllocateBuffer(std::min(count, size - position), pool));
    ARROW_RETURN_NOT_OK(Read(out->size(), out->mutable_data()));
    return std::shared_ptr<arrow::Buffer>(std::move(out));
  }
};

class Reader {
public:
  Reader(cyc_parquet_source read, void *context, int64_t size, int64_t memory) : pool(memory) {
    source->read = read;
    source->context = context;
    source->pool = &pool;
    source->size = size;
    parquet::ReaderProperties properties(&pool);
    properties.enable_buffered_stream();
    // Larger pages are read past the buffer, which saves a copy.
    properties.set_buffer_size(32 << 10);
    properties.set_page_checksum_verification(true);
    file = parquet::ParquetFileReader::Open(source, properties);
    fields = fields_of(*file->metadata());
    for (const Field &field : fields) add_column(field, field.name, false);
    count_rows();
  }

  const cyc_parquet_column *column(size_t index) const {
    return index < columns.size() ? &columns[index].exported : nullptr;
  }

  const std::vector<int64_t> &group_rows() const { return row_counts; }

  const char *metadata(const char *key) const {
    const auto &pairs = file->metadata()->key_value_metadata();
    const int index = pairs ? pairs->FindKey(key) : -1;
    return index < 0 ? nullptr : pairs->value(index).c_str();
  }

  cyc_parquet_range chunk(int group, int column) const {
    const Field &field = column_at(column).field;
    auto rows = file->metadata()->RowGroup(group);
    int64_t first = INT64_MAX, end = 0;
    for (int leaf = field.first_leaf; leaf < field.end_leaf; leaf++) {
      auto chunk = rows->ColumnChunk(leaf);
      int64_t start = chunk->data_page_offset(), length = chunk->total_compressed_size();
      if (chunk->has_dictionary_page() && chunk->dictionary_page_offset() > 0) {
        start = std::min(start, chunk->dictionary_page_offset());
      }
      if (start < 0 || length < 0 || length > source->size - start) {
        fail("a column chunk lies outside the file");
      }
      first = std::min(first, start);
      end = std::max(end, start + length);
    }
    return {first, end - first};
  }

  cyc_parquet_statistics statistics(int group, int column, cyc_parquet_memory memory) const {
    const Field &field = column_at(column).field;
    cyc_parquet_statistics result = {field.definition == 0 ? 0 : -1, false, {}};
    if (field.is_nested()) return result;
    auto rows = file->metadata()->RowGroup(group);
    auto chunk = rows->ColumnChunk(field.first_leaf);
    // libparquet withholds them for unknown sort orders and the writers that it knows as faulty.
    auto stored = chunk->statistics();
    if (!stored) return result;
    // Writers differ on whether a null struct counts for its members.
    if (field.definition > 0 && !column_at(column).exported.is_member && stored->HasNullCount()
      && stored->null_count() >= 0 && stored->null_count() <= rows->num_rows()) {
      result.nulls = stored->null_count();
    }
    if (!stored->HasMinMax() || !has_sound_order(field, *stored->descr())) return result;
    result.bounds = bounds_of(*stored, field, memory);
    result.has_bounds = is_ascending(result.bounds);
    return result;
  }

  void begin(int group, const int32_t *wanted, int count) {
    selected.clear();
    rows_left = row_counts.at(group);
    if (rows_left == 0) return;
    auto rows = file->RowGroup(group);
    int byte_columns = 0;
    for (int place = 0; place < count; place++) {
      if (wanted[place] < 0) continue;
      const Column &column = column_at(wanted[place]);
      const Field &field = column.field;
      int first = int(std::find(wanted, wanted + place, wanted[place]) - wanted);
      selected.push_back({&column, place, first, nullptr});
      byte_columns += field.layout() == CYC_BYTES;
      if (first != place) continue;
      selected.back().decoder = in_column(column.name, [&] {
        if (!field.is_nested()) return make_flat_decoder(*rows, field, &pool);
        return make_nested_decoder(*rows, field, &pool, wanted[place] & CYC_PARQUET_JSON);
      });
    }
    column_bytes = batch_bytes / std::max(1, byte_columns);
  }

  int next(int limit, cyc_parquet_memory memory, cyc_column *out) {
    int rows = int(std::min<int64_t>(rows_left, limit));
    for_each_decoder([&](Selected &one) {
      int available = one.decoder->available();
      if (available == 0 && rows_left > 0) fail_short();
      if (available > 0 && rows_left == 0) fail("it has more values than rows");
      rows = std::min(rows, available);
    });
    if (rows == 0) return 0;
    const int most = rows;
    for_each_decoder(
      [&](Selected &one) { rows = std::min(rows, one.decoder->prepare(most, column_bytes)); });
    for_each_decoder([&](Selected &one) { out[one.place] = one.decoder->take(rows, memory); });
    for (const Selected &one : selected) out[one.place] = out[one.first];
    rows_left -= rows;
    return rows;
  }

private:
  static constexpr int64_t batch_bytes = 4 << 20;

  struct Column {
    const Field &field;
    std::string name, detail;
    cyc_parquet_column exported;
  };
  // A column that is asked for twice is decoded once, at its `first` place.
  struct Selected {
    const Column *column;
    int place, first;
    std::unique_ptr<Decoder> decoder;
  };

  const Column &column_at(int index) const { return columns.at(index & ~CYC_PARQUET_JSON); }

  void add_column(const Field &field, const std::string &name, bool is_member) {
    Column &column = columns.emplace_back(Column{field, name, detail_of(field), {}});
    cyc_type type = field.is_nested() ? cyc_type{CYC_TYPE_NESTED, 0, 0, false} : field.type;
    column.exported = {
      column.name.c_str(), type, field.zone.c_str(), column.detail.c_str(), is_member};
    if (field.form != Field::structure) return;
    for (const Field &member : field.children) add_column(member, name + '.' + member.name, true);
  }

  void count_rows() {
    const parquet::FileMetaData &footer = *file->metadata();
    Exact total = 0;
    bool agree = true;
    for (int group = 0; group < footer.num_row_groups(); group++) {
      auto metadata = footer.RowGroup(group);
      int64_t rows = row_counts.emplace_back(metadata->num_rows());
      agree &= rows >= 0 && rows <= metadata->ColumnChunk(0)->num_values();
      total += rows;
    }
    // Early versions of parquet-rs left the total at 0.
    agree &= total == footer.num_rows() || (footer.num_rows() == 0 && total <= INT64_MAX);
    if (!agree) fail("its counts of rows disagree");
  }

  bool has_sound_order(const Field &field, const parquet::ColumnDescriptor &column) const {
    const int kind = field.type.kind;
    const Type::type physical = column.physical_type();
    const bool is_bytes = physical == Type::BYTE_ARRAY || physical == Type::FIXED_LEN_BYTE_ARRAY;
    if (kind == CYC_TYPE_NULL || kind == CYC_TYPE_UNSUPPORTED || physical == Type::INT96) {
      return false;
    }
    if (kind == CYC_TYPE_DECIMAL && is_bytes) {
      // Arrow compared these byte by byte before version 4.
      const parquet::ApplicationVersion &writer = file->metadata()->writer_version();
      bool is_faulty = writer.application_.starts_with("parquet-cpp") && writer.version.major < 4;
      if (is_faulty || physical == Type::BYTE_ARRAY || field.layout() == CYC_BYTES) return false;
    }
    // Without a declared order, values were compared as signed.
    auto order = column.column_order().get_order();
    return order == parquet::ColumnOrder::TYPE_DEFINED_ORDER
      || (order == parquet::ColumnOrder::UNDEFINED && !is_bytes && kind != CYC_TYPE_UNSIGNED);
  }

  // False for NaN.
  static bool is_ascending(const cyc_column &bounds) {
    auto compare = [](const auto *values) { return values[0] <= values[1]; };
    if (bounds.layout == CYC_EXACT) return compare(static_cast<Exact *>(bounds.values));
    if (bounds.layout == CYC_FLOAT) return compare(static_cast<double *>(bounds.values));
    return text_at(bounds, 0) <= text_at(bounds, 1);
  }

  template <typename Body> void for_each_decoder(Body body) {
    for (Selected &one : selected) {
      if (one.decoder) in_column(one.column->name, [&] { body(one); });
    }
  }

  LimitedPool pool;
  std::shared_ptr<Source> source = std::make_shared<Source>();
  std::unique_ptr<parquet::ParquetFileReader> file;
  std::vector<Field> fields;
  std::deque<Column> columns;
  std::vector<int64_t> row_counts;
  std::vector<Selected> selected;
  int64_t rows_left = 0, column_bytes = 0;
};

} // namespace cyclades

struct cyc_parquet_reader : cyclades::Reader {
  using Reader::Reader;
};

void cyclades::add_reader(cyc_parquet &module) {
  using Handle = cyc_parquet_reader;
  module.open = [](cyc_parquet_source source, void *context, int64_t size, int64_t memory) {
    return guarded<Handle *>(nullptr, [&] { return new Handle(source, context, size, memory); });
  };
  module.close = [](Handle *reader) { delete reader; };
  module.column = [](Handle *reader, int32_t index) { return reader->column(index); };
  module.metadata = [](Handle *reader, const char *key) { return reader->metadata(key); };
  module.group_count = [](Handle *reader) { return int32_t(reader->group_rows().size()); };
  module.row_count = [](Handle *reader, int32_t group) { return reader->group_rows()[group]; };
  module.chunk = [](Handle *reader, int32_t group, int32_t column, cyc_parquet_range *range) {
    return succeeds([&] { *range = reader->chunk(group, column); });
  };
  module.statistics = [](Handle *reader, int32_t group, int32_t column, cyc_parquet_memory memory) {
    return guarded<cyc_parquet_statistics>(
      {-1, false, {}}, [&] { return reader->statistics(group, column, memory); });
  };
  module.begin = [](Handle *reader, int32_t group, const int32_t *columns, int32_t count) {
    return succeeds([&] { reader->begin(group, columns, count); });
  };
  module.next = [](Handle *reader, int32_t limit, cyc_parquet_memory memory, cyc_column *out) {
    return guarded(-1, [&] { return reader->next(limit, memory, out); });
  };
}
