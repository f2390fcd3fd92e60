// struct: numbers and strings to the bytes of a C struct and back, as in Redis.
//
//   > <        big-endian or little-endian from here on; little-endian at first
//   !n         align items to their size, up to n bytes; 8 without n
//   b B h H    1 or 2 bytes, signed and unsigned
//   l L T      8 bytes
//   in In      n bytes; 4 without n
//   f d        float, double
//   cn         n bytes of a string; 1 without n; 0 for all of it, or for as many as the
//              preceding number says
//   s          a NUL-terminated string
//   x          a zero byte
//
// Numbers that do not fit are truncated. Where C leaves that undefined, the result is that of x86:
// all replicas must agree, whatever their processors.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <ctype.h>
#include <limits.h>

enum {
  INTEGER_MAX = 32,  // bytes
};

typedef struct {
  const char *next;  // in the text that describes the struct
  size_t align;
  bool is_big;
  // The item that was parsed last:
  char option;
  size_t size;
  size_t padding;
} format;

static size_t number_or(lua_State *L, format *f, size_t otherwise) {
  if (!isdigit((unsigned char)*f->next)) return otherwise;
  size_t number = 0;
  while (isdigit((unsigned char)*f->next)) {
    number = 10 * number + (size_t)(*f->next++ - '0');
    if (number > INT_MAX) luaL_error(L, "integral size overflow");
  }
  return number;
}

static size_t size_of(lua_State *L, format *f) {
  switch (f->option) {
    case 'b':
    case 'B':
    case 'x': return 1;
    case 'h':
    case 'H': return 2;
    case 'f': return 4;
    case 'l':
    case 'L':
    case 'T':
    case 'd': return 8;
    case 'c': return number_or(L, f, 1);
    case 'i':
    case 'I': {
      size_t size = number_or(L, f, 4);
      if (size > INTEGER_MAX) {
        luaL_error(L, "integral size %d is larger than limit of %d", (int)size, INTEGER_MAX);
      }
      return size;
    }
    default: return 0;
  }
}

// Goes on to the next item, at `position` of the struct; false when there is none.
static bool advance(lua_State *L, format *f, size_t position) {
  if (!*f->next) return false;
  cyc_script_spend(L, prices_of(L)->struct_item);
  f->option = *f->next++;
  f->size = size_of(L, f);
  size_t unit = f->size < f->align ? f->size : f->align;
  f->padding = unit == 0 || f->option == 'c' ? 0 : (unit - (position & (unit - 1))) & (unit - 1);
  return true;
}

// Applies an option that stands for no item.
static void apply_option(lua_State *L, format *f) {
  switch (f->option) {
    case ' ': return;
    case '<': f->is_big = false; return;
    case '>': f->is_big = true; return;
    case '!': {
      size_t align = number_or(L, f, 8);
      if (align == 0 || (align & (align - 1)) != 0) {
        luaL_error(L, "alignment %d is not a power of 2", (int)align);
      }
      f->align = align;
      return;
    }
    default: {
      const char *text = lua_pushfstring(L, "invalid format option '%c'", f->option);
      luaL_argerror(L, 1, text);
    }
  }
}

static format begin(lua_State *L) {
  cyc_script_pay_to_read(L, 1);
  return (format){.next = luaL_checkstring(L, 1), .align = 1};
}

// -------------------------------------------------------------------------------------- writing

static uint64_t cut(double value) {
  if (value < -0x1p63 || value != value) return UINT64_C(1) << 63;
  if (value < 0) return (uint64_t)(int64_t)value;
  return value < 0x1p64 ? (uint64_t)value : 0;
}

static void put_integer(lua_State *L, const format *f, uint64_t value) {
  uint8_t bytes[INTEGER_MAX] = {0};
  for (size_t i = 0; i < f->size && i < sizeof value; i++) {
    bytes[f->is_big ? f->size - 1 - i : i] = (uint8_t)(value >> 8 * i);
  }
  cyc_script_put(L, bytes, f->size);
}

