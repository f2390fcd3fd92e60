#include "CCycladesReplay.h"

#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

// Defined in Swift. Its arguments are the paths of two files.
void cyc_replay_main(const char *input, const char *output);

static char process_name[] = "cyclades-replay";

// Code that reads a variable of main.swift may loop forever, because that is not initialized.
enum { CPU_SECONDS_MAX = 60, SECONDS_MAX = 600 };

// glibc passes the arguments of main to constructors.
__attribute__((constructor)) static void enter(int argc, char **argv) {
  if (argc != 3 || strcmp(argv[0], process_name) != 0 || getauxval(AT_SECURE) != 0) return;
  setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
  setrlimit(RLIMIT_CPU, &(struct rlimit){CPU_SECONDS_MAX, CPU_SECONDS_MAX});
  alarm(SECONDS_MAX);
  cyc_replay_main(argv[1], argv[2]);
  _exit(0);
}

// The first object is the executable. Returns 1 if it has the address, and otherwise 2.
static int find_address(struct dl_phdr_info *object, size_t size, void *address) {
  (void)size;
  for (int index = 0; index < object->dlpi_phnum; index++) {
    const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
    uintptr_t offset = (uintptr_t)address - object->dlpi_addr - segment->p_vaddr;
    if (segment->p_type == PT_LOAD && offset < segment->p_memsz) return 1;
  }
  return 2;
}

static bool is_in_executable(const void *address) {
  return dl_iterate_phdr(find_address, (void *)address) == 1;
}

bool cyc_replay_is_available(void) {
  // Without an interpreter's address the program is static, or was started through the loader.
  return is_in_executable(process_name) && getauxval(AT_BASE) != 0;
}

static bool is_variable(const char *entry, const char *name) {
  size_t length = strlen(name);
  return strncmp(entry, name, length) == 0 && entry[length] == '=';
}

// This environment, with a random hash seed and without backtraces, which take seconds.
static char **make_environment(void) {
  static char no_backtrace[] = "SWIFT_BACKTRACE=enable=no";
  size_t count = 0;
  while (environ[count]) count++;
  char **copy = calloc(count + 2, sizeof *copy);
  if (!copy) return NULL;
  size_t kept = 0;
  copy[kept++] = no_backtrace;
  for (size_t index = 0; index < count; index++) {
    char *entry = environ[index];
    if (is_variable(entry, "SWIFT_DETERMINISTIC_HASHING")) continue;
    if (!is_variable(entry, "SWIFT_BACKTRACE")) copy[kept++] = entry;
  }
  return copy;
}

int cyc_replay_run(const char *input, const char *output) {
  char **environment = make_environment();
  if (!environment) return ENOMEM;
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  for (int descriptor = 0; descriptor <= 2; descriptor++) {
    posix_spawn_file_actions_addopen(&files, descriptor, "/dev/null", O_RDWR, 0);
  }
  // Dispatch's threads block the signal of the alarm.
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  char *arguments[] = {process_name, (char *)input, (char *)output, NULL};
  pid_t child;
  int error = posix_spawn(&child, "/proc/self/exe", &files, &attributes, arguments, environment);
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  free(environment);
  while (error == 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR) {}
  return error;
}

// The beginnings of two records of Swift's stable ABI.
struct type_descriptor {
  uint32_t flags;
  int32_t parent, name;
  // The offset from this field to the function that returns the metadata.
  int32_t accessor;
};

struct value_metadata {
  uintptr_t kind;
  const struct type_descriptor *descriptor;
};

enum { KIND_STRUCT = 0x200, KIND_ENUM = 0x201, FLAG_GENERIC = 0x80, REQUEST_COMPLETE = 0 };

int64_t cyc_replay_type_offset(const void *metadata) {
  const struct value_metadata *type = metadata;
  if (type->kind != KIND_STRUCT && type->kind != KIND_ENUM) return 0;
  const struct type_descriptor *descriptor = type->descriptor;
  if (descriptor->flags & FLAG_GENERIC || descriptor->accessor == 0) return 0;
  intptr_t accessor = (intptr_t)&descriptor->accessor + descriptor->accessor;
  return is_in_executable((const void *)accessor) ? accessor - (intptr_t)process_name : 0;
}

const void *cyc_replay_type(int64_t offset) {
  const void *(*accessor)(size_t) = (const void *(*)(size_t))((intptr_t)process_name + offset);
  return accessor(REQUEST_COMPLETE);
}
