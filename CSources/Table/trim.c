/*
 * Returns the free pages of the calling thread's heap to the system, in bounded steps.
 *
 * malloc_trim visits all gaps of all heaps in one call, and holds their locks: hundreds of
 * milliseconds for 100,000 gaps. So a pass allocates the gaps itself, the largest first, discards
 * their pages, and frees them at its end. While it takes gaps, the mmap threshold is 0: a block
 * that is mapped then shows that no gap of its size is left.
 */
#include "entry.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
  BLOCK_MAX = 1 << 20,
  /* A step takes about a millisecond. */
  STEP_BLOCKS = 256,
  STEP_BYTES = 4 << 20,
  /* Each size is smaller by this part, which is the most that is missed of a gap. */
  SIZE_DIVISOR = 16,
};

typedef struct held_block {
  struct held_block *next;
} held_block;

/* The threshold is the whole process's, so one thread at a time takes gaps. */
static atomic_flag is_taking = ATOMIC_FLAG_INIT;

cyc_trim cyc_trim_begin(void) {
  struct rusage usage = {0};
  getrusage(RUSAGE_SELF, &usage);
  /* The bound ends a pass if the allocator maps no block, as another than glibc's may not. */
  return (cyc_trim){.size = BLOCK_MAX, .bytes_left = 2 * ((size_t)usage.ru_maxrss << 10)};
}

#ifdef __GLIBC__
static void take_gaps(cyc_trim *trim) {
  const uintptr_t page = (uintptr_t)getpagesize();
  mallopt(M_MMAP_THRESHOLD, 0);
  for (size_t count = 0, bytes = 0; count < STEP_BLOCKS && bytes < STEP_BYTES; count++) {
    held_block *block = trim->size > page && trim->size <= trim->bytes_left ? malloc(trim->size)
                                                                            : NULL;
    if (block == NULL) {
      trim->size = 0;
      break;
    }
    const uintptr_t end = (uintptr_t)block + malloc_usable_size(block);
    /* A block of a heap reaches into the next one's header, and so never ends with a page. */
    if (end % page == 0) {
      free(block);
      trim->size -= trim->size / SIZE_DIVISOR;
      continue;
    }
    /* Freeing it writes links at its start, and its size at its end. */
    const uintptr_t first = ((uintptr_t)block + 4 * sizeof(void *) + page - 1) / page * page;
    const uintptr_t last = (end - sizeof(size_t)) / page * page;
    if (first < last) madvise((void *)first, last - first, MADV_DONTNEED);
    block->next = trim->held;
    trim->held = block;
    trim->bytes_left -= trim->size;
    bytes += trim->size;
  }
  mallopt(M_MMAP_THRESHOLD, CYC_MAPPED_MIN);
}
#endif

bool cyc_trim_step(cyc_trim *trim) {
#ifdef __GLIBC__
  /* The thresholds of a program that has not asked for tuning could not be restored. */
  if (!cyc_table_is_allocator_tuned()) {
    malloc_trim(0);
    return false;
  }
  if (trim->size > 0) {
    if (atomic_flag_test_and_set(&is_taking)) return true;
    take_gaps(trim);
    atomic_flag_clear(&is_taking);
    return true;
  }
#endif
  for (unsigned count = 0; count < STEP_BLOCKS && trim->held != NULL; count++) {
    held_block *block = trim->held;
    trim->held = block->next;
    free(block);
  }
  return trim->held != NULL;
}

void cyc_trim_end(cyc_trim *trim) {
  trim->size = 0;
  while (trim->held != NULL) cyc_trim_step(trim);
}
