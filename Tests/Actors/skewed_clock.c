// Preloaded, it puts a process' wall clock ahead by SKEW_SECONDS, which may be negative.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

static int (*read_clock)(clockid_t, struct timespec *);
static int64_t skew_nanoseconds;

__attribute__((constructor)) static void load(void) {
  read_clock = dlsym(RTLD_NEXT, "clock_gettime");
  skew_nanoseconds = (int64_t)(atof(getenv("SKEW_SECONDS")) * 1e9);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!read_clock) load();
  int result = read_clock(clock, time);
  if (result != 0 || clock != CLOCK_REALTIME) return result;
  int64_t now = time->tv_sec * 1000000000LL + time->tv_nsec + skew_nanoseconds;
  *time = (struct timespec){now / 1000000000, now % 1000000000};
  return 0;
}
