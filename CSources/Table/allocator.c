/* The tuning of glibc's allocator for a store. */
#include "entry.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* The highest value to which glibc raises its trim threshold by itself. */
enum { TOP_MAX = 64 << 20 };
/* Just below the initial values of both thresholds. */
enum { BLOCK = 120 << 10 };

static atomic_bool is_tuned;

/* glibc extends a thread's heap page by page, with a system call and a fault for each: a third of a
 * restart. A block that is neither mapped nor trimmed extends it in one step. */
size_t cyc_table_extend_heap(void) {
  enum { POPULATE_WRITE = 23 /* since Linux 5.14 */ };
  const uintptr_t page = (uintptr_t)getpagesize();
  void *volatile block = malloc(BLOCK);
  if (block != NULL) madvise((void *)((uintptr_t)block / page * page), BLOCK, POPULATE_WRITE);
  free(block);
  return BLOCK;
}

void cyc_table_tune_allocator(void) {
#ifdef __GLIBC__
  mallopt(M_MXFAST, 0);
  mallopt(M_MMAP_THRESHOLD, CYC_MAPPED_MIN);
  mallopt(M_TRIM_THRESHOLD, TOP_MAX);
#endif
  is_tuned = true;
}

bool cyc_table_is_allocator_tuned(void) { return is_tuned; }
