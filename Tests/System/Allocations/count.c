/* Preloaded into a server, it counts the allocations in the file that ALLOCATION_COUNT names. */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t size);
void *__libc_realloc(void *old, size_t size);
void *__libc_calloc(size_t number, size_t size);
void *__libc_memalign(size_t alignment, size_t size);

static _Atomic uint64_t early, *count = &early;

__attribute__((constructor)) static void map_count(void) {
  const int file = open(getenv("ALLOCATION_COUNT"), O_RDWR);
  count = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (count == MAP_FAILED) abort();
}

void *malloc(size_t size) {
  ++*count;
  return __libc_malloc(size);
}

void *realloc(void *old, size_t size) {
  ++*count;
  return __libc_realloc(old, size);
}

void *calloc(size_t number, size_t size) {
  ++*count;
  return __libc_calloc(number, size);
}

void *aligned_alloc(size_t alignment, size_t size) {
  ++*count;
  return __libc_memalign(alignment, size);
}

int posix_memalign(void **result, size_t alignment, size_t size) {
  *result = aligned_alloc(alignment, size);
  return *result ? 0 : ENOMEM;
}
