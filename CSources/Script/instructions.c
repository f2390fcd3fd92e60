// Charges for instructions, a few of which can be slow.
//
// An instruction takes a few nanoseconds, unless it compares long strings or passes on a variable
// number of values: `f(...)`, `return 1, g()`. Neither allocates, but the first needs a long string
// and the second a large stack. Once either exists, the hook runs before every instruction, decodes
// it, and charges for its work. That makes a script several times slower, so from cluster version 3
// the hook inspects a random sample, in which each instruction stands for those around it.
//
// Lua gives a hook the line, but neither the instruction nor the function's constants. They are
// read through the structs of layout.h.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

enum {
  // Instructions between two calls of the hook, until it has to inspect each.
  HOOK_INTERVAL = 1000,
  // The mean distance between inspected instructions.
  SAMPLE_INTERVAL = 64,
  // Bytes per step of the common prefix of two strings that are compared.
  EQUAL_BYTES = 128,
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

static const TString *string_of(const TValue *value) {
  return value->tt == LUA_TSTRING ? value->value.gc : NULL;
}

static const TString *constant_string(lua_State *L, lua_Debug *here, uint32_t index) {
  lua_getinfo(L, "f", here);
  const Closure *called = lua_topointer(L, -1);
  lua_pop(L, 1);
  return string_of(&called->p->k[index]);
}

// NULL if the operand is no string, or a constant that must be short.
static const TString *operand_string(lua_State *L, lua_Debug *here, uint32_t operand) {
  if (operand < BITRK) return string_of(&L->base[operand]);
  // Without loadstring, a constant is no longer than the script, and most scripts are short.
  const cyc_script *script = run_of(L)->script;
  bool may_be_long =
    script->version >= GATE_REDIS74_LIBRARIES || script->source.length >= CYC_SCRIPT_LONG_STRING;
  return may_be_long ? constant_string(L, here, operand - BITRK) : NULL;
}

uint64_t cyc_script_comparison_steps(const char *a, size_t a_length, const char *b,
                                     size_t b_length) {
  size_t length = a_length < b_length ? a_length : b_length;
  uint64_t steps = 0;
  for (size_t at = 0; at + EQUAL_BYTES <= length; at += EQUAL_BYTES) {
    if (memcmp(a + at, b + at, EQUAL_BYTES) != 0) break;
    steps++;
    // Lua starts anew after each zero.
    if (!memchr(a + at, 0, EQUAL_BYTES)) continue;
    for (size_t i = at; i < at + EQUAL_BYTES; i++) steps += a[i] == 0 ? 2 : 0;
  }
  return steps;
}

static uint64_t comparison_steps(lua_State *L, const TString *a, const TString *b) {
  if (!prices_of(L)->is_exact) return ((a ? a->len : 0) + (b ? b->len : 0)) / STEP_BYTES;
  if (!a || !b) return 0;
  return cyc_script_comparison_steps((const char *)(a + 1), a->len, (const char *)(b + 1), b->len);
}

// What the upcoming instruction costs besides its one step.
static uint64_t extra_steps(lua_State *L, lua_Debug *here) {
  instruction i = upcoming(L);
  uint64_t steps = 0;
  switch (i.operation) {
    case OP_LT:
    case OP_LE:
      steps += comparison_steps(L, operand_string(L, here, i.b), operand_string(L, here, i.c));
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
  return steps;
}

static void on_instruction(lua_State *L, lua_Debug *here) {
  cyc_script_spend(L, 1 + extra_steps(L, here));
}

static void on_sample(lua_State *L, lua_Debug *here) {
  run_state *run = run_of(L);
  cyc_script_spend(L, (uint64_t)lua_gethookcount(L) + SAMPLE_INTERVAL * extra_steps(L, here));
  // Irregular, so that no loop keeps an instruction out of the sample.
  uint64_t x = (run->steps ^ run->script->seed) * 0x9e3779b97f4a7c15;
  x = (x ^ x >> 32) * 0xbf58476d1ce4e5b9;
  lua_sethook(L, on_sample, LUA_MASKCOUNT, 1 + (int)((x >> 32) % (2 * SAMPLE_INTERVAL - 1)));
}

static void on_interval(lua_State *L, lua_Debug *here) {
  (void)here;
  cyc_script_spend(L, HOOK_INTERVAL);
}

void cyc_script_watch(lua_State *L) {
  if (run_of(L)->is_watched_closely) {
    lua_sethook(L, prices_of(L)->is_exact ? on_sample : on_instruction, LUA_MASKCOUNT, 1);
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
  if (lua_type(L, index) != LUA_TSTRING) return;
  cyc_script_spend(L, lua_objlen(L, index) / prices_of(L)->read_bytes);
}

static void stop_at_comparison(lua_State *L, lua_Debug *here) {
  instruction i = upcoming(L);
  if (i.operation != OP_LT || i.b != 0 || i.c < BITRK) return;
  const TString *constant = constant_string(L, here, i.c - BITRK);
  if (constant && constant->len == 5) luaL_error(L, "found");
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
