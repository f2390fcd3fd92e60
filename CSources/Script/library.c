// The globals of a script: `redis`, and those of Lua's standard libraries that are deterministic
// and terminate.
//
// Files, processes, clocks, modules, coroutines, the collector and the loading of further code are
// removed. Functions that could be slow (string.rep, table.insert and others) or nondeterministic
// (tostring shows a table's address; math.random continues from the last script) are reimplemented.
// Those that only need to be charged for have a wrapper. Cluster version 3 has more: extensions.c.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

enum {
  // The Redis version that scripts see before cluster version 3.
  REDIS_VERSION = 0x07000f,
  // The base cost of a SHA-1.
  HASH_STEPS = 50,
  // The cost of fmod, which works digit by digit.
  REMAINDER_STEPS = 30,
  // Bytes that string.format builds per step.
  FORMATTED_BYTES = 2,
  // The cost of each of its arguments.
  CONVERSION_STEPS = 12,
};

// ---------------------------------------------------------------------------------- basic library

// As Lua's pcall, except that it cannot catch an exhausted budget. For an error that is a table, as
// those of redis.call are, it returns the message.
static int protected_call(lua_State *L) {
  luaL_checkany(L, 1);
  int code = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  if (code == 0) {
    lua_pushboolean(L, true);
    lua_insert(L, 1);
    return lua_gettop(L);
  }
  if (run_of(L)->spent) cyc_script_stop_if_spent(L);
  cyc_script_spend(L, prices_of(L)->error);
  if (lua_istable(L, -1)) {
    lua_getfield(L, -1, "err");
    if (lua_isstring(L, -1)) {
      lua_replace(L, -2);
    } else {
      lua_pop(L, 1);
    }
  }
  lua_pushboolean(L, false);
  lua_insert(L, -2);
  return 2;
}

// Wraps the handler of `xpcall`. When the steps run out, Lua calls the handler from inside the
// counting hook, which is disabled meanwhile, so a script's handler could run forever.
static int handle(lua_State *L) {
  if (run_of(L)->spent) return 1;
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_insert(L, 1);
  lua_call(L, 1, 1);
  return 1;
}

// xpcall(function, handler)
static int handled_call(lua_State *L) {
  luaL_checkany(L, 2);
  lua_settop(L, 2);
  lua_pushcclosure(L, handle, 1);
  lua_insert(L, 1);
  int code = lua_pcall(L, 0, LUA_MULTRET, 1);
  if (run_of(L)->spent) cyc_script_stop_if_spent(L);
  if (code != 0) cyc_script_spend(L, prices_of(L)->error);
  lua_pushboolean(L, code == 0);
  lua_replace(L, 1);
  return lua_gettop(L);
}

static int to_string(lua_State *L) {
  luaL_checkany(L, 1);
  if (luaL_callmeta(L, 1, "__tostring")) return 1;
  lua_settop(L, 1);
  switch (lua_type(L, 1)) {
    case LUA_TNUMBER: lua_tostring(L, 1); break;
    case LUA_TSTRING: break;
    case LUA_TBOOLEAN: lua_pushstring(L, lua_toboolean(L, 1) ? "true" : "false"); break;
    default: lua_pushstring(L, luaL_typename(L, 1));
  }
  return 1;
}

// ------------------------------------------------------------------------------------- functions

void cyc_script_wrap(lua_State *L, const char *name, lua_CFunction wrapper) {
  lua_getfield(L, -1, name);
  if (!lua_getupvalue(L, -1, 1)) lua_pushnil(L);
  lua_insert(L, -2);
  lua_pushcclosure(L, wrapper, 2);
  lua_setfield(L, -2, name);
}

int cyc_script_call_wrapped(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(2))(L); }

// Wraps functions that read all their arguments, and strings byte by byte.
static int pay_for_all(lua_State *L) {
  int count = lua_gettop(L);
  cyc_script_spend(L, (uint64_t)count);
  for (int i = 1; i <= count; i++) cyc_script_pay_to_read(L, i);
  return cyc_script_call_wrapped(L);
}

// Whether a format may have a %q.
static bool quotes(const char *format, size_t length) {
  const char *end = format + length;
  for (const char *at = format; (at = memchr(at, '%', (size_t)(end - at)));) {
    at += 1 + strspn(at + 1, "-+ #.0123456789");
    if (*at == 'q') return true;
  }
  return false;
}

