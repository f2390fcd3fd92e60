// The allocator of all the module's buffers.
#pragma once

#include <arrow/memory_pool.h>
#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <deque>

namespace cyclades {

// Keeps a thread's large freed blocks. glibc would return them to the system after each row group,
// and the next would fault all their pages in again.
class SpareBlocks {
public:
  ~SpareBlocks() {
    for (Block block : blocks) std::free(block.start);
    is_closed = true;
  }

  static void *take(size_t size) {
    if (size < least_bytes || is_closed) return std::malloc(size);
    auto &blocks = own().blocks;
    auto best = blocks.end();
    for (auto block = blocks.begin(); block != blocks.end(); block++) {
      bool fits = block->size >= size && block->size <= 2 * size;
      if (fits && (best == blocks.end() || block->size < best->size)) best = block;
    }
    // The pages of the next row group are seldom much larger.
    if (best == blocks.end()) return std::malloc(size + size / 8);
    void *start = best->start;
    own().bytes -= best->size;
    blocks.erase(best);
    return start;
  }

  static void give(void *start) {
    const size_t size = malloc_usable_size(start);
    if (size < least_bytes || size > most_bytes || is_closed) return std::free(start);
    SpareBlocks &spare = own();
    spare.blocks.push_back({start, size});
    for (spare.bytes += size; spare.bytes > most_bytes; spare.blocks.pop_front()) {
      spare.bytes -= spare.blocks.front().size;
      std::free(spare.blocks.front().start);
    }
  }

private:
  struct Block {
    void *start;
    size_t size;
  };

  static constexpr size_t least_bytes = 64 << 10, most_bytes = 8 << 20;
  static inline thread_local bool is_closed = false;

  static SpareBlocks &own() {
    static thread_local SpareBlocks spare;
    return spare;
  }

  std::deque<Block> blocks;
  size_t bytes = 0;
};

// Aligns inside blocks of plain malloc. Arrow's system pool calls posix_memalign, which in glibc
// cannot reuse a freed block for the same size, so the heap grows with every row group.
class Heap final : public arrow::MemoryPool {
public:
  arrow::Status Allocate(int64_t size, int64_t alignment, uint8_t **out) override {
    void *block = size < 0 ? nullptr : SpareBlocks::take(sizeof block + size + alignment);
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
    SpareBlocks::give(block);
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
