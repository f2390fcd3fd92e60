#include "CCycladesMethods.h"

#include <stdint.h>
#include <string.h>

// The Swift ABI's record of an accessible function. Each offset is relative to its own address.
struct record {
  int32_t name, generic_environment, type, function;
  uint32_t flags;
};

// The linker defines these for the section, if there is one.
extern const struct record __start_swift5_accessible_functions[] __attribute__((weak));
extern const struct record __stop_swift5_accessible_functions[] __attribute__((weak));

char *swift_demangle(const char *name, size_t length, char *output, size_t *size, uint32_t flags);

size_t cyc_method_count(void) {
  uintptr_t start = (uintptr_t)__start_swift5_accessible_functions;
  return ((uintptr_t)__stop_swift5_accessible_functions - start) / sizeof(struct record);
}

const char *cyc_method_symbol(size_t index) {
  const int32_t *name = &__start_swift5_accessible_functions[index].name;
  return (const char *)((intptr_t)name + *name);
}

char *cyc_method_signature(size_t index) {
  const char *symbol = cyc_method_symbol(index);
  return swift_demangle(symbol, strlen(symbol), NULL, NULL, 0);
}