// string.format(format, ...)
static int format(lua_State *L) {
  // Without %q, strings are only copied.
  size_t length, copied = 0;
  const char *text = lua_type(L, 1) == LUA_TSTRING ? lua_tolstring(L, 1, &length) : NULL;
  bool only_copies = prices_of(L)->is_exact && text && !quotes(text, length);
  for (int i = lua_gettop(L); i > 0; i--) {
    if (only_copies && i > 1) {
      size_t size = lua_type(L, i) == LUA_TSTRING ? lua_objlen(L, i) : 0;
      cyc_script_spend(L, CONVERSION_STEPS + size / STEP_BYTES);
      copied += size;
    } else {
      cyc_script_pay_to_read(L, i);
    }
  }
  int count = cyc_script_call_wrapped(L);
  length = lua_objlen(L, -1);
  cyc_script_spend(L, (length > copied ? length - copied : 0) / FORMATTED_BYTES);
  return count;
}

// string.byte(s, first, last)
static int byte(lua_State *L) {
  int count = cyc_script_call_wrapped(L);
  cyc_script_spend(L, (uint64_t)count);
  return count;
}

// Wraps every function of the table on top, to charge for it.
static void wrap_all(lua_State *L) {
  lua_pushnil(L);
  while (lua_next(L, -2)) {
    bool is_function = lua_iscfunction(L, -1);
    lua_pop(L, 1);
    if (!is_function) continue;
    lua_pushvalue(L, -2);
    cyc_script_wrap(L, lua_tostring(L, -2), pay_for_all);
    lua_pop(L, 1);
  }
}

static int unpack(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  // Lua's own check of the count overflows.
  int64_t first = luaL_optint(L, 2, 1);
  int64_t last = lua_isnoneornil(L, 3) ? (int64_t)lua_objlen(L, 1) : luaL_checkint(L, 3);
  if (last - first >= LUAI_MAXCSTACK) return luaL_error(L, "too many results to unpack");
  if (last >= first) cyc_script_spend(L, (uint64_t)(last - first + 1));
  return cyc_script_call_wrapped(L);
}

static int repeat(lua_State *L) {
  size_t length;
  const char *text = luaL_checklstring(L, 1, &length);
  int count = luaL_checkint(L, 2);
  if (count <= 0 || length == 0) count = 0;
  cyc_script_spend(L, (uint64_t)count * length / prices_of(L)->written_bytes);
  luaL_Buffer out;
  luaL_buffinit(L, &out);
  for (int i = 0; i < count; i++) luaL_addlstring(&out, text, length);
  luaL_pushresult(&out);
  return 1;
}

// SplitMix64, by Sebastiano Vigna.
static uint64_t next_random(run_state *run) {
  uint64_t x = run->random += 0x9e3779b97f4a7c15;
  x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
  x = (x ^ x >> 27) * 0x94d049bb133111eb;
  return x ^ x >> 31;
}

static int draw(lua_State *L) {
  lua_Number share = (lua_Number)(next_random(run_of(L)) >> 11) * 0x1p-53;
  int count = lua_gettop(L);
  if (count == 0) {
    lua_pushnumber(L, share);
    return 1;
  }
  if (count > 2) return luaL_error(L, "wrong number of arguments");
  lua_Number low = count == 1 ? 1 : luaL_checkint(L, 1);
  lua_Number high = luaL_checkint(L, count);
  luaL_argcheck(L, low <= high, count, "interval is empty");
  lua_pushnumber(L, floor(share * (high - low + 1)) + low);
  return 1;
}

static int find_remainder(lua_State *L) {
  int steps = REMAINDER_STEPS;
  if (prices_of(L)->is_exact) {
    // By the difference of the exponents.
    int dividend = (int)(cyc_script_bits(lua_tonumber(L, 1), 8) >> 52 & 0x7ff);
    int divisor = (int)(cyc_script_bits(lua_tonumber(L, 2), 8) >> 52 & 0x7ff);
    steps = 4 + (dividend > divisor ? (dividend - divisor) / 2 : 0);
  }
  cyc_script_spend(L, (uint64_t)steps);
  lua_pushnumber(L, fmod(luaL_checknumber(L, 1), luaL_checknumber(L, 2)));
  return 1;
}

