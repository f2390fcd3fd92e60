// Replies and Lua's values.
//
//   RESP to Lua                      Lua to RESP
//   integer        number            number      integer, towards zero
//   bulk string    string            string      bulk string
//   null           false             false, nil  null
//   simple string  { ok = text }     true        1
//   error          { err = text }    table       as on the left, or an array up to its first nil
//
//   RESP3, after redis.setresp(3), and in the same form back
//   null           nil
//   boolean        boolean
//   double         { double = number }
//   map            { map = { key = value } }
//   set            { set = { element = true } }
//
// A table may also be a { big_number = text } or a { verbatim_string = { string = text, format =
// text } }, neither of which a command answers.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

// The nesting limit of tables: enough for any real reply, and safe for the C stack.
enum { DEPTH = 1000 };
// The memory that a returned value counts for, besides the bytes of a string.
enum { VALUE_BYTES = 16 };

// --------------------------------------------------------------------------------- from a reply

static void push_named(lua_State *L, const char *name, const char *text, size_t length) {
  lua_createtable(L, 0, 1);
  lua_pushlstring(L, text, length);
  lua_setfield(L, -2, name);
}

static const char *push(lua_State *L, const char *at, const char *end);

// Pushes a map or a set, whose items begin at `at`.
static const char *push_keys(lua_State *L, const char *at, const char *end, long long count,
                             const char *name) {
  bool is_map = name[0] == 'm';
  lua_createtable(L, 0, 1);
  lua_createtable(L, 0, (int)count);
  for (long long i = 0; i < count; i++) {
    at = push(L, at, end);
    if (is_map) {
      at = push(L, at, end);
    } else {
      lua_pushboolean(L, true);
    }
    lua_rawset(L, -3);
  }
  lua_setfield(L, -2, name);
  return at;
}

// Pushes the value at `at`, which this project's own writers made; returns where it ends.
static const char *push(lua_State *L, const char *at, const char *end) {
  const char *line = at + 1;
  const char *line_end = memchr(line, '\r', (size_t)(end - line));
  assert(line_end);
  size_t length = (size_t)(line_end - line);
  const char *next = line_end + 2;
  luaL_checkstack(L, 5, "the reply is nested too deeply");
  cyc_script_count(prices_of(L)->received_value);
  switch (*at) {
    case '+': push_named(L, "ok", line, length); return next;
    case '-': push_named(L, "err", line, length); return next;
    case ':': lua_pushnumber(L, (lua_Number)strtoll(line, NULL, 10)); return next;
    case '_': lua_pushnil(L); return next;
    case '#': lua_pushboolean(L, *line == 't'); return next;
    case ',':
      lua_createtable(L, 0, 1);
      lua_pushnumber(L, strtod(line, NULL));
      lua_setfield(L, -2, "double");
      return next;
    case '%': return push_keys(L, next, end, strtoll(line, NULL, 10), "map");
    case '~': return push_keys(L, next, end, strtoll(line, NULL, 10), "set");
    default: break;
  }
  long long size = strtoll(line, NULL, 10);
  if (size < 0) {
    lua_pushboolean(L, false);
    return next;
  }
  if (*at == '$') {
    assert(size <= end - next);
    lua_pushlstring(L, next, (size_t)size);
    return next + size + 2;
  }
  assert(*at == '*');
  lua_createtable(L, (int)size, 0);
  for (int i = 1; i <= size; i++) {
    next = push(L, next, end);
    lua_rawseti(L, -2, i);
  }
  return next;
}

bool cyc_script_push_reply(lua_State *L, const cyc_script_buffer *reply) {
  assert(reply->length > 0);
  const char *start = (const char *)reply->bytes;
  push(L, start, start + reply->length);
  return *start == '-';
}

// ---------------------------------------------------------------------------------- to a reply

static void append_number(cyc_script_buffer *reply, char mark, long long value) {
  char line[32], *at = line + sizeof line;
  *--at = '\n';
  *--at = '\r';
  uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
  do *--at = (char)('0' + rest % 10);
  while ((rest /= 10) > 0);
  if (value < 0) *--at = '-';
  *--at = mark;
  cyc_script_append(reply, at, (size_t)(line + sizeof line - at));
}

static void append_line(cyc_script_buffer *reply, char mark, const char *text, size_t length) {
  cyc_script_append(reply, &mark, 1);
  size_t start = reply->length;
  cyc_script_append(reply, text, length);
  for (size_t i = start; i < reply->length; i++) {
    if (reply->bytes[i] == '\r' || reply->bytes[i] == '\n') reply->bytes[i] = ' ';
  }
  cyc_script_append_string(reply, "\r\n");
}

void cyc_script_take_error(cyc_script_buffer *reply, const char *text, size_t length) {
  append_line(reply, '-', text, length);
}

static void append_null(lua_State *L, cyc_script_buffer *reply) {
  cyc_script_append_string(reply, run_of(L)->script->resp3 ? "_\r\n" : "$-1\r\n");
}

