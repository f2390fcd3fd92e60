#ifndef CYCLADES_SCRIPT_LAYOUT_H
#define CYCLADES_SCRIPT_LAYOUT_H

// How Lua 5.1.5 lays out what the files have to know that take the place of
// its own, or look into it, and tells nobody.
// It is the last version of 5.1; `cyc_script_check_runtime` makes sure that it is the one.

#include "internal.h"

// How everything begins that Lua collects.
#define OBJECT \
  void *next;  \
  uint8_t type, marked

// The marks of what nobody has seen yet in this round of collecting garbage, and in the last one.
enum { WHITE = 3 };

typedef struct object {
  OBJECT;
} object;

// Its bytes follow.
typedef struct text {
  OBJECT;
  uint8_t is_reserved;
  uint32_t hash;
  size_t length;
} text;

typedef struct userdata {
  OBJECT;
  void *metatable, *environment;
  size_t length;
} userdata;

typedef struct text_table {
  text **chains;
  uint32_t count;
  int chain_count;
} text_table;

// What all threads of a state share; the parts in between are of no concern here.
typedef struct common {
  text_table texts;
  lua_Alloc allocate;
  void *context;
  uint8_t white, phase;
  int swept;
  void *objects, *lists[5], *buffer;
  size_t buffer_sizes[2], memory[4];
  int pace[2];
  lua_CFunction panic;
  void *registry[2];
  object *main_thread;
} common;

typedef struct value {
  union {
    const void *object;
    double number;
    int truth;
  };
  int type;
} value;

// How the record of a call begins. Between the two are arguments that have no name.
typedef struct call {
  value *base, *function;
} call;

// How a lua_State begins.
typedef struct thread {
  OBJECT;
  uint8_t status;
  value *top, *base;
  common *common;
  call *call;
  const uint32_t *next_instruction;
  value *last, *stack;
} thread;

typedef struct node {
  value value, key;
  struct node *next;
} node;

typedef struct table {
  OBJECT;
  uint8_t lacks;  // metamethods, a bit for each, that it was seen not to have
  uint8_t node_bits;
  void *metatable;
  value *array;
  node *nodes;
  node *vacant;  // behind those that may never have had a key
  void *gray;
  int array_size;
} table;

// How a function begins, and its code, which others may share.
typedef struct code {
  OBJECT;
  const value *constants;
} code;

typedef struct function {
  OBJECT;
  uint8_t is_native, upvalue_count;
  void *gray, *globals;
  union {
    const code *code;
    lua_CFunction native;
  };
} function;

// Made in interning.c; raises an error.
text *luaS_newlstr(lua_State *L, const char *bytes, size_t length);

static inline thread *thread_of(lua_State *L) { return (thread *)(void *)L; }

// Of values that are not nil.
static inline bool is_same(const value *a, const value *b) {
  if (a->type != b->type) return false;
  if (a->type == LUA_TNUMBER) return a->number == b->number;
  return a->type == LUA_TBOOLEAN ? a->truth == b->truth : a->object == b->object;
}

#endif