static int seed(lua_State *L) {
  run_of(L)->random = (uint64_t)(int64_t)luaL_checkint(L, 1);
  return 0;
}

static void remove_fields(lua_State *L, const char *const *names) {
  for (; *names; names++) {
    lua_pushnil(L);
    lua_setfield(L, -2, *names);
  }
}

// bit.tohex(number, digits), with digits clamped to 8: the library negates it, which overflows for
// the least integer (CVE-2024-31449).
static int to_hex(lua_State *L) {
  if (lua_isnumber(L, 2)) {
    lua_Number digits = lua_tonumber(L, 2);
    lua_pushinteger(L, digits < -8 ? -8 : digits > 8 ? 8 : (lua_Integer)digits);
    lua_replace(L, 2);
  }
  return pay_for_all(L);
}

static int open_bits(lua_State *L) {
  lua_pushcfunction(L, luaopen_bit);
  lua_call(L, 0, 1);
  // `to_hex` replaces the wrapper, and calls the library's function.
  lua_getfield(L, -1, "tohex");
  lua_insert(L, -2);
  wrap_all(L);
  lua_pushnil(L);
  lua_pushvalue(L, -3);
  lua_pushcclosure(L, to_hex, 2);
  lua_setfield(L, -2, "tohex");
  lua_remove(L, -2);
  return 1;
}

// ----------------------------------------------------------------------------------------- redis

int cyc_script_fail(lua_State *L, bool raises, const char *text) {
  lua_createtable(L, 0, 1);
  lua_pushstring(L, text);
  lua_setfield(L, -2, "err");
  return raises ? lua_error(L) : 1;
}

bool cyc_script_pay(cyc_script_answer *answer, uint64_t steps) {
  // Some steps must remain to convert the reply.
  bool is_paid = steps + cyc_script_running->prices->command < answer->steps;
  answer->steps = is_paid ? answer->steps - steps : 0;
  return is_paid;
}

// A string is stored once by Lua and once more when it is returned. A small element takes about 60
// bytes, and 50 steps.
size_t cyc_script_room(const cyc_script_answer *answer) {
  size_t room = answer->memory / 2, steps = answer->steps + answer->steps / 4;
  return room < steps ? room : steps;
}

void cyc_script_answer_with(cyc_script_answer *answer, const uint8_t *reply, size_t length) {
  answer->length = 0;
  cyc_script_append(answer, reply, length);
}

enum { DIGITS_BYTES = 32 };

// With all digits, unlike Lua's own conversion. The general ways are slow for integers.
static const char *format_number(const cyc_script *script, double number, char *digits) {
  if (!(number >= 1 && number < 1e15) || number != (double)(int64_t)number) {
    if (script->format) {
      // Adding 0 drops the sign of a zero.
      digits[script->format(number + 0.0, (uint8_t *)digits)] = 0;
    } else {
      snprintf(digits, DIGITS_BYTES, "%.17g", number);
    }
    return digits;
  }
  char *at = digits + DIGITS_BYTES;
  *--at = 0;
  for (int64_t rest = (int64_t)number; rest > 0; rest /= 10) *--at = (char)('0' + rest % 10);
  return at;
}

int cyc_script_execute(lua_State *L, bool raises, uint32_t flags) {
  run_state *run = run_of(L);
  int count = lua_gettop(L);
  if (count == 0) {
    return cyc_script_fail(L, raises,
                           "ERR Please specify at least one argument for this redis lib call");
  }
  cyc_script_bytes *words = lua_newuserdata(L, (size_t)count * sizeof *words);
  size_t length = 0;
  for (int i = 1; i <= count; i++) {
    if (lua_type(L, i) == LUA_TNUMBER) {
      char digits[DIGITS_BYTES];
      lua_pushstring(L, format_number(run->script, lua_tonumber(L, i), digits));
      lua_replace(L, i);
    } else if (lua_type(L, i) != LUA_TSTRING) {
      return cyc_script_fail(L, raises,
                             "ERR Lua redis lib command arguments must be strings or integers");
    }
    words[i - 1].start = (const uint8_t *)lua_tolstring(L, i, &words[i - 1].length);
    length += words[i - 1].length;
  }
  size_t room = run->memory;
  cyc_script_spend_bytes(L, length);
  run->memory = room;
  // Charge before the command: a script that ended right after a pop would lose the element.
  cyc_script_spend(L, run->prices->command + run->prices->argument * (uint64_t)count);
  run->answer.steps = run->steps;
  run->answer.memory = run->memory;
  run->script->call(run->script->context, words, (uint32_t)count, run->flags | flags,
                    &run->answer);
  run->steps = run->answer.steps;
  cyc_script_spend(L, run->answer.length / 16);
  // The arguments may fill the whole stack.
  lua_settop(L, 0);
  bool is_error = cyc_script_push_reply(L, &run->answer);
  return is_error && raises ? lua_error(L) : 1;
}

