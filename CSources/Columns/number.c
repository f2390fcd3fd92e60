// Single exact numbers: their text, and the arithmetic that may need more than 128 bits.
#include "packing.h"

#define TEN_FROM(x) \
  (x), (x) * 10, (x) * 100, (x) * 1000, (x) * 10000, (x) * 100000, (x) * 1000000, (x) * 10000000, \
    (x) * 100000000, (x) * 1000000000
#define E9 ((wide)1000000000)

const wide cyc_powers[39] = {1, 10, 100, 1000, 10000, 100000, 1000000, 10000000, 100000000,
  TEN_FROM(E9), TEN_FROM(E9 * E9 * 10), TEN_FROM(E9 * E9 * E9 * 100)};

// The signed builtin would need a function that libgcc lacks.
bool cyc_multiply_wide(wide a, wide b, wide *product) {
  unsigned_wide result;
  if (__builtin_mul_overflow(magnitude(a), magnitude(b), &result) || result >> 127) return false;
  *product = (a < 0) != (b < 0) ? -(wide)result : (wide)result;
  return true;
}

number cyc_number_read(const char *text) {
  number n = {0, 0};
  bool is_fraction = false;
  for (const char *at = text + (*text == '-'); *at != 0; at++) {
    if (*at == '.') {
      is_fraction = true;
    } else if (is_digit((uint8_t)*at) && n.value < cyc_powers[37]) {
      n.value = n.value * 10 + (*at - '0');
      n.scale += is_fraction;
    } else {
      return (number){(uintptr_t)text, BIG};
    }
  }
  if (*text == '-') n.value = -n.value;
  return n;
}

char *cyc_number_write(number n, char *out) {
  if (n.scale == 0 && (unsigned_wide)n.value < E9 / 10) return write_small((uint32_t)n.value, out);
  if (n.scale == BIG) return stpcpy(out, big_text(n));
  if (n.value < 0) *out++ = '-';
  unsigned_wide rest = magnitude(n.value);
  int count = digit_count(rest);
  char *end = out + (count > n.scale ? count : n.scale + 1) + (n.scale > 0), *at = end;
  char *point = n.scale > 0 ? end - n.scale : NULL;
  for (; rest >> 64 != 0; rest /= 10) {
    *--at = (char)('0' + rest % 10);
    if (at == point) *--at = '.';
  }
  for (uint64_t low = (uint64_t)rest; at > out; low /= 10) {
    *--at = (char)('0' + low % 10);
    if (at == point) *--at = '.';
  }
  *end = 0;
  return end;
}

int cyc_decimal_places(number n) {
  if (n.scale != BIG) return n.scale;
  const char *point = strchr(big_text(n), '.');
  return point ? (int)strlen(point + 1) : 0;
}

number cyc_trimmed(number n, char *room) {
  char text[CYC_NUMBER_BYTES], *end = cyc_number_write(n, text);
  for (int places = cyc_decimal_places(n); places > 0 && end[-1] == '0'; places--) *--end = 0;
  if (end[-1] == '.') *--end = 0;
  return cyc_number_read(strcpy(room, text));
}

int cyc_compare_by_keys(number a, number b) {
  uint8_t x[CYC_NUMBER_BYTES], y[CYC_NUMBER_BYTES];
  size_t x_length = (size_t)(cyc_put_number_key(x, a) - x);
  return compare_bytes(x, x_length, y, (size_t)(cyc_put_number_key(y, b) - y));
}

number cyc_arithmetic(cyc_big_arithmetic big, uint8_t operation, number a, number b, char *room) {
  number result;
  if (operation != '/' && try_arithmetic(operation, a, b, &result)) return result;
  if (operation != '/' && is_finite_number(a) && is_finite_number(b)) {
    return cyc_big_calculate(operation, a, b, room);
  }
  char x[CYC_NUMBER_BYTES], y[CYC_NUMBER_BYTES];
  cyc_number_write(a, x);
  cyc_number_write(b, y);
  big(operation, x, y, room);
  return cyc_number_read(room);
}

// Rounds half up once there are 17 significant digits and six more decimals than the sum has.
number cyc_mean(cyc_big_arithmetic big, number sum, uint64_t count, char *room) {
  if (sum.value == 0) return sum;
  if (sum.scale == BIG || magnitude(sum.value) >= (unsigned_wide)cyc_powers[31]) {
    return cyc_arithmetic(big, '/', sum, (number){count, 0}, room);
  }
  unsigned_wide dividend = magnitude(sum.value) * 1000000;
  int extra = 6;
  for (; dividend < count * (unsigned_wide)cyc_powers[16]; extra++) dividend *= 10;
  unsigned_wide quotient = dividend / count, remainder = dividend - quotient * count;
  for (; remainder == 0 && extra > 0 && quotient % 10 == 0; extra--) quotient /= 10;
  quotient += 2 * remainder >= count;
  return (number){sum.value < 0 ? -(wide)quotient : (wide)quotient, sum.scale + extra};
}

double cyc_number_float(number n, bool is_single) {
  // One division of exact operands rounds correctly.
  if (n.scale >= 0 && n.scale <= 18 && magnitude(n.value) < (uint64_t)1 << 53) {
    double value = (double)(int64_t)n.value / (double)(int64_t)cyc_powers[n.scale];
    return is_single ? (float)value : value;
  }
  // An exponent in place of the point, which strtod would expect in the locale's form.
  char text[CYC_NUMBER_BYTES], *end = cyc_number_write(n, text);
  int places = cyc_decimal_places(n);
  if (places > 0) {
    memmove(end - places - 1, end - places, (size_t)places);
    end[-1] = 'e';
    cyc_number_write((number){-places, 0}, end);
  }
  return is_single ? strtof(text, NULL) : strtod(text, NULL);
}

// Whole numbers below 1e16 have one decimal, as when they are printed.
number cyc_float_number(double value, bool is_single, char *room) {
  if (isinf(value)) return cyc_number_read(value < 0 ? "-inf" : "inf");
  cyc_decimal digits = cyc_shortest(value, is_single);
  if (digits.scale > 0) return (number){digits.mantissa, digits.scale};
  number n = {digits.mantissa, fabs(value) < 1e16};
  if (shift_left(&n.value, n.scale - digits.scale)) return n;
  char *end = cyc_number_write((number){digits.mantissa, 0}, room);
  memset(end, '0', (size_t)-digits.scale);
  end[-digits.scale] = 0;
  return cyc_number_read(room);
}

INLINE number imported(cyc_exact n) {
  return (number){(wide)((unsigned_wide)n.high << 64 | n.low), n.scale};
}

INLINE cyc_exact exported(number n) {
  return (cyc_exact){(uint64_t)n.value, (int64_t)(n.value >> 64), n.scale};
}

cyc_exact cyc_exact_power(int32_t exponent) { return exported((number){cyc_powers[exponent], 0}); }

bool cyc_exact_calculate(uint8_t operation, cyc_exact a, cyc_exact b, cyc_exact *result) {
  number n;
  if (!try_arithmetic(operation, imported(a), imported(b), &n)) return false;
  *result = exported(n);
  return true;
}

int32_t cyc_exact_compare(cyc_exact a, cyc_exact b) {
  return compare_numbers(imported(a), imported(b));
}

size_t cyc_exact_write(cyc_exact n, uint8_t *out) {
  return (size_t)(cyc_number_write(imported(n), (char *)out) - (char *)out);
}
