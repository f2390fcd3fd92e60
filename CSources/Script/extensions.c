// The globals that cluster version 3 adds to those of library.c, or replaces, so that scripts find
// what they find in Redis and Valkey.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <math.h>

enum {
  // A step's time on the clock of scripts. It is a little less than a step takes.
  STEP_NANOSECONDS = 4,
  // The cost of os.clock, which is a system call in Redis.
  CLOCK_STEPS = 10,
  // The cost of a full collection, per KiB in use.
  COLLECTION_STEPS = 128,
  // The base cost of compiling.
  LOAD_STEPS = 200,
};

// ----------------------------------------------------------------------------------------- time

static uint64_t nanoseconds(uint64_t steps_left) {
  return (cyc_script_running->script->steps_max - steps_left) * STEP_NANOSECONDS;
}

uint64_t cyc_script_microseconds(const cyc_script_answer *answer) {
  return nanoseconds(answer->steps) / 1000;
}

// os.clock()
static int read_clock(lua_State *L) {
  cyc_script_spend(L, CLOCK_STEPS);
  lua_pushnumber(L, (lua_Number)(nanoseconds(run_of(L)->steps) / 1000) / 1e6);
  return 1;
}

// --------------------------------------------------------------------------------------- random

// POSIX' lrand48, which Redis uses: a linear congruential generator of 48 bits.
static uint32_t next_random(run_state *run) {
  run->random = (run->random * 0x5deece66d + 0xb) & (((uint64_t)1 << 48) - 1);
  return (uint32_t)(run->random >> 17);
}

// math.randomseed(seed), as srand48.
static int seed(lua_State *L) {
  // Redis keeps the low 32 bits of the integer part, and x86 converts what is too large to 2^63.
  const lua_Number given = luaL_checknumber(L, 1);
  const uint32_t bits = fabs(given) < 0x1p63 ? (uint32_t)(int64_t)given : 0;
  run_of(L)->random = (uint64_t)bits << 16 | 0x330e;
  return 0;
}

// math.random(low, high)
static int draw(lua_State *L) {
  const int count = lua_gettop(L);
  lua_Number value = (lua_Number)(next_random(run_of(L)) % INT32_MAX) / INT32_MAX;
  cyc_script_spend(L, 2);
  if (count > 2) return luaL_error(L, "wrong number of arguments");
  if (count > 0) {
    const lua_Number low = count == 1 ? 1 : luaL_checkint(L, 1), high = luaL_checkint(L, count);
    luaL_argcheck(L, low <= high, count, "interval is empty");
    value = floor(value * (high - low + 1)) + low;
  }
  lua_pushnumber(L, value);
  return 1;
}

// -------------------------------------------------------------------------------- basic library

// Compiles the string on top. Returns the function, or nil and the reason.
static int compile(lua_State *L, const char *name) {
  cyc_script_bytes text;
  text.start = (const uint8_t *)lua_tolstring(L, -1, &text.length);
  cyc_script_spend(L, LOAD_STEPS);
  if (text.length > 0 && text.start[0] == LUA_SIGNATURE[0]) {
    lua_pushstring(L, cyc_script_message(run_of(L), PRECOMPILED));
  } else if (cyc_script_compile(L, text, name) == 0) {
    return 1;
  }
  cyc_script_stop_if_spent(L);
  lua_pushnil(L);
  lua_insert(L, -2);
  return 2;
}

// loadstring(source, name)
static int load_string(lua_State *L) {
  const char *name = luaL_optstring(L, 2, luaL_checkstring(L, 1));
  cyc_script_pay_to_read(L, 2);
  lua_pushvalue(L, 1);
  return compile(L, name);
}

