// The slab pool: blocks of four kinds, all given back in one way.
//
//   class    capacity   mapped as                     given back to
//   small      16 KiB   chunk of 2 MiB = 128 blocks   free list, last in first out: still cached
//   medium     64 KiB   chunk of 2 MiB =  32 blocks   free list
//   large     256 KiB   chunk of 2 MiB =   8 blocks   free list
//   big     exact size  one mapping, page-rounded     the kept ones, newest first
//
//   chunk  [ block 0 | block 1 | ... | block n-1 ]     headers lie apart, so that blocks stay
//   heads  [ head 0  | head 1  | ... | head n-1  ]     page aligned and full-sized
//
// Invariants
//   - mapped_bytes <= budget_bytes, but for blocks that were owed, and it counts free blocks too:
//     the budget is what the process may grow to, not what happens to be in use.
//   - a block is either on its class's free list (references == 0) or counted in taken_blocks.
//   - chunk.taken is the number of its blocks that are not on the free list.
//   - when a take would pass the budget, idle chunks of every class are unmapped before it fails.
//   - a take that spares a part of the budget maps nothing there; it may use blocks that are free.
//   - at most KEPT_BLOCKS big blocks of KEPT_BYTES together are kept; what is over goes to the
//     system, the oldest first. One that is larger by itself takes all of them along.
//
// A few big blocks are kept because the system hands out memory by the page: to touch the pages of
// a fresh mebibyte took 330 us, to copy a mebibyte 80 us, and a large value or reply goes through
// two such blocks. A kept block may serve a take of a FIT-th of its size.

#include "CCycladesBuffer.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

enum { CHUNK_BYTES = 2 << 20, PAGE_BYTES = 4096 };
// After each block. The statistics and the budget leave it out.
enum { RED_ZONE = CYC_RED_ZONE(PAGE_BYTES) };
enum { SMALL, MEDIUM, LARGE, CLASSES };
// The mark of a free block.
enum { RECENT, IDLE, RELEASED };
enum { KEPT_BLOCKS = 16, KEPT_BYTES = 32 << 20, FIT = 4 };

typedef struct cyc_chunk {
  struct cyc_chunk *next;
  uint8_t *bytes;
  uint32_t size_class;
  uint32_t taken;
  cyc_block heads[];
} cyc_chunk;

struct cyc_pool {
  cyc_block *free[CLASSES];
  cyc_chunk *chunks;
  cyc_block *kept;
  bool closed;
  cyc_pool_statistics statistics;
};

static const uint32_t class_capacity[CLASSES] = {CYC_BLOCK_SMALL, CYC_BLOCK_MEDIUM,
                                                CYC_BLOCK_LARGE};

static uint32_t chunk_blocks(uint32_t size_class) {
  return CHUNK_BYTES / class_capacity[size_class];
}

static uint8_t *map_bytes(size_t size, size_t blocks, int extra_flags) {
  int flags = MAP_PRIVATE | MAP_ANONYMOUS | extra_flags;
  void *bytes = mmap(NULL, size + blocks * RED_ZONE, PROT_READ | PROT_WRITE, flags, -1, 0);
  if (bytes == MAP_FAILED) return NULL;
  CYC_POISON(bytes, size + blocks * RED_ZONE);
  return bytes;
}

static void unmap_bytes(cyc_pool *pool, void *bytes, size_t size, size_t blocks) {
  CYC_UNPOISON(bytes, size + blocks * RED_ZONE);
  munmap(bytes, size + blocks * RED_ZONE);
  assert(pool->statistics.mapped_bytes >= size);
  pool->statistics.mapped_bytes -= size;
}

static size_t page_rounded(size_t size) {
  return (size + PAGE_BYTES - 1) & ~(size_t)(PAGE_BYTES - 1);
}

// Keeps the newest of the big blocks that are free, so many and so many bytes, and unmaps the rest.
static void pool_keep(cyc_pool *pool, uint32_t count, size_t bytes) {
  cyc_block **link = &pool->kept;
  while (*link && count > 0 && (*link)->mapped <= bytes) {
    count--;
    bytes -= (*link)->mapped;
    link = &(*link)->next;
  }
  cyc_block *rest = *link;
  *link = NULL;
  while (rest) {
    cyc_block *block = rest;
    rest = block->next;
    unmap_bytes(pool, block->bytes, block->mapped, 1);
    free(block);
  }
}

