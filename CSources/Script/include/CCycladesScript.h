/*
 * Lua 5.1 scripting, as in Redis, for a replicated state machine: a script gives the same result on
 * every replica, and always terminates.
 *
 *   script.c        one run from start to end, and its budget
 *   prices.c        what each kind of work costs, by cluster version
 *   compile.c       the cost of compiling
 *   instructions.c  the cost of instructions
 *   library.c       the globals: Lua's standard library and `redis`; more of them are in
 *                   lists.c, pattern.c, json.c, msgpack.c and struct.c
 *   extensions.c    the globals that cluster version 3 adds, with coroutines.c
 *   math.c          `math` and `^`, with the same results on every processor
 *   functions.c     function libraries (FUNCTION LOAD, FCALL)
 *   interning.c, tables.c, objects.c
 *                   replace Lua's lstring.c, ltable.c and lobject.c, to charge for their work;
 *                   layout.h declares the private structs that they share with Lua
 *   memory.c        the arena of a run
 *   images.c        the saved states of loaded scripts
 *   convert.c       RESP replies to Lua values, and back
 *   errors.c        Cyclades' own error messages, by cluster version
 *
 * Safe to call from several threads at a time; a run stays on one.
 */
#ifndef CCYCLADES_SCRIPT_H
#define CCYCLADES_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Borrowed bytes. */
typedef struct cyc_script_bytes {
  const uint8_t *start;
  size_t length;
} cyc_script_bytes;

/* Receives the reply to a command that a script calls. */
typedef struct cyc_script_answer cyc_script_answer;

/* The flags of a script's shebang line, or of a function. Other flags have no effect here. */
enum {
  CYC_SCRIPT_ONLY_READS = 1, /* no-writes */
  CYC_SCRIPT_ALLOWS_OOM = 2, /* allow-oom */
  CYC_SCRIPT_READS_RESP3 = 1 << 16, /* set by redis.setresp(3) */
  /* For redis.acl_check_cmd: the reply is whether the command is allowed, as an integer. */
  CYC_SCRIPT_ONLY_CHECKS = 1 << 17,
};

/* The name of a flag by its bit number, from 0; NULL after the last one. */
const char *cyc_script_flag_name(uint32_t bit);

/* Executes `redis.call`: `words` are the command's name and arguments, `flags` the script's. It
 * must call `cyc_script_answer_with` once before it returns. */
typedef void cyc_script_call(void *context, const cyc_script_bytes *words, uint32_t count,
                             uint32_t flags, cyc_script_answer *answer);

/* Charges a command's extra cost, before it is executed. Returns false if the script has too few
 * steps left: the command must then not be executed, and the script ends, whatever the reply. */
bool cyc_script_pay(cyc_script_answer *answer, uint64_t steps);

/* Leaves the script at most so many steps. */
void cyc_script_cap(cyc_script_answer *answer, uint64_t steps);

/* Ends the script at a limit once the command returns, with an error that it cannot catch. */
void cyc_script_stop(cyc_script_answer *answer, const char *error);

/* The time that the script has run, by the steps that it has taken. */
uint64_t cyc_script_microseconds(const cyc_script_answer *answer);

/* The bytes that the script may still allocate. */
size_t cyc_script_memory_left(const cyc_script_answer *answer);

/* The size limit for a reply that must not be lost, such as that of a pop. Each array element
 * counts CYC_SCRIPT_ELEMENT_BYTES extra. Within the limit, the script has the memory to hold the
 * reply and the steps to return it. */
enum { CYC_SCRIPT_ELEMENT_BYTES = 64 };
size_t cyc_script_room(const cyc_script_answer *answer);

/* Copies a command's reply, which is in RESP3 if the flags say so. */
void cyc_script_answer_with(cyc_script_answer *answer, const uint8_t *reply, size_t length);

typedef struct cyc_script {
  cyc_script_bytes source;
  /* If `source` is a library, the function to call. Its first line may name that instead:
   * "#!lua function=NAME". */
  cyc_script_bytes function;
  /* What `cyc_script_to_bytecode` made of the source, to be loaded in its place; or nothing. */
  cyc_script_bytes bytecode;
  const cyc_script_bytes *keys;
  uint32_t key_count;
  const cyc_script_bytes *arguments;
  uint32_t argument_count;
  /* The seed of math.random. */
  uint64_t seed;
  /* The caller's protocol version. */
  bool resp3;
  /* The cluster version. Version 1 has its own error texts, and uses the C library's functions for
   * doubles, whose last bit depends on the processor. Version 3 has other prices. */
  uint32_t version;
  /* The budget; at most 2 GiB of memory. */
  uint64_t steps_max;
  size_t memory_max;
  /* Writes a number in fewer than 32 bytes, and returns its length; NULL for "%.17g". */
  size_t (*format)(double number, uint8_t *digits);
  cyc_script_call *call;
  void *context;
  /* Set by the run: the steps that it took, and whether it was stopped at a limit. */
  uint64_t steps;
  bool is_stopped;
} cyc_script;

/* NULL when the Lua that is linked in is the one whose internals this library relies on; else what
 * differs. Running a script with another one aborts the process. */
const char *cyc_script_check_runtime(void);

/* Runs a script. The caller must free() the reply, which has `length` bytes. */
uint8_t *cyc_script_run(cyc_script *script, size_t *length);

/* Compiles a script or a library by the rules of cluster version 3, and sets the steps that this
 * takes. The caller must free() the bytecode, which is NULL if the source does not compile. */
uint8_t *cyc_script_to_bytecode(cyc_script_bytes source, bool is_library, size_t *length,
                                uint64_t *steps);

/* The name by which EVALSHA knows a script: its SHA-1 in 40 hexadecimal digits, and a zero. */
enum { CYC_SCRIPT_NAME_BYTES = 41 };
void cyc_script_name(cyc_script_bytes source, char *name);

/* Whether a script compiles. If not, `error` gets the reason in Redis' words, NUL-terminated. */
enum { CYC_SCRIPT_ERROR_BYTES = 512 };
bool cyc_script_check(cyc_script_bytes source, uint32_t version, char *error);

/* A function that a library registers. */
typedef struct cyc_script_function {
  cyc_script_bytes name;
  cyc_script_bytes description; /* without a start: none */
  uint32_t flags;
} cyc_script_function;

/* Called for each function of a library, in no order; the bytes are valid until it returns. */
typedef void cyc_script_found(void *context, const cyc_script_function *function);

/* Loads a library, without its first line, to see what it registers. If that fails, `error` gets
 * the reason, as above. */
bool cyc_script_read_library(cyc_script_bytes source, uint32_t version, void *context,
                             cyc_script_found *found, char *error);

#endif
