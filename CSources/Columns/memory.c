// Arenas of pooled blocks, and growing buffers.
#include <stdio.h>

#include "CCycladesBuffer.h"
#include "internal.h"

// A pool touches no page of a block of this size in advance, so a small arena costs little.
#define BLOCK_BYTES (1 << 20)

struct cyc_arena {
  cyc_pool *pool;
  cyc_bytes blocks; // of cyc_block *
  uint8_t *at;
  size_t left, bytes;
};

void *cyc_required(void *memory) {
  if (memory != NULL) return memory;
  fputs("cyclades: out of memory for a batch of rows; lower --memory\n", stderr);
  abort();
}

cyc_arena *cyc_arena_create(void) {
  cyc_arena *arena = cyc_required(calloc(1, sizeof *arena));
  arena->pool = cyc_required(cyc_pool_create((uint64_t)1 << 40));
  return arena;
}

void cyc_arena_destroy(cyc_arena *arena) {
  cyc_arena_reset(arena);
  cyc_pool_close(arena->pool);
  cyc_bytes_free(&arena->blocks);
  free(arena);
}

void cyc_arena_reset(cyc_arena *arena) {
  cyc_block **blocks = (cyc_block **)arena->blocks.bytes;
  for (size_t i = arena->blocks.length / sizeof *blocks; i-- > 0;) cyc_block_release(blocks[i]);
  arena->blocks.length = arena->left = arena->bytes = 0;
}

size_t cyc_arena_bytes(const cyc_arena *arena) { return arena->bytes; }

void *cyc_arena_take(cyc_arena *arena, size_t wanted) {
  const size_t bytes = ((wanted + 15) & ~(size_t)15) + CYC_RED_ZONE(2 * CYC_COLUMN_SLACK);
  if (bytes + CYC_COLUMN_SLACK > arena->left) {
    size_t size = bytes + CYC_COLUMN_SLACK;
    arena->left = size > BLOCK_BYTES ? size : BLOCK_BYTES;
    cyc_block *block = cyc_required(cyc_block_take(arena->pool, arena->left));
    CYC_POISON(block->bytes, block->capacity);
    cyc_bytes_append(&arena->blocks, &block, sizeof block);
    arena->at = block->bytes;
    arena->bytes += arena->left;
  }
  CYC_UNPOISON(arena->at, wanted + CYC_COLUMN_SLACK);
  arena->at += bytes;
  arena->left -= bytes;
  return arena->at - bytes;
}

void cyc_bytes_grow(cyc_bytes *buffer, size_t more) {
  buffer->capacity = buffer->length + buffer->length / 2 + more + 1024;
  buffer->bytes = cyc_required(realloc(buffer->bytes, buffer->capacity));
}

void cyc_bytes_append(cyc_bytes *buffer, const void *bytes, size_t length) {
  uint8_t *end = reserve(buffer, length);
  if (length > 0) memcpy(end, bytes, length);
  buffer->length += length;
}

void cyc_bytes_reserve(cyc_bytes *buffer, size_t more) { reserve(buffer, more); }

void cyc_bytes_free(cyc_bytes *buffer) {
  free(buffer->bytes);
  *buffer = (cyc_bytes){0};
}

intptr_t **cyc_task_counters(void) {
  static _Thread_local intptr_t *counters;
  return &counters;
}

void **cyc_task_zone(void) {
  static _Thread_local void *zone;
  return &zone;
}
