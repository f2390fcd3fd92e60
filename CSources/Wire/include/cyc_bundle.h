/*
 * A bundle is a frame whose body is a sequence of records, each of which stands for one frame. The
 * bundle's checksums cover them, and its header gives their cluster and sender.
 *
 *   an entry    u8 CYC_WIRE_ACCEPT, then its whole frame, as it is logged
 *   any other   u8 kind, then as unsigned LEB128: body size, group, flags, configuration,
 *               round, node, slot, commit, time, token, chain, count, extra; then the body
 */
#ifndef CYC_BUNDLE_H
#define CYC_BUNDLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct cyc_wire_header;

/* No record has more bytes before its body. */
enum { CYC_BUNDLE_HEADER_MAX = 1 + 13 * 10 };

/* Whether frames of a kind may travel as records. */
bool cyc_bundle_admits(uint8_t kind);

/* Writes what precedes the body of a record that is no entry, and returns its size. */
size_t cyc_bundle_encode(void *target, const struct cyc_wire_header *header);

/* Reads the record at the start of `length` bytes into a copy of its bundle's header, and returns
   the offset of its body; 0 if it is malformed or truncated. An entry is verified. Reads no byte
   beyond `length`. */
size_t cyc_bundle_decode(const void *bytes, size_t length, struct cyc_wire_header *header);

#endif