static void pool_destroy(cyc_pool *pool) {
  pool_keep(pool, 0, 0);
  while (pool->chunks) {
    cyc_chunk *chunk = pool->chunks;
    pool->chunks = chunk->next;
    assert(chunk->taken == 0);
    unmap_bytes(pool, chunk->bytes, CHUNK_BYTES, chunk_blocks(chunk->size_class));
    free(chunk);
  }
  assert(pool->statistics.mapped_bytes == 0);
  free(pool);
}

cyc_pool *cyc_pool_create(uint64_t budget_bytes) {
  cyc_pool *pool = calloc(1, sizeof *pool);
  if (pool) pool->statistics.budget_bytes = budget_bytes;
  return pool;
}

void cyc_pool_close(cyc_pool *pool) {
  assert(!pool->closed);
  pool->closed = true;
  if (pool->statistics.taken_blocks == 0) pool_destroy(pool);
}

cyc_pool_statistics cyc_pool_report(const cyc_pool *pool) { return pool->statistics; }

uint64_t cyc_pool_reserve(const cyc_pool *pool) { return pool->statistics.budget_bytes / 8; }

// Unmaps the big blocks that are free, and every chunk none of whose blocks is taken. Rare, so it
// simply sifts all free lists.
static void pool_trim(cyc_pool *pool) {
  pool_keep(pool, 0, 0);
  for (int size_class = 0; size_class < CLASSES; size_class++) {
    cyc_block **link = &pool->free[size_class];
    while (*link) {
      if ((*link)->home->taken == 0) {
        *link = (*link)->next;
      } else {
        link = &(*link)->next;
      }
    }
  }
  cyc_chunk **link = &pool->chunks;
  while (*link) {
    cyc_chunk *chunk = *link;
    if (chunk->taken > 0) {
      link = &chunk->next;
      continue;
    }
    *link = chunk->next;
    unmap_bytes(pool, chunk->bytes, CHUNK_BYTES, chunk_blocks(chunk->size_class));
    free(chunk);
  }
}

void cyc_pool_release_idle(cyc_pool *pool) {
  uint32_t recent = 0;
  for (cyc_block *block = pool->kept; block && block->mark == RECENT; block = block->next) {
    block->mark = IDLE;
    recent++;
  }
  pool_keep(pool, recent, KEPT_BYTES);
  const size_t page = (size_t)getpagesize();
  for (int size_class = 0; size_class < CLASSES; size_class++) {
    if (class_capacity[size_class] < page) continue;
    // Free lists are ordered by age.
    cyc_block *block = pool->free[size_class];
    for (; block && block->mark != RELEASED; block = block->next) {
      if (++block->mark == RELEASED) madvise(block->bytes, block->capacity, MADV_DONTNEED);
    }
  }
}

static bool pool_has_room(cyc_pool *pool, size_t size, uint64_t spared) {
  const cyc_pool_statistics *s = &pool->statistics;
  if (spared == CYC_POOL_OWED) return true;
  if (s->mapped_bytes + size + spared <= s->budget_bytes) return true;
  pool_trim(pool);
  return s->mapped_bytes + size + spared <= s->budget_bytes;
}

// The first chunk is faulted in at once: every reactor uses it, and the faults would otherwise fall
// into the first requests.
static bool pool_grow(cyc_pool *pool, uint32_t size_class, uint64_t spared) {
  if (!pool_has_room(pool, CHUNK_BYTES, spared)) return false;
  uint32_t count = chunk_blocks(size_class);
  cyc_chunk *chunk = calloc(1, sizeof *chunk + count * sizeof(cyc_block));
  if (!chunk) return false;
  chunk->bytes = map_bytes(CHUNK_BYTES, count, pool->chunks ? 0 : MAP_POPULATE);
  if (!chunk->bytes) {
    free(chunk);
    return false;
  }
  chunk->size_class = size_class;
  chunk->next = pool->chunks;
  pool->chunks = chunk;
  pool->statistics.mapped_bytes += CHUNK_BYTES;
  for (uint32_t i = count; i-- > 0;) {
    cyc_block *block = &chunk->heads[i];
    block->bytes = chunk->bytes + (size_t)i * (class_capacity[size_class] + RED_ZONE);
    block->capacity = class_capacity[size_class];
    block->pool = pool;
    block->home = chunk;
    block->next = pool->free[size_class];
    pool->free[size_class] = block;
  }
  return true;
}

