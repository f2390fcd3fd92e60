// Value comparison, string-to-number conversion and message formatting. Replaces Lua's lobject.c.
//
// Lua converts a string to a number wherever it needs one: in instructions and in arguments. With
// many digits that takes as long as thousands of instructions. Every conversion passes through
// here, so this is where it is charged.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
  // The base cost of parsing a number, and the bytes parsed per further step.
  NUMBER_STEPS = 4,
  NUMBER_BYTES = 16,
};

// Defined by Lua.
void luaD_growstack(lua_State *L, int count);
void luaV_concat(lua_State *L, int count, int last);

// Called by Lua.
extern const TValue luaO_nilobject_;
int luaO_int2fb(unsigned count);
int luaO_fb2int(int code);
int luaO_rawequalObj(const TValue *a, const TValue *b);
int luaO_str2d(const char *bytes, double *number);
const char *luaO_pushvfstring(lua_State *L, const char *format, va_list given);
const char *luaO_pushfstring(lua_State *L, const char *format, ...);
void luaO_chunkid(char *name, const char *source, size_t size);

const TValue luaO_nilobject_ = {.tt = LUA_TNIL};

// Encodes a size as Lua's "floating point byte", rounding up: an exponent and three bits of
// mantissa.
int luaO_int2fb(unsigned count) {
  int power = 0;
  for (; count >= 16; power++) count = (count + 1) / 2;
  return (int)(count < 8 ? count : count - 8 + 8 * ((unsigned)power + 1));
}

int luaO_fb2int(int code) { return code < 8 ? code : (code % 8 + 8) << (code / 8 - 1); }

int luaO_rawequalObj(const TValue *a, const TValue *b) {
  return a->tt == LUA_TNIL ? b->tt == LUA_TNIL : is_same(a, b);
}

int luaO_str2d(const char *bytes, double *number) {
  char *end;
  *number = strtod(bytes, &end);
  if (end > bytes && (*end == 'x' || *end == 'X')) *number = (double)strtoul(bytes, &end, 16);
  bool is_number = end > bytes;
  while (isspace((unsigned char)*end)) end++;
  cyc_script_count(NUMBER_STEPS + strlen(bytes) / NUMBER_BYTES);
  if (cyc_script_running) cyc_script_end_if_spent(cyc_script_running->state);
  return is_number && *end == 0;
}

// ------------------------------------------------------------------------------------- messages

static void push(lua_State *L, TValue v) {
  if (L->stack_last - L->top <= 1) luaD_growstack(L, 1);
  *L->top++ = v;
}

static void push_string(lua_State *L, const char *bytes, size_t length) {
  push(L, (TValue){.value.gc = luaS_newlstr(L, bytes, length), .tt = LUA_TSTRING});
}

const char *luaO_pushvfstring(lua_State *L, const char *format, va_list given) {
  int count = 0;
  for (;; count += 2) {
    const char *mark = strchrnul(format, '%');
    push_string(L, format, (size_t)(mark - format));
    if (*mark == 0) break;
    const char *piece = "%";
    char letter[2] = {0};
    if (mark[1] == 's') piece = va_arg(given, const char *);
    if (!piece) piece = "(null)";
    if (mark[1] == 'c') {
      letter[0] = (char)va_arg(given, int);
      piece = letter;
    }
    if (mark[1] == 'd') {
      push(L, (TValue){.value.n = va_arg(given, int), .tt = LUA_TNUMBER});
    } else if (mark[1] == 'f') {
      push(L, (TValue){.value.n = va_arg(given, double), .tt = LUA_TNUMBER});
    } else {
      push_string(L, piece, strlen(piece));
    }
    format = mark + 2;
  }
  if (count > 0) luaV_concat(L, count + 1, (int)(L->top - L->base) - 1);
  L->top -= count;
  return (const char *)((const TString *)L->top[-1].value.gc + 1);
}

const char *luaO_pushfstring(lua_State *L, const char *format, ...) {
  va_list given;
  va_start(given, format);
  const char *message = luaO_pushvfstring(L, format, given);
  va_end(given);
  return message;
}

// A chunk's name starts with `@` or `=`. One of loadstring is named by the start of its source.
void luaO_chunkid(char *name, const char *source, size_t size) {
  if (*source == '@' || *source == '=') {
    snprintf(name, size, "%s", source + 1);
    return;
  }
  const int most = (int)(size - sizeof " [string \"...\"] ");
  int length = 0;
  while (length < most && !strchr("\r\n", source[length])) length++;
  snprintf(name, size, "[string \"%.*s%s\"]", length, source, source[length] ? "..." : "");
}

#endif
