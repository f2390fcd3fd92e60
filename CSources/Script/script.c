// One run of a script.
//
// Every run starts from a fresh Lua state. Neither what an earlier script left, nor the state of
// the collector, nor a restore from a snapshot may affect the result. See memory.c.
//
// The budget is counted, not timed, so that all replicas stop a script at the same instruction.
// Steps are charged for
//   - compiling (compile.c)
//   - instructions, and more for those that compare long strings or pass on many values
//     (instructions.c)
//   - building strings, converting them to numbers, and hash collisions (interning.c, objects.c,
//     tables.c)
//   - allocated memory, as the time to fill it
//   - library functions whose work has no other bound
//
// prices.c says how long a step should take. A log entry that never finished would stop its shard
// for good, so no function may be added to the library that can run long without being charged.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <assert.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

// The budget for inspecting a source, before and from cluster version 3.
enum {
  CHECK_STEPS = 20 * 1000 * 1000,
  CHECK_MEMORY = 64 << 20,
  VERSION3_CHECK_STEPS = 1500 * 1000 * 1000,
  VERSION3_CHECK_MEMORY = 256 << 20,
};

// Defined by Lua.
_Noreturn void luaD_throw(lua_State *L, int error);
int luaD_pcall(lua_State *L, void (*body)(lua_State *, void *), void *context, ptrdiff_t old_top,
               ptrdiff_t handler);
int luaD_poscall(lua_State *L, TValue *first_result);
void luaC_step(lua_State *L);

// ------------------------------------------------------------------------------------- buffers

void cyc_script_append(cyc_script_buffer *buffer, const void *bytes, size_t length) {
  if (length > buffer->capacity - buffer->length) {
    size_t capacity = 2 * buffer->capacity + length + 64;
    buffer->bytes = realloc(buffer->bytes, capacity);
    assert(buffer->bytes);
    buffer->capacity = capacity;
  }
  if (length > 0) memcpy(buffer->bytes + buffer->length, bytes, length);
  buffer->length += length;
}

void cyc_script_append_string(cyc_script_buffer *buffer, const char *text) {
  cyc_script_append(buffer, text, strlen(text));
}

// -------------------------------------------------------------------------------------- budget

void cyc_script_stop_if_spent(lua_State *L) {
  run_state *run = run_of(L);
  if (run->steps == 0 && !run->spent) run->spent = cyc_script_message(run, TOO_MANY_STEPS);
  if (run->spent) luaL_error(L, "%s", run->spent);
}

void cyc_script_spend(lua_State *L, uint64_t steps) {
  run_state *run = run_of(L);
  run->steps -= steps < run->steps ? steps : run->steps;
  if (run->steps == 0) cyc_script_stop_if_spent(L);
}

void cyc_script_end_if_spent(lua_State *L) {
  run_state *run = cyc_script_running;
  if (!run || run->spent || run->steps > 0) return;
  run->spent = cyc_script_message(run, TOO_MANY_STEPS);
  luaD_throw(L, LUA_ERRMEM);
}

void cyc_script_run_out_of_memory(lua_State *L) {
  run_of(L)->spent = cyc_script_message(run_of(L), TOO_MUCH_MEMORY);
  cyc_script_stop_if_spent(L);
}

void cyc_script_stop(cyc_script_answer *answer, const char *error) {
  run_state *run = cyc_script_running;
  answer->steps = 0;
  if (run->spent) return;
  run->spent = run->stop_error = strdup(error);
  assert(run->spent);
}

void cyc_script_cap(cyc_script_answer *answer, uint64_t steps) {
  if (answer->steps > steps) answer->steps = steps;
}

size_t cyc_script_memory_left(const cyc_script_answer *answer) { return answer->memory; }

void cyc_script_spend_bytes(lua_State *L, size_t length) {
  run_state *run = run_of(L);
  if (length > run->memory) cyc_script_run_out_of_memory(L);
  cyc_script_stop_if_spent(L);
  run->memory -= length;
  cyc_script_spend(L, length / run->prices->copied_bytes);
}

void cyc_script_begin_string(lua_State *L) { run_of(L)->answer.length = 0; }

void cyc_script_put(lua_State *L, const void *bytes, size_t length) {
  cyc_script_spend_bytes(L, length);
  cyc_script_append(&run_of(L)->answer, bytes, length);
}

