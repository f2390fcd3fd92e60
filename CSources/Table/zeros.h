/* Internal: long runs of zeros that take neither time nor memory until they are written to. */
#ifndef CYC_ZEROS_H
#define CYC_ZEROS_H

#include <stddef.h>
#include <stdint.h>

/* Like memset with 0, for memory from malloc. */
void cyc_zeros_fill(uint8_t *bytes, size_t count);

/* Like memcpy, into memory from malloc. The zero pages of a huge value stay untouched. */
void cyc_zeros_copy(uint8_t *target, const uint8_t *source, size_t count);

#endif
