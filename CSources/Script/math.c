// Transcendental functions with the same result on every processor.
//
// glibc picks the code of exp, log, pow, sin and others by the processor's features, and the
// variants differ in the last bit. Its functions for binary128 have one variant, in software. Their
// error is 60 bits below a double's last, so rounding them gives the correctly rounded result,
// whatever the version of the library.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <math.h>

#if __LDBL_MANT_DIG__ == 113
typedef long double quad;
#define QUAD_FUNCTION(name, ...) extern quad name##_quad(__VA_ARGS__) __asm__(#name "l")
#else
typedef __float128 quad;
#define QUAD_FUNCTION(name, ...) extern quad name##_quad(__VA_ARGS__) __asm__(#name "f128")
#endif

enum {
  // A function takes about a microsecond, a power two.
  FUNCTION_STEPS = 10,
  POWER_STEPS = 22,
  // Low bits of a binary128 result that may hold the library's error.
  NOISE_BITS = 8,
};

static bool is_portable(const run_state *run) {
  return run && run->script && !run->script->is_version1;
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
  cyc_script_count(POWER_STEPS);
  return rounded(pow_quad(base, exponent));
}

// Whether the function that is called is to be computed in binary128, which the script pays for.
static bool pay_if_portable(lua_State *L) {
  if (!is_portable(run_of(L))) return false;
  cyc_script_spend(L, FUNCTION_STEPS);
  return true;
}

#define UNARY_FUNCTIONS(X) \
  X(acos) X(asin) X(atan) X(cos) X(cosh) X(exp) X(log) X(log10) X(sin) X(sinh) X(tan) X(tanh)

#define DEFINE(name)                                                          \
  QUAD_FUNCTION(name, quad);                                                  \
  static int math_##name(lua_State *L) {                                      \
    double x = luaL_checknumber(L, 1);                                        \
    lua_pushnumber(L, pay_if_portable(L) ? rounded(name##_quad(x)) : name(x)); \
    return 1;                                                                 \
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
