// Function libraries, which FUNCTION LOAD stores and FCALL calls.
//
// Each call loads the library again, in a fresh state, and then calls the function. So no call sees
// what another left in the library's variables: replicas that started at different times would
// disagree on that.
//
//   registry [ "functions" ]  name -> { function, flags, description }
//
// The library's globals are an empty table that forwards to another. While the library loads, that
// one has only `redis.register_function` and a few constants; afterwards it is the globals of all
// scripts.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <string.h>

static const char registry_key[] = "functions";

// The indices in a function's registry entry.
enum { CALLBACK = 1, FLAGS, DESCRIPTION };

// The step limit for loading a library. It is low because one log entry may load many.
enum { LOADING_STEPS = 1000 * 1000, VERSION3_LOADING_STEPS = 20 * 1000 * 1000 };

// --------------------------------------------------------------------------------------- flags

// In the order of their bits.
static const char *const flag_names[] = {
  "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys", NULL,
};

const char *cyc_script_flag_name(uint32_t bit) {
  const uint32_t count = sizeof flag_names / sizeof *flag_names;
  return bit < count ? flag_names[bit] : NULL;
}

uint32_t cyc_script_flag(const char *name) {
  for (uint32_t bit = 0; flag_names[bit]; bit++) {
    if (strcmp(name, flag_names[bit]) == 0) return 1u << bit;
  }
  return 0;
}

// ---------------------------------------------------------------------------------- registering

static int refuse(lua_State *L, const char *text) { return cyc_script_fail(L, true, text); }

static bool is_name(const char *text, size_t length) {
  static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
  return length > 0 && strspn(text, allowed) == length;
}

// Registers a function: name, callback, flags and description are the four values on top.
static int add_function(lua_State *L) {
  size_t length;
  cyc_script_pay_to_read(L, -4);
  const char *name = lua_tolstring(L, -4, &length);
  if (!is_name(name, length)) {
    return refuse(L, "Library names can only contain letters, numbers, or underscores(_) and must "
                     "be at least one character long");
  }
  lua_getfield(L, LUA_REGISTRYINDEX, registry_key);
  lua_pushvalue(L, -5);
  lua_rawget(L, -2);
  if (!lua_isnil(L, -1)) return refuse(L, "Function already exists in the library");
  lua_pop(L, 1);
  lua_createtable(L, DESCRIPTION, 0);
  for (int place = DESCRIPTION; place >= CALLBACK; place--) {
    lua_pushvalue(L, -3 - (DESCRIPTION - place));
    lua_rawseti(L, -2, place);
  }
  lua_pushvalue(L, -6);
  lua_insert(L, -2);
  lua_rawset(L, -3);
  return 0;
}

// Pushes the bits of the flags that the list on top names.
static void push_flags(lua_State *L) {
  uint32_t flags = 0;
  int count = (int)lua_objlen(L, -1);
  cyc_script_spend(L, (uint64_t)count);
  for (int i = 1; i <= count; i++) {
    lua_rawgeti(L, -1, i);
    uint32_t flag = lua_type(L, -1) == LUA_TSTRING ? cyc_script_flag(lua_tostring(L, -1)) : 0;
    if (flag == 0) refuse(L, "unknown flag given");
    flags |= flag;
    lua_pop(L, 1);
  }
  lua_pushnumber(L, flags);
}

// redis.register_function{function_name=..., callback=..., flags={...}, description=...}
static int register_named(lua_State *L) {
  static const struct {
    const char *name;
    int type;
    const char *refusal;
  } fields[] = {
    {"function_name", LUA_TSTRING,
     "function_name argument given to redis.register_function must be a string"},
    {"callback", LUA_TFUNCTION,
     "callback argument given to redis.register_function must be a function"},
    {"flags", LUA_TTABLE,
     "flags argument to redis.register_function must be a table representing function flags"},
    {"description", LUA_TSTRING,
     "description argument given to redis.register_function must be a string"},
  };
  enum { COUNT = sizeof fields / sizeof *fields };
  lua_settop(L, 1);
  for (lua_pushnil(L); lua_next(L, 1); lua_pop(L, 1)) {
    if (lua_type(L, -2) != LUA_TSTRING) {
      return refuse(L, "named argument key given to redis.register_function is not a string");
    }
    int field = 0;
    while (field < COUNT && strcmp(lua_tostring(L, -2), fields[field].name) != 0) field++;
    if (field == COUNT) return refuse(L, "unknown argument given to redis.register_function");
    if (lua_type(L, -1) != fields[field].type) return refuse(L, fields[field].refusal);
  }
  for (int field = 0; field < COUNT; field++) lua_getfield(L, 1, fields[field].name);
  if (lua_isnil(L, 2)) {
    return refuse(L, "redis.register_function must get a function name argument");
  }
  if (lua_isnil(L, 3)) return refuse(L, "redis.register_function must get a callback argument");
  if (lua_istable(L, 4)) {
    lua_pushvalue(L, 4);
    push_flags(L);
    lua_replace(L, 4);
    lua_pop(L, 1);
  }
  return add_function(L);
}

