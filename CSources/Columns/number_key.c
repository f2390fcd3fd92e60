// Keys for numbers of any scale and length.
//
// A positive number is 0.ddd times a power of ten. Its key is that exponent, and then the digits
// in pairs: twice each pair, plus 1 unless it is the last. A negative number has all bits inverted.
#include "packing.h"

enum { ZERO = 0x80, TINY = 0x81, UNIT = 0xC0, NEAR = 50, VAST = 0xFD, INFINITE = 0xFE };

static uint8_t *put_exponent(uint8_t *out, int exponent) {
  if (abs(exponent) <= NEAR) {
    *out = (uint8_t)(UNIT + exponent);
    return out + 1;
  }
  *out = exponent < 0 ? TINY : VAST;
  return put_big_endian(out + 1, (uint64_t)(exponent + 0x8000), 2);
}

static uint8_t *end_digits(uint8_t *end) {
  while (end[-1] == 1) end--;
  end[-1]--;
  return end;
}

static uint8_t *put_short(uint8_t *out, uint64_t digits, int scale) {
  int count = digit_count(digits);
  out = put_exponent(out, count - scale);
  uint8_t *end = out + (count + 1) / 2;
  digits *= count % 2 == 1 ? 10 : 1;
  for (uint8_t *at = end; at > out; digits /= 100) *--at = (uint8_t)(digits % 100 * 2 + 1);
  return end_digits(end);
}

APART uint8_t *put_long(uint8_t *out, number n) {
  char text[CYC_NUMBER_BYTES];
  cyc_number_write(n, text);
  int count = 0;
  for (const char *at = text; *at != 0; at++) {
    if (is_digit((uint8_t)*at) && (count > 0 || *at != '0')) text[count++] = (char)(*at - '0');
  }
  if (count == 0) {
    *out = INFINITE;
    return out + 1;
  }
  text[count] = 0;
  out = put_exponent(out, count - cyc_decimal_places(n));
  for (int i = 0; i < count; i += 2) *out++ = (uint8_t)(20 * text[i] + 2 * text[i + 1] + 1);
  return end_digits(out);
}

uint8_t *cyc_put_number_key(uint8_t *out, number n) {
  if (n.value == 0) {
    *out = ZERO;
    return out + 1;
  }
  bool is_short = n.scale != BIG && magnitude(n.value) < (unsigned_wide)cyc_powers[18];
  uint8_t *end =
    is_short ? put_short(out, (uint64_t)magnitude(n.value), n.scale) : put_long(out, n);
  if (n.scale == BIG ? big_text(n)[0] == '-' : n.value < 0) {
    for (; out < end; out++) *out = (uint8_t)~*out;
  }
  return end;
}

number cyc_get_number_key(const uint8_t **at, char *room) {
  const uint8_t sign = **at < ZERO ? 0xFF : 0, head = *(*at)++ ^ sign;
  if (head == ZERO) return (number){0, 0};
  if (head == INFINITE) return cyc_number_read(sign ? "-inf" : "inf");
  int exponent = head - UNIT;
  if (head == TINY || head == VAST) {
    exponent = (((*at)[0] ^ sign) << 8 | ((*at)[1] ^ sign)) - 0x8000;
    *at += 2;
  }
  const uint8_t *pairs = *at;
  while ((*(*at)++ ^ sign) & 1) continue;
  int count = 2 * (int)(*at - pairs) - (((*at)[-1] ^ sign) % 20 == 0);
  char *out = room;
  if (sign) *out++ = '-';
  for (int i = exponent > 0 ? 0 : exponent - 1; i < count || i < exponent; i++) {
    if (i == exponent) *out++ = '.';
    int pair = i >= 0 && i < count ? (pairs[i / 2] ^ sign) / 2 : 0;
    *out++ = (char)('0' + (i % 2 == 0 ? pair / 10 : pair % 10));
  }
  *out = 0;
  return cyc_number_read(room);
}

size_t cyc_number_key_write(const char *digits, void *out) {
  return (size_t)(cyc_put_number_key(out, cyc_number_read(digits)) - (uint8_t *)out);
}

size_t cyc_number_key_read(const void *key, size_t length, char *digits) {
  const uint8_t *const bytes = key, *at = key;
  if (length == 0) return 0;
  const uint8_t sign = *bytes < ZERO ? 0xFF : 0, head = *bytes ^ sign;
  strcpy(digits, "0");
  if (head == ZERO) return 1;
  size_t last = head == TINY || head == VAST ? 3 : 1;
  if (head >= INFINITE || last >= length) return 0;
  if (last == 3 && abs(((bytes[1] ^ sign) << 8 | (bytes[2] ^ sign)) - 0x8000) > 250) return 0;
  while (last < length && (bytes[last] ^ sign) & 1) last++;
  if (last == length || last > 100) return 0;
  cyc_get_number_key(&at, digits);
  return last + 1;
}
