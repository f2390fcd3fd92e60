// Lua's tables: an array part for the keys from 1 on, and a hash part of nodes for all others.
// Replaces Lua's ltable.c.
//
//   array   [ 1 | 2 | 3 | ... ]           as large as it can be while more than half is in use
//   node    [ value, key, next | ... ]    a power of two; keys of one main position are chained
//
// Keys are placed exactly as in Lua 5.1, so tables iterate in the usual order. But a script can
// choose numbers that share a main position, empty a large table, or build an array whose border
// Lua's own code searches from the first element on. Each instruction would then take milliseconds,
// so a script is charged for the slots it visits.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <limits.h>

enum {
  // The slots visited for free, and per step.
  FREE_PROBES = 8,
  PROBES_PER_STEP = 2,
  METAMETHOD_STEPS = 1,
  // The log2 of a hash part that is too large for the cache.
  UNCACHED_BITS = 16,
  // The log2 of the largest array part and hash part.
  MAXBITS = 26,
  // The type of a key whose object was collected (lobject.h).
  LUA_TDEADKEY = 11,
  // The mark of objects that the collector has finished (lgc.h).
  BLACK_MASK = 4,
};

// Defined by Lua. Only luaG_runerror raises an error.
void luaG_runerror(lua_State *L, const char *format, ...);
void luaC_link(lua_State *L, void *made, uint8_t type);
void luaC_barrierback(lua_State *L, Table *t);
extern const TValue luaO_nilobject_;

// Called by Lua.
Table *luaH_new(lua_State *L, int array_size, int node_count);
void luaH_free(lua_State *L, Table *t);
void luaH_resizearray(lua_State *L, Table *t, int size);
const TValue *luaH_get(Table *t, const TValue *key);
const TValue *luaH_getnum(Table *t, int key);
const TValue *luaH_getstr(Table *t, const TString *key);
TValue *luaH_set(lua_State *L, Table *t, const TValue *key);
TValue *luaH_setnum(lua_State *L, Table *t, int key);
TValue *luaH_setstr(lua_State *L, Table *t, const TString *key);
int luaH_next(lua_State *L, Table *t, TValue *key);
int luaH_getn(Table *t);

// The hash part of all tables that have none. It is never written to.
static const Node dummynode;

static int sizenode(const Table *t) { return 1 << t->lsizenode; }
static bool has_nodes(const Table *t) { return t->node != &dummynode; }

static int ceillog2(int count) { return count > 1 ? 32 - __builtin_clz((uint32_t)count - 1) : 0; }

// --------------------------------------------------------------------------------------- paying

static void pay(uint64_t probes) {
  if (probes > FREE_PROBES) cyc_script_count(probes / PROBES_PER_STEP);
}

// --------------------------------------------------------------------------------------- finding

// The array index that a key stands for; 0 if it is not a positive integer.
static int arrayindex(const TValue *key) {
  if (key->tt != LUA_TNUMBER || !(key->value.n >= 1 && key->value.n <= INT_MAX)) return 0;
  int index = (int)key->value.n;
  return index == key->value.n ? index : 0;
}

// The node to which a key hashes.
static Node *mainposition(const Table *t, const TValue *key) {
  uint32_t mask = (uint32_t)sizenode(t) - 1;
  uint32_t parts[2];
  switch (key->tt) {
    case LUA_TNUMBER:
      if (key->value.n == 0) return t->node;
      memcpy(parts, &key->value.n, sizeof parts);
      return &t->node[(parts[0] + parts[1]) % (mask | 1)];
    case LUA_TSTRING: return &t->node[((const TString *)key->value.gc)->hash & mask];
    case LUA_TBOOLEAN: return &t->node[(uint32_t)key->value.b & mask];
    default: return &t->node[(uint32_t)(uintptr_t)key->value.gc % (mask | 1)];
  }
}

static const TValue *find(const Table *t, const TValue *key) {
  uint64_t probes = 0;
  const Node *n = mainposition(t, key);
  for (; n && !is_same(&n->i_key, key); n = n->next) probes++;
  pay(probes);
  if (t->lsizenode >= UNCACHED_BITS && cyc_script_running) {
    cyc_script_count(cyc_script_running->prices->cache_miss * (1 + probes));
  }
  return n ? &n->i_val : &luaO_nilobject_;
}

const TValue *luaH_getnum(Table *t, int key) {
  if (key >= 1 && key <= t->sizearray) return &t->array[key - 1];
  return find(t, &(TValue){.value.n = key, .tt = LUA_TNUMBER});
}

// Lua calls this for metamethods. One instruction can follow a chain of a hundred metatables, so
// each lookup is charged.
const TValue *luaH_getstr(Table *t, const TString *key) {
  uint64_t probes = 0;
  const Node *n = &t->node[key->hash & ((uint32_t)sizenode(t) - 1)];
  for (; n; n = n->next, probes++) {
    if (n->i_key.value.gc == key && n->i_key.tt == LUA_TSTRING) break;
  }
  cyc_script_count(METAMETHOD_STEPS + probes / PROBES_PER_STEP);
  return n ? &n->i_val : &luaO_nilobject_;
}

