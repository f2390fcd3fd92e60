// cjson, from lua-cjson 2.1.0. Replaces its strbuf.c.
//
// That library builds strings with malloc, and leaks them when a script ends inside it. The
// functions here allocate from Lua instead, so the memory counts against the budget and is freed at
// the end of the run.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <math.h>

enum {
  // Bytes of JSON read or written per step.
  READ_BYTES = 4,
  // cjson counts bytes in an int, and reserves six for each byte of a string that it encodes.
  BUFFER_BYTES_MAX = 1 << 30,
  STRING_BYTES_MAX = BUFFER_BYTES_MAX / 6,
  // Steps per element of an array that may be sparse; enough to keep the result below 2 GiB.
  HOLE_STEPS = 8,
  // The cost of cjson.new.
  MODULE_STEPS = 1000,
  // The nesting limit of encoded tables.
  JSON_DEPTH = 1000,
  // The initial size of a buffer without a size hint.
  STRBUF_DEFAULT_SIZE = 1024,
};

// --------------------------------------------------------------------------------------- strbuf

// As in cjson's strbuf.h, whose inline functions append directly while there is room.
typedef struct strbuf_t {
  char *buf;
  int size, length;
  int increment;
  int dynamic;  // was made by `strbuf_new`
  int reallocs, debug;
} strbuf_t;

// Called by cjson.
void strbuf_init(strbuf_t *t, int length);
strbuf_t *strbuf_new(int length);
void strbuf_free(strbuf_t *t);
void strbuf_resize(strbuf_t *t, int length);
void strbuf_append_string(strbuf_t *t, const char *bytes);

static void *allocate(void *old, size_t old_size, size_t size) {
  return luaM_realloc_(cyc_script_running->state, old, old_size, size);
}

void strbuf_init(strbuf_t *t, int length) {
  *t = (strbuf_t){.size = length > 0 ? length + 1 : STRBUF_DEFAULT_SIZE};
  t->buf = allocate(NULL, 0, (size_t)t->size);
  t->buf[0] = 0;
}

strbuf_t *strbuf_new(int length) {
  strbuf_t *t = allocate(NULL, 0, sizeof *t);
  strbuf_init(t, length);
  t->dynamic = true;
  return t;
}

void strbuf_free(strbuf_t *t) {
  if (t->buf) allocate(t->buf, (size_t)t->size, 0);
  t->buf = NULL;
  if (t->dynamic) allocate(t, sizeof *t, 0);
}

// Always leaves room for a terminating NUL.
void strbuf_resize(strbuf_t *t, int length) {
  if (length > BUFFER_BYTES_MAX) cyc_script_run_out_of_memory(cyc_script_running->state);
  int more = t->size < BUFFER_BYTES_MAX / 3 * 2 ? t->size + t->size / 2 : BUFFER_BYTES_MAX;
  int room = length >= more ? length + 1 : more;
  t->buf = allocate(t->buf, (size_t)t->size, (size_t)room);
  t->size = room;
}

void strbuf_append_string(strbuf_t *t, const char *bytes) {
  int length = (int)strlen(bytes);
  if (length >= t->size - t->length) strbuf_resize(t, t->length + length);
  memcpy(t->buf + t->length, bytes, (size_t)length);
  t->length += length;
}

// ------------------------------------------------------------------------------------ functions

static void pay_for_scalar(lua_State *L, int index) {
  // lua_objlen would convert a number to a string.
  size_t length = lua_type(L, index) == LUA_TSTRING ? lua_objlen(L, index) : 0;
  if (length > STRING_BYTES_MAX) cyc_script_run_out_of_memory(L);
  if (lua_type(L, index) == LUA_TNUMBER) cyc_script_count(prices_of(L)->json_number);
  cyc_script_spend(L, length / READ_BYTES);
}

