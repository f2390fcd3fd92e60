/*
 * Scripts in Lua 5.1, as Redis has them, for a state machine: the same script does the same on
 * every replica, and none goes on for ever.
 *
 *   script.c    one run from start to end; its budget
 *   compile.c   what it costs to compile a text
 *   instructions.c  what instructions cost that may take long
 *   library.c   what a script finds there: Lua's own functions, and `redis`; further functions by
 *               their subjects in lists.c, pattern.c, json.c, msgpack.c and struct.c
 *   math.c      `math` and `^`, with the same results on every processor
 *   functions.c libraries, which register functions that are called by their names
 *   interning.c, tables.c and objects.c, in place of Lua's own: how it keeps texts and tables and
 *               takes texts for numbers, and what that costs; layout.h describes what they share
 *               with the rest of Lua
 *   memory.c    the arena of a run
 *   convert.c   replies to Lua's values, and back
 *
 * Safe to call from several threads at a time; a run stays on one.
 */
#ifndef CCYCLADES_SCRIPT_H
#define CCYCLADES_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Bytes that somebody else keeps. */
typedef struct cyc_script_bytes {
  const uint8_t *start;
  size_t length;
} cyc_script_bytes;

/* What a command that a script calls is answered with. */
typedef struct cyc_script_answer cyc_script_answer;

/* Of the Redis whose scripts these are, as redis.REDIS_VERSION_NUM has it. */
enum { CYC_SCRIPT_REDIS_VERSION = 0x07000f };

/* What a script says of itself in its first line, or of a function. Others mean nothing here. */
enum {
  CYC_SCRIPT_ONLY_READS = 1, /* no-writes */
  CYC_SCRIPT_ALLOWS_OOM = 2, /* allow-oom */
  CYC_SCRIPT_READS_RESP3 = 1 << 16, /* not said, but done: redis.setresp(3) */
};

/* The name of a flag by the number of its bit, from 0 on; NULL behind the last one. */
const char *cyc_script_flag_name(uint32_t bit);

/* Carries out `redis.call`: `words` are the command's name and arguments, `flags` the script's own.
 * To be answered once with `cyc_script_answer_with` before it returns. */
typedef void cyc_script_call(void *context, const cyc_script_bytes *words, uint32_t count,
                             uint32_t flags, cyc_script_answer *answer);

/* To be called with what a command costs beyond the usual, before it is carried out. False when the
 * script has not so many steps left: then the command is not to be carried out, and the script
 * ends, whatever it is answered with. */
bool cyc_script_pay(cyc_script_answer *answer, uint64_t steps);

/* What a command may answer whose answer must not be lost, as it cannot be asked for again: so many
 * bytes, and each element of an array takes more of them. The script has room for that, and the
 * steps to return it. */
enum { CYC_SCRIPT_ELEMENT_BYTES = 64 };
size_t cyc_script_room(const cyc_script_answer *answer);

/* Takes a copy of a reply, in RESP3 when the flags say so. */
void cyc_script_answer_with(cyc_script_answer *answer, const uint8_t *reply, size_t length);

/* `text` may be a library; the first line names the function to call, as "#!lua function=NAME". */
typedef struct cyc_script {
  cyc_script_bytes text;
  const cyc_script_bytes *keys;
  uint32_t key_count;
  const cyc_script_bytes *arguments;
  uint32_t argument_count;
  /* Begins the sequence of math.random. */
  uint64_t seed;
  /* The protocol version of the caller, which shows in nulls alone. */
  bool resp3;
  /* Computes with the C library's functions for doubles, whose last bit depends on the processor.
   * Cluster version 1 does. */
  bool uses_native_math;
  cyc_script_call *call;
  void *context;
  /* Set by the run: those that it took. */
  uint64_t steps;
} cyc_script;

/* NULL when the Lua that is linked in is the one whose internals this library relies on; else what
 * differs. Running a script with another one aborts the process. */
const char *cyc_script_check_runtime(void);

/* Runs a script. The reply, of `length` bytes, is to be given to free(). */
uint8_t *cyc_script_run(cyc_script *script, size_t *length);

/* The name by which EVALSHA knows a script: its SHA-1 in 40 hexadecimal digits, and a zero. */
enum { CYC_SCRIPT_NAME_BYTES = 41 };
void cyc_script_name(cyc_script_bytes text, char *name);

/* Whether a text compiles. When not, `error` gets why, in Redis' words, with a zero behind it. */
enum { CYC_SCRIPT_ERROR_BYTES = 512 };
bool cyc_script_check(cyc_script_bytes text, char *error);

/* A function that a library registers. */
typedef struct cyc_script_function {
  cyc_script_bytes name;
  cyc_script_bytes description; /* without a start: none */
  uint32_t flags;
} cyc_script_function;

/* Called for each function of a library, in no order; the bytes are valid until it returns. */
typedef void cyc_script_found(void *context, const cyc_script_function *function);

/* Loads a library, whose first line was taken off, to see what it registers. When it cannot be
 * loaded, `error` gets why, as above. */
bool cyc_script_read_library(cyc_script_bytes text, bool uses_native_math, void *context,
                             cyc_script_found *found, char *error);

#endif