const TValue *luaH_get(Table *t, const TValue *key) {
  if (key->tt == LUA_TNIL) return &luaO_nilobject_;
  int index = arrayindex(key);
  return index > 0 && index <= t->sizearray ? &t->array[index - 1] : find(t, key);
}

// Finds a border: a non-nil index followed by a nil one. Unlike Lua's, it never falls back to a
// linear search, so for a table built to overflow the search the result may not be a border.
int luaH_getn(Table *t) {
  uint64_t probes = 0;
  uint32_t taken = 0, vacant = (uint32_t)t->sizearray;
  if (vacant == 0 || t->array[vacant - 1].tt != LUA_TNIL) {
    if (!has_nodes(t)) return t->sizearray;
    taken = vacant++;
    while (vacant < INT_MAX && luaH_getnum(t, (int)vacant)->tt != LUA_TNIL) {
      taken = vacant;
      vacant *= 2;
      probes += 2 * PROBES_PER_STEP;
    }
    if (vacant > INT_MAX) vacant = INT_MAX;
  }
  while (vacant - taken > 1) {
    uint32_t middle = (taken + vacant) / 2;
    *(luaH_getnum(t, (int)middle)->tt == LUA_TNIL ? &vacant : &taken) = middle;
  }
  pay(probes);
  return (int)taken;
}

// --------------------------------------------------------------------------------------- walking

// The number of slots up to and including a key: first the array part, then the nodes.
static int findindex(lua_State *L, const Table *t, const TValue *key) {
  if (key->tt == LUA_TNIL) return 0;
  int index = arrayindex(key);
  if (index > 0 && index <= t->sizearray) return index;
  uint64_t probes = 0;
  for (const Node *n = mainposition(t, key); n; n = n->next, probes++) {
    bool was_same =
      n->i_key.tt == LUA_TDEADKEY && key->tt >= LUA_TSTRING && n->i_key.value.gc == key->value.gc;
    if (!was_same && !is_same(&n->i_key, key)) continue;
    pay(probes);
    return t->sizearray + (int)(n - t->node) + 1;
  }
  luaG_runerror(L, "invalid key to 'next'");
  return 0;
}

// Replaces a key with the next one, and stores its value in the following slot; 0 at the end.
int luaH_next(lua_State *L, Table *t, TValue *key) {
  int first = findindex(L, t, key), place = first;
  for (; place < t->sizearray; place++) {
    if (t->array[place].tt == LUA_TNIL) continue;
    key[0] = (TValue){.value.n = place + 1, .tt = LUA_TNUMBER};
    key[1] = t->array[place];
    break;
  }
  int all = t->sizearray + sizenode(t);
  for (; place >= t->sizearray && place < all; place++) {
    const Node *n = &t->node[place - t->sizearray];
    if (n->i_val.tt == LUA_TNIL) continue;
    key[0] = n->i_key;
    key[1] = n->i_val;
    break;
  }
  pay((uint64_t)(place - first));
  if (cyc_script_running) cyc_script_count(cyc_script_running->prices->next_item);
  cyc_script_end_if_spent(L);
  return place < all;
}

// --------------------------------------------------------------------------------------- resizing

static void setarrayvector(lua_State *L, Table *t, int size) {
  t->array = luaM_realloc_(
    L, t->array, (size_t)t->sizearray * sizeof(TValue), (size_t)size * sizeof(TValue));
  for (int i = t->sizearray; i < size; i++) t->array[i].tt = LUA_TNIL;
  t->sizearray = size;
}

static void setnodevector(lua_State *L, Table *t, int count) {
  int bits = ceillog2(count);
  if (bits > MAXBITS) luaG_runerror(L, "table overflow");
  if (count == 0) {
    t->node = t->lastfree = (Node *)&dummynode;
  } else {
    size_t size = sizeof(Node) << bits;
    t->node = memset(luaM_realloc_(L, NULL, 0, size), 0, size);
    t->lastfree = t->node + ((size_t)1 << bits);
  }
  t->lsizenode = (uint8_t)bits;
}

static void free_nodes(lua_State *L, Node *nodes, int count) {
  if (nodes != &dummynode) luaM_realloc_(L, nodes, (size_t)count * sizeof(Node), 0);
}

// Resizes both parts, and reinserts the entries.
static void resize(lua_State *L, Table *t, int array_size, int count) {
  int old_size = t->sizearray, old_count = sizenode(t);
  Node *old = t->node;
  pay((uint64_t)old_count);
  if (array_size > old_size) setarrayvector(L, t, array_size);
  setnodevector(L, t, count);
  if (array_size < old_size) {
    t->sizearray = array_size;
    for (int i = array_size; i < old_size; i++) {
      if (t->array[i].tt != LUA_TNIL) *luaH_setnum(L, t, i + 1) = t->array[i];
    }
    t->sizearray = old_size;
    setarrayvector(L, t, array_size);
  }
  for (int i = old_count - 1; i >= 0; i--) {
    if (old[i].i_val.tt != LUA_TNIL) *luaH_set(L, t, &old[i].i_key) = old[i].i_val;
  }
  free_nodes(L, old, old_count);
}

