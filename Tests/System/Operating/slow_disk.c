/* Preloaded into a node that uses epoll, it delays each write and fsync by the milliseconds in the
 * file `delay-PID` of the folder DELAY_FOLDER. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static long current_delay(void) {
  char path[4096];
  snprintf(path, sizeof path, "%s/delay-%d", getenv("DELAY_FOLDER"), getpid());
  FILE *file = fopen(path, "r");
  if (file == NULL) return 0;
  long milliseconds;
  if (fscanf(file, "%ld", &milliseconds) != 1) milliseconds = 0;
  fclose(file);
  return milliseconds;
}

static void delay(void) {
  for (long waited = 0; waited < current_delay(); waited += 50) usleep(50000);
}

int fsync(int file) {
  delay();
  return (int)syscall(SYS_fsync, file);
}

int fdatasync(int file) {
  delay();
  return (int)syscall(SYS_fdatasync, file);
}

ssize_t pwritev2(int file, const struct iovec *parts, int count, off_t offset, int flags) {
  delay();
  return ((__typeof__(&pwritev2))dlsym(RTLD_NEXT, "pwritev2"))(file, parts, count, offset, flags);
}
