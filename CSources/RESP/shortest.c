/*
 * Doubles with few digits, as Redis writes them since 7.2.
 *
 * This is Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with Integers").
 * The digits always read back as the same double, but about one result in a thousand is longer than
 * necessary. Redis has the same ones, and replicas need nothing but integer arithmetic to agree.
 */
#include "CCycladesRESP.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { POWER_LEAST = -348, POWER_STEP = 8 };

/* The leading 64 bits, rounded, of every eighth power of ten from 10^-348 on. */
static const uint64_t powers[] = {
    0xfa8fd5a0081c0288, 0xbaaee17fa23ebf76, 0x8b16fb203055ac76, 0xcf42894a5dce35ea,
    0x9a6bb0aa55653b2d, 0xe61acf033d1a45df, 0xab70fe17c79ac6ca, 0xff77b1fcbebcdc4f,
    0xbe5691ef416bd60c, 0x8dd01fad907ffc3c, 0xd3515c2831559a83, 0x9d71ac8fada6c9b5,
    0xea9c227723ee8bcb, 0xaecc49914078536d, 0x823c12795db6ce57, 0xc21094364dfb5637,
    0x9096ea6f3848984f, 0xd77485cb25823ac7, 0xa086cfcd97bf97f4, 0xef340a98172aace5,
    0xb23867fb2a35b28e, 0x84c8d4dfd2c63f3b, 0xc5dd44271ad3cdba, 0x936b9fcebb25c996,
    0xdbac6c247d62a584, 0xa3ab66580d5fdaf6, 0xf3e2f893dec3f126, 0xb5b5ada8aaff80b8,
    0x87625f056c7c4a8b, 0xc9bcff6034c13053, 0x964e858c91ba2655, 0xdff9772470297ebd,
    0xa6dfbd9fb8e5b88f, 0xf8a95fcf88747d94, 0xb94470938fa89bcf, 0x8a08f0f8bf0f156b,
    0xcdb02555653131b6, 0x993fe2c6d07b7fac, 0xe45c10c42a2b3b06, 0xaa242499697392d3,
    0xfd87b5f28300ca0e, 0xbce5086492111aeb, 0x8cbccc096f5088cc, 0xd1b71758e219652c,
    0x9c40000000000000, 0xe8d4a51000000000, 0xad78ebc5ac620000, 0x813f3978f8940984,
    0xc097ce7bc90715b3, 0x8f7e32ce7bea5c70, 0xd5d238a4abe98068, 0x9f4f2726179a2245,
    0xed63a231d4c4fb27, 0xb0de65388cc8ada8, 0x83c7088e1aab65db, 0xc45d1df942711d9a,
    0x924d692ca61be758, 0xda01ee641a708dea, 0xa26da3999aef774a, 0xf209787bb47d6b85,
    0xb454e4a179dd1877, 0x865b86925b9bc5c2, 0xc83553c5c8965d3d, 0x952ab45cfa97a0b3,
    0xde469fbd99a05fe3, 0xa59bc234db398c25, 0xf6c69a72a3989f5c, 0xb7dcbf5354e9bece,
    0x88fcf317f22241e2, 0xcc20ce9bd35c78a5, 0x98165af37b2153df, 0xe2a0b5dc971f303a,
    0xa8d9d1535ce3b396, 0xfb9b7cd9a4a7443c, 0xbb764c4ca7a44410, 0x8bab8eefb6409c1a,
    0xd01fef10a657842c, 0x9b10a4e5e9913129, 0xe7109bfba19c0c9d, 0xac2820d9623bf429,
    0x80444b5e7aa7cf85, 0xbf21e44003acdd2d, 0x8e679c2f5e44ff8f, 0xd433179d9c8cb841,
    0x9e19db92b4e31ba9, 0xeb96bf6ebadf77d9, 0xaf87023b9bf0ee6b,
};

/* The exponent of two that belongs to an element of `powers`; 217706 / 2^16 is log2(10). */
static int binary_exponent(int index) {
  return ((POWER_LEAST + POWER_STEP * index) * 217706 >> 16) - 63;
}

/* The upper half of a product, rounded. */
static uint64_t scale(uint64_t a, uint64_t b) {
  return (uint64_t)(((__uint128_t)a * b + (UINT64_C(1) << 63)) >> 64);
}

