// Pages as columns. libparquet verifies, decompresses and decodes them.
#include "decoder.h"

#include <parquet/encoding.h>

#include <atomic>

#include "widen.h"

namespace cyclades {

LeafDecoder::LeafDecoder(parquet::RowGroupReader &group, const Field &leaf, arrow::MemoryPool *from)
  : field(leaf), descriptor(group.metadata()->schema()->Column(leaf.first_leaf)), pool(from),
    pages(group.GetColumnPageReader(leaf.first_leaf)) {}

int LeafDecoder::available() {
  while (levels_left == 0) {
    page.reset();
    page = pages->NextPage();
    if (!page) break;
    if (page->type() == parquet::PageType::DICTIONARY_PAGE) {
      const auto &dictionary = static_cast<const parquet::DictionaryPage &>(*page);
      bool is_plain = dictionary.encoding() == Encoding::PLAIN
        || dictionary.encoding() == Encoding::PLAIN_DICTIONARY;
      if (!is_plain || dictionary.num_values() < 0) fail("its dictionary is corrupt");
      set_dictionary(dictionary.num_values(), text_of(page->data(), page->size()));
    } else {
      begin_data_page();
    }
  }
  return levels_left;
}

// Whether run-length encoded levels begin with `count` times `level`.
static bool is_one_run(std::string_view levels, int count, int16_t level) {
  uint64_t header = 0;
  for (size_t i = 0; i < 5 && i + 1 < levels.size(); i++) {
    header |= uint64_t(levels[i] & 127) << 7 * i;
    if (levels[i] & 128) continue;
    return header == 2 * uint64_t(count) && uint8_t(levels[i + 1]) == level;
  }
  return false;
}

void LeafDecoder::begin_data_page() {
  const auto &header = static_cast<const parquet::DataPage &>(*page);
  const int count = header.num_values();
  if (count < 0) fail("a page header is corrupt");
  if (count == 0) return;
  std::string_view data = text_of(page->data(), page->size());
  auto cut = [&](int length) {
    if (size_t(length) > data.size()) fail("the levels of a page are corrupt");
    return std::exchange(data, data.substr(length)).substr(0, length);
  };
  // Both return whether all levels are known to be `most`.
  auto begin_v1 = [&](parquet::LevelDecoder &decoder, int16_t most, Encoding::type encoding) {
    if (most == 0) return true;
    auto levels = cut(decoder.SetData(encoding, most, count, bytes_of(data), int(data.size())));
    return encoding == Encoding::RLE && is_one_run(levels.substr(4), count, most);
  };
  auto begin_v2 = [&](parquet::LevelDecoder &decoder, int16_t most, int length) {
    auto levels = cut(length);
    if (most == 0) return true;
    decoder.SetDataV2(length, most, count, bytes_of(levels));
    return is_one_run(levels, count, most);
  };
  const int16_t depth = descriptor->max_repetition_level();
  if (page->type() == parquet::PageType::DATA_PAGE) {
    const auto &v1 = static_cast<const parquet::DataPageV1 &>(header);
    begin_v1(repetition_decoder, depth, v1.repetition_level_encoding());
    is_full = begin_v1(definition_decoder, field.definition, v1.definition_level_encoding());
  } else {
    const auto &v2 = static_cast<const parquet::DataPageV2 &>(header);
    begin_v2(repetition_decoder, depth, v2.repetition_levels_byte_length());
    is_full = begin_v2(definition_decoder, field.definition, v2.definition_levels_byte_length());
  }
  set_values(header.encoding(), count, data);
  levels_left = count;
}

int LeafDecoder::decode(int levels) {
  int count = levels;
  if (descriptor->max_repetition_level() > 0) {
    if (repetition_decoder.Decode(levels, repetitions.resize(levels)) != levels) fail_short();
  }
  if (!is_full) {
    if (definition_decoder.Decode(levels, definitions.resize(levels)) != levels) fail_short();
    count = int(std::count(definitions.data(), definitions.data() + levels, field.definition));
  }
  if (count > 0 && field.type.kind == CYC_TYPE_NULL) fail("its type is null, but it has values");
  decode_values(count);
  levels_left -= levels;
  return count;
}

namespace {

// From far above the numbers that the rest of the process may give to dictionaries.
std::atomic<uint64_t> next_dictionary = uint64_t(1) << 62;

template <typename T> constexpr bool is_byte_array = requires(T value) { value.ptr; };

template <typename Physical> class TypedLeafDecoder final : public LeafDecoder {
  using T = typename Physical::c_type;

public:
  TypedLeafDecoder(parquet::RowGroupReader &group, const Field &leaf, arrow::MemoryPool *from)
    : LeafDecoder(group, leaf, from), arena(from) {}

  int fitting(int count, [[maybe_unused]] int64_t bytes) override {
    if constexpr (is_byte_array<T>) {
      if (field.layout() != CYC_BYTES) return count;
      if (has_codes() && int64_t(longest_entry) * count <= bytes) return count;
      bool is_plain = decoder == direct.get() && decoder->encoding() == Encoding::PLAIN;
      if (is_plain && std::ssize(page_values) <= bytes) return count;
      const Widener widen = widener(0, 0, {});
      for (int i = 0; i < count; i++) {
        bytes -= std::ssize(
          has_codes() ? text_at(dictionary, codes[taken + i]) : widen.text(values[taken + i]));
        if (bytes < 0) return i;
      }
    }
    return count;
  }

  cyc_column take(int count, int room, cyc_parquet_memory memory) override {
    const Widener widen = widener(count, room, memory);
    const int first = std::exchange(taken, taken + count);
    if constexpr (!is_byte_array<T>) {
      return widen(values.data() + first);
    } else {
      if (!has_codes()) return widen(values.data() + first, page_values);
      auto look_up = [&]<typename Out>(Out *entries) {
        return widen.map<Out>(codes.data() + first, [=](int32_t code) { return entries[code]; });
      };
      if (dictionary.layout == CYC_EXACT) return look_up(static_cast<Exact *>(dictionary.values));
      if (dictionary.layout == CYC_FLOAT) return look_up(static_cast<double *>(dictionary.values));
      cyc_column column = dictionary;
      column.codes = allocate<int32_t>(memory, room);
      std::copy_n(codes.data() + first, count, column.codes);
      return column;
    }
  }

private:
  Widener widener(int count, int room, cyc_parquet_memory memory) const {
    return {field, descriptor->type_length(), count, room, memory};
  }

  bool has_codes() const { return decoder == indexed.get() && dictionary.entries > 0; }

  // Byte arrays are widened once. Numbers stay narrow, so that more of them stay in the cache.
  void set_dictionary(int count, std::string_view data) override {
    if (indexed) fail("it has two dictionaries");
    auto plain = parquet::MakeTypedDecoder<Physical>(Encoding::PLAIN, descriptor, pool);
    plain->SetData(count, bytes_of(data), int(data.size()));
    indexed = parquet::MakeDictDecoder<Physical>(descriptor, pool);
    if constexpr (is_byte_array<T>) {
      Array<T> entries(pool);
      if (plain->Decode(entries.resize(count), count) != count) fail("its dictionary is corrupt");
      dictionary = widener(count, count, arena.reset())(entries.data(), data);
      dictionary.entries = count;
      dictionary.dictionary = next_dictionary++;
      for (int i = 0; dictionary.offsets && i < count; i++) {
        longest_entry = std::max(longest_entry, text_at(dictionary, i).size());
      }
    } else {
      indexed->SetDict(plain.get());
    }
  }

  void set_values(Encoding::type encoding, int count, std::string_view data) override {
    if (encoding == Encoding::RLE_DICTIONARY || encoding == Encoding::PLAIN_DICTIONARY) {
      if (!indexed) fail("its dictionary is missing");
      decoder = indexed.get();
    } else {
      if (!direct || direct->encoding() != encoding) {
        direct = parquet::MakeTypedDecoder<Physical>(encoding, descriptor, pool);
      }
      if (!direct) fail("a page has an encoding that its type cannot have");
      decoder = direct.get();
    }
    decoder->SetData(count, bytes_of(data), int(data.size()));
    page_values = data;
  }

  void decode_values(int count) override {
    taken = 0;
    if (count == 0) return;
    if (!is_byte_array<T> || decoder != indexed.get()) {
      if (decoder->Decode(values.resize(count), count) != count) fail_short();
      return;
    }
    int32_t *out = codes.resize(count);
    if (indexed->DecodeIndices(count, out) != count) fail_short();
    uint32_t outside = 0;
    for (int i = 0; i < count; i++) outside |= uint32_t(out[i]) >= dictionary.entries;
    if (outside) fail("an index is outside its dictionary");
  }

  std::unique_ptr<parquet::DictDecoder<Physical>> indexed;
  std::unique_ptr<parquet::TypedDecoder<Physical>> direct;
  parquet::TypedDecoder<Physical> *decoder = nullptr;
  std::string_view page_values;
  Arena arena;
  cyc_column dictionary = {};
  size_t longest_entry = 0;
  Array<T> values;
  Array<int32_t> codes;
  int taken = 0;
};

template <typename Body> auto with_physical(Type::type type, Body body) {
  switch (type) {
  case Type::BOOLEAN: return body(parquet::BooleanType{});
  case Type::INT32: return body(parquet::Int32Type{});
  case Type::INT64: return body(parquet::Int64Type{});
  case Type::INT96: return body(parquet::Int96Type{});
  case Type::FLOAT: return body(parquet::FloatType{});
  case Type::DOUBLE: return body(parquet::DoubleType{});
  case Type::BYTE_ARRAY: return body(parquet::ByteArrayType{});
  case Type::FIXED_LEN_BYTE_ARRAY: return body(parquet::FLBAType{});
  default: fail("its physical type is unknown");
  }
}

// A batch ends with its page.
class FlatDecoder final : public Decoder {
public:
  FlatDecoder(parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool)
    : leaf(LeafDecoder::make(group, field, pool)), present(field.definition) {}

