// Transcendental functions with the same result on every processor.
//
// glibc picks the code of exp, log, pow, sin and others by the processor's features, and the
// variants differ in the last bit. Its functions for binary128 have one variant, in software. Their
// error is 60 bits below a double's last, so rounding them gives the correctly rounded result,
// whatever the version of the library.
//
// They take microseconds. Where a long double is computed in hardware, that is tried first (Ziv's
// strategy): unless it lies close to the middle between two doubles, it rounds to the same one.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <math.h>
#include <stdlib.h>

#if __LDBL_MANT_DIG__ == 113
typedef long double quad;
#define QUAD_FUNCTION(name, ...) extern quad name##_quad(__VA_ARGS__) __asm__(#name "l")
#else
typedef __float128 quad;
#define QUAD_FUNCTION(name, ...) extern quad name##_quad(__VA_ARGS__) __asm__(#name "f128")
#endif

enum {
  // Low bits of a binary128 result that may hold the library's error.
  NOISE_BITS = 8,
  // A generous bound on the error of a function for long doubles, in units of their last place.
  LONG_ERROR = 16,
};

static bool is_portable(const run_state *run) {
  return run && run->script && run->script->version >= GATE_EXACT_MATH;
}

// Rounds the library's error away first: a power that lies exactly between two doubles, as 3^34
// does, must not go the way of that error. Libraries also differ in the sign of NaN.
static double rounded(quad value) {
  if (value != value) return -NAN;
  unsigned __int128 bits;
  memcpy(&bits, &value, sizeof bits);
  bits = (bits + (1 << (NOISE_BITS - 1))) >> NOISE_BITS << NOISE_BITS;
  memcpy(&value, &bits, sizeof bits);
  return (double)value;
}

#if __LDBL_MANT_DIG__ == 64
// Whether all values within the error round to the same normal double.
static bool rounds_safely(long double value, double *result) {
  uint64_t digits;
  memcpy(&digits, &value, sizeof digits);
  int dropped = (int)(digits & 0x7ff);
  *result = (double)value;
  return fabs(*result) > 0x1p-1000 && fabs(*result) < 0x1p1000 && abs(dropped - 0x400) > LONG_ERROR;
}
#define TRY_LONG(call, result) \
  (cyc_script_running->script->version >= GATE_FAST_MATH && rounds_safely(call, result))
#else
#define TRY_LONG(call, result) false
#endif

QUAD_FUNCTION(pow, quad, quad);
// The C library's pow, by its second name.
extern double native_pow(double, double) __asm__("powf64");

// The powers that scripts mostly ask for, which need one rounding at most.
static bool find_simple_power(double base, double exponent, double *power) {
  if (exponent == 2) {
    *power = base * base;
    return true;
  }
  if (!(fabs(exponent) <= 1000) || exponent != floor(exponent)) return false;
  if (base == 2) {
    *power = ldexp(1, (int)exponent);
    return true;
  }
  if (exponent < 0 || exponent > 64 || base != floor(base)) return false;
  *power = 1;
  for (int i = 0; i < (int)exponent; i++) *power *= base;
  return fabs(*power) < 0x1p53;
}

// Lua's interpreter and its constant folding call pow for `^`, so this takes the place of the C
// library's in the whole program. Outside of a script it only forwards.
double pow(double base, double exponent) {
  if (!is_portable(cyc_script_running)) return native_pow(base, exponent);
  double power;
  if (find_simple_power(base, exponent, &power)) return power;
  cyc_script_count(cyc_script_running->prices->power);
  return TRY_LONG(powl(base, exponent), &power) ? power : rounded(pow_quad(base, exponent));
}

// Whether the function that is called is to be computed in binary128, which the script pays for.
static bool pay_if_portable(lua_State *L) {
  if (!is_portable(run_of(L))) return false;
  cyc_script_spend(L, prices_of(L)->math_function);
  return true;
}

#define UNARY_FUNCTIONS(X) \
  X(acos) X(asin) X(atan) X(cos) X(cosh) X(exp) X(log) X(log10) X(sin) X(sinh) X(tan) X(tanh)

#define DEFINE(name)                        \
  QUAD_FUNCTION(name, quad);                \
  static int math_##name(lua_State *L) {    \
    double x = luaL_checknumber(L, 1), y;   \
    if (!pay_if_portable(L)) {              \
      y = name(x);                          \
    } else if (!TRY_LONG(name##l(x), &y)) { \
      y = rounded(name##_quad(x));          \
    }                                       \
    lua_pushnumber(L, y);                   \
    return 1;                               \
  }
UNARY_FUNCTIONS(DEFINE)

QUAD_FUNCTION(atan2, quad, quad);

static int math_atan2(lua_State *L) {
  // In the order of Lua's own, which shows in the error when both are wrong.
  double x = luaL_checknumber(L, 2), y = luaL_checknumber(L, 1);
  lua_pushnumber(L, pay_if_portable(L) ? rounded(atan2_quad(y, x)) : atan2(y, x));
  return 1;
}

// Changes Lua's closures in place. New ones would move all that is allocated after them, and with
// that the order in which `pairs` visits keys that are tables: old logs would replay differently.
void cyc_script_redirect_math(lua_State *L) {
#define ENTRY(name) {#name, math_##name},
  static const luaL_Reg functions[] = {UNARY_FUNCTIONS(ENTRY) ENTRY(atan2)};
  for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
    lua_getfield(L, -1, functions[i].name);
    ((Closure *)lua_topointer(L, -1))->f = functions[i].func;
    lua_pop(L, 1);
  }
}

#endif
