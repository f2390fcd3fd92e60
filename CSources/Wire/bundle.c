/* The records of a bundle; include/cyc_bundle.h has their layout. */
#include <assert.h>

#include "CCycladesWire.h"

bool cyc_bundle_admits(uint8_t kind) {
  switch (kind) {
    case CYC_WIRE_ACCEPT:
    case CYC_WIRE_ACCEPTED:
    case CYC_WIRE_HEARTBEAT:
    case CYC_WIRE_HEARTBEAT_REPLY:
    case CYC_WIRE_READ_INDEX:
    case CYC_WIRE_READ_INDEX_REPLY:
    case CYC_WIRE_REQUEST:
    case CYC_WIRE_REPLY:
    case CYC_WIRE_QUERY:
    case CYC_WIRE_NOTICE:
    case CYC_WIRE_AUDIT:
    case CYC_WIRE_AUDIT_REPLY:
    case CYC_WIRE_QUIESCE: return true;
    default: return false;
  }
}

static inline uint8_t *put(uint8_t *at, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *at++ = (uint8_t)(value | 0x80);
  *at++ = (uint8_t)value;
  return at;
}

size_t cyc_bundle_encode(void *target, const struct cyc_wire_header *header) {
  assert(cyc_bundle_admits(header->kind) && header->kind != CYC_WIRE_ACCEPT);
  uint8_t *at = target;
  *at++ = header->kind;
  at = put(at, header->size - CYC_WIRE_HEADER_SIZE);
  at = put(at, header->group);
  at = put(at, header->flags);
  at = put(at, header->configuration);
  at = put(at, header->round);
  at = put(at, header->node);
  at = put(at, header->slot);
  at = put(at, header->commit);
  at = put(at, header->time);
  at = put(at, header->token);
  at = put(at, header->chain);
  at = put(at, header->count);
  at = put(at, header->extra);
  return (size_t)(at - (uint8_t *)target);
}

typedef struct {
  const uint8_t *at, *end;
  bool failed;
} reader;

static inline uint64_t get(reader *input, uint64_t max) {
  if (input->at < input->end && *input->at < 0x80) return *input->at++;
  uint64_t value = 0;
  for (unsigned shift = 0; input->at < input->end; shift += 7) {
    uint8_t byte = *input->at++;
    if (shift == 63 && byte > 1) break;
    value |= (uint64_t)(byte & 0x7F) << shift;
    if (value > max) break;
    if (byte < 0x80) return value;
  }
  input->failed = true;
  return 0;
}

size_t cyc_bundle_decode(const void *bytes, size_t length, struct cyc_wire_header *header) {
  const uint8_t *start = bytes;
  if (length == 0 || !cyc_bundle_admits(*start)) return 0;
  if (*start == CYC_WIRE_ACCEPT) {
    if (cyc_wire_verify(start + 1, length - 1, header->cluster) != CYC_WIRE_OK) return 0;
    *header = cyc_wire_load(start + 1);
    return header->kind == CYC_WIRE_ACCEPT ? 1 + CYC_WIRE_HEADER_SIZE : 0;
  }
  reader input = {start + 1, start + length, false};
  uint64_t body = get(&input, UINT32_MAX - CYC_WIRE_HEADER_SIZE);
  header->kind = *start;
  header->size = (uint32_t)(CYC_WIRE_HEADER_SIZE + body);
  header->group = (uint32_t)get(&input, UINT32_MAX);
  header->flags = (uint16_t)get(&input, UINT16_MAX);
  header->configuration = (uint32_t)get(&input, UINT32_MAX);
  header->round = get(&input, UINT64_MAX);
  header->node = (uint32_t)get(&input, UINT32_MAX);
  header->slot = get(&input, UINT64_MAX);
  header->commit = get(&input, UINT64_MAX);
  header->time = get(&input, UINT64_MAX);
  header->token = get(&input, UINT64_MAX);
  header->chain = get(&input, UINT64_MAX);
  header->count = (uint32_t)get(&input, UINT32_MAX);
  header->extra = get(&input, UINT64_MAX);
  return input.failed || body > (size_t)(input.end - input.at) ? 0 : (size_t)(input.at - start);
}