// redis.register_function(name, callback)
static int register_function(lua_State *L) {
  int count = lua_gettop(L);
  if (!run_of(L)->is_loading) {
    return refuse(L, "redis.register_function can only be called on FUNCTION LOAD command");
  }
  if (count < 1 || count > 2) {
    return refuse(L, "wrong number of arguments to redis.register_function");
  }
  if (count == 1 && lua_istable(L, 1)) return register_named(L);
  if (count == 1) {
    return refuse(L, "calling redis.register_function with a single argument is only applicable to "
                     "Lua table (representing named arguments).");
  }
  if (lua_type(L, 1) != LUA_TSTRING) {
    return refuse(L, "first argument to redis.register_function must be a string");
  }
  if (!lua_isfunction(L, 2)) {
    return refuse(L, "second argument to redis.register_function must be a function");
  }
  lua_pushnil(L);
  lua_pushnil(L);
  return add_function(L);
}

// -------------------------------------------------------------------------------------- loading

// Pushes the globals that a library finds while it is loaded.
static void push_loading_globals(lua_State *L) {
  static const char *const shared[] = {
    "log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION",
    "REDIS_VERSION_NUM", NULL,
  };
  lua_createtable(L, 0, 1);
  lua_newtable(L);
  lua_getglobal(L, "redis");
  for (const char *const *name = shared; *name; name++) {
    lua_getfield(L, -1, *name);
    lua_setfield(L, -3, *name);
  }
  lua_pop(L, 1);
  lua_pushcfunction(L, register_function);
  lua_setfield(L, -2, "register_function");
  cyc_script_seal(L, cyc_script_no_such_name);
  if (run_of(L)->script->version >= GATE_REDIS74_LIBRARIES) {
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "server");
  }
  lua_setfield(L, -2, "redis");
  cyc_script_seal(L, cyc_script_no_such_name);
}

int cyc_script_register(lua_State *L, int handler) {
  lua_newtable(L);
  lua_setfield(L, LUA_REGISTRYINDEX, registry_key);
  lua_newtable(L);
  cyc_script_seal(L, cyc_script_no_such_name);
  lua_getmetatable(L, -1);
  push_loading_globals(L);
  lua_setfield(L, -2, "__index");
  int rule = luaL_ref(L, LUA_REGISTRYINDEX);
  lua_setfenv(L, -2);
  run_of(L)->is_loading = true;
  int code = lua_pcall(L, 0, 0, handler);
  run_of(L)->is_loading = false;
  if (code != 0) return code;
  lua_rawgeti(L, LUA_REGISTRYINDEX, rule);
  lua_pushvalue(L, LUA_GLOBALSINDEX);
  lua_setfield(L, -2, "__index");
  lua_pop(L, 1);
  return 0;
}

bool cyc_script_push_function(lua_State *L) {
  run_state *run = run_of(L);
  lua_getfield(L, LUA_REGISTRYINDEX, registry_key);
  lua_pushlstring(L, (const char *)run->function.start, run->function.length);
  lua_rawget(L, -2);
  lua_remove(L, -2);
  if (lua_isnil(L, -1)) return false;
  lua_rawgeti(L, -1, FLAGS);
  run->flags |= (uint32_t)lua_tonumber(L, -1);
  lua_pop(L, 1);
  lua_rawgeti(L, -1, CALLBACK);
  lua_remove(L, -2);
  return true;
}

// -------------------------------------------------------------------------------------- reading

typedef struct reading {
  void *context;
  cyc_script_found *found;
  char *error;
} reading;

static cyc_script_bytes string_at(lua_State *L, int index) {
  cyc_script_bytes text = {0};
  text.start = (const uint8_t *)lua_tolstring(L, index, &text.length);
  return text;
}

static int read_library(lua_State *L) {
  const reading *given = lua_touserdata(L, 1);
  cyc_script_bytes text = run_of(L)->script->source;
  const char *refusal = "Error compiling function: ";
  int code = cyc_script_compile(L, text, "@user_function");
  if (code == 0) {
    refusal = "Error registering functions: ";
    cyc_script_watch(L);
    code = cyc_script_register(L, 0);
  }
  if (code != 0) {
    if (lua_istable(L, -1)) lua_getfield(L, -1, "err");
    // The error is a string: a loading library has no `error` function with which to raise anything
    // else.
    const char *why = run_of(L)->spent ? "FUNCTION LOAD timeout" : lua_tostring(L, -1);
    snprintf(given->error, CYC_SCRIPT_ERROR_BYTES, "%s%s", refusal, why);
    return 0;
  }
  int count = 0;
  lua_getfield(L, LUA_REGISTRYINDEX, registry_key);
  for (lua_pushnil(L); lua_next(L, -2); count++) {
    lua_rawgeti(L, -1, FLAGS);
    lua_rawgeti(L, -2, DESCRIPTION);
    const cyc_script_function function = {
      .name = string_at(L, -4),
      .flags = (uint32_t)lua_tonumber(L, -2),
      .description = string_at(L, -1),
    };
    given->found(given->context, &function);
    lua_pop(L, 3);
  }
  if (count == 0) snprintf(given->error, CYC_SCRIPT_ERROR_BYTES, "No functions registered");
  return 0;
}

bool cyc_script_read_library(cyc_script_bytes text, uint32_t version, void *context,
                             cyc_script_found *found, char *error) {
  error[0] = 0;
  reading given = {context, found, error};
  const cyc_script script = {.source = text, .version = version};
  cyc_script_try(read_library, script, &given,
                 version < GATE_HIGHER_LIMITS ? LOADING_STEPS : VERSION3_LOADING_STEPS, error);
  return error[0] == 0;
}

#endif
