#ifndef CYCLADES_SCRIPT_INTERNAL_H
#define CYCLADES_SCRIPT_INTERNAL_H

#include "CCycladesScript.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua-bitop.h>
#include <lua5.1/lua-cjson.h>
#include <lua5.1/lualib.h>
#include <string.h>

// Bytes that grow, outside of Lua's memory: an error in Lua may leave any function behind.
typedef struct cyc_script_answer {
  uint8_t *bytes;
  size_t length;
  size_t capacity;
  // What the script has left, while a command is carried out.
  uint64_t steps;
  size_t memory;
} cyc_script_buffer;

void cyc_script_append(cyc_script_buffer *buffer, const void *bytes, size_t length);
void cyc_script_append_text(cyc_script_buffer *buffer, const char *text);

// One run. Lua keeps a pointer to it beside its allocator.
typedef struct cyc_script_run_state {
  lua_State *state;
  const cyc_script *script;
  uint64_t steps;  // that are left
  size_t memory;   // bytes that are left
  const char *spent;  // what the script has used up, if anything: then no pcall of its goes on
  bool is_watched_closely;  // see instructions.c
  uint32_t flags;     // the script's own
  cyc_script_bytes function;  // of a library, that is to be called
  bool is_loading;    // the library, which registers its functions meanwhile
  uint64_t random;
  cyc_script_buffer answer;  // of redis.call
  cyc_script_buffer reply;
} run_state;

typedef struct cyc_script_arena arena;

// Bytes that are filled in the time of a step.
enum { STEP_BYTES = 64 };

// From these lengths on, in bytes, of a text and of the stack, every instruction is looked at.
enum { CYC_SCRIPT_LONG_TEXT = 8 << 10, CYC_SCRIPT_LONG_STACK = 4 << 10 };

// Who runs on this thread, if anybody.
extern _Thread_local run_state *cyc_script_running;

// Takes steps for what Lua does by itself. It does not say for whom: that is who runs here.
static inline void cyc_script_count(uint64_t steps) {
  run_state *run = cyc_script_running;
  if (run) run->steps -= steps < run->steps ? steps : run->steps;
}
// Ends a script that has no steps left where Lua expects that there may be no memory.
void cyc_script_end_if_spent(lua_State *L);

// Lua's own, which everything that it keeps is allocated by; raises an error.
void *luaM_realloc_(lua_State *L, void *old, size_t old_size, size_t size);

static inline run_state *run_of(lua_State *L) {
  void *run;
  lua_getallocf(L, &run);
  return run;
}

// A state as if it had just been made, with the library in it.
lua_State *cyc_script_begin(run_state run);
// Ends a run; its reply is left to the caller.
void cyc_script_end(lua_State *L);
// Calls a function that looks at a script's text, with `given`, in a state of its own; `error` is
// told when that has no room left.
void cyc_script_try(lua_CFunction body, cyc_script script, void *given, uint64_t steps,
                    char *error);

// Why a run ended that used up its budget.
extern const char cyc_script_too_long[];
extern const char cyc_script_too_large[];

// Takes steps from the budget; ends the script when there are none left.
void cyc_script_spend(lua_State *L, uint64_t steps);
// Pays for bytes that are copied to outside of Lua's memory, both the time and the room.
void cyc_script_spend_bytes(lua_State *L, size_t length);
// Writes a text piece by piece, and pays for it. It is where the answers of redis.call are, so
// nothing may call that meanwhile.
void cyc_script_begin_text(lua_State *L);
void cyc_script_put(lua_State *L, const void *bytes, size_t length);
// Pushes the text, and gives the room for it back.
void cyc_script_end_text(lua_State *L);
// Ends the script when it has used up its budget.
void cyc_script_stop_if_spent(lua_State *L);

// Pushes the function that a text is, and has the script pay for that; returns what lua_load does.
int cyc_script_compile(lua_State *L, cyc_script_bytes text, const char *name);

// Has the script pay for its instructions as it goes on; the second, from here on for each by what
// it does.
void cyc_script_watch(lua_State *L);
void cyc_script_watch_closely(lua_State *L);
// Pays for a value that, should it be a text, is read byte by byte.
void cyc_script_pay_to_read(lua_State *L, int index);
// A number as a float or a double of C has it, by the size in bytes; and back.
static inline uint64_t cyc_script_bits(double value, size_t size) {
  uint64_t bits = 0;
  uint32_t fewer;
  float shorter = (float)value;
  if (size == sizeof value) {
    memcpy(&bits, &value, sizeof value);
  } else {
    memcpy(&fewer, &shorter, sizeof shorter);
    bits = fewer;
  }
  return bits;
}

static inline double cyc_script_number(uint64_t bits, size_t size) {
  double value;
  uint32_t fewer = (uint32_t)bits;
  float shorter;
  if (size == sizeof value) {
    memcpy(&value, &bits, sizeof value);
  } else {
    memcpy(&shorter, &fewer, sizeof shorter);
    value = shorter;
  }
  return value;
}

// Parts of `cyc_script_check_runtime`: whether Lua's threads and instructions, and its strings, are
// laid out as layout.h says, and whether the library for JSON is the one that json.c knows.
bool cyc_script_check_layout(lua_State *L);
bool cyc_script_check_texts(lua_State *L);
bool cyc_script_check_json(lua_State *L);

// Fills the globals of a new state.
int cyc_script_open_library(lua_State *L);
// Puts the matching functions into the table of strings on top of the stack.
void cyc_script_open_patterns(lua_State *L);
// Redirects the transcendental functions of the table `math` on top to those of math.c.
void cyc_script_redirect_math(lua_State *L);
// Puts those for lists into the table of tables on top.
void cyc_script_open_lists(lua_State *L);

// Puts `wrapper` in the place of the function `name` of the table on top. It finds that one's
// first upvalue in its own first, and so may carry it out itself, by the second function here:
// errors then tell of the script's line, and not of here.
void cyc_script_wrap(lua_State *L, const char *name, lua_CFunction wrapper);
int cyc_script_go_on(lua_State *L);

// Raises an error in Redis' form, or returns it to redis.pcall.
int cyc_script_fail(lua_State *L, bool raises, const char *text);
// Raises the error of a global, or of a field of `redis`, that is missing.
int cyc_script_no_such_name(lua_State *L);
// Lets nobody add names to the table on top, and has `missing` called for those it lacks.
void cyc_script_seal(lua_State *L, lua_CFunction missing);

// The bit of a flag's name; 0 when there is none of that name.
uint32_t cyc_script_flag(const char *name);
// Has the library that is the function on top register its functions; pops it. Returns what
// lua_pcall does, which leaves an error on top.
int cyc_script_register(lua_State *L, int handler);
// Pushes the registered function that the run is to call; false when there is none.
bool cyc_script_push_function(lua_State *L);

// Push the libraries of these names; see json.c, msgpack.c and struct.c.
int cyc_script_open_json(lua_State *L);
int cyc_script_open_msgpack(lua_State *L);
int cyc_script_open_struct(lua_State *L);

// Pushes what a reply is to a script; true when it is an error.
bool cyc_script_push_reply(lua_State *L, const cyc_script_buffer *reply);
// Appends what the value on top of the stack is to the caller, and pops it.
void cyc_script_take_value(lua_State *L, cyc_script_buffer *reply);
// Appends an error, in which line ends become blanks.
void cyc_script_take_error(cyc_script_buffer *reply, const char *text, size_t length);

#endif