static int call(lua_State *L) { return cyc_script_execute(L, true, 0); }

static int try_call(lua_State *L) { return cyc_script_execute(L, false, 0); }

static int status_reply(lua_State *L) {
  if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
    return cyc_script_fail(L, false, "ERR wrong number or type of arguments");
  }
  lua_createtable(L, 0, 1);
  lua_insert(L, 1);
  lua_setfield(L, 1, "ok");
  return 1;
}

// A message of a single word has no error code, and gets ERR.
static int error_reply(lua_State *L) {
  if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
    return cyc_script_fail(L, false, "ERR wrong number or type of arguments");
  }
  const char *text = lua_tostring(L, 1);
  if (*text == '-') text++;
  lua_pushfstring(L, "%s%s", strchr(text, ' ') ? "" : "ERR ", text);
  return cyc_script_fail(L, false, lua_tostring(L, -1));
}

static int sha1hex(lua_State *L) {
  if (lua_gettop(L) != 1) return cyc_script_fail(L, true, "ERR wrong number of arguments");
  cyc_script_bytes text;
  text.start = (const uint8_t *)luaL_checklstring(L, 1, &text.length);
  cyc_script_spend(L, HASH_STEPS + text.length / 8);
  char name[CYC_SCRIPT_NAME_BYTES];
  cyc_script_name(text, name);
  lua_pushstring(L, name);
  return 1;
}

static int set_resp(lua_State *L) {
  run_state *run = run_of(L);
  if (lua_gettop(L) != 1) {
    return cyc_script_fail(L, true, "ERR redis.setresp() requires one argument.");
  }
  int version = luaL_checkint(L, 1);
  if (version != 2 && version != 3) {
    return cyc_script_fail(L, true, "ERR RESP version must be 2 or 3.");
  }
  run->flags &= ~(uint32_t)CYC_SCRIPT_READS_RESP3;
  if (version == 3) run->flags |= CYC_SCRIPT_READS_RESP3;
  return 0;
}

// Stands in for redis.log, replicate_commands and set_repl. It logs nothing, because every replica
// would.
static int return_true(lua_State *L) {
  lua_pushboolean(L, true);
  return 1;
}

static void open_redis(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"call", call},
    {"pcall", try_call},
    {"status_reply", status_reply},
    {"error_reply", error_reply},
    {"sha1hex", sha1hex},
    {"setresp", set_resp},
    {"log", return_true},
    {"replicate_commands", return_true},
    {"set_repl", return_true},
    {NULL, NULL},
  };
  static const struct {
    const char *name;
    int value;
  } numbers[] = {
    {"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2}, {"LOG_WARNING", 3},
    {"REPL_NONE", 0}, {"REPL_AOF", 1},    {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2},
    {"REPL_ALL", 3},  {"REDIS_VERSION_NUM", REDIS_VERSION},
  };
  lua_newtable(L);
  luaL_register(L, NULL, functions);
  for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
    lua_pushinteger(L, numbers[i].value);
    lua_setfield(L, -2, numbers[i].name);
  }
  const int version = REDIS_VERSION;
  lua_pushfstring(L, "%d.%d.%d", version >> 16, version >> 8 & 0xff, version & 0xff);
  lua_setfield(L, -2, "REDIS_VERSION");
  lua_setglobal(L, "redis");
}

// --------------------------------------------------------------------------------------- globals

int cyc_script_no_such_name(lua_State *L) {
  const char *name = lua_tostring(L, 2);
  return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
                    name ? name : luaL_typename(L, 2));
}

