#ifndef CYCLADES_SCRIPT_INTERNAL_H
#define CYCLADES_SCRIPT_INTERNAL_H

#include "CCycladesScript.h"
#include "prices.h"

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua-bitop.h>
#include <lua5.1/lua-cjson.h>
#include <lua5.1/lualib.h>
#include <string.h>

// A growable buffer outside Lua's memory. The run owns it, because a Lua error can unwind any
// function.
typedef struct cyc_script_answer {
  uint8_t *bytes;
  size_t length;
  size_t capacity;
  // The script's remaining budget while a command executes.
  uint64_t steps;
  size_t memory;
} cyc_script_buffer;

void cyc_script_append(cyc_script_buffer *buffer, const void *bytes, size_t length);
void cyc_script_append_string(cyc_script_buffer *buffer, const char *text);

// One run. It is the user data of Lua's allocator.
typedef struct cyc_script_run_state {
  lua_State *state;
  const cyc_script *script;
  const cyc_script_prices *prices;
  uint64_t steps;  // remaining
  size_t memory;   // remaining bytes
  const char *spent;  // the error of an exhausted budget, which pcall cannot catch
  char *stop_error;   // a copy of what cyc_script_stop was given
  bool is_watched_closely;  // see instructions.c
  uint32_t flags;     // the script's own
  cyc_script_bytes function;  // the library function to call
  bool uses_images;   // see images.c
  bool is_loaded;     // it began from an image
  bool is_loading;    // a library is registering its functions
  bool allows_sparse_json;  // see json.c
  uint64_t random;
  cyc_script_buffer answer;  // of redis.call
  cyc_script_buffer reply;
} run_state;

typedef struct cyc_script_arena arena;

// Bytes compared per step.
enum { STEP_BYTES = 64 };

// Once a string or the stack has this many bytes, instructions are inspected.
enum { CYC_SCRIPT_LONG_STRING = 8 << 10, CYC_SCRIPT_LONG_STACK = 4 << 10 };

// The run on this thread, if any.
extern _Thread_local run_state *cyc_script_running;

// Charges the run on this thread, for work inside Lua that has no lua_State at hand. Never raises.
static inline void cyc_script_count(uint64_t steps) {
  run_state *run = cyc_script_running;
  if (run) run->steps -= steps < run->steps ? steps : run->steps;
}
// Ends a script that has no steps left, with a memory error. For places where Lua expects only
// those.
void cyc_script_end_if_spent(lua_State *L);

// Lua's allocation function; may raise an error.
void *luaM_realloc_(lua_State *L, void *old, size_t old_size, size_t size);

static inline run_state *run_of(lua_State *L) {
  void *run;
  lua_getallocf(L, &run);
  return run;
}

static inline const cyc_script_prices *prices_of(lua_State *L) { return run_of(L)->prices; }

// Starts a run, in a fresh state with the libraries loaded.
lua_State *cyc_script_begin(run_state run);
// Saves the state after loading the script, if that is worthwhile.
void cyc_script_save_image(lua_State *L);
// Ends a run. The caller owns its reply.
void cyc_script_end(lua_State *L);
// Calls `body` with `given` in a fresh state, to inspect a script's source. `error` is set if that
// exhausts the budget.
void cyc_script_try(lua_CFunction body, cyc_script script, void *given, uint64_t steps,
                    char *error);

// The errors that Redis does not have.
typedef enum cyc_script_error {
  TOO_MANY_STEPS,
  TOO_MUCH_MEMORY,
  ERROR_NOT_A_STRING,
  PRECOMPILED,
} cyc_script_error;

// The message of an error, in the wording of the run's cluster version.
const char *cyc_script_message(const run_state *run, cyc_script_error error);

