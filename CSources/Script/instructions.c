// Charges for instructions, a few of which can be slow.
//
// An instruction takes a few nanoseconds, unless it compares long strings or passes on a variable
// number of values: `f(...)`, `return 1, g()`. Neither allocates, but the first needs a long string
// and the second a large stack. Once either exists, the hook runs before every instruction, decodes
// it, and charges for its work.
//
// Lua gives a hook the line, but neither the instruction nor the function's constants. They are
// read through the structs of layout.h.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

enum {
  // Instructions between two calls of the hook, until it has to inspect each.
  HOOK_INTERVAL = 1000,
  // Bytes per step of a string that a C function reads one by one.
  READ_BYTES = 16,
  // Values passed on per step.
  STEP_VALUES = 8,
};

// The instructions that may take long (lopcodes.h).
enum {
  OP_LT = 24,
  OP_LE = 25,
  OP_CALL = 28,
  OP_TAILCALL = 29,
  OP_RETURN = 30,
  OP_SETLIST = 34,  // a table constructor
  OP_VARARG = 37,  // `...`
};

// Operands from this value on are constants, not registers.
enum { BITRK = 256 };

typedef struct instruction {
  uint32_t operation, a, b, c;
} instruction;

// In a hook: the instruction that is about to execute.
static instruction upcoming(lua_State *L) {
  uint32_t word = L->savedpc[-1];
  return (instruction){word & 0x3f, word >> 6 & 0xff, word >> 23, word >> 14 & 0x1ff};
}

static size_t constant_length(lua_State *L, lua_Debug *here, uint32_t index) {
  lua_getinfo(L, "f", here);
  const Closure *called = lua_topointer(L, -1);
  lua_pop(L, 1);
  const TValue *found = &called->p->k[index];
  return found->tt == LUA_TSTRING ? ((const TString *)found->value.gc)->len : 0;
}

static size_t length_of(lua_State *L, lua_Debug *here, uint32_t operand) {
  if (operand >= BITRK) {
    // A constant is no longer than the script, and most scripts are short.
    bool may_be_long = run_of(L)->script->source.length >= CYC_SCRIPT_LONG_STRING;
    return may_be_long ? constant_length(L, here, operand - BITRK) : 0;
  }
  const TValue *found = &L->base[operand];
  return found->tt == LUA_TSTRING ? ((const TString *)found->value.gc)->len : 0;
}

static void on_instruction(lua_State *L, lua_Debug *here) {
  instruction i = upcoming(L);
  uint64_t steps = 1;
  switch (i.operation) {
    case OP_LT:
    case OP_LE:
      steps += (length_of(L, here, i.b) + length_of(L, here, i.c)) / STEP_BYTES;
      break;
    // With `b` = 0 these take all values up to the top of the stack.
    case OP_CALL:
    case OP_TAILCALL:
    case OP_RETURN:
    case OP_SETLIST:
      if (i.b == 0) steps += (uint64_t)(L->top - L->base - i.a) / STEP_VALUES;
      break;
    // With `b` = 0 this copies all variable arguments.
    case OP_VARARG:
      if (i.b == 0) steps += (uint64_t)(L->base - L->ci->func) / STEP_VALUES;
      break;
    default: break;
  }
  cyc_script_spend(L, steps);
}

static void on_interval(lua_State *L, lua_Debug *here) {
  (void)here;
  cyc_script_spend(L, HOOK_INTERVAL);
}

void cyc_script_watch(lua_State *L) {
  if (run_of(L)->is_watched_closely) {
    lua_sethook(L, on_instruction, LUA_MASKCOUNT, 1);
  } else {
    lua_sethook(L, on_interval, LUA_MASKCOUNT, HOOK_INTERVAL);
  }
}

void cyc_script_watch_closely(lua_State *L) {
  run_state *run = run_of(L);
  if (!run || run->is_watched_closely) return;
  run->is_watched_closely = true;
  cyc_script_watch(L);
}

void cyc_script_pay_to_read(lua_State *L, int index) {
  if (lua_type(L, index) == LUA_TSTRING) cyc_script_spend(L, lua_objlen(L, index) / READ_BYTES);
}

static void stop_at_comparison(lua_State *L, lua_Debug *here) {
  instruction i = upcoming(L);
  if (i.operation != OP_LT || i.b != 0 || i.c < BITRK) return;
  if (constant_length(L, here, i.c - BITRK) == 5) luaL_error(L, "found");
}

bool cyc_script_check_layout(lua_State *L) {
  if (L->stack >= L->base || L->stack_last - L->stack != 2 * LUA_MINSTACK - 1) return false;
  if (L->base != L->ci->base) return false;
  lua_sethook(L, stop_at_comparison, LUA_MASKCOUNT, 1);
  bool is_found = luaL_dostring(L, "local a = 'one' return a < 'other'") != 0;
  lua_sethook(L, NULL, 0, 0);
  return is_found;
}

#endif
