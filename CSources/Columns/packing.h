// The bytes of single fields. Writers and readers may touch the slack after them.
//
//   exact        0 for null; 0x80 + n or 0x7F - n, then n bytes from the most significant
//   float        0 for null; 1 and its 8 bytes
//   number       varint 0 for null; 1 and text with a zero byte; or scale + 2 and an exact
//   bytes        varint 0 for null; or 1 + 2 * length + whether it is a literal, and the bytes
//   float key    8 bytes, all 0 for null
//   number key   see number_key.c
//   bytes key    the bytes, with 0 to 2 as 2 3 to 2 5; then 1, or 0 after a literal or null
#pragma once

#include "internal.h"

INLINE int digit_count(unsigned_wide value) {
  int bits = value >> 64 ? 128 - __builtin_clzll((uint64_t)(value >> 64))
                         : 64 - __builtin_clzll((uint64_t)value | 1);
  int least = bits * 1233 >> 12;
  return least + (value >= (unsigned_wide)cyc_powers[least]);
}

// Writes eight bytes, without a branch on the number of digits.
INLINE char *write_small(uint32_t value, char *out) {
  const uint64_t fours = value / 10000 | (uint64_t)(value % 10000) << 32;
  const uint64_t hundreds = (fours * 10486) >> 20 & 0x7F0000007F;
  const uint64_t pairs = hundreds | (fours - 100 * hundreds) << 16;
  const uint64_t tens = (pairs * 103) >> 10 & 0x000F000F000F000F;
  const uint64_t digits = tens | (pairs - 10 * tens) << 8;
  const uint32_t zeros = (uint32_t)__builtin_ctzll(digits | 1ull << 56) / 8;
  const uint64_t text = (digits + '0' * ONES) >> 8 * zeros;
  memcpy(out, &text, 8);
  out[8 - zeros] = 0;
  return out + 8 - zeros;
}

INLINE uint8_t *put_varint(uint8_t *out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *out++ = (uint8_t)(value | 0x80);
  *out++ = (uint8_t)value;
  return out;
}

INLINE uint64_t get_varint(const uint8_t **at) {
  uint64_t value = *(*at)++;
  if (LIKELY(value < 0x80)) return value;
  value &= 0x7F;
  for (int shift = 7; (*at)[-1] >= 0x80; shift += 7) value |= (uint64_t)(*(*at)++ & 0x7F) << shift;
  return value;
}

INLINE uint8_t *put_big_endian(uint8_t *out, uint64_t word, int count) {
  word = __builtin_bswap64(word << (64 - 8 * count));
  memcpy(out, &word, 8);
  return out + count;
}

// The first 8 bytes of a key that is not empty, as a number that compares as they do.
INLINE uint64_t key_prefix(const uint8_t *key, size_t length) {
  return __builtin_bswap64(load_word(key)) & ~(uint64_t)0 << (length < 8 ? 64 - 8 * length : 0);
}

INLINE uint8_t *put_exact(uint8_t *out, wide value) {
  uint64_t low = (uint64_t)value, high = (uint64_t)(value >> 64), sign = (uint64_t)(value >> 127);
  if (LIKELY(high == sign)) {
    int count = (63 - __builtin_clzll((low ^ sign) | 1)) / 8 + 1;
    *out = (uint8_t)((uint64_t)(0x80 + count) ^ sign);
    return put_big_endian(out + 1, low, count);
  }
  int count = 8 - __builtin_clzll(high ^ sign) / 8;
  *out = (uint8_t)((uint64_t)(0x88 + count) ^ sign);
  return put_big_endian(put_big_endian(out + 1, high, count), low, 8);
}

INLINE wide get_exact(const uint8_t **at) {
  const uint8_t *bytes = *at + 1;
  int64_t sign = (**at >> 7) - 1;
  int count = (int)((**at ^ sign) & 0x7F);
  *at = bytes + count;
  unsigned_wide value = __builtin_bswap64(load_word(bytes) ^ (uint64_t)sign) >> (-8 * count & 63);
  if (count > 8) value = value << 64 | __builtin_bswap64(load_word(*at - 8) ^ (uint64_t)sign);
  return (wide)value ^ sign;
}

