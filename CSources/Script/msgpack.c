// cmsgpack: Lua values to MessagePack and back, as in Redis.
//
//   nil, booleans     1 byte
//   numbers           the shortest integer; otherwise a float if that is exact, or a double
//   strings           str, whatever their bytes
//   tables            an array if the keys are 1, 2, 3..., else a map; nil below 16 levels
//
// A general library is not used, because it would allocate whatever the input claims, and outside
// the budget that all replicas count alike.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <limits.h>
#include <math.h>

enum {
  LEVELS = 16,
};

// -------------------------------------------------------------------------------------- writing

// Writes a tag byte and a big-endian number.
static void put_number(lua_State *L, uint8_t first, uint64_t number, int size) {
  uint8_t bytes[9] = {first};
  for (int i = 0; i < size; i++) bytes[1 + i] = (uint8_t)(number >> 8 * (size - 1 - i));
  cyc_script_put(L, bytes, 1 + (size_t)size);
}

// Writes a count: within the tag byte below `limit`, else in two bytes after the tag `first`, or in
// four after the next tag.
static void put_count(lua_State *L, size_t count, uint8_t short_form, size_t limit, uint8_t first) {
  if (count < limit) {
    put_number(L, (uint8_t)(short_form | count), 0, 0);
  } else if (count <= UINT16_MAX) {
    put_number(L, first, count, 2);
  } else {
    put_number(L, first + 1, count, 4);
  }
}

static void put_string(lua_State *L, const char *text, size_t length) {
  if (length >= 32 && length <= UINT8_MAX) {
    put_number(L, 0xd9, length, 1);
  } else {
    put_count(L, length, 0xa0, 32, 0xda);
  }
  cyc_script_put(L, text, length);
}

static void put_integer(lua_State *L, int64_t value) {
  if (value >= -32 && value <= 127) {
    put_number(L, (uint8_t)value, 0, 0);
    return;
  }
  uint64_t digits = (uint64_t)(value < 0 ? ~value : value);
  int sign = value < 0, power = 0;  // of two, in bytes
  while (power < 3 && digits >> ((8 << power) - sign) != 0) power++;
  put_number(L, (uint8_t)((sign ? 0xd0 : 0xcc) + power), (uint64_t)value, 1 << power);
}

static void put_double(lua_State *L, double value) {
  int size = (double)(float)value == value ? 4 : 8;
  put_number(L, size == 4 ? 0xca : 0xcb, cyc_script_bits(value, (size_t)size), size);
}

static bool is_whole(double value, double limit) {
  return value >= -limit && value < limit && floor(value) == value;
}

// Counts the entries of the table on top, and finds whether their keys are 1, 2, 3... without a
// gap.
static size_t count_entries(lua_State *L, bool *is_array) {
  size_t count = 0;
  double highest = 0;
  *is_array = true;
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    lua_pop(L, 1);
    count++;
    double key = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
    if (key <= 0 || !is_whole(key, INT_MAX + 1.0)) *is_array = false;
    if (key > highest) highest = key;
  }
  if (highest != (double)count) *is_array = false;
  return count;
}

// Encodes and pops the value on top.
static void put_value(lua_State *L, int level);

static void put_table(lua_State *L, int level) {
  bool is_array;
  size_t count = count_entries(L, &is_array);
  cyc_script_spend(L, count);
  if (is_array) {
    put_count(L, count, 0x90, 16, 0xdc);
    for (size_t i = 1; i <= count; i++) {
      lua_rawgeti(L, -1, (int)i);
      put_value(L, level + 1);
    }
    return;
  }
  put_count(L, count, 0x80, 16, 0xde);
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    lua_pushvalue(L, -2);
    put_value(L, level + 1);
    put_value(L, level + 1);
  }
}

static void put_value(lua_State *L, int level) {
  luaL_checkstack(L, 4, "in function pack");
  cyc_script_spend(L, prices_of(L)->msgpack_value);
  int type = lua_type(L, -1);
  if (type == LUA_TNUMBER) {
    double value = lua_tonumber(L, -1);
    if (is_whole(value, 0x1p63)) {
      put_integer(L, (int64_t)value);
    } else {
      put_double(L, value);
    }
  } else if (type == LUA_TSTRING) {
    size_t length;
    const char *text = lua_tolstring(L, -1, &length);
    put_string(L, text, length);
  } else if (type == LUA_TBOOLEAN) {
    put_number(L, lua_toboolean(L, -1) ? 0xc3 : 0xc2, 0, 0);
  } else if (type == LUA_TTABLE && level < LEVELS) {
    put_table(L, level);
  } else {
    put_number(L, 0xc0, 0, 0);
  }
  lua_pop(L, 1);
}

static int pack(lua_State *L) {
  int count = lua_gettop(L);
  if (count == 0) return luaL_argerror(L, 0, "MessagePack pack needs input.");
  cyc_script_begin_string(L);
  for (int i = 1; i <= count; i++) {
    luaL_checkstack(L, 1, "in function pack");
    lua_pushvalue(L, i);
    put_value(L, 0);
  }
  cyc_script_end_string(L);
  return 1;
}

// -------------------------------------------------------------------------------------- reading

typedef struct {
  const uint8_t *next;
  size_t left;
} input;