// Makes room for one more key. The array part becomes as large as it can be with more than half in
// use.
static void rehash(lua_State *L, Table *t, const TValue *key) {
  // The integer keys, counted by the smallest array that would hold them, and all keys.
  int indices[MAXBITS + 1] = {0}, all = 1;
  int index = arrayindex(key);
  if (index > 0 && index <= 1 << MAXBITS) indices[ceillog2(index)]++;
  for (int i = 0; i < t->sizearray; i++) {
    if (t->array[i].tt == LUA_TNIL) continue;
    indices[ceillog2(i + 1)]++;
    all++;
  }
  for (int i = 0; i < sizenode(t); i++) {
    if (t->node[i].i_val.tt == LUA_TNIL) continue;
    index = arrayindex(&t->node[i].i_key);
    if (index > 0 && index <= 1 << MAXBITS) indices[ceillog2(index)]++;
    all++;
  }
  int size = 0, inside = 0;
  for (int bits = 0, sum = 0; bits <= MAXBITS; bits++) {
    sum += indices[bits];
    if (indices[bits] == 0 || sum <= (1 << bits) / 2) continue;
    size = 1 << bits;
    inside = sum;
  }
  resize(L, t, size, all - inside);
}

void luaH_resizearray(lua_State *L, Table *t, int size) {
  resize(L, t, size, has_nodes(t) ? sizenode(t) : 0);
}

Table *luaH_new(lua_State *L, int array_size, int count) {
  Table *t = luaM_realloc_(L, NULL, 0, sizeof *t);
  luaC_link(L, t, LUA_TTABLE);
  t->metatable = NULL;
  t->flags = UINT8_MAX;
  t->array = NULL;
  t->sizearray = 0;
  setnodevector(L, t, 0);
  setarrayvector(L, t, array_size);
  setnodevector(L, t, count);
  return t;
}

void luaH_free(lua_State *L, Table *t) {
  free_nodes(L, t->node, sizenode(t));
  luaM_realloc_(L, t->array, (size_t)t->sizearray * sizeof(TValue), 0);
  luaM_realloc_(L, t, sizeof *t, 0);
}

// -------------------------------------------------------------------------------------- inserting

// A node that never had a key; NULL when there is none left.
static Node *getfreepos(Table *t) {
  while (t->lastfree > t->node) {
    if ((--t->lastfree)->i_key.tt == LUA_TNIL) return t->lastfree;
  }
  return NULL;
}

static TValue *newkey(lua_State *L, Table *t, const TValue *key) {
  Node *place = mainposition(t, key);
  if (place->i_val.tt != LUA_TNIL || !has_nodes(t)) {
    Node *vacant = getfreepos(t);
    if (!vacant) {
      rehash(L, t, key);
      return luaH_set(L, t, key);
    }
    Node *before = mainposition(t, &place->i_key);
    if (before == place) {
      vacant->next = place->next;
      place->next = vacant;
      place = vacant;
    } else {
      // The colliding node is not in its main position, so it moves to the free one.
      uint64_t probes = 0;
      for (; before->next != place; before = before->next) probes++;
      before->next = vacant;
      *vacant = *place;
      place->next = NULL;
      place->i_val.tt = LUA_TNIL;
      pay(probes);
    }
  }
  place->i_key = *key;
  bool is_white = key->tt >= LUA_TSTRING && ((const GCheader *)key->value.gc)->marked & WHITEBITS;
  if (is_white && t->marked & BLACK_MASK) luaC_barrierback(L, t);
  return &place->i_val;
}

static TValue *found_or_inserted(lua_State *L, Table *t, const TValue *found, const TValue *key) {
  // The key may name a metamethod, so reset the cache of absent ones.
  t->flags = 0;
  if (found != &luaO_nilobject_) return (TValue *)found;
  cyc_script_end_if_spent(L);
  return newkey(L, t, key);
}

TValue *luaH_set(lua_State *L, Table *t, const TValue *key) {
  const TValue *found = luaH_get(t, key);
  if (key->tt == LUA_TNIL) luaG_runerror(L, "table index is nil");
  if (key->tt == LUA_TNUMBER && key->value.n != key->value.n) {
    luaG_runerror(L, "table index is NaN");
  }
  return found_or_inserted(L, t, found, key);
}

TValue *luaH_setnum(lua_State *L, Table *t, int key) {
  return found_or_inserted(
    L, t, luaH_getnum(t, key), &(TValue){.value.n = key, .tt = LUA_TNUMBER});
}

TValue *luaH_setstr(lua_State *L, Table *t, const TString *key) {
  return found_or_inserted(
    L, t, luaH_getstr(t, key), &(TValue){.value.gc = key, .tt = LUA_TSTRING});
}

#endif
