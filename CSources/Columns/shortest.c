// The shortest decimal of a floating-point number.
//
// The interval of reals that round to the number is scaled by a power of ten, exactly, and digits
// are dropped while it still holds an integer (U. Adams, Ryu, 2018). For the magnitudes that tables
// usually have, that needs 128 bits and no tables. Other numbers go through the C library.
#include <stdio.h>

#include "internal.h"

static cyc_decimal rounded(double value, int places) {
  char text[40], *at = text;
  snprintf(text, sizeof text, "%.*e", places, value);
  int64_t mantissa = 0;
  for (; *at != 'e'; at++) {
    if (is_digit((uint8_t)*at)) mantissa = mantissa * 10 + (*at - '0');
  }
  return (cyc_decimal){mantissa, places - atoi(at + 1)};
}

static bool reads_back(cyc_decimal digits, double value, bool is_single) {
  char text[40];
  snprintf(text, sizeof text, "%llde%d", (long long)digits.mantissa, -digits.scale);
  return (is_single ? strtof(text, NULL) : strtod(text, NULL)) == value;
}

static cyc_decimal by_trial(double value, bool is_single, bool is_power_of_two) {
  // A normal number keeps so many digits, and fewer show as trailing zeros.
  int places = is_single ? (isnormal((float)value) ? 5 : 0) : isnormal(value) ? 14 : 0;
  cyc_decimal digits;
  for (;; places++) {
    digits = rounded(value, places);
    if (places == 16 || reads_back(digits, value, is_single)) break;
    digits.mantissa++;
    if (is_power_of_two && reads_back(digits, value, is_single)) break;
  }
  for (; digits.mantissa % 10 == 0; digits.scale--) digits.mantissa /= 10;
  return digits;
}

static cyc_decimal of_positive(double value, bool is_single) {
  const uint64_t bits = load_word((const uint8_t *)&value), one = (uint64_t)1 << 52;
  const int precision = is_single ? 23 : 52, exponent = (int)(bits >> 52) - 1023;
  const uint64_t significand = ((bits & (one - 1)) | one) >> (52 - precision);
  // 78913 / 2^18 is log10(2). The scaled number has at least 9 or 17 digits.
  int scale = (is_single && exponent < 24 ? 8 : 16) - (exponent * 78913 >> 18);
  // Below a power of two, the next number is half as far as above it.
  const bool is_power_of_two = (bits & (one - 1)) == 0;
  if (scale < 0 || scale > 31) return by_trial(value, is_single, is_power_of_two);

  // In quarters of the last place, with `shift` bits of fraction.
  const int fraction = precision + 2 - exponent - scale, shift = fraction < 1 ? 1 : fraction;
  const unsigned_wide quarter = (unsigned_wide)cyc_powers[scale] >> scale << (shift - fraction);
  const unsigned_wide exact = 4 * significand * quarter;
  const unsigned_wide reach = is_power_of_two ? quarter : 2 * quarter;
  const uint64_t is_open = significand & 1;
  // The candidates are above `below`, up to `last`.
  uint64_t below = (uint64_t)((exact - reach + is_open - 1) >> shift);
  uint64_t last = (uint64_t)((exact + 2 * quarter - is_open) >> shift);
  uint64_t nearest = (uint64_t)(exact >> shift), unit = 1;
  for (; last / 10 > below / 10; scale--) {
    below /= 10;
    last /= 10;
    nearest /= 10;
    unit *= 10;
  }
  unsigned_wide half = (unsigned_wide)((2 * nearest + 1) * unit) << (shift - 1);
  bool rounds_up = exact > half || (exact == half && nearest % 2 == 1);
  nearest += nearest == below || (rounds_up && nearest < last);
  return (cyc_decimal){(int64_t)nearest, scale};
}

cyc_decimal cyc_shortest(double value, bool is_single) {
  if (value == 0) return (cyc_decimal){0, 0};
  cyc_decimal digits = of_positive(fabs(value), is_single);
  if (value < 0) digits.mantissa = -digits.mantissa;
  return digits;
}
