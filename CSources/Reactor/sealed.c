// Sealed frames: frames whose header carries a message kind and a checksum.
//
//   0        4        6       8                16
//   | size   | version | kind | checksum       | payload ...          little-endian
//
// size includes the header. The checksum is XXH3-64 of the payload, seeded with the first eight
// bytes, so it covers everything but itself. It detects corruption, not forgery.

#include "CCycladesReactor.h"

#include <assert.h>
#include <string.h>

#include "../CXXHash/wide.h"

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "frames are little-endian");

enum { INLINE_MAX = 240 };

typedef struct header {
  uint32_t size;
  uint16_t version;
  uint16_t kind;
  uint64_t checksum;
} header;
_Static_assert(sizeof(header) == CYC_SEALED_HEADER, "sealed frame: header");

static uint64_t checksum_of(const header *h, const uint8_t *payload) {
  uint64_t seed;
  memcpy(&seed, h, sizeof seed);
  size_t length = h->size - sizeof *h;
  return length > INLINE_MAX
             ? cyc_xxh3_64_wide(payload, length, seed)
             : XXH3_64bits_withSeed(payload, length, seed);
}

void cyc_sealed_write(uint8_t *to, uint16_t kind, const uint8_t *payload, size_t length) {
  assert(length <= CYC_BLOCK_MAX - sizeof(header));
  header h = {.size = (uint32_t)(length + sizeof h), .version = CYC_SEALED_VERSION, .kind = kind};
  h.checksum = checksum_of(&h, payload);
  memcpy(to, &h, sizeof h);
}

cyc_sealed_fault cyc_sealed_check(const uint8_t *frame, size_t size, uint16_t *kind) {
  header h;
  if (size < sizeof h) return CYC_SEALED_SIZE;
  memcpy(&h, frame, sizeof h);
  if (h.size != size) return CYC_SEALED_SIZE;
  if (h.version != CYC_SEALED_VERSION) return CYC_SEALED_VERSION_UNKNOWN;
  if (h.checksum != checksum_of(&h, frame + sizeof h)) return CYC_SEALED_DAMAGED;
  *kind = h.kind;
  return CYC_SEALED_WHOLE;
}
