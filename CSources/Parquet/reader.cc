// A Parquet file's columns and row groups.
#include <arrow/buffer.h>
#include <arrow/io/interfaces.h>
#include <arrow/memory_pool.h>

#include <algorithm>

#include "module.h"

namespace cyclades {

using arrow::Result;
using arrow::Status;

// A damaged header may ask for gigabytes.
struct LimitedPool final : arrow::ProxyMemoryPool {
  const int64_t limit;

  explicit LimitedPool(int64_t bytes)
    : ProxyMemoryPool(arrow::system_memory_pool()), limit(bytes) {}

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

} // namespace cyclades

struct cyc_parquet_reader {
  struct Column {
    std::string name;
    cyc_parquet_column type;
    int leaf;
  };
  // A column that is asked for twice is decoded once, at its `first` place.
  struct Selected {
    int32_t column;
    size_t first;
    std::unique_ptr<cyclades::Decoder> decoder;
  };

  cyclades::LimitedPool pool;
  std::unique_ptr<parquet::ParquetFileReader> file;
  std::vector<Column> columns;
  std::vector<int64_t> row_counts;
  std::vector<Selected> selected;
  std::vector<cyc_cell> cells;
  int64_t rows_left = 0;
  int batch = 0;

  cyc_parquet_reader(cyc_parquet_source read, void *context, int64_t size, int64_t memory)
    : pool(memory) {
    auto source = std::make_shared<cyclades::Source>();
    source->read = read, source->context = context, source->pool = &pool, source->size = size;
    parquet::ReaderProperties properties(&pool);
    properties.enable_buffered_stream();
    properties.set_buffer_size(256 << 10);
    properties.set_page_checksum_verification(true);
    file = parquet::ParquetFileReader::Open(source, properties);
    list_columns();
    int64_t left = file->metadata()->num_rows();
    for (int group = 0; group < file->metadata()->num_row_groups() && left >= 0; group++) {
      auto metadata = file->metadata()->RowGroup(group);
      int64_t rows = row_counts.emplace_back(metadata->num_rows());
      left = rows < 0 || rows > metadata->ColumnChunk(0)->num_values() ? -1 : left - rows;
    }
    if (left != 0) throw std::runtime_error("its counts of rows disagree");
  }

  void list_columns() {
    const parquet::SchemaDescriptor &schema = *file->metadata()->schema();
    for (int leaf = 0; leaf < schema.num_columns(); leaf++) {
      const auto *root = schema.GetColumnRoot(leaf);
      if (root->is_group() && (leaf == 0 || schema.GetColumnRoot(leaf - 1) != root)) {
        columns.push_back({root->name(), {nullptr, CYC_TYPE_NESTED, 0, 0, false, false}, leaf});
      }
      cyc_parquet_column type = cyclades::type_of(*schema.Column(leaf));
      type.is_member = root->is_group();
      columns.push_back({schema.Column(leaf)->path()->ToDotString(), type, leaf});
    }
    for (Column &column : columns) column.type.name = column.name.c_str();
  }

  cyc_parquet_range chunk(int group, size_t column) {
    auto rows = file->metadata()->RowGroup(group);
    auto chunk = rows->ColumnChunk(columns.at(column).leaf);
    int64_t start = chunk->data_page_offset();
    if (chunk->has_dictionary_page() && chunk->dictionary_page_offset() > 0) {
      start = std::min(start, chunk->dictionary_page_offset());
    }
    return {start, chunk->total_compressed_size()};
  }

  void begin(int group, const int32_t *wanted, int count) {
    selected.clear();
    rows_left = row_counts.at(size_t(group));
    // The cells of a batch stay in the processor's cache.
    batch = std::clamp(4096 / std::max(1, count), 16, 512);
    cells.resize(size_t(batch) * size_t(count) + 1);
    for (int i = 0; i < count; i++) {
      size_t first = size_t(std::find(wanted, wanted + i, wanted[i]) - wanted);
      int32_t index = wanted[i] & ~CYC_PARQUET_BINARY;
      selected.push_back({index, first, nullptr});
      if (wanted[i] < 0 || first != size_t(i)) continue;
      const Column &column = columns.at(size_t(index));
      selected.back().decoder = cyclades::in_column(column.name, [&] {
        auto reader = file->RowGroup(group)->Column(column.leaf);
        return cyclades::make_decoder(reader, column.type, batch, index != wanted[i]);
      });
    }
  }

  template <typename Body> void for_each_decoder(Body body) {
    for (Selected &one : selected) {
      if (one.decoder) cyclades::in_column(columns[size_t(one.column)].name, [&] { body(one); });
    }
  }

  int next(uint32_t &flags) {
    int rows = int(std::min<int64_t>(rows_left, batch));
    for_each_decoder([&](Selected &one) {
      if (rows > 0) rows = std::min(rows, one.decoder->ready());
      else if (!one.decoder->is_done()) throw std::runtime_error("it has more values than rows");
    });
    const size_t width = selected.size();
    flags = 0;
    for_each_decoder(
      [&](Selected &one) { flags |= one.decoder->take(rows, &cells[one.first], width); });
    static const uint8_t nothing[CYC_ROWS_SLACK] = {};
    for (size_t i = 0; i < width; i++) {
      for (size_t at = 0; !selected[i].decoder && at < size_t(rows) * width; at += width) {
        cells[at + i] = selected[i].column < 0 ? cyc_cell{nothing, 0, CYC_CELL_JSON}
                                               : cells[at + selected[i].first];
      }
    }
    rows_left -= rows;
    return rows;
  }
};

void cyclades::add_reader(cyc_parquet &module) {
  using Reader = cyc_parquet_reader;
  module.open = [](cyc_parquet_source source, void *context, int64_t size, int64_t memory) {
    return guarded<Reader *>(nullptr, [&] { return new Reader(source, context, size, memory); });
  };
  module.close = [](Reader *reader) { delete reader; };
  module.column = [](Reader *reader, int32_t index) -> const cyc_parquet_column * {
    return index < std::ssize(reader->columns) ? &reader->columns[size_t(index)].type : nullptr;
  };
  module.group_count = [](Reader *reader) { return int32_t(reader->row_counts.size()); };
  module.row_count = [](Reader *reader, int32_t group) {
    return reader->row_counts[size_t(group)];
  };
  module.chunk = [](Reader *reader, int32_t group, int32_t column, cyc_parquet_range *range) {
    return guarded(false, [&] {
      *range = reader->chunk(group, size_t(column));
      return true;
    });
  };
  module.begin = [](Reader *reader, int32_t group, const int32_t *columns, int32_t count) {
    return guarded(false, [&] {
      reader->begin(group, columns, count);
      return true;
    });
  };
  module.next = [](Reader *reader, cyc_cell **cells, uint32_t *flags) {
    *cells = reader->cells.data();
    return guarded(-1, [&] { return reader->next(*flags); });
  };
}