void cyc_script_end_string(lua_State *L) {
  cyc_script_buffer *text = &run_of(L)->answer;
  lua_pushlstring(L, text->length > 0 ? (char *)text->bytes : "", text->length);
  run_of(L)->memory += text->length;
}

// ------------------------------------------------------------------------------------- runtime

const char *cyc_script_check_runtime(void) {
  extern const char lua_ident[];
  if (!strstr(lua_ident, " 5.1.5 ")) return "the Lua library is not version 5.1.5";
  lua_State *L = luaL_newstate();
  assert(L);
  const char *fault = NULL;
  if (!cyc_script_check_layout(L) || !cyc_script_check_strings(L)) {
    fault = "the Lua library was built with another memory layout";
  } else if (!cyc_script_check_json(L)) {
    fault = "the lua-cjson library is not version 2.1.0";
  }
  lua_close(L);
  return fault;
}

// -------------------------------------------------------------------------------------- errors

// Appends `text`, the script's name and the line, as Redis does.
static void refuse(run_state *run, const char *text, size_t length, const char *source, int line) {
  cyc_script_buffer whole = {0};
  cyc_script_append(&whole, text, length);
  cyc_script_append_string(&whole, " script: ");
  if (run->function.length > 0) {
    cyc_script_append(&whole, run->function.start, run->function.length);
  } else {
    char name[CYC_SCRIPT_NAME_BYTES];
    cyc_script_name(run->script->source, name);
    cyc_script_append_string(&whole, name);
  }
  if (source) {
    char place[LUA_IDSIZE + 32];
    int size = snprintf(place, sizeof place, ", on %.*s:%d.", LUA_IDSIZE, source, line);
    cyc_script_append(&whole, place, (size_t)size);
  }
  run->reply.length = 0;
  cyc_script_take_error(&run->reply, (char *)whole.bytes, whole.length);
  free(whole.bytes);
}

static bool find_place(lua_State *L, int level, lua_Debug *place) {
  return lua_getstack(L, level, place) && lua_getinfo(L, "Sl", place);
}

// The error handler. It builds the reply while the location is still on the stack.
static int on_error(lua_State *L) {
  run_state *run = run_of(L);
  lua_Debug place;
  bool is_known = find_place(L, 1, &place);
  // For a library function, report the line that called it.
  if (is_known && place.what[0] == 'C') is_known = find_place(L, 2, &place);
  const char *prefix = "";
  if (run->spent) {
    lua_pushstring(L, run->spent);
  } else if (lua_istable(L, 1)) {
    lua_getfield(L, 1, "err");
  } else {
    prefix = "ERR ";
    lua_pushvalue(L, 1);
  }
  if (!lua_isstring(L, -1)) lua_pushstring(L, cyc_script_message(run, ERROR_NOT_A_STRING));
  size_t length;
  const char *text = lua_tolstring(L, -1, &length);
  lua_pushstring(L, prefix);
  lua_pushlstring(L, text, length);
  lua_concat(L, 2);
  text = lua_tolstring(L, -1, &length);
  refuse(run, text, length, is_known ? place.source : NULL, is_known ? place.currentline : 0);
  return 1;
}

// ------------------------------------------------------------------------------------- running

static void push_list(lua_State *L, const cyc_script_bytes *items, uint32_t count) {
  lua_createtable(L, (int)count, 0);
  for (uint32_t i = 0; i < count; i++) {
    lua_pushlstring(L, (const char *)items[i].start, items[i].length);
    lua_rawseti(L, -2, (int)i + 1);
  }
}

// Sets KEYS and ARGV from the two lists on top, bypassing the read-only globals.
static void set_keys_and_argv(lua_State *L) {
  static const char *const names[] = {"ARGV", "KEYS"};
  for (int i = 0; i < 2; i++) {
    lua_pushstring(L, names[i]);
    lua_insert(L, -2);
    lua_rawset(L, LUA_GLOBALSINDEX);
  }
}

// Applies an option of the shebang line; false if it is unknown.
static bool apply_option(run_state *run, const char *word, cyc_script_buffer *why) {
  if (strncmp(word, "flags=", 6) != 0) {
    cyc_script_append_string(why, "ERR Unknown lua shebang option: ");
    cyc_script_append_string(why, word);
    return false;
  }
  char *rest = NULL;
  char *name = strtok_r((char *)word + 6, ",", &rest);
  for (; name; name = strtok_r(NULL, ",", &rest)) {
    uint32_t flag = cyc_script_flag(name);
    if (flag == 0) {
      cyc_script_append_string(why, "ERR Unexpected flag in script shebang: ");
      cyc_script_append_string(why, name);
      return false;
    }
    run->flags |= flag;
  }
  return true;
}