  int available() override { return next < end ? end - next : leaf->available(); }

  int prepare(int rows, int64_t bytes) override {
    if (next == end) {
      has_nulls = leaf->decode(rows) < rows;
      next = 0;
      end = rows;
    }
    int count = values_in(rows);
    for (int most = leaf->fitting(count, bytes); count > most && rows > 1;) {
      count -= is_present(--rows);
    }
    return rows;
  }

  cyc_column take(int rows, cyc_parquet_memory memory) override {
    int count = values_in(rows);
    cyc_column column = leaf->take(count, rows, memory);
    if (count < rows) {
      column.validity = bitmap(memory, rows, [&](int row) { return is_present(row); });
      insert_nulls(column, count, rows);
    }
    next += rows;
    return column;
  }

private:
  bool is_present(int row) const { return leaf->definition(next + row) == present; }

  int values_in(int rows) const {
    int count = rows;
    for (int row = 0; has_nulls && row < rows; row++) count -= !is_present(row);
    return count;
  }

  static void insert_nulls(const cyc_column column, int count, int rows) {
    auto spread = [&](auto *values) {
      for (int row = rows - 1; row >= count; row--) {
        values[row] = cyc_is_valid(&column, row) ? values[--count] : 0;
      }
    };
    if (column.layout == CYC_EXACT) return spread(static_cast<Exact *>(column.values));
    if (column.layout == CYC_FLOAT) return spread(static_cast<double *>(column.values));
    if (column.codes) return spread(column.codes);
    for (int row = rows - 1; row >= count; row--) {
      column.offsets[row + 1] = column.offsets[count];
      count -= cyc_is_valid(&column, row);
    }
  }