/* digits * 10^exponent */
typedef struct decimal {
  uint64_t digits;
  int exponent;
} decimal;

/* `value` is positive and finite. */
static decimal shorten(double value) {
  uint64_t bits;
  memcpy(&bits, &value, sizeof bits);
  const uint64_t one = UINT64_C(1) << 52;
  const int biased = (int)(bits >> 52);
  const uint64_t significand = bits % one + (biased > 0 ? one : 0);

  /* The value and the midpoints to its neighbours, as multiples of 2^exponent. */
  const int shift = __builtin_clzll(significand);
  const int exponent = (biased > 0 ? biased : 1) - 1075 - shift;
  const uint64_t exact = significand << shift, half = UINT64_C(1) << (shift - 1);
  const uint64_t above = exact + half, below = exact - (significand == one ? half / 2 : half);

  /* A power of ten that leaves 32 to 60 bits after the binary point. */
  int index = (-(exponent + 87) * 30103 / 100000 - POWER_LEAST) / POWER_STEP;
  while (exponent + binary_exponent(index) + 64 < -60) index++;
  while (exponent + binary_exponent(index) + 64 > -32) index--;
  const int point = -(exponent + binary_exponent(index) + 64);

  /* Cut digits off the upper midpoint while the rest stays within the interval. */
  uint64_t rest = scale(above, powers[index]) - 1;
  uint64_t width = rest - (scale(below, powers[index]) + 1);
  uint64_t distance = rest - scale(exact, powers[index]);
  uint64_t unit = UINT64_C(1) << point;
  decimal result = {0, -(POWER_LEAST + POWER_STEP * index)};
  for (; unit <= rest / 10; unit *= 10) result.exponent++;
  for (;; result.exponent--) {
    result.digits = result.digits * 10 + rest / unit;
    rest %= unit;
    const bool is_whole = result.exponent >= -(POWER_LEAST + POWER_STEP * index);
    if (is_whole ? rest <= width : rest < width) break;
    if (unit >> point > 1) {
      unit /= 10;
    } else {
      rest *= 10;
      width *= 10;
      distance *= 10;
    }
  }
  /* Of the numbers with that many digits, take the one that is closest to the value. */
  while (rest < distance && width - rest >= unit &&
         (rest + unit < distance || distance - rest > rest + unit - distance)) {
    result.digits--;
    rest += unit;
  }
  return result;
}

static uint8_t *put(uint8_t *out, const void *bytes, int count) {
  memcpy(out, bytes, (size_t)count);
  return out + count;
}

static uint8_t *put_zeros(uint8_t *out, int count) {
  memset(out, '0', (size_t)count);
  return out + count;
}

static uint8_t *put_decimal(uint8_t *out, decimal number) {
  uint8_t digits[CYC_INTEGER_MAX_BYTES];
  const int count = (int)cyc_integer_format((int64_t)number.digits, digits);
  const int whole = count + number.exponent, magnitude = abs(whole - 1);
  if (number.exponent >= 0 && number.exponent < 8) {
    return put_zeros(put(out, digits, count), number.exponent);
  }
  if (number.exponent < 0 && (number.exponent > -7 || magnitude < 4)) {
    if (whole <= 0) return put(put_zeros(put(out, "0.", 2), -whole), digits, count);
    return put(put(put(out, digits, whole), ".", 1), digits + whole, count - whole);
  }
  out = put(out, digits, 1);
  if (count > 1) out = put(put(out, ".", 1), digits + 1, count - 1);
  out = put(out, whole > 0 ? "e+" : "e-", 2);
  return out + cyc_integer_format(magnitude, out);
}

size_t cyc_double_format(double value, uint8_t *out) {
  uint8_t *end = out;
  if (isnan(value)) return (size_t)(put(end, "nan", 3) - out);
  if (signbit(value)) *end++ = '-';
  value = fabs(value);
  if (isinf(value)) {
    end = put(end, "inf", 3);
  } else if (value <= 0x1p62 && (double)(int64_t)value == value) {
    end += cyc_integer_format((int64_t)value, end);
  } else {
    end = put_decimal(end, shorten(value));
  }
  return (size_t)(end - out);
}