INLINE uint8_t *put_float(uint8_t *out, double value) {
  *out = 1;
  memcpy(out + 1, &value, 8);
  return out + 9;
}

INLINE uint64_t float_key(double value) {
  value = isnan(value) ? NAN : value + 0.0;
  uint64_t bits = load_word((const uint8_t *)&value);
  return bits ^ ((uint64_t)((int64_t)bits >> 63) | (uint64_t)1 << 63);
}

INLINE double get_float_key(const uint8_t *at) {
  uint64_t bits = __builtin_bswap64(load_word(at));
  bits ^= (uint64_t)((int64_t)~bits >> 63) | (uint64_t)1 << 63;
  double value;
  memcpy(&value, &bits, 8);
  return value;
}

INLINE uint8_t *put_number(uint8_t *out, number n) {
  out = put_varint(out, (uint64_t)(n.scale + 2));
  return n.scale == BIG ? (uint8_t *)stpcpy((char *)out, big_text(n)) + 1 : put_exact(out, n.value);
}

INLINE number get_number(const uint8_t **at) {
  int scale = (int)get_varint(at) - 2;
  if (LIKELY(scale != BIG)) return (number){get_exact(at), scale};
  number n = {(uintptr_t)*at, BIG};
  *at += strlen(big_text(n)) + 1;
  return n;
}

uint8_t *cyc_put_number_key(uint8_t *out, number n);
number cyc_get_number_key(const uint8_t **at, char *room);

// Packed rows, each with 16 spare bytes before the next.
typedef struct {
  const uint8_t *const *starts;
  const uint32_t *lengths;
} packed;

packed cyc_pack(cyc_batch *batch, cyc_fields fields, const uint32_t *rows, uint32_t count);
void cyc_emit_packed(packed keys, packed values, uint32_t count, cyc_pairs *pairs);

INLINE cyc_shuffle_key packed_at(packed all, uint32_t i) {
  return (cyc_shuffle_key){all.starts[i], all.lengths[i]};
}

INLINE cyc_shuffle_key contents(cyc_bytes buffer) {
  return (cyc_shuffle_key){buffer.bytes, (uint32_t)buffer.length};
}

INLINE void append(cyc_bytes *buffer, cyc_shuffle_key bytes) {
  commit(buffer, copy(reserve(buffer, bytes.length), bytes.bytes, bytes.length));
}

INLINE void append_byte(cyc_bytes *buffer, uint8_t byte) {
  *reserve(buffer, 1) = byte;
  buffer->length++;
}

INLINE void emit(cyc_pairs *pairs, cyc_shuffle_key key, cyc_shuffle_key value) {
  pairs->is_full |= 0 != cyc_shuffle_log_append(
    pairs->log, pairs->partitioner, &key.bytes, &key.length, 1, value.bytes, &value.length);
}

// Pairs that enter the log together, which is faster. A key must stay in place until then.
typedef struct {
  const uint8_t *keys[CYC_SHUFFLE_BATCH];
  uint32_t key_lengths[CYC_SHUFFLE_BATCH], value_lengths[CYC_SHUFFLE_BATCH], count;
  cyc_bytes values;
} pair_queue;

INLINE void flush_queue(pair_queue *q, cyc_pairs *pairs) {
  pairs->is_full |= 0 != cyc_shuffle_log_append(pairs->log, pairs->partitioner, q->keys,
    q->key_lengths, q->count, q->values.bytes, q->value_lengths);
  q->values.length = q->count = 0;
}

// The value was written from the end of `values` up to `value_end`.
INLINE void enqueue(pair_queue *q, cyc_shuffle_key key, uint8_t *value_end, cyc_pairs *pairs) {
  const size_t before = q->values.length;
  commit(&q->values, value_end);
  q->keys[q->count] = key.bytes;
  q->key_lengths[q->count] = key.length;
  q->value_lengths[q->count] = (uint32_t)(q->values.length - before);
  if (++q->count == CYC_SHUFFLE_BATCH) flush_queue(q, pairs);
}

// How much an operator emits before the log may be flushed.
#define EMIT_BYTES (1 << 20)
