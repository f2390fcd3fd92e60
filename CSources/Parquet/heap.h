// The allocator of all the module's buffers.
#pragma once

#include <arrow/memory_pool.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>

namespace cyclades {

// Aligns inside blocks of plain malloc. Arrow's system pool calls posix_memalign, which in glibc
// cannot reuse a freed block for the same size, so the heap grows with every row group.
class Heap final : public arrow::MemoryPool {
public:
  arrow::Status Allocate(int64_t size, int64_t alignment, uint8_t **out) override {
    void *block = size < 0 ? nullptr : std::malloc(sizeof block + size + alignment);
    if (!block) return arrow::Status::OutOfMemory("cannot allocate ", size, " bytes");
    uint8_t *start = static_cast<uint8_t *>(block) + sizeof block;
    *out = start + -reinterpret_cast<uintptr_t>(start) % alignment;
    std::memcpy(*out - sizeof block, &block, sizeof block);
    return arrow::Status::OK();
  }

  arrow::Status Reallocate(
    int64_t before, int64_t size, int64_t alignment, uint8_t **bytes) override {
    uint8_t *old = *bytes;
    ARROW_RETURN_NOT_OK(Allocate(size, alignment, bytes));
    std::memcpy(*bytes, old, std::min(before, size));
    Free(old, before, alignment);
    return arrow::Status::OK();
  }

  void Free(uint8_t *bytes, int64_t, int64_t) override {
    void *block;
    std::memcpy(&block, bytes - sizeof block, sizeof block);
    std::free(block);
  }

  // It keeps no statistics, which all threads would contend for. A reader's proxy has its own.
  int64_t bytes_allocated() const override { return 0; }
  int64_t total_bytes_allocated() const override { return 0; }
  int64_t num_allocations() const override { return 0; }
  std::string backend_name() const override { return "malloc"; }
};

// Never destroyed, because threads may still use it at exit.
inline arrow::MemoryPool *const heap = new Heap;

} // namespace cyclades