// load(reader, name). The reader returns pieces of the source, and then nothing.
static int load_pieces(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  const char *name = luaL_optstring(L, 2, "=(load)");
  cyc_script_pay_to_read(L, 2);
  luaL_Buffer source;
  luaL_buffinit(L, &source);
  for (;;) {
    lua_pushvalue(L, 1);
    const bool has_failed = lua_pcall(L, 0, 1, 0) != 0;
    cyc_script_spend(L, prices_of(L)->error);
    cyc_script_stop_if_spent(L);
    if (has_failed || !(lua_isnil(L, -1) || lua_isstring(L, -1))) {
      if (!has_failed) lua_pushliteral(L, "reader function must return a string");
      lua_pushnil(L);
      lua_insert(L, -2);
      return 2;
    }
    if (lua_isnil(L, -1) || lua_objlen(L, -1) == 0) break;
    luaL_addvalue(&source);
  }
  lua_pop(L, 1);
  luaL_pushresult(&source);
  return compile(L, name);
}

// collectgarbage(option). The collector's pace cannot be changed, since its work is charged with
// the allocations.
static int collect_garbage(lua_State *L) {
  enum { COLLECT, COUNT, STEP, STOP, RESTART, SET_PAUSE, SET_STEP };
  static const char *const options[] = {
    "collect", "count", "step", "stop", "restart", "setpause", "setstepmul", NULL,
  };
  const int option = luaL_checkoption(L, 1, "collect", options);
  const int kibibytes = lua_gc(L, LUA_GCCOUNT, 0);
  if (option == COLLECT) {
    cyc_script_spend(L, COLLECTION_STEPS * (uint64_t)kibibytes);
    lua_gc(L, LUA_GCCOLLECT, 0);
  }
  if (option == COUNT) {
    lua_pushnumber(L, kibibytes + lua_gc(L, LUA_GCCOUNTB, 0) / 1024.0);
  } else if (option == STEP) {
    lua_pushboolean(L, true);
  } else {
    lua_pushinteger(L, option == SET_PAUSE ? LUAI_GCPAUSE : option == SET_STEP ? LUAI_GCMUL : 0);
  }
  return 1;
}

// gcinfo()
static int used_kibibytes(lua_State *L) {
  lua_pushinteger(L, lua_gc(L, LUA_GCCOUNT, 0));
  return 1;
}

// tostring(value). Scripts tell objects apart by their strings, so each gets a serial number where
// Lua shows its address. Upvalue 1 has the numbers by object, and the last one at index 1.
static int to_string(lua_State *L) {
  const int type = lua_type(L, 1), numbers = lua_upvalueindex(1);
  if (type < LUA_TTABLE && type != LUA_TLIGHTUSERDATA) return cyc_script_call_wrapped(L);
  if (luaL_callmeta(L, 1, "__tostring")) return 1;
  if (type == LUA_TLIGHTUSERDATA) {
    // cjson.null
    lua_pushliteral(L, "userdata: (nil)");
    return 1;
  }
  cyc_script_spend(L, prices_of(L)->number);
  lua_pushvalue(L, 1);
  lua_rawget(L, numbers);
  lua_Integer number = lua_tointeger(L, -1);
  if (number == 0) {
    lua_rawgeti(L, numbers, 1);
    number = lua_tointeger(L, -1) + 1;
    lua_pushinteger(L, number);
    lua_rawseti(L, numbers, 1);
    lua_pushvalue(L, 1);
    lua_pushinteger(L, number);
    lua_rawset(L, numbers);
  }
  char text[32];
  snprintf(text, sizeof text, "%s: 0x%012llx", luaL_typename(L, 1), (unsigned long long)number);
  lua_pushstring(L, text);
  return 1;
}

// Replaces `tostring` in the table on top.
static void wrap_to_string(lua_State *L) {
  lua_newtable(L);
  lua_createtable(L, 0, 1);
  lua_pushliteral(L, "k");
  lua_setfield(L, -2, "__mode");
  lua_setmetatable(L, -2);
  lua_getfield(L, -2, "tostring");
  lua_pushcclosure(L, to_string, 2);
  lua_setfield(L, -2, "tostring");
}

