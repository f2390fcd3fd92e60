// Finite numbers beyond 128 bits, in limbs of nine digits that are aligned to the decimal point.
#include "internal.h"

#define BASE 1000000000
#define LIMBS_MAX (CYC_NUMBER_BYTES / 9 + 8)

// Limb i counts BASE^(low + i). It may have any sign and exceed BASE, so adding needs no carries.
struct big_sum {
  int low, count, scale;
  int64_t *limbs;
};

static int64_t read_limb(const char *digits, int count) {
  int64_t limb = 0;
  for (int i = 0; i < count; i++) limb = limb * 10 + (digits[i] - '0');
  return limb;
}

static big_sum split_text(const char *text, int64_t *limbs) {
  const int whole = (int)strcspn(text, ".");
  const int scale = text[whole] ? (int)strlen(text + whole + 1) : 0;
  big_sum parts = {-((scale + 8) / 9), 0, scale, limbs};
  for (int from = -9 * parts.low - 9; from >= 0; from -= 9) {
    const int count = scale - from < 9 ? scale - from : 9;
    const int64_t padding = (int64_t)cyc_powers[9 - count];
    limbs[parts.count++] = read_limb(text + whole + 1 + from, count) * padding;
  }
  for (int end = whole; end > 0; end -= 9) {
    limbs[parts.count++] = end < 9 ? read_limb(text, end) : read_limb(text + end - 9, 9);
  }
  return parts;
}

static big_sum split_exact(unsigned_wide rest, int scale, int64_t *limbs) {
  big_sum parts = {-((scale + 8) / 9), 0, scale, limbs};
  const uint64_t padding = (uint64_t)cyc_powers[-9 * parts.low - scale];
  const uint64_t square = 1ull * BASE * BASE;
  for (uint64_t carry = 0; rest != 0 || carry != 0;) {
    const unsigned_wide upper = rest >> 64 ? rest / square : (uint64_t)rest / square;
    const uint64_t pair = (uint64_t)(rest - upper * square);
    carry += pair % BASE * padding;
    limbs[parts.count++] = (int64_t)(carry % BASE);
    carry = carry / BASE + pair / BASE * padding;
    limbs[parts.count++] = (int64_t)(carry % BASE);
    carry /= BASE;
    rest = upper;
  }
  return parts;
}

static big_sum split(number n, bool negates, int64_t *limbs) {
  const bool is_negative = n.scale == BIG ? *big_text(n) == '-' : n.value < 0;
  const big_sum parts = n.scale == BIG ? split_text(big_text(n) + is_negative, limbs)
                                       : split_exact(magnitude(n.value), n.scale, limbs);
  for (int i = 0; is_negative != negates && i < parts.count; i++) limbs[i] = -limbs[i];
  return parts;
}

// Writes the limbs of a sum times `sign`, each below BASE. Returns their number, or -1 if that
// product is negative.
static int carry_through(const big_sum *sum, int sign, uint32_t *out) {
  int64_t carry = 0;
  int count = 0;
  for (; count < sum->count || carry > 0; count++) {
    if (count < sum->count) carry += sign * sum->limbs[count];
    const int64_t limb = carry % BASE;
    out[count] = (uint32_t)(limb < 0 ? limb + BASE : limb);
    carry = carry / BASE - (limb < 0);
  }
  while (carry == 0 && count > 0 && out[count - 1] == 0) count--;
  return carry < 0 ? -1 : count;
}

static char *write_limb(uint32_t limb, char *out) {
  for (int i = 8; i >= 0; i--, limb /= 10) out[i] = (char)('0' + limb % 10);
  return out + 9;
}

number cyc_big_sum_total(const big_sum *sum, char *room) {
  uint32_t limbs[LIMBS_MAX];
  char *out = room;
  int count = carry_through(sum, 1, limbs);
  if (count < 0) {
    *out++ = '-';
    count = carry_through(sum, -1, limbs);
  }
  const int units = -sum->low;
  out = cyc_number_write((number){count > units ? limbs[count - 1] : 0, 0}, out);
  for (int i = count - 2; i >= units; i--) out = write_limb(limbs[i], out);
  char *const end = out + (sum->scale > 0) + sum->scale;
  *out++ = '.';
  for (int i = units - 1; out < end; i--) out = write_limb(i < count ? limbs[i] : 0, out);
  *end = 0;
  return cyc_number_read(room);
}

// The sum covers the limbs of the addend.
static void add_parts(big_sum *sum, big_sum parts) {
  int64_t *limbs = sum->limbs + (parts.low - sum->low);
  for (int i = 0; i < parts.count; i++) {
    limbs[i] += parts.limbs[i];
    if (LIKELY(limbs[i] < INT64_MAX / 4 && limbs[i] > INT64_MIN / 4)) continue;
    limbs[i + 1] += limbs[i] / BASE;
    limbs[i] %= BASE;
  }
  if (parts.scale > sum->scale) sum->scale = parts.scale;
}

// An empty sum whose limbs cover both, and one more for a carry.
static big_sum covering(big_sum a, big_sum b) {
  const int low = a.low < b.low ? a.low : b.low;
  const int high = a.low + a.count > b.low + b.count ? a.low + a.count : b.low + b.count;
  return (big_sum){low, high - low + 1, 0, NULL};
}

big_sum *cyc_big_sum_add(big_sum *sum, number n, cyc_arena *arena) {
  int64_t limbs[LIMBS_MAX];
  const big_sum parts = split(n, false, limbs), old = sum ? *sum : (big_sum){.low = parts.low};
  if (!sum || parts.low < old.low || parts.low + parts.count >= old.low + old.count) {
    const big_sum shape = covering(old, parts);
    const size_t bytes = (size_t)shape.count * sizeof *limbs;
    sum = cyc_arena_take(arena, sizeof *sum + bytes);
    *sum = shape;
    sum->limbs = memset(sum + 1, 0, bytes);
    add_parts(sum, old);
  }
  add_parts(sum, parts);
  return sum;
}

number cyc_big_calculate(uint8_t operation, number a, number b, char *room) {
  int64_t x_limbs[LIMBS_MAX], y_limbs[LIMBS_MAX], limbs[2 * LIMBS_MAX];
  const big_sum x = split(a, false, x_limbs), y = split(b, operation == '-', y_limbs);
  big_sum result = operation == '*'
    ? (big_sum){x.low + y.low, x.count + y.count, x.scale + y.scale, NULL}
    : covering(x, y);
  result.limbs = memset(limbs, 0, (size_t)result.count * sizeof *limbs);
  if (operation != '*') {
    add_parts(&result, x);
    add_parts(&result, y);
    return cyc_big_sum_total(&result, room);
  }
  for (int i = 0; i < x.count; i++) {
    for (int j = 0; j < y.count; j++) {
      const int64_t product = x_limbs[i] * y_limbs[j];
      limbs[i + j] += product % BASE;
      limbs[i + j + 1] += product / BASE;
    }
  }
  return cyc_big_sum_total(&result, room);
}