// The smallest of the kept blocks that has room, and not far too much of it; NULL when none does.
static cyc_block *take_kept(cyc_pool *pool, size_t size) {
  cyc_block **best = NULL;
  for (cyc_block **link = &pool->kept; *link; link = &(*link)->next) {
    size_t mapped = (*link)->mapped;
    if (mapped >= size && mapped / FIT <= size && (!best || mapped < (*best)->mapped)) best = link;
  }
  if (!best) return NULL;
  cyc_block *block = *best;
  *best = block->next;
  block->next = NULL;
  return block;
}

static cyc_block *take_big(cyc_pool *pool, size_t capacity, uint64_t spared) {
  size_t size = page_rounded(capacity);
  cyc_block *block = take_kept(pool, size);
  if (!block) {
    if (!pool_has_room(pool, size, spared)) return NULL;
    block = calloc(1, sizeof *block);
    if (!block) return NULL;
    block->bytes = map_bytes(size, 1, 0);
    if (!block->bytes) {
      free(block);
      return NULL;
    }
    block->mapped = (uint32_t)size;
    block->pool = pool;
    pool->statistics.mapped_bytes += size;
  }
  block->capacity = (uint32_t)capacity;
  return block;
}

static cyc_block *take_cut(cyc_pool *pool, uint32_t size_class, uint64_t spared) {
  if (!pool->free[size_class] && !pool_grow(pool, size_class, spared)) return NULL;
  cyc_block *block = pool->free[size_class];
  pool->free[size_class] = block->next;
  block->next = NULL;
  block->home->taken++;
  return block;
}

cyc_block *cyc_block_take(cyc_pool *pool, size_t min_capacity) {
  return cyc_block_take_sparing(pool, min_capacity, 0);
}

cyc_block *cyc_block_take_sparing(cyc_pool *pool, size_t min_capacity, uint64_t spared) {
  assert(!pool->closed);
  cyc_block *block = NULL;
  if (min_capacity <= CYC_BLOCK_SMALL) {
    block = take_cut(pool, SMALL, spared);
  } else if (min_capacity <= CYC_BLOCK_MEDIUM) {
    block = take_cut(pool, MEDIUM, spared);
  } else if (min_capacity <= CYC_BLOCK_LARGE) {
    block = take_cut(pool, LARGE, spared);
  } else if (min_capacity <= CYC_BLOCK_MAX) {
    block = take_big(pool, min_capacity, spared);
  }
  if (!block) {
    pool->statistics.refusals++;
    return NULL;
  }
  assert(block->references == 0);
  CYC_UNPOISON(block->bytes, block->capacity);
  block->references = 1;
  block->mark = 0;
  pool->statistics.takes++;
  pool->statistics.taken_blocks++;
  pool->statistics.taken_bytes += block->capacity;
  return block;
}

bool cyc_block_grow(cyc_block *block, size_t capacity, uint64_t spared) {
  cyc_pool *pool = block->pool;
  if (block->home || block->references > 1) return false;
  if (capacity <= block->capacity || capacity > CYC_BLOCK_MAX) return false;
  size_t size = page_rounded(capacity);
  if (size > block->mapped) {
    if (!pool_has_room(pool, size - block->mapped, spared)) return false;
    CYC_UNPOISON(block->bytes, block->mapped + RED_ZONE);
    void *bytes = mremap(block->bytes, block->mapped + RED_ZONE, size + RED_ZONE, MREMAP_MAYMOVE);
    if (bytes == MAP_FAILED) return false;
    CYC_POISON(bytes, size + RED_ZONE);
    pool->statistics.mapped_bytes += size - block->mapped;
    block->bytes = bytes;
    block->mapped = (uint32_t)size;
  }
  CYC_UNPOISON(block->bytes, capacity);
  pool->statistics.taken_bytes += capacity - block->capacity;
  block->capacity = (uint32_t)capacity;
  return true;
}

void cyc_block_return(cyc_block *block) {
  cyc_pool *pool = block->pool;
  assert(block->references == 0 && pool->statistics.taken_blocks > 0);
  pool->statistics.taken_blocks--;
  pool->statistics.taken_bytes -= block->capacity;
  CYC_POISON(block->bytes, block->capacity);
  block->mark = RECENT;
  if (block->home) {
    uint32_t size_class = block->home->size_class;
    block->home->taken--;
    block->next = pool->free[size_class];
    pool->free[size_class] = block;
  } else {
    block->next = pool->kept;
    pool->kept = block;
    pool_keep(pool, KEPT_BLOCKS, KEPT_BYTES);
  }
  if (pool->closed && pool->statistics.taken_blocks == 0) pool_destroy(pool);
}
