// What the files of the Parquet module share. Inside it, errors are exceptions.
#pragma once

#include <parquet/api/reader.h>
#include <parquet/api/writer.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <deque>
#include <stdexcept>
#include <string>

#include "heap.h"

extern "C" {
#include "CCycladesRows.h"
#include "parquet_module.h"
}

namespace cyclades {

using Exact = __int128;
using Bits = unsigned __int128;
using parquet::Encoding;
using parquet::Type;

inline thread_local std::string last_error;

[[noreturn, gnu::cold]] inline void fail(std::string_view why) {
  throw std::runtime_error(std::string(why));
}

// Keeps exceptions from crossing the C interface.
template <typename Result, typename Body> Result guarded(Result failure, Body body) {
  try {
    return body();
  } catch (const std::exception &error) {
    last_error = error.what();
    return failure;
  }
}

template <typename Body> bool succeeds(Body body) {
  return guarded(false, [&] {
    body();
    return true;
  });
}

template <typename Body> auto in_column(const std::string &name, Body body) {
  try {
    return body();
  } catch (const std::exception &error) {
    fail("column \"" + name + "\": " + error.what());
  }
}

constexpr Exact power_of_ten(int exponent) {
  return exponent <= 0 ? 1 : 10 * power_of_ten(exponent - 1);
}

template <typename T> T load(const void *bytes) {
  T value;
  std::memcpy(&value, bytes, sizeof value);
  return value;
}

inline Bits byte_swapped(Bits bits) {
  return Bits(__builtin_bswap64(uint64_t(bits))) << 64 | __builtin_bswap64(uint64_t(bits >> 64));
}

inline const uint8_t *bytes_of(std::string_view text) {
  return reinterpret_cast<const uint8_t *>(text.data());
}

inline std::string_view text_of(const void *bytes, size_t length) {
  return {static_cast<const char *>(bytes), length};
}

inline std::string_view text_at(const cyc_column &column, int index) {
  const int32_t *offset = column.offsets + index;
  return text_of(static_cast<char *>(column.values) + offset[0], offset[1] - offset[0]);
}

// A growing array of trivial values, which is not zeroed and is followed by CYC_COLUMN_SLACK bytes.
template <typename T> class Array {
public:
  explicit Array(arrow::MemoryPool *from = heap) : pool(from) {}
  Array(const Array &) = delete;
  ~Array() {
    if (bytes) pool->Free(bytes, capacity);
  }

  T *data() const { return reinterpret_cast<T *>(bytes); }
  T &operator[](size_t index) const { return data()[index]; }
  int size() const { return int(count); }
  std::string_view text() const { return text_of(bytes, count * sizeof(T)); }

  T *resize(size_t size) {
    if (size_t needed = size * sizeof(T) + CYC_COLUMN_SLACK; needed > capacity) grow(needed);
    count = size;
    return data();
  }
  T *extend(size_t more) {
    size_t before = count;
    return resize(before + more) + before;
  }
  void push(T value) { *extend(1) = value; }
  void append(const T *values, size_t more) { std::copy_n(values, more, extend(more)); }
  void append(std::string_view text) { append(bytes_of(text), text.size()); }

private:
  [[gnu::noinline]] void grow(size_t needed) {
    if (needed > INT32_MAX) fail("a value or page is larger than 2 GiB");
    needed = std::clamp<size_t>(2 * capacity, needed, INT32_MAX);
    PARQUET_THROW_NOT_OK(
      bytes ? pool->Reallocate(capacity, needed, &bytes) : pool->Allocate(needed, &bytes));
    capacity = needed;
  }

  arrow::MemoryPool *pool;
  uint8_t *bytes = nullptr;
  size_t count = 0, capacity = 0;
};

using Bytes = Array<uint8_t>;

inline void append_varint(Bytes &out, Bits value) {
  for (; value >= 128; value >>= 7) out.push(uint8_t(value | 128));
  out.push(uint8_t(value));
}

template <typename T> T *allocate(cyc_parquet_memory memory, size_t count) {
  void *bytes = memory.allocate(memory.context, std::max<size_t>(count, 1) * sizeof(T));
  if (!bytes) fail("a batch does not fit in memory (see --memory)");
  return static_cast<T *>(bytes);
}

// Memory for columns that stay inside the module.
class Arena {
public:
  explicit Arena(arrow::MemoryPool *from) : pool(from) {}

  // Frees what was allocated before.
  cyc_parquet_memory reset() {
    blocks.clear();
    auto allocate = [](void *context, size_t bytes) -> void * {
      auto *arena = static_cast<Arena *>(context);
      return arena->blocks.emplace_back(arena->pool).resize(bytes);
    };
    return {allocate, this};
  }

private:
  arrow::MemoryPool *pool;
  std::deque<Bytes> blocks;
};

void add_reader(cyc_parquet &module);
void add_writer(cyc_parquet &module);

} // namespace cyclades
