// Preloaded by failed_reads.py. It appends each listing, stat, open and read below FAULT_FOLDER to
// the file FAULT_LOG, as "CALL PATH". The FAULT_NUMBER-th call that equals FAULT_CALL fails with
// EIO; with FAULT_LASTS, so do the later ones.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
#define POPULATE_READ 22

static bool fails(const char *call, const char *path) {
  static _Atomic int count;
  const char *folder = getenv("FAULT_FOLDER"), *chosen = getenv("FAULT_CALL");
  if (!folder || strncmp(path, folder, strlen(folder)) != 0) return false;
  char line[PATH_MAX + 32];
  snprintf(line, sizeof line, "%s %s", call, path);
  if (!chosen) {
    int before = errno;
    int log = REAL(open)(getenv("FAULT_LOG"), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    dprintf(log, "%s\n", line);
    close(log);
    errno = before;
    return false;
  }
  if (strcmp(line, chosen) != 0) return false;
  int past = ++count - atoi(getenv("FAULT_NUMBER"));
  if (past < 0 || (past > 0 && !getenv("FAULT_LASTS"))) return false;
  if (past == 0) close(REAL(open)(getenv("FAULT_LOG"), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  errno = EIO;
  return true;
}

static bool fails_on(const char *call, int file) {
  char link[32], path[PATH_MAX] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  int before = errno;
  bool has_path = readlink(link, path, sizeof path - 1) > 0;
  errno = before;
  return has_path && fails(call, path);
}

static __thread int entries_read;

DIR *opendir(const char *path) {
  entries_read = 0;
  return fails("opendir", path) ? NULL : REAL(opendir)(path);
}

// A listing fails at its start, or is cut short.
struct dirent *readdir(DIR *folder) {
  int position = entries_read++;
  if (position == 0 && fails_on("readdir", dirfd(folder))) return NULL;
  if (position == 3 && fails_on("readdir-later", dirfd(folder))) return NULL;
  return REAL(readdir)(folder);
}

int stat(const char *path, struct stat *status) {
  return fails("stat", path) ? -1 : REAL(stat)(path, status);
}

int fstat(int file, struct stat *status) {
  return fails_on("fstat", file) ? -1 : REAL(fstat)(file, status);
}

int access(const char *path, int mode) {
  return fails("access", path) ? -1 : REAL(access)(path, mode);
}

char *realpath(const char *path, char *resolved) {
  char *(*real)(const char *, char *) = dlvsym(RTLD_NEXT, "realpath", "GLIBC_2.3");
  return fails("realpath", path) ? NULL : (real ? real : REAL(realpath))(path, resolved);
}

int open(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  return fails("open", path) ? -1 : REAL(open)(path, flags, mode);
}

ssize_t read(int file, void *bytes, size_t count) {
  return fails_on("read", file) ? -1 : syscall(SYS_read, file, bytes, count);
}

ssize_t pread(int file, void *bytes, size_t count, off_t offset) {
  return fails_on("pread", file) ? -1 : REAL(pread)(file, bytes, count, offset);
}

// A log segment is mapped, and read by madvise, which reports an unreadable page as EFAULT.
static __thread struct mapping {
  char *start;
  size_t count;
  int file;
} mappings[64];
static __thread unsigned mapping_count;

void *mmap(void *address, size_t count, int protection, int flags, int file, off_t offset) {
  if (file >= 0 && fails_on("mmap", file)) return MAP_FAILED;
  char *start = (char *)syscall(SYS_mmap, address, count, protection, flags, file, offset);
  if (file >= 0) mappings[mapping_count++ % 64] = (struct mapping){start, count, file};
  return start;
}

int madvise(void *address, size_t count, int advice) {
  for (unsigned age = 1; advice == POPULATE_READ && age <= 64; age++) {
    struct mapping mapping = mappings[(mapping_count - age) % 64];
    if ((size_t)((char *)address - mapping.start) >= mapping.count) continue;
    if (!fails_on("madvise", mapping.file)) break;
    errno = EFAULT;
    return -1;
  }
  return (int)syscall(SYS_madvise, address, count, advice);
}