static const uint8_t *take(lua_State *L, input *in, size_t length) {
  if (length > in->left) luaL_error(L, "Missing bytes in input.");
  const uint8_t *bytes = in->next;
  in->next += length;
  in->left -= length;
  return bytes;
}

static uint64_t take_number(lua_State *L, input *in, int size) {
  const uint8_t *bytes = take(L, in, (size_t)size);
  uint64_t number = 0;
  for (int i = 0; i < size; i++) number = number << 8 | bytes[i];
  return number;
}

static void push_string(lua_State *L, input *in, size_t length) {
  const uint8_t *bytes = take(L, in, length);
  lua_pushlstring(L, (const char *)bytes, length);
}

static void push_value(lua_State *L, input *in);

// Does not preallocate: the claimed count is untrusted, and each value needs at least a byte of
// input.
static void push_array(lua_State *L, input *in, uint64_t count) {
  lua_newtable(L);
  for (uint64_t i = 1; i <= count; i++) {
    lua_pushnumber(L, (lua_Number)i);
    push_value(L, in);
    lua_rawset(L, -3);
  }
}

static void push_map(lua_State *L, input *in, uint64_t count) {
  lua_newtable(L);
  for (uint64_t i = 0; i < count; i++) {
    push_value(L, in);
    push_value(L, in);
    lua_settable(L, -3);  // which refuses nil as a key, as rawset does not
  }
}

static void push_value(lua_State *L, input *in) {
  luaL_checkstack(L, 3, "in function mp_decode_to_lua_array");
  cyc_script_spend(L, prices_of(L)->msgpack_value);
  uint8_t first = *take(L, in, 1);
  switch (first) {
    case 0x80 ... 0x8f: push_map(L, in, first & 15); break;
    case 0x90 ... 0x9f: push_array(L, in, first & 15); break;
    case 0xa0 ... 0xbf: push_string(L, in, first & 31); break;
    case 0xc0: lua_pushnil(L); break;
    case 0xc2:
    case 0xc3: lua_pushboolean(L, first == 0xc3); break;
    case 0xca: lua_pushnumber(L, cyc_script_number(take_number(L, in, 4), 4)); break;
    case 0xcb: lua_pushnumber(L, cyc_script_number(take_number(L, in, 8), 8)); break;
    case 0xcc: lua_pushnumber(L, (uint8_t)take_number(L, in, 1)); break;
    case 0xcd: lua_pushnumber(L, (uint16_t)take_number(L, in, 2)); break;
    case 0xce: lua_pushnumber(L, (uint32_t)take_number(L, in, 4)); break;
    case 0xd0: lua_pushnumber(L, (int8_t)take_number(L, in, 1)); break;
    case 0xd1: lua_pushnumber(L, (int16_t)take_number(L, in, 2)); break;
    case 0xd2: lua_pushnumber(L, (int32_t)take_number(L, in, 4)); break;
    case 0xcf:  // has a sign to Redis, too
    case 0xd3: lua_pushnumber(L, (lua_Number)(int64_t)take_number(L, in, 8)); break;
    case 0xd9: push_string(L, in, take_number(L, in, 1)); break;
    case 0xda: push_string(L, in, take_number(L, in, 2)); break;
    case 0xdb: push_string(L, in, take_number(L, in, 4)); break;
    case 0xdc: push_array(L, in, take_number(L, in, 2)); break;
    case 0xdd: push_array(L, in, take_number(L, in, 4)); break;
    case 0xde: push_map(L, in, take_number(L, in, 2)); break;
    case 0xdf: push_map(L, in, take_number(L, in, 4)); break;
    case 0xc1:
    case 0xc4 ... 0xc9:
    case 0xd4 ... 0xd8: luaL_error(L, "Bad data format in input."); break;
    default: lua_pushnumber(L, (int8_t)first);
  }
}

// Pushes up to `limit` values from `offset` on; returns how many. 0 for both: all there are.
static int unpack_some(lua_State *L, int limit, int offset) {
  size_t length;
  const uint8_t *start = (const uint8_t *)luaL_checklstring(L, 1, &length);
  if (offset < 0 || limit < 0) {
    return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset,
                      (int)length);
  }
  if ((size_t)offset > length) {
    return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int)length);
  }
  bool is_all = limit == 0 && offset == 0;
  input in = {start + offset, length - (size_t)offset};
  int count = 0;
  for (; in.left > 0 && (is_all || count < limit); count++) push_value(L, &in);
  if (is_all) return count;
  luaL_checkstack(L, 1, "in function mp_unpack_full");
  lua_pushinteger(L, in.left == 0 ? -1 : in.next - start);
  lua_insert(L, -1 - count);
  return count + 1;
}

static int unpack(lua_State *L) { return unpack_some(L, 0, 0); }

static int unpack_one(lua_State *L) {
  return unpack_some(L, 1, (int)luaL_optinteger(L, 2, 0));
}

static int unpack_limit(lua_State *L) {
  return unpack_some(L, (int)luaL_checkinteger(L, 2), (int)luaL_optinteger(L, 3, 0));
}

int cyc_script_open_msgpack(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"pack", pack},
    {"unpack", unpack},
    {"unpack_one", unpack_one},
    {"unpack_limit", unpack_limit},
    {NULL, NULL},
  };
  lua_newtable(L);
  luaL_register(L, NULL, functions);
  return 1;
}

#endif
