// Preloaded, it puts a process' wall clock ahead by SKEW_SECONDS, which may be negative. Or by the
// nanoseconds that the first 8 bytes of SKEW_FILE have at each reading.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*read_clock)(clockid_t, struct timespec *);
static int64_t fixed_skew;
static const volatile int64_t *skew_nanoseconds = &fixed_skew;

__attribute__((constructor)) static void load(void) {
  read_clock = dlsym(RTLD_NEXT, "clock_gettime");
  if (getenv("SKEW_FILE")) {
    int file = open(getenv("SKEW_FILE"), O_RDONLY);
    skew_nanoseconds = mmap(NULL, sizeof fixed_skew, PROT_READ, MAP_SHARED, file, 0);
    close(file);
  } else {
    fixed_skew = (int64_t)(atof(getenv("SKEW_SECONDS")) * 1e9);
  }
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!read_clock) load();
  int result = read_clock(clock, time);
  if (result != 0 || clock != CLOCK_REALTIME) return result;
  int64_t now = time->tv_sec * 1000000000LL + time->tv_nsec + *skew_nanoseconds;
  *time = (struct timespec){now / 1000000000, now % 1000000000};
  return 0;
}
