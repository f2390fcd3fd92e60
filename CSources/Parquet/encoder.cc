// Columns as pages. libparquet run-length encodes, compresses, checksums and frames them.
#include "encoder.h"

#include <bit>

#include "dictionary.h"

namespace cyclades {

void LeafEncoder::write(const LeafBatch &batch) {
  constexpr int64_t page_bytes = 512 << 10;
  const int16_t present = descriptor.max_definition_level();
  if (batch.count < batch.levels) {
    int omitted = levels - definitions.size();
    std::fill_n(definitions.extend(omitted), omitted, present);
    definitions.append(batch.definitions, batch.levels);
  } else if (definitions.size() > 0) {
    std::fill_n(definitions.extend(batch.levels), batch.levels, present);
  }
  if (descriptor.max_repetition_level() > 0) repetitions.append(batch.repetitions, batch.levels);
  levels += batch.levels;
  nulls += batch.levels - batch.count;
  raw += 2 * int64_t(batch.levels);
  if (batch.count > 0) raw += add_values(batch.values, batch.count);
  if (raw - raw_before_page >= page_bytes) end_page();
}

// Levels and dictionary indexes have the same encoding.
static void append_runs(Bytes &out, const Array<int16_t> &values, int16_t most) {
  const int start = out.size();
  const int room = parquet::LevelEncoder::MaxBufferSize(Encoding::RLE, most, values.size());
  parquet::LevelEncoder encoder;
  encoder.Init(Encoding::RLE, most, values.size(), out.extend(room), room);
  if (encoder.Encode(values.size(), values.data()) != values.size()) fail("cannot encode a page");
  out.resize(start + encoder.len());
}

// Indexes that seldom repeat are only bit-packed, which is several times faster than seeking runs.
static void append_indexes(Bytes &out, Array<int16_t> &indexes, uint16_t most) {
  const int count = indexes.size(), width = std::bit_width(most);
  out.push(uint8_t(width));
  int repeats = 0;
  for (int i = 1; i < count; i++) repeats += indexes[i] == indexes[i - 1];
  if (repeats > count / 2) return append_runs(out, indexes, most);
  std::fill_n(indexes.extend(7), 7, 0);
  auto four = [width](const int16_t *at) {
    return uint64_t(at[2] | at[3] << width) << 2 * width | (at[0] | at[1] << width);
  };
  const int16_t *next = indexes.data();
  // A header of one byte announces up to 63 groups of 8.
  for (int left = (count + 7) / 8; left > 0; left -= 63) {
    const int groups = std::min(left, 63);
    out.push(uint8_t(2 * groups + 1));
    uint8_t *at = out.extend(groups * width);
    for (int i = 0; i < groups; i++, next += 8, at += width) {
      const uint64_t second = four(next + 4);
      const uint64_t words[] = {four(next) | second << 4 * width, second >> (64 - 4 * width)};
      std::memcpy(at, words, sizeof words);
    }
  }
}

// Without levels, all `count` are `most`.
static void append_levels(Bytes &out, const Array<int16_t> &levels, int count, int16_t most) {
  if (most == 0) return;
  out.extend(4);
  const int start = out.size();
  if (levels.size() > 0) {
    append_runs(out, levels, most);
  } else {
    append_varint(out, 2 * Bits(count));
    out.append(text_of(&most, most < 256 ? 1 : 2));
  }
  const int32_t length = out.size() - start;
  std::memcpy(&out[start - 4], &length, 4);
}

void LeafEncoder::end_page() {
  Bytes &page = target.scratch.page;
  page.resize(0);
  append_levels(page, repetitions, levels, descriptor.max_repetition_level());
  append_levels(page, definitions, levels, descriptor.max_definition_level());
  const bool is_coded = codes.size() > 0;
  if (is_coded) {
    append_indexes(page, codes, uint16_t(std::max(1, dictionary_size() - 1)));
  } else if (descriptor.physical_type() == Type::BOOLEAN) {
    for (int i = 0; i < plain.size(); i++) {
      if (i % 8 == 0) page.push(0);
      page[page.size() - 1] |= plain[i] << i % 8;
    }
  } else {
    page.append(plain.text());
  }
  (is_coded ? has_coded_page : has_plain_page) = true;

  std::string_view bytes = page.text();
  if (target.pages->has_compressor()) {
    target.pages->Compress(arrow::Buffer(bytes), target.scratch.compressed.get());
    bytes = std::string_view(*target.scratch.compressed);
  }
  pages.emplace_back(arrow::Buffer::FromString(std::string(bytes)), levels,
    is_coded ? Encoding::RLE_DICTIONARY : Encoding::PLAIN, Encoding::RLE, Encoding::RLE,
    page.size());
  stored += std::ssize(bytes);
  raw_before_page = raw;
  levels = 0;
  for (auto *array : {&codes, &definitions, &repetitions}) array->resize(0);
  plain.resize(0);
}

int64_t LeafEncoder::close() {
  if (levels > 0) end_page();
  int64_t size = 0;
  if (has_coded_page) {
    add_dictionary();
    auto bytes = std::make_shared<arrow::Buffer>(plain.text());
    size += target.pages->WriteDictionaryPage({bytes, dictionary_size(), Encoding::PLAIN});
  }
  for (; !pages.empty(); pages.pop_front()) size += target.pages->WriteDataPage(pages.front());

  parquet::EncodedStatistics statistics;
  statistics.set_null_count(nulls);
  statistics.set_is_signed(descriptor.sort_order() == parquet::SortOrder::SIGNED);
  if (!target.field.is_nested() && !descriptor.logical_type()->is_float16()) set_bounds(statistics);
  target.metadata->SetStatistics(statistics);
  target.pages->Close(has_coded_page, has_coded_page && has_plain_page);
  return size;
}

namespace {

// T sorts as the column does. Exact is a decimal of 16 bytes, and uint8_t a boolean.
template <typename T> class TypedLeafEncoder final : public LeafEncoder {
  static constexpr bool is_string = std::is_same_v<T, String>;

public:
  explicit TypedLeafEncoder(Target to) : LeafEncoder(std::move(to)) {}

private:
  int64_t add_values(const cyc_column &column, int count) override {
    T *values = reinterpret_cast<T *>(target.scratch.values.resize(count * sizeof(T)));
    Narrower{target.field, descriptor, column, count, target.scratch.fixed}(values);
    if (uses_dictionary && !dictionary.encode(values, count, codes.extend(count))) {
      uses_dictionary = false;
      for (int i = 0; i < codes.size() - count; i++) add_plain(dictionary.data() + codes[i], 1);
      codes.resize(0);
    }
    if (!uses_dictionary) {
      add_plain(values, count);
      widen_bounds(values, count);
    }
    return plain_size(values, count);
  }

  size_t length_bytes() const { return descriptor.physical_type() == Type::BYTE_ARRAY ? 4 : 0; }

  // Strings are adjacent in memory.
  size_t plain_size([[maybe_unused]] const T *values, int count) const {
    if constexpr (is_string) {
      return values[count - 1].text.end() - values[0].text.begin() + count * length_bytes();
    }
    return count * sizeof(T);
  }

  static T in_file_order(T value) {
    if constexpr (std::is_same_v<T, Exact>) return Exact(byte_swapped(value));
    return value;
  }

  void add_plain(const T *values, int count) {
    uint8_t *out = plain.extend(plain_size(values, count));
    if constexpr (is_string) {
      const size_t header = length_bytes();
      for (int i = 0; i < count; i++) {
        const char *bytes = values[i].text.data();
        const auto length = uint32_t(values[i].text.size());
        std::memcpy(out, &length, 4);
        if (length <= 32) std::memcpy(out + header, bytes, 32);
        else std::memcpy(out + header, bytes, length);
        out += header + length;
      }
    } else {
      std::transform(values, values + count, reinterpret_cast<T *>(out), in_file_order);
    }
  }

  void widen_bounds(const T *values, int count) {
    int i = 0;
    if constexpr (std::is_floating_point_v<T>) {
      while (i < count && std::isnan(values[i])) i++;
    }
    if (i == count) return;
    T low = has_bounds ? bounds[0] : values[i], high = has_bounds ? bounds[1] : values[i];
    for (; i < count; i++) {
      if (values[i] < low) low = values[i];
      if (high < values[i]) high = values[i];
    }
    if constexpr (std::is_floating_point_v<T>) {
      if (low == 0) low = -T(0);
      if (high == 0) high = 0;
    }
    has_bounds = true;
    bounds = {low, high};
    for (int side : {0, 1}) {
      const T value = in_file_order(bounds[side]);
      if constexpr (is_string) {
        encoded_bounds[side] = std::string(value.text);
        bounds[side].text = encoded_bounds[side];
      } else {
        encoded_bounds[side] = text_of(&value, sizeof value);
      }
    }
  }

  int64_t dictionary_bytes() const override { return dictionary.bytes(); }
  int dictionary_size() const override { return dictionary.size(); }
  void add_dictionary() override { add_plain(dictionary.data(), dictionary.size()); }

  void set_bounds(parquet::EncodedStatistics &statistics) override {
    widen_bounds(dictionary.data(), dictionary.size());
    size_t longest = std::max(encoded_bounds[0].size(), encoded_bounds[1].size());
    if (!has_bounds || longest > size_t(parquet::DEFAULT_MAX_STATISTICS_SIZE)) return;
    statistics.set_min(encoded_bounds[0]).set_max(encoded_bounds[1]);
  }

  Dictionary<T> dictionary;
  bool uses_dictionary = !std::is_same_v<T, uint8_t>;
  bool has_bounds = false;
  std::array<T, 2> bounds = {};
  std::array<std::string, 2> encoded_bounds;
};

} // namespace

std::unique_ptr<LeafEncoder> LeafEncoder::make(Target target) {
  auto make = [&]<typename T>(T) -> std::unique_ptr<LeafEncoder> {
    return std::make_unique<TypedLeafEncoder<T>>(std::move(target));
  };
  const bool is_unsigned = target.field.type.kind == CYC_TYPE_UNSIGNED;
  switch (target.metadata->descr()->physical_type()) {
  case Type::BOOLEAN: return make(uint8_t());
  case Type::INT32: return is_unsigned ? make(uint32_t()) : make(int32_t());
  case Type::INT64: return is_unsigned ? make(uint64_t()) : make(int64_t());
  case Type::FLOAT: return make(float());
  case Type::DOUBLE: return make(double());
  default: return target.field.layout() == CYC_EXACT ? make(Exact()) : make(String());
  }
}

} // namespace cyclades
