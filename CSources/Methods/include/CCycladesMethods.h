// The distributed methods that are linked into this program.
#pragma once
#include <stddef.h>

size_t cyc_method_count(void);

/// The mangled name by which the Swift runtime finds a method.
const char *cyc_method_symbol(size_t index);

/// The demangled name, which the caller frees; NULL if there is none.
char *cyc_method_signature(size_t index);