// Strips a first line such as "#!lua flags=no-writes"; false if it is invalid, with the reason in
// `why`. The newline stays, so that line numbers in errors are right.
static bool take_shebang(run_state *run, cyc_script_bytes *text, cyc_script_buffer *why) {
  static const char function[] = "#!lua function=";
  if (text->length < 2 || memcmp(text->start, "#!", 2) != 0) return true;
  const uint8_t *end = memchr(text->start, '\n', text->length);
  if (!end) {
    cyc_script_append_string(why, "ERR Invalid script shebang");
    return false;
  }
  size_t length = (size_t)(end - text->start);
  const size_t named = sizeof function - 1;
  bool is_fine = true;
  if (run->script->function.length > 0) {
    run->function = run->script->function;
  } else if (length > named && memcmp(text->start, function, named) == 0) {
    run->function = (cyc_script_bytes){text->start + named, length - named};
  } else {
    char *line = strndup((const char *)text->start, length);
    assert(line);
    char *rest = NULL;
    const char *word = strtok_r(line, " ", &rest);
    is_fine = !strcmp(word, "#!lua");
    if (!is_fine) {
      cyc_script_append_string(why, "ERR Unexpected engine in script shebang: ");
      cyc_script_append_string(why, word);
    }
    while (is_fine && (word = strtok_r(NULL, " ", &rest))) is_fine = apply_option(run, word, why);
    free(line);
  }
  text->start += length;
  text->length -= length;
  return is_fine;
}

// Compiles the script and pushes it as a function; false if that fails, with the reason in `why`.
static bool load(lua_State *L, cyc_script_bytes text, cyc_script_buffer *why) {
  if (!take_shebang(run_of(L), &text, why)) return false;
  const cyc_script_bytes code = run_of(L)->script->bytecode;
  if (code.length > 0) {
    cyc_script_spend(L, code.length / prices_of(L)->read_bytes);
    if (luaL_loadbuffer(L, (const char *)code.start, code.length, "") == 0) return true;
    cyc_script_stop_if_spent(L);
    lua_pop(L, 1);
  }
  const char *start = (const char *)text.start;
  bool is_compiled = text.length > 0 && start[0] == LUA_SIGNATURE[0];
  const char *source = run_of(L)->function.length > 0 ? "@user_function" : "@user_script";
  if (!is_compiled && cyc_script_compile(L, text, source) == 0) return true;
  if (run_of(L)->spent) cyc_script_stop_if_spent(L);
  cyc_script_append_string(why, "ERR Error compiling script (new function): ");
  cyc_script_append_string(
    why, is_compiled ? cyc_script_message(run_of(L), PRECOMPILED) : lua_tostring(L, -1));
  return false;
}

// Calls the loaded script, which is on the stack above its error handler.
static int call_loaded(lua_State *L) {
  run_state *run = run_of(L);
  const cyc_script *script = run->script;
  int handler = lua_gettop(L) - 1;
  cyc_script_watch(L);
  bool is_library = run->function.length > 0;
  int code = is_library ? cyc_script_register(L, handler) : 0;
  if (code == 0 && is_library && !cyc_script_push_function(L)) {
    cyc_script_append_string(&run->reply, "-ERR Function not found\r\n");
    return 0;
  }
  if (code == 0) {
    push_list(L, script->keys, script->key_count);
    push_list(L, script->arguments, script->argument_count);
    if (!is_library) set_keys_and_argv(L);
    code = lua_pcall(L, is_library ? 2 : 0, 1, handler);
  }
  // An error has become the reply in the handler, unless there was no memory to call it.
  if (code == LUA_ERRMEM || code == LUA_ERRERR) return lua_error(L);
  if (code == 0) cyc_script_take_value(L, &run->reply);
  return 0;
}

static int perform(lua_State *L) {
  run_state *run = run_of(L);
  lua_pushcfunction(L, on_error);
  if (!load(L, run->script->source, &run->answer)) {
    cyc_script_take_error(&run->reply, (char *)run->answer.bytes, run->answer.length);
    return 0;
  }
  cyc_script_save_image(L);
  return call_loaded(L);
}

