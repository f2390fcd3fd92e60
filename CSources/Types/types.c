#include "CCycladesTypes.h"

#include <string.h>

// The start of the Swift ABI's descriptor of a type. Each offset is relative to its own address.
struct descriptor {
  uint32_t flags;
  int32_t parent, name, accessor;
};

enum { kind_mask = 0x1F, kind_class = 16, kind_enum = 18, is_generic = 0x80 };

struct response {
  const void *metadata;
  size_t state;
};

typedef __attribute__((swiftcall)) struct response (*accessor)(size_t request);

// The linker defines these for the section.
#ifdef __APPLE__
extern const int32_t records_start[] __asm__("section$start$__TEXT$__swift5_types");
extern const int32_t records_end[] __asm__("section$end$__TEXT$__swift5_types");
#else
extern const int32_t records_start[] __asm__("__start_swift5_type_metadata") __attribute__((weak));
extern const int32_t records_end[] __asm__("__stop_swift5_type_metadata") __attribute__((weak));
#endif

static intptr_t target(const int32_t *offset) { return (intptr_t)offset + *offset; }

uintptr_t cyc_type_base(void) { return (uintptr_t)records_start; }

size_t cyc_type_count(void) {
  return ((uintptr_t)records_end - cyc_type_base()) / sizeof(int32_t);
}

const void *cyc_type_named(size_t index, const char *name) {
  const int32_t *record = &records_start[index];
  // The low bits are 0 for a direct reference, and 1 for one through a pointer.
  if (*record == 0 || (*record & 2)) return NULL;
  const struct descriptor *type = (*record & 1)
                                      ? *(const struct descriptor *const *)(target(record) - 1)
                                      : (const struct descriptor *)target(record);
  if (!type || (type->flags & is_generic)) return NULL;
  uint32_t kind = type->flags & kind_mask;
  if (kind < kind_class || kind > kind_enum || type->accessor == 0) return NULL;
  if (strcmp((const char *)target(&type->name), name) != 0) return NULL;
  return ((accessor)target(&type->accessor))(0).metadata;
}