static int pack(lua_State *L) {
  static const uint8_t zeros[INTEGER_MAX];
  format f = begin(L);
  int argument = 2;
  size_t position = 0;
  lua_pushnil(L);  // a sentinel after the last argument
  cyc_script_begin_string(L);
  while (advance(L, &f, position)) {
    cyc_script_put(L, zeros, f.padding);
    position += f.padding + f.size;
    if (strchr("bBhHlLTiI", f.option)) {
      put_integer(L, &f, cut(luaL_checknumber(L, argument++)));
    } else if (strchr("fd", f.option)) {
      put_integer(L, &f, cyc_script_bits(luaL_checknumber(L, argument++), f.size));
    } else if (f.option == 'x') {
      cyc_script_put(L, zeros, 1);
    } else if (strchr("cs", f.option)) {
      size_t length;
      const char *text = luaL_checklstring(L, argument++, &length);
      if (f.size == 0) {
        f.size = length;
        position += length;
      }
      luaL_argcheck(L, length >= f.size, argument, "string too short");  // sic, the next one
      cyc_script_put(L, text, f.size);
      if (f.option == 's') {
        cyc_script_put(L, zeros, 1);
        position++;
      }
    } else {
      apply_option(L, &f);
    }
  }
  cyc_script_end_string(L);
  return 1;
}

// -------------------------------------------------------------------------------------- reading

static uint64_t integer_at(const format *f, const char *start) {
  const uint8_t *bytes = (const uint8_t *)start;
  uint64_t value = 0;
  for (size_t i = 0; i < f->size; i++) value = value << 8 | bytes[f->is_big ? i : f->size - 1 - i];
  return value;
}

static double number_at(const format *f, const char *start) {
  uint64_t value = integer_at(f, start);
  if (strchr("fd", f->option)) return cyc_script_number(value, f->size);
  if (!strchr("bhli", f->option)) return (double)value;
  size_t missing = f->size < sizeof value ? 8 * (sizeof value - f->size) : 0;
  return missing < 64 ? (double)((int64_t)(value << missing) >> missing) : 0;
}

// Pops the preceding number, which is the length of a `c0` string.
static size_t size_before(lua_State *L, int count, size_t left) {
  if (count == 0 || !lua_isnumber(L, -1)) luaL_error(L, "format 'c0' needs a previous size");
  double size = lua_tonumber(L, -1);
  luaL_argcheck(L, size >= 0 && size <= (double)left, 2, "data string too short");
  lua_pop(L, 1);
  return (size_t)size;
}

static int unpack(lua_State *L) {
  format f = begin(L);
  size_t length;
  const char *data = luaL_checklstring(L, 2, &length);
  lua_Integer first = luaL_optinteger(L, 3, 1);
  luaL_argcheck(L, first > 0, 3, "offset must be 1 or greater");
  size_t position = (size_t)first - 1;
  int count = 0;
  lua_settop(L, 2);
  while (advance(L, &f, position)) {
    position += f.padding;
    luaL_argcheck(L, position <= length && f.size <= length - position, 2,
                  "data string too short");
    luaL_checkstack(L, 2, "too many results");
    const char *start = data + position;
    if (strchr("bBhHlLTiIfd", f.option)) {
      lua_pushnumber(L, number_at(&f, start));
      count++;
    } else if (f.option == 'c') {
      if (f.size == 0) {
        f.size = size_before(L, count, length - position);
        count--;
      }
      lua_pushlstring(L, start, f.size);
      count++;
    } else if (f.option == 's') {
      const char *end = memchr(start, 0, length - position);
      if (!end) return luaL_error(L, "unfinished string in data");
      lua_pushlstring(L, start, (size_t)(end - start));
      f.size = (size_t)(end - start) + 1;
      count++;
    } else if (f.option != 'x') {
      apply_option(L, &f);
    }
    position += f.size;
  }
  lua_pushinteger(L, (lua_Integer)position + 1);
  return count + 1;
}

static int size(lua_State *L) {
  format f = begin(L);
  size_t position = 0;
  while (advance(L, &f, position)) {
    position += f.padding + f.size;
    luaL_argcheck(L, f.option != 's', 1, "option 's' has no fixed size");
    luaL_argcheck(L, f.option != 'c' || f.size > 0, 1, "option 'c0' has no fixed size");
    if (!isalnum((unsigned char)f.option)) apply_option(L, &f);
  }
  lua_pushinteger(L, (lua_Integer)position);
  return 1;
}

int cyc_script_open_struct(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"pack", pack}, {"unpack", unpack}, {"size", size}, {NULL, NULL}};
  lua_newtable(L);
  luaL_register(L, NULL, functions);
  return 1;
}

#endif
