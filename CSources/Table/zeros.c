/*
 * A far SETBIT makes a string of up to 512 MiB that is nearly all zeros. Writing them costs a page
 * fault for every 4 KiB, which is nearly all of the command's time. Private anonymous pages that
 * are handed back to the kernel read as zeros, so that is done instead.
 */
#include "zeros.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum {
  FILL_MIN = 256 << 10, /* a shorter run is likely to be resident already */
  COPY_MIN = 32 << 20,  /* from this size on, malloc's pages are always new */
  COPY_STEP = 4096
};

void cyc_zeros_fill(uint8_t *bytes, size_t count) {
  if (count >= FILL_MIN) {
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    const size_t head = (page - (uintptr_t)bytes % page) % page;
    const size_t body = (count - head) / page * page;
    /* It fails for locked memory. */
    if (madvise(bytes + head, body, MADV_DONTNEED) == 0) {
      memset(bytes, 0, head);
      memset(bytes + head + body, 0, count - head - body);
      return;
    }
  }
  memset(bytes, 0, count);
}

void cyc_zeros_copy(uint8_t *target, const uint8_t *source, size_t count) {
  static const uint8_t zeros[COPY_STEP];
  if (count < COPY_MIN) {
    memcpy(target, source, count);
    return;
  }
  cyc_zeros_fill(target, count);
  for (size_t at = 0; at < count; at += COPY_STEP) {
    const size_t size = count - at < COPY_STEP ? count - at : COPY_STEP;
    if (memcmp(source + at, zeros, size) != 0) memcpy(target + at, source + at, size);
  }
}