// Takes steps from the budget; ends the script when there are none left.
void cyc_script_spend(lua_State *L, uint64_t steps);
// Charges both the time and the memory for bytes that are copied out of Lua.
void cyc_script_spend_bytes(lua_State *L, size_t length);
// Build a string piece by piece, and charge for it. It uses the buffer of redis.call, which must
// not be called meanwhile.
void cyc_script_begin_string(lua_State *L);
void cyc_script_put(lua_State *L, const void *bytes, size_t length);
// Pushes the string, and refunds the buffer's memory.
void cyc_script_end_string(lua_State *L);
// Ends the script at its memory limit.
void cyc_script_run_out_of_memory(lua_State *L);
// Ends the script when it has used up its budget.
void cyc_script_stop_if_spent(lua_State *L);

// Compiles source and pushes it as a function, charging for that; returns what lua_load does.
int cyc_script_compile(lua_State *L, cyc_script_bytes text, const char *name);

// Install the hook that charges for instructions. The second makes it inspect instructions from
// now on.
void cyc_script_watch(lua_State *L);
void cyc_script_watch_closely(lua_State *L);
// The steps that it takes to compare two strings.
uint64_t cyc_script_comparison_steps(const char *a, size_t a_length, const char *b,
                                     size_t b_length);
// If a value is a string, charges for reading it byte by byte.
void cyc_script_pay_to_read(lua_State *L, int index);
// Convert a number to the bits of a float or a double, by its size in bytes, and back.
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
bool cyc_script_check_strings(lua_State *L);
bool cyc_script_check_json(lua_State *L);

// Fills the globals of a new state.
int cyc_script_open_library(lua_State *L);
// Adds those of cluster version 3.
int cyc_script_extend_library(lua_State *L);
// Pushes the `coroutine` library.
void cyc_script_open_coroutines(lua_State *L);
// Calls the command that is on the stack, with flags besides the script's, and pushes its reply.
int cyc_script_execute(lua_State *L, bool raises, uint32_t flags);
// Installs the pattern functions in the `string` table on top of the stack.
void cyc_script_open_patterns(lua_State *L);
// Redirects the transcendental functions of the table `math` on top to those of math.c.
void cyc_script_redirect_math(lua_State *L);
// Installs the functions of lists.c in the `table` table on top.
void cyc_script_open_lists(lua_State *L);

// Replaces the function `name` of the table on top with `wrapper`. The wrapper gets the original's
// first upvalue as its own first, so cyc_script_call_wrapped can run the original in the same call
// frame. Errors then name the script's line, and not the wrapper.
void cyc_script_wrap(lua_State *L, const char *name, lua_CFunction wrapper);
int cyc_script_call_wrapped(lua_State *L);

// Raises an error in Redis' form, or returns it to redis.pcall.
int cyc_script_fail(lua_State *L, bool raises, const char *text);
// Raises the error of a global, or of a field of `redis`, that is missing.
int cyc_script_no_such_name(lua_State *L);
// Forbids new keys in the table on top, and calls `missing` for keys that it lacks.
void cyc_script_seal(lua_State *L, lua_CFunction missing);

// The bit of a flag's name; 0 when there is none of that name.
uint32_t cyc_script_flag(const char *name);
// Runs and pops the library on top, which registers its functions. Returns what lua_pcall does; an
// error is left on top.
int cyc_script_register(lua_State *L, int handler);
// Pushes the registered function that the run is to call; false when there is none.
bool cyc_script_push_function(lua_State *L);

// Push the libraries of these names; see json.c, msgpack.c and struct.c.
int cyc_script_open_json(lua_State *L);
int cyc_script_open_msgpack(lua_State *L);
int cyc_script_open_struct(lua_State *L);

// Converts a RESP reply to a Lua value and pushes it; true if it is an error.
bool cyc_script_push_reply(lua_State *L, const cyc_script_buffer *reply);
// Pops a Lua value and appends it as a RESP reply.
void cyc_script_take_value(lua_State *L, cyc_script_buffer *reply);
// Appends an error; CR and LF become spaces.
void cyc_script_take_error(cyc_script_buffer *reply, const char *text, size_t length);

#endif