static int no_new_name(lua_State *L) {
  return luaL_error(L, "Attempt to modify a readonly table");
}

void cyc_script_seal(lua_State *L, lua_CFunction missing) {
  lua_createtable(L, 0, 2);
  lua_pushcfunction(L, missing);
  lua_setfield(L, -2, "__index");
  lua_pushcfunction(L, no_new_name);
  lua_setfield(L, -2, "__newindex");
  lua_setmetatable(L, -2);
}

// Opens a rarely used library on first use, and raises an error for any other unknown global.
static int missing_global(lua_State *L) {
  const char *name = lua_tostring(L, 2);
  static const luaL_Reg libraries[] = {
    {"cjson", cyc_script_open_json},
    {"bit", open_bits},
    {"cmsgpack", cyc_script_open_msgpack},
    {"struct", cyc_script_open_struct},
    {NULL, NULL},
  };
  const luaL_Reg *library = libraries;
  while (library->name && (!name || strcmp(name, library->name) != 0)) library++;
  lua_CFunction open = library->func;
  if (!open) return cyc_script_no_such_name(L);
  // Libraries register themselves as globals, which `no_new_name` refuses. A script may have
  // removed the metatable and called this function directly.
  if (!lua_getmetatable(L, LUA_GLOBALSINDEX)) lua_pushnil(L);
  lua_pushnil(L);
  lua_setmetatable(L, LUA_GLOBALSINDEX);
  lua_pushcfunction(L, open);
  lua_call(L, 0, 1);
  lua_pushvalue(L, -1);
  lua_setglobal(L, name);
  lua_insert(L, -2);
  lua_setmetatable(L, LUA_GLOBALSINDEX);
  return 1;
}

static void open(lua_State *L, lua_CFunction library) {
  lua_pushcfunction(L, library);
  lua_pushliteral(L, "");
  lua_call(L, 1, 0);
}

int cyc_script_open_library(lua_State *L) {
  static const char *const left_out[] = {
    "collectgarbage", "coroutine", "dofile",  "gcinfo", "getfenv", "load", "loadfile",
    "loadstring",     "newproxy",  "setfenv", "print",  NULL,
  };
  static const char *const left_out_of_string[] = {"dump", "gfind", NULL};
  static const char *const read_whole[] = {"char", "lower", "reverse", "upper", NULL};
  static const char *const left_out_of_table[] = {"maxn", "setn", NULL};
  static const luaL_Reg numbers[] = {
    {"fmod", find_remainder}, {"mod", find_remainder}, {"random", draw}, {"randomseed", seed},
    {NULL, NULL},
  };
  open(L, luaopen_base);
  open(L, luaopen_string);
  open(L, luaopen_table);
  open(L, luaopen_math);

  lua_pushvalue(L, LUA_GLOBALSINDEX);
  remove_fields(L, left_out);
  lua_pushcfunction(L, protected_call);
  lua_setfield(L, -2, "pcall");
  lua_pushcfunction(L, handled_call);
  lua_setfield(L, -2, "xpcall");
  lua_pushcfunction(L, to_string);
  lua_setfield(L, -2, "tostring");
  cyc_script_wrap(L, "tonumber", pay_for_all);
  cyc_script_wrap(L, "unpack", unpack);

  lua_getfield(L, -1, "string");
  remove_fields(L, left_out_of_string);
  for (const char *const *name = read_whole; *name; name++) cyc_script_wrap(L, *name, pay_for_all);
  cyc_script_wrap(L, "byte", byte);
  cyc_script_wrap(L, "format", format);
  cyc_script_open_patterns(L);
  lua_pushcfunction(L, repeat);
  lua_setfield(L, -2, "rep");
  lua_pop(L, 1);

  lua_getfield(L, -1, "table");
  cyc_script_open_lists(L);
  remove_fields(L, left_out_of_table);
  lua_pop(L, 1);

  lua_getfield(L, -1, "math");
  luaL_register(L, NULL, numbers);
  cyc_script_redirect_math(L);
  wrap_all(L);
  lua_pop(L, 1);
  open_redis(L);

  cyc_script_seal(L, missing_global);
  lua_pop(L, 1);
  return 0;
}

#endif
