// The Swift types that are linked into this program.
#pragma once
#include <stddef.h>
#include <stdint.h>

size_t cyc_type_count(void);

/// The metadata of a type, if it has this name and is not generic or inside a generic type.
const void *cyc_type_named(size_t index, const char *name);

/// An address that moves with the program's image.
uintptr_t cyc_type_base(void);