// Appends a field of the table on top as a line, if it is a string.
static bool append_field(lua_State *L, cyc_script_buffer *reply, const char *name, char mark) {
  lua_pushstring(L, name);
  lua_rawget(L, -2);
  size_t length;
  const char *text = lua_type(L, -1) == LUA_TSTRING ? lua_tolstring(L, -1, &length) : NULL;
  if (text) {
    cyc_script_spend_bytes(L, length);
    append_line(reply, mark, text, length);
  }
  lua_pop(L, 1);
  return text != NULL;
}

// Truncates to an integer. A number out of range becomes the least integer, as on x86.
static long long whole(lua_Number number) {
  bool fits = number > -0x1p63 && number < 0x1p63;
  return fits ? (long long)number : INT64_MIN;
}

static void take(lua_State *L, cyc_script_buffer *reply, int depth);

static void append_bulk(lua_State *L, cyc_script_buffer *reply, const char *text, size_t length) {
  // A table may hold the same string a million times.
  cyc_script_spend_bytes(L, length);
  append_number(reply, '$', (long long)length);
  cyc_script_append(reply, text, length);
  cyc_script_append_string(reply, "\r\n");
}

// Appends the table on top as a map, or its keys as a set.
static void take_keys(lua_State *L, cyc_script_buffer *reply, int depth, bool is_map) {
  long long count = 0;
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) count++;
  cyc_script_spend(L, (uint64_t)count);
  if (run_of(L)->script->resp3) {
    append_number(reply, is_map ? '%' : '~', count);
  } else {
    append_number(reply, '*', is_map ? 2 * count : count);
  }
  for (lua_pushnil(L); lua_next(L, -2);) {
    lua_pushvalue(L, -2);
    take(L, reply, depth + 1);
    if (is_map) {
      take(L, reply, depth + 1);
    } else {
      lua_pop(L, 1);
    }
  }
}

// Appends the table on top if it has a RESP3 type field; false if it has none.
static bool take_typed(lua_State *L, cyc_script_buffer *reply, int depth) {
  static const char *const names[] = {
    "double", "map", "set", "big_number", "verbatim_string", NULL,
  };
  bool resp3 = run_of(L)->script->resp3;
  for (int i = 0; names[i]; i++) {
    lua_pushstring(L, names[i]);
    lua_rawget(L, -2);
    int type = lua_type(L, -1);
    size_t length = 0;
    bool is_known = true;
    if (i == 0 && type == LUA_TNUMBER) {
      char digits[64];
      length = run_of(L)->script->format
                 ? run_of(L)->script->format(lua_tonumber(L, -1), (uint8_t *)digits)
                 : (size_t)snprintf(digits, sizeof digits, "%.17g", lua_tonumber(L, -1));
      if (resp3) append_line(reply, ',', digits, length);
      else append_bulk(L, reply, digits, length);
    } else if ((i == 1 || i == 2) && type == LUA_TTABLE) {
      take_keys(L, reply, depth, i == 1);
    } else if (i == 3 && type == LUA_TSTRING) {
      const char *text = lua_tolstring(L, -1, &length);
      cyc_script_spend_bytes(L, length);
      if (resp3) append_line(reply, '(', text, length);
      else append_bulk(L, reply, text, length);
    } else if (i == 4 && type == LUA_TTABLE) {
      lua_getfield(L, -1, "string");
      const char *text = luaL_optlstring(L, -1, "", &length);
      append_bulk(L, reply, text, length);
      lua_pop(L, 1);
    } else {
      is_known = false;
    }
    lua_pop(L, 1);
    if (is_known) return true;
  }
  return false;
}

static void take_table(lua_State *L, cyc_script_buffer *reply, int depth) {
  if (append_field(L, reply, "err", '-') || append_field(L, reply, "ok", '+')) return;
  if (take_typed(L, reply, depth)) return;
  int count = 0;
  for (bool is_there = true; is_there; count += is_there) {
    lua_rawgeti(L, -1, count + 1);
    is_there = !lua_isnil(L, -1);
    lua_pop(L, 1);
  }
  append_number(reply, '*', count);
  for (int i = 1; i <= count; i++) {
    lua_rawgeti(L, -1, i);
    take(L, reply, depth + 1);
  }
}

static void take(lua_State *L, cyc_script_buffer *reply, int depth) {
  size_t length;
  const char *text;
  if (depth > DEPTH || !lua_checkstack(L, 4)) {
    cyc_script_take_error(reply, "ERR reached lua stack limit", 27);
    lua_pop(L, 1);
    return;
  }
  cyc_script_spend(L, prices_of(L)->returned_value);
  if (prices_of(L)->is_exact) cyc_script_spend_bytes(L, VALUE_BYTES);
  switch (lua_type(L, -1)) {
    case LUA_TSTRING:
      text = lua_tolstring(L, -1, &length);
      append_bulk(L, reply, text, length);
      break;
    case LUA_TNUMBER: append_number(reply, ':', whole(lua_tonumber(L, -1))); break;
    case LUA_TTABLE: take_table(L, reply, depth); break;
    case LUA_TBOOLEAN:
      if (lua_toboolean(L, -1)) {
        append_number(reply, ':', 1);
        break;
      }
      append_null(L, reply);
      break;
    default: append_null(L, reply);
  }
  lua_pop(L, 1);
}

void cyc_script_take_value(lua_State *L, cyc_script_buffer *reply) { take(L, reply, 0); }

#endif