// An image was saved in the middle of `perform`. This does the rest of it, and then what Lua does
// when it returns, because the collector may charge steps.
static void resume(lua_State *L, void *unused) {
  (void)unused;
  cyc_script_bytes text = run_of(L)->script->source;
  take_shebang(run_of(L), &text, &run_of(L)->answer);
  call_loaded(L);
  luaD_poscall(L, L->top);
  if (G(L)->totalbytes >= G(L)->GCthreshold) luaC_step(L);
}

uint8_t *cyc_script_run(cyc_script *script, size_t *length) {
  run_state begun = {.script = script, .steps = script->steps_max, .memory = script->memory_max,
                     .random = script->seed, .uses_images = true};
  lua_State *L = cyc_script_begin(begun);
  run_state *run = run_of(L);
  int code = run->is_loaded ? luaD_pcall(L, resume, NULL, (char *)L->ci->func - (char *)L->stack, 0)
                            : lua_cpcall(L, perform, NULL);
  if (code != 0) {
    const char *text = run->spent ? run->spent : "ERR the script failed";
    refuse(run, text, strlen(text), NULL, 0);
  }
  uint8_t *reply = run->reply.bytes;
  *length = run->reply.length;
  script->steps = script->steps_max - run->steps;
  script->is_stopped = run->spent != NULL;
  cyc_script_end(L);
  return reply;
}

// --------------------------------------------------------------------------------------- names

void cyc_script_name(cyc_script_bytes text, char *name) {
  uint8_t digest[SHA_DIGEST_LENGTH];
  SHA1(text.start, text.length, digest);
  static const char digits[] = "0123456789abcdef";
  for (size_t i = 0; i < sizeof digest; i++) {
    *name++ = digits[digest[i] >> 4];
    *name++ = digits[digest[i] & 15];
  }
  *name = 0;
}

static int compile(lua_State *L) {
  char *error = lua_touserdata(L, 1);
  cyc_script_buffer *why = &run_of(L)->answer;
  if (!load(L, run_of(L)->script->source, why)) {
    snprintf(error, CYC_SCRIPT_ERROR_BYTES, "%.*s", (int)why->length, (char *)why->bytes);
  }
  return 0;
}

void cyc_script_try(lua_CFunction body, cyc_script script, void *given, uint64_t steps,
                    char *error) {
  size_t memory = script.version < GATE_HIGHER_LIMITS ? CHECK_MEMORY : VERSION3_CHECK_MEMORY;
  lua_State *L = cyc_script_begin((run_state){.script = &script, .steps = steps, .memory = memory});
  if (lua_cpcall(L, body, given) != 0) {
    const run_state *run = run_of(L);
    const char *message = run->spent ? run->spent : cyc_script_message(run, TOO_MUCH_MEMORY);
    snprintf(error, CYC_SCRIPT_ERROR_BYTES, "%s", message);
  }
  cyc_script_end(L);
}

typedef struct compilation {
  cyc_script_buffer bytecode;
  uint64_t steps;
} compilation;

static int append_bytecode(lua_State *L, const void *bytes, size_t length, void *buffer) {
  (void)L;
  cyc_script_append(buffer, bytes, length);
  return 0;
}

static int dump(lua_State *L) {
  compilation *result = lua_touserdata(L, 1);
  run_state *run = run_of(L);
  if (!load(L, run->script->source, &run->answer)) return 0;
  lua_dump(L, append_bytecode, &result->bytecode);
  result->steps = VERSION3_CHECK_STEPS - run->steps;
  return 0;
}

uint8_t *cyc_script_to_bytecode(cyc_script_bytes text, bool is_library, size_t *length,
                                uint64_t *steps) {
  // The function's name is not part of the bytecode.
  const cyc_script script = {
    .source = text, .function = {(const uint8_t *)"f", is_library}, .version = 3};
  compilation result = {0};
  char error[CYC_SCRIPT_ERROR_BYTES];
  cyc_script_try(dump, script, &result, VERSION3_CHECK_STEPS, error);
  *length = result.bytecode.length;
  *steps = result.steps;
  return result.bytecode.bytes;
}

bool cyc_script_check(cyc_script_bytes text, uint32_t version, char *error) {
  error[0] = 0;
  cyc_script_try(compile, (cyc_script){.source = text, .version = version}, error,
                 version < GATE_HIGHER_LIMITS ? CHECK_STEPS : VERSION3_CHECK_STEPS, error);
  return error[0] == 0;
}

#endif