  std::unique_ptr<LeafDecoder> leaf;
  const int16_t present;
  int next = 0, end = 0;
  bool has_nulls = false;
};

} // namespace

std::unique_ptr<LeafDecoder> LeafDecoder::make(
  parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool) {
  if (field.type.kind == CYC_TYPE_UNSUPPORTED) fail("its decimals have too many digits");
  auto type = group.metadata()->schema()->Column(field.first_leaf)->physical_type();
  return with_physical(type, [&]<typename Physical>(Physical) -> std::unique_ptr<LeafDecoder> {
    return std::make_unique<TypedLeafDecoder<Physical>>(group, field, pool);
  });
}

std::unique_ptr<Decoder> make_flat_decoder(
  parquet::RowGroupReader &group, const Field &field, arrow::MemoryPool *pool) {
  return std::make_unique<FlatDecoder>(group, field, pool);
}

cyc_column bounds_of(
  const parquet::Statistics &statistics, const Field &field, cyc_parquet_memory memory) {
  return with_physical(statistics.physical_type(), [&]<typename Physical>(Physical) {
    const auto &typed = static_cast<const parquet::TypedStatistics<Physical> &>(statistics);
    const typename Physical::c_type bounds[] = {typed.min(), typed.max()};
    const Widener widen{field, statistics.descr()->type_length(), 2, 2, memory};
    if constexpr (is_byte_array<typename Physical::c_type>) return widen(bounds, {});
    else return widen(bounds);
  });
}

} // namespace cyclades
