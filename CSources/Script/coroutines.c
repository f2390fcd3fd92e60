// The `coroutine` library, with charges.
//
// A coroutine is a Lua thread with a stack and a counting hook of its own. `run->state` is the
// thread that runs, so that errors and the hook's changes reach that one.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

enum {
  // Covers the instructions that a thread runs before its hook is first called.
  CREATE_STEPS = 500,
  RESUME_STEPS = 20,
  // Not one of Lua's results.
  NO_ROOM = -1,
};

// Defined by Lua.
int luaD_rawrunprotected(lua_State *L, void (*body)(lua_State *, void *), void *context);

static lua_State *check_thread(lua_State *L) {
  lua_State *thread = lua_tothread(L, 1);
  luaL_argcheck(L, thread, 1, "coroutine expected");
  return thread;
}

static const char suspended[] = "suspended";

static const char *state_of(lua_State *L, lua_State *thread) {
  lua_Debug frame;
  if (thread == L) return "running";
  if (lua_status(thread) != 0) return lua_status(thread) == LUA_YIELD ? suspended : "dead";
  if (lua_getstack(thread, 0, &frame)) return "normal";
  // One that has not begun holds its function.
  return lua_gettop(thread) > 0 ? suspended : "dead";
}

typedef struct transfer {
  lua_State *caller;
  int count;  // of arguments
  int result;
} transfer;

static void enter(lua_State *thread, void *context) {
  transfer *t = context;
  if (!lua_checkstack(thread, t->count)) return;
  lua_xmove(t->caller, thread, t->count);
  lua_setlevel(t->caller, thread);
  t->result = lua_resume(thread, t->count);
}

// Resumes a thread with the `count` values on top. Pushes what it yields or returns and returns
// their number, or pushes its error and returns -1.
static int resume_with(lua_State *L, lua_State *thread, int count) {
  run_state *run = run_of(L);
  cyc_script_spend(L, RESUME_STEPS + (uint64_t)count);
  const char *state = state_of(L, thread);
  if (state != suspended) {
    lua_pushfstring(L, "cannot resume %s coroutine", state);
    return -1;
  }
  const bool was_watched_closely = run->is_watched_closely;
  if (lua_gethook(thread) != lua_gethook(L)) cyc_script_watch(thread);
  transfer t = {L, count, NO_ROOM};
  // Lua allocates on the thread outside of lua_resume's protection, and would end the process if
  // that failed. Here it fails only when the budget is spent.
  run->state = thread;
  luaD_rawrunprotected(thread, enter, &t);
  run->state = L;
  cyc_script_stop_if_spent(L);
  if (run->is_watched_closely != was_watched_closely) cyc_script_watch(L);
  if (t.result == NO_ROOM) return luaL_error(L, "too many arguments to resume");
  const bool has_failed = t.result != 0 && t.result != LUA_YIELD;
  count = has_failed ? 1 : lua_gettop(thread);
  cyc_script_spend(L, has_failed ? prices_of(L)->error : (uint64_t)count);
  if (!lua_checkstack(L, count + 1)) return luaL_error(L, "too many results to resume");
  lua_xmove(thread, L, count);
  return has_failed ? -1 : count;
}

static int create(lua_State *L) {
  luaL_argcheck(L, lua_isfunction(L, 1) && !lua_iscfunction(L, 1), 1, "Lua function expected");
  cyc_script_spend(L, CREATE_STEPS);
  lua_State *thread = lua_newthread(L);
  lua_pushvalue(L, 1);
  lua_xmove(L, thread, 1);
  return 1;
}

static int resume(lua_State *L) {
  int count = resume_with(L, check_thread(L), lua_gettop(L) - 1);
  lua_pushboolean(L, count >= 0);
  if (count < 0) count = 1;
  lua_insert(L, -count - 1);
  return count + 1;
}

static int resume_wrapped(lua_State *L) {
  int count = resume_with(L, lua_tothread(L, lua_upvalueindex(1)), lua_gettop(L));
  if (count >= 0) return count;
  if (lua_isstring(L, -1)) {
    luaL_where(L, 1);
    lua_insert(L, -2);
    lua_concat(L, 2);
  }
  return lua_error(L);
}

static int wrap(lua_State *L) {
  create(L);
  lua_pushcclosure(L, resume_wrapped, 1);
  return 1;
}

static int yield(lua_State *L) { return lua_yield(L, lua_gettop(L)); }

static int status(lua_State *L) {
  lua_pushstring(L, state_of(L, check_thread(L)));
  return 1;
}

static int running(lua_State *L) {
  const bool is_main = lua_pushthread(L);
  if (is_main) lua_pushnil(L);
  return 1;
}

void cyc_script_open_coroutines(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"create", create}, {"resume", resume}, {"running", running}, {"status", status},
    {"wrap", wrap},     {"yield", yield},   {NULL, NULL},
  };
  lua_newtable(L);
  luaL_register(L, NULL, functions);
}

#endif
