// Sixteen bytes at a time, with SSE2 or NEON. Callers have scalar code for when HAS_VECTORS is 0.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#if defined(__SSE2__)
#include <emmintrin.h>
#define HAS_VECTORS 1

typedef __m128i vector;

static inline vector vector_load(const uint8_t *at) { return _mm_loadu_si128((const void *)at); }
static inline vector vector_or(vector a, vector b) { return _mm_or_si128(a, b); }
static inline bool vector_is_ascii(vector v) { return _mm_movemask_epi8(v) == 0; }

static inline vector vector_equal(vector v, uint8_t byte) {
  return _mm_cmpeq_epi8(v, _mm_set1_epi8((char)byte));
}

static inline vector vector_signed_less(vector v, int8_t byte) {
  return _mm_cmplt_epi8(v, _mm_set1_epi8(byte));
}

// Bit i is set if lane i of a comparison is true.
static inline uint64_t vector_mask(vector hits) { return (uint32_t)_mm_movemask_epi8(hits); }

#elif defined(__ARM_NEON)
#include <arm_neon.h>
#define HAS_VECTORS 1

typedef uint8x16_t vector;

static inline vector vector_load(const uint8_t *at) { return vld1q_u8(at); }
static inline vector vector_or(vector a, vector b) { return vorrq_u8(a, b); }
static inline bool vector_is_ascii(vector v) { return vmaxvq_u8(v) < 0x80; }
static inline vector vector_equal(vector v, uint8_t byte) { return vceqq_u8(v, vdupq_n_u8(byte)); }

static inline vector vector_signed_less(vector v, int8_t byte) {
  return vcltq_s8(vreinterpretq_s8_u8(v), vdupq_n_s8(byte));
}

// NEON has no movemask: each lane keeps its own bit, and the lanes are added.
static inline uint64_t vector_mask(vector hits) {
  vector bits = vandq_u8(hits, vreinterpretq_u8_u64(vdupq_n_u64(0x8040201008040201)));
  return vaddvq_u16(vreinterpretq_u16_u8(vzip1q_u8(bits, vextq_u8(bits, bits, 8))));
}

#else
#define HAS_VECTORS 0
#endif
