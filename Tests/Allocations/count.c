/* Preloaded into a server, it counts the calls of malloc in the file that ALLOCATION_COUNT names. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t size);
void *__libc_realloc(void *old, size_t size);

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
