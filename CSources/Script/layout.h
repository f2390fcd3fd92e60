#ifndef CYCLADES_SCRIPT_LAYOUT_H
#define CYCLADES_SCRIPT_LAYOUT_H

// The private structs of Lua 5.1.5, for the files that replace or inspect its internals. Names of
// types and fields are those of lobject.h and lstate.h, so that the code can be compared with
// Lua's. Unions that only force alignment are left out.
//
// 5.1.5 is the last release of 5.1; `cyc_script_check_runtime` verifies that it is the one linked.

#include "internal.h"

// ------------------------------------------------------------------------------------- lobject.h

// The start of every collectable object.
#define CommonHeader \
  void *next;        \
  uint8_t tt, marked

// The collector's two whites: not yet reached in this cycle, and in the last one (lgc.h).
enum { WHITEBITS = 3 };

typedef struct GCheader {
  CommonHeader;
} GCheader;

typedef union Value {
  const void *gc;  // also `p`, a light userdata
  double n;
  int b;
} Value;

typedef struct TValue {
  Value value;
  int tt;
} TValue;

// The string's bytes follow.
typedef struct TString {
  CommonHeader;
  uint8_t reserved;
  uint32_t hash;
  size_t len;
} TString;

typedef struct Udata {
  CommonHeader;
  void *metatable, *env;
  size_t len;
} Udata;

// Only the first fields.
typedef struct Proto {
  CommonHeader;
  const TValue *k;  // constants
} Proto;

// The first fields of CClosure (`f`) and LClosure (`p`).
typedef struct Closure {
  CommonHeader;
  uint8_t isC, nupvalues;
  void *gclist, *env;
  union {
    const Proto *p;
    lua_CFunction f;
  };
} Closure;

// Lua has `next` inside the key, as `i_key.nk.next`, at the same offset.
typedef struct Node {
  TValue i_val, i_key;
  struct Node *next;
} Node;

typedef struct Table {
  CommonHeader;
  uint8_t flags;  // a bit for each metamethod that is known to be absent
  uint8_t lsizenode;
  void *metatable;
  TValue *array;
  Node *node;
  Node *lastfree;  // every node that never had a key is before this one
  void *gclist;
  int sizearray;
} Table;

// -------------------------------------------------------------------------------------- lstate.h

typedef struct stringtable {
  TString **hash;
  uint32_t nuse;
  int size;
} stringtable;

// What all threads of a state share. Only the first fields.
typedef struct global_State {
  stringtable strt;
  lua_Alloc frealloc;
  void *ud;
  uint8_t currentwhite, gcstate;
  int sweepstrgc;
  void *rootgc, *sweepgc, *gray, *grayagain, *weak, *tmudata;
  struct {
    char *buffer;
    size_t n, buffsize;
  } buff;
  size_t GCthreshold, totalbytes, estimate, gcdept;
  int gcpause, gcstepmul;
  lua_CFunction panic;
  TValue l_registry;
  lua_State *mainthread;
} global_State;

// Only the first fields. Variable arguments lie between `func` and `base`.
typedef struct CallInfo {
  TValue *base, *func;
} CallInfo;

// Completes the type that lua.h declares. Only the first fields.
struct lua_State {
  CommonHeader;
  uint8_t status;
  TValue *top, *base;
  global_State *l_G;
  CallInfo *ci;
  const uint32_t *savedpc;
  TValue *stack_last, *stack;
};

#define G(L) ((L)->l_G)

// --------------------------------------------------------------------------------------- helpers

// Defined in interning.c; may raise an error.
TString *luaS_newlstr(lua_State *L, const char *bytes, size_t length);

// Raw equality of two values that are not nil.
static inline bool is_same(const TValue *a, const TValue *b) {
  if (a->tt != b->tt) return false;
  if (a->tt == LUA_TNUMBER) return a->value.n == b->value.n;
  return a->tt == LUA_TBOOLEAN ? a->value.b == b->value.b : a->value.gc == b->value.gc;
}

#endif