// Charges for every value inside the one on top of the stack, once per occurrence.
static void pay_for_value(lua_State *L, int depth) {
  cyc_script_spend(L, prices_of(L)->json_value);
  pay_for_scalar(L, -1);
  if (!lua_istable(L, -1) || depth > JSON_DEPTH) return;
  luaL_checkstack(L, 2, "excessive nesting");
  lua_Number length = 0;
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    if (lua_type(L, -2) == LUA_TNUMBER) length = fmax(length, lua_tonumber(L, -2));
    if (lua_type(L, -2) == LUA_TSTRING) pay_for_scalar(L, -2);
    pay_for_value(L, depth + 1);
    lua_pop(L, 1);
  }
  if (run_of(L)->allows_sparse_json) {
    cyc_script_spend(L, HOLE_STEPS * (uint64_t)fmin(length, INT32_MAX));
  }
}

static int encode(lua_State *L) {
  if (lua_gettop(L) == 1) pay_for_value(L, 0);
  return cyc_script_call_wrapped(L);
}

// The commas outside of strings.
static uint64_t count_separators(const char *text, size_t length) {
  uint64_t count = 0;
  bool is_in_string = false;
  for (size_t i = 0; i < length; i++) {
    if (text[i] == '"') is_in_string = !is_in_string;
    count += text[i] == ',' && !is_in_string;
    i += text[i] == '\\';
  }
  return count;
}

static int decode(lua_State *L) {
  if (lua_isstring(L, 1)) {
    // First, because lua_tolstring would run the collector for a number, unlike in old logs.
    const size_t length = lua_objlen(L, 1);
    const char *text = lua_tostring(L, 1);
    if (length >= BUFFER_BYTES_MAX) cyc_script_run_out_of_memory(L);
    uint64_t price = prices_of(L)->json_separator;
    cyc_script_spend(L, length / READ_BYTES + (price ? price * count_separators(text, length) : 0));
  }
  return cyc_script_call_wrapped(L);
}

// The depth limit must not exceed the depth that is charged for.
static int limit_depth(lua_State *L) {
  if (!lua_isnoneornil(L, 1) && luaL_checkint(L, 1) > JSON_DEPTH) {
    return luaL_argerror(L, 1, "expected integer between 1 and 1000");
  }
  return cyc_script_call_wrapped(L);
}

// cjson.encode_sparse_array(convert, ratio, safe). With more holes than the defaults allow, one
// value can encode as a billion nulls.
static int allow_sparse(lua_State *L) {
  const lua_Integer ratio = luaL_optinteger(L, 2, 2), safe = luaL_optinteger(L, 3, 10);
  if (ratio < 1 || ratio > 2 || safe < 0 || safe > 10) run_of(L)->allows_sparse_json = true;
  return cyc_script_call_wrapped(L);
}

static int wrap_module(lua_State *L);

static int new_module(lua_State *L) {
  cyc_script_spend(L, MODULE_STEPS);
  cyc_script_call_wrapped(L);
  return wrap_module(L);
}

int cyc_script_open_json(lua_State *L) {
  lua_pushcfunction(L, luaopen_cjson);
  lua_call(L, 0, 1);
  return wrap_module(L);
}

// Makes the functions of the module on top charge for their work.
static int wrap_module(lua_State *L) {
  static const luaL_Reg later[] = {{"new", new_module}, {"encode_sparse_array", allow_sparse}};
  for (size_t i = 0; i < sizeof later / sizeof *later; i++) {
    if (run_of(L)->script->version >= GATE_REDIS74_LIBRARIES) {
      cyc_script_wrap(L, later[i].name, later[i].func);
    } else {
      lua_pushnil(L);
      lua_setfield(L, -2, later[i].name);
    }
  }
  cyc_script_wrap(L, "encode", encode);
  cyc_script_wrap(L, "encode_max_depth", limit_depth);
  cyc_script_wrap(L, "decode", decode);
  return 1;
}

bool cyc_script_check_json(lua_State *L) {
  run_state run = {.state = L, .prices = cyc_script_prices_of(1), .steps = UINT64_MAX};
  cyc_script_running = &run;
  lua_pushcfunction(L, luaopen_cjson);
  lua_call(L, 0, 1);
  lua_getfield(L, -1, "_VERSION");
  bool is_known = strcmp(lua_tostring(L, -1), "2.1.0") == 0;
  lua_settop(L, 0);
  lua_pushnil(L);
  lua_setglobal(L, "cjson");
  lua_gc(L, LUA_GCCOLLECT, 0);
  cyc_script_running = NULL;
  return is_known;
}

#endif
