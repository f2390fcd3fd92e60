// The distributed methods that are linked into this program.
#pragma once
#include <malloc.h>
#include <stddef.h>

size_t cyc_method_count(void);

/// The mangled name by which the Swift runtime finds a method.
const char *cyc_method_symbol(size_t index);

/// The demangled name, which the caller frees; NULL if there is none.
char *cyc_method_signature(size_t index);

/// Bytes that differ between builds of the program: its build ID or, without one, its code.
const void *cyc_program_identity(size_t *size);

/// The usable size of an object that Swift has allocated. Its Glibc module lacks malloc.h.
static inline size_t cyc_object_size(void *object) { return malloc_usable_size(object); }
