/*
 * Encoding and verification of frames; include/CCycladesWire.h draws them.
 *
 * Verification goes from cheap to dear, and uses a field only after what guards it:
 *
 *   length holds a header -> cluster is ours -> header checksum -> version, kind, reserved, size
 *   -> size within length -> body checksum
 *
 * Only the cluster is looked at before the checksum, and only to name the fault better.
 *
 * Hashing: up to 240 bytes the inlined header is fastest. Above, see wide.h.
 */
#include "CCycladesWire.h"

#include <assert.h>
#include <string.h>

#include "../CXXHash/wide.h"

#define AT(field, offset)                                                 \
  _Static_assert(offsetof(struct cyc_wire_header, field) == (offset),     \
                 "wire header: " #field " is out of place")
AT(size, 0);
AT(kind, 4);
AT(version, 5);
AT(flags, 6);
AT(cluster, 8);
AT(group, 16);
AT(configuration, 20);
AT(round, 24);
AT(node, 32);
AT(sender, 36);
AT(slot, 40);
AT(commit, 48);
AT(time, 56);
AT(token, 64);
AT(chain, 72);
AT(body_low, 80);
AT(body_high, 88);
AT(count, 96);
AT(reserved, 100);
AT(extra, 104);
AT(header_low, 112);
AT(header_high, 120);
_Static_assert(sizeof(struct cyc_wire_header) == CYC_WIRE_HEADER_SIZE, "wire header: size");
_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the wire is little-endian");

enum { SEALED = offsetof(struct cyc_wire_header, header_low), INLINE_MAX = 240 };

void cyc_wire_checksum(const void *body, size_t length, uint64_t cluster, uint64_t *low,
                       uint64_t *high) {
  assert(body != NULL || length == 0);
  XXH128_hash_t hash = length > INLINE_MAX
                           ? cyc_xxh3_128_wide(body, length, cluster)
                           : XXH3_128bits_withSeed(body, length, cluster);
  *low = hash.low64;
  *high = hash.high64;
}

static void seal_header(struct cyc_wire_header *header) {
  header->version = CYC_WIRE_VERSION;
  header->reserved = 0;
  cyc_wire_checksum(header, SEALED, header->cluster, &header->header_low, &header->header_high);
}

struct cyc_wire_header cyc_wire_load(const void *frame) {
  struct cyc_wire_header header;
  memcpy(&header, frame, sizeof header);
  return header;
}

void cyc_wire_reseal(void *frame, struct cyc_wire_header *header) {
  assert(header->size >= CYC_WIRE_HEADER_SIZE);
  assert(header->kind != 0 && header->kind <= CYC_WIRE_HOST_LAST);
  seal_header(header);
  memcpy(frame, header, sizeof *header);
}

void cyc_wire_seal(void *frame, struct cyc_wire_header *header) {
  assert(header->size >= CYC_WIRE_HEADER_SIZE);
  cyc_wire_checksum((const uint8_t *)frame + CYC_WIRE_HEADER_SIZE,
                    header->size - CYC_WIRE_HEADER_SIZE, header->cluster, &header->body_low,
                    &header->body_high);
  cyc_wire_reseal(frame, header);
}

static int is_known(uint8_t kind) {
  return (kind >= CYC_WIRE_HELLO && kind <= CYC_WIRE_READ_INDEX_REPLY) ||
         (kind >= CYC_WIRE_REQUEST && kind <= CYC_WIRE_HOST_LAST);
}

static int verify_header(const struct cyc_wire_header *header, uint64_t cluster) {
  if (header->cluster != cluster) return CYC_WIRE_CLUSTER;
  uint64_t low, high;
  cyc_wire_checksum(header, SEALED, cluster, &low, &high);
  if (low != header->header_low || high != header->header_high) return CYC_WIRE_HEADER;
  if (header->version != CYC_WIRE_VERSION || header->reserved != 0 || !is_known(header->kind)) {
    return CYC_WIRE_FORMAT;
  }
  return header->size < CYC_WIRE_HEADER_SIZE ? CYC_WIRE_SIZE : CYC_WIRE_OK;
}

int cyc_wire_verify_header(const void *bytes, size_t length, uint64_t cluster) {
  if (length < CYC_WIRE_HEADER_SIZE) return CYC_WIRE_SHORT;
  struct cyc_wire_header header = cyc_wire_load(bytes);
  return verify_header(&header, cluster);
}

int cyc_wire_verify(const void *bytes, size_t length, uint64_t cluster) {
  if (length < CYC_WIRE_HEADER_SIZE) return CYC_WIRE_SHORT;
  struct cyc_wire_header header = cyc_wire_load(bytes);
  int status = verify_header(&header, cluster);
  if (status != CYC_WIRE_OK) return status;
  if (header.size > length) return CYC_WIRE_SIZE;
  uint64_t low, high;
  cyc_wire_checksum((const uint8_t *)bytes + CYC_WIRE_HEADER_SIZE,
                    header.size - CYC_WIRE_HEADER_SIZE, cluster, &low, &high);
  return low == header.body_low && high == header.body_high ? CYC_WIRE_OK : CYC_WIRE_BODY;
}

struct cyc_wire_hasher *cyc_wire_hasher_begin(void) {
  XXH3_state_t *state = XXH3_createState();
  if (state != NULL) XXH3_128bits_reset(state);
  return (struct cyc_wire_hasher *)state;
}

void cyc_wire_hasher_add(struct cyc_wire_hasher *hasher, const void *part, size_t length) {
  XXH3_128bits_update((XXH3_state_t *)hasher, part, length);
}

uint64_t cyc_wire_hasher_end(struct cyc_wire_hasher *hasher) {
  uint64_t low = XXH3_128bits_digest((XXH3_state_t *)hasher).low64;
  XXH3_freeState((XXH3_state_t *)hasher);
  return low;
}