// table.maxn(table)
static int largest_index(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_Number largest = 0;
  for (lua_pushnil(L); lua_next(L, 1); lua_pop(L, 1)) {
    cyc_script_spend(L, prices_of(L)->visited_item);
    if (lua_type(L, -2) == LUA_TNUMBER) largest = fmax(largest, lua_tonumber(L, -2));
  }
  lua_pushnumber(L, largest);
  return 1;
}

// ---------------------------------------------------------------------------------------- redis

static int do_nothing(lua_State *L) {
  (void)L;
  return 0;
}

// redis.log(level, ...). It logs nothing, because every replica would.
static int check_log(lua_State *L) {
  if (lua_gettop(L) < 2) {
    return cyc_script_fail(L, true, "ERR redis.log() requires two arguments or more.");
  }
  if (!lua_isnumber(L, 1)) {
    return cyc_script_fail(L, true, "ERR First argument must be a number (log level).");
  }
  const lua_Number level = lua_tonumber(L, 1);
  return level > -1 && level < 4 ? 0 : cyc_script_fail(L, true, "ERR Invalid log level.");
}

// redis.set_repl(flags). All writes are replicated.
static int check_replication(lua_State *L) {
  if (lua_gettop(L) != 1) {
    return cyc_script_fail(L, true, "ERR redis.set_repl() requires one argument.");
  }
  const lua_Number flags = lua_tonumber(L, 1);
  if (flags > -1 && flags < 4) return 0;
  return cyc_script_fail(
    L, true, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}

// redis.acl_check_cmd(command, ...)
static int check_command(lua_State *L) {
  cyc_script_execute(L, true, CYC_SCRIPT_ONLY_CHECKS);
  lua_pushboolean(L, lua_tonumber(L, -1) != 0);
  return 1;
}

// --------------------------------------------------------------------------------------- globals

static void add_to(lua_State *L, const char *library, const luaL_Reg *functions) {
  lua_getglobal(L, library);
  luaL_register(L, NULL, functions);
}

int cyc_script_extend_library(lua_State *L) {
  static const luaL_Reg basic[] = {
    {"collectgarbage", collect_garbage}, {"gcinfo", used_kibibytes}, {"load", load_pieces},
    {"loadstring", load_string},         {NULL, NULL},
  };
  static const luaL_Reg math[] = {{"random", draw}, {"randomseed", seed}, {NULL, NULL}};
  static const luaL_Reg table[] = {{"maxn", largest_index}, {NULL, NULL}};
  static const luaL_Reg os[] = {{"clock", read_clock}, {NULL, NULL}};
  static const luaL_Reg redis[] = {
    {"acl_check_cmd", check_command}, {"breakpoint", do_nothing},      {"debug", do_nothing},
    {"log", check_log},               {"set_repl", check_replication}, {NULL, NULL},
  };
  // The seal forbids new globals.
  lua_getmetatable(L, LUA_GLOBALSINDEX);
  const int seal = lua_gettop(L);
  lua_pushnil(L);
  lua_setmetatable(L, LUA_GLOBALSINDEX);

  add_to(L, "_G", basic);
  wrap_to_string(L);
  add_to(L, "math", math);
  add_to(L, "table", table);
  lua_getglobal(L, "string");
  lua_getfield(L, -1, "gmatch");
  lua_setfield(L, -2, "gfind");
  lua_newtable(L);
  luaL_register(L, NULL, os);
  lua_setglobal(L, "os");
  cyc_script_open_coroutines(L);
  lua_setglobal(L, "coroutine");

  add_to(L, "redis", redis);
  lua_pushinteger(L, 0x070400);
  lua_setfield(L, -2, "REDIS_VERSION_NUM");
  lua_pushliteral(L, "7.4.0");
  lua_setfield(L, -2, "REDIS_VERSION");
  lua_setglobal(L, "server");

  lua_settop(L, seal);
  lua_setmetatable(L, LUA_GLOBALSINDEX);
  return 0;
}

#endif
