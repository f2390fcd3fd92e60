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
  FREE_LOOKS = 8,
  STEP_LOOKS = 2,
  METAMETHOD_STEPS = 1,
  // The log2 of the largest array part and hash part.
  BITS = 26,
  // The type of a key whose object was collected (lobject.h).
  DEAD = 11,
  // The mark of objects that the collector has finished (lgc.h).
  BLACK = 4,
};

// Defined by Lua. Only luaG_runerror raises an error.
void luaG_runerror(lua_State *L, const char *format, ...);
void luaC_link(lua_State *L, void *made, uint8_t type);
void luaC_barrierback(lua_State *L, table *t);
extern const value luaO_nilobject_;

// Called by Lua.
table *luaH_new(lua_State *L, int array_size, int node_count);
void luaH_free(lua_State *L, table *t);
void luaH_resizearray(lua_State *L, table *t, int size);
const value *luaH_get(table *t, const value *key);
const value *luaH_getnum(table *t, int key);
const value *luaH_getstr(table *t, const text *key);
value *luaH_set(lua_State *L, table *t, const value *key);
value *luaH_setnum(lua_State *L, table *t, int key);
value *luaH_setstr(lua_State *L, table *t, const text *key);
int luaH_next(lua_State *L, table *t, value *key);
int luaH_getn(table *t);

// The hash part of all tables that have none. It is never written to.
static const node no_node;

static int node_count(const table *t) { return 1 << t->node_bits; }
static bool has_nodes(const table *t) { return t->nodes != &no_node; }

static int bits_for(int count) { return count > 1 ? 32 - __builtin_clz((uint32_t)count - 1) : 0; }

// --------------------------------------------------------------------------------------- paying

static void pay(uint64_t looks) {
  if (looks > FREE_LOOKS) cyc_script_count(looks / STEP_LOOKS);
}

// --------------------------------------------------------------------------------------- finding

// The array index that a key stands for; 0 if it is not a positive integer.
static int index_of(const value *key) {
  if (key->type != LUA_TNUMBER || !(key->number >= 1 && key->number <= INT_MAX)) return 0;
  int index = (int)key->number;
  return index == key->number ? index : 0;
}

// The node to which a key hashes.
static node *main_place(const table *t, const value *key) {
  uint32_t mask = (uint32_t)node_count(t) - 1;
  uint32_t parts[2];
  switch (key->type) {
    case LUA_TNUMBER:
      if (key->number == 0) return t->nodes;
      memcpy(parts, &key->number, sizeof parts);
      return &t->nodes[(parts[0] + parts[1]) % (mask | 1)];
    case LUA_TSTRING: return &t->nodes[((const text *)key->object)->hash & mask];
    case LUA_TBOOLEAN: return &t->nodes[(uint32_t)key->truth & mask];
    default: return &t->nodes[(uint32_t)(uintptr_t)key->object % (mask | 1)];
  }
}

static const value *find(const table *t, const value *key) {
  uint64_t looks = 0;
  const node *n = main_place(t, key);
  for (; n && !is_same(&n->key, key); n = n->next) looks++;
  pay(looks);
  return n ? &n->value : &luaO_nilobject_;
}

const value *luaH_getnum(table *t, int key) {
  if (key >= 1 && key <= t->array_size) return &t->array[key - 1];
  return find(t, &(value){.number = key, .type = LUA_TNUMBER});
}

// Lua calls this for metamethods. One instruction can follow a chain of a hundred metatables, so
// each lookup is charged.
const value *luaH_getstr(table *t, const text *key) {
  uint64_t looks = 0;
  const node *n = &t->nodes[key->hash & ((uint32_t)node_count(t) - 1)];
  for (; n; n = n->next, looks++) {
    if (n->key.object == key && n->key.type == LUA_TSTRING) break;
  }
  cyc_script_count(METAMETHOD_STEPS + looks / STEP_LOOKS);
  return n ? &n->value : &luaO_nilobject_;
}

const value *luaH_get(table *t, const value *key) {
  if (key->type == LUA_TNIL) return &luaO_nilobject_;
  int index = index_of(key);
  return index > 0 && index <= t->array_size ? &t->array[index - 1] : find(t, key);
}

// Finds a border: a non-nil index followed by a nil one. Unlike Lua's, it never falls back to a
// linear search, so for a table built to overflow the search the result may not be a border.
int luaH_getn(table *t) {
  uint64_t looks = 0;
  uint32_t taken = 0, vacant = (uint32_t)t->array_size;
  if (vacant == 0 || t->array[vacant - 1].type != LUA_TNIL) {
    if (!has_nodes(t)) return t->array_size;
    taken = vacant++;
    while (vacant < INT_MAX && luaH_getnum(t, (int)vacant)->type != LUA_TNIL) {
      taken = vacant;
      vacant *= 2;
      looks += 2 * STEP_LOOKS;
    }
    if (vacant > INT_MAX) vacant = INT_MAX;
  }
  while (vacant - taken > 1) {
    uint32_t middle = (taken + vacant) / 2;
    *(luaH_getnum(t, (int)middle)->type == LUA_TNIL ? &vacant : &taken) = middle;
  }
  pay(looks);
  return (int)taken;
}

// --------------------------------------------------------------------------------------- walking

// The number of slots up to and including a key: first the array part, then the nodes.
static int places_to(lua_State *L, const table *t, const value *key) {
  if (key->type == LUA_TNIL) return 0;
  int index = index_of(key);
  if (index > 0 && index <= t->array_size) return index;
  uint64_t looks = 0;
  for (const node *n = main_place(t, key); n; n = n->next, looks++) {
    bool was_same = n->key.type == DEAD && key->type >= LUA_TSTRING && n->key.object == key->object;
    if (!was_same && !is_same(&n->key, key)) continue;
    pay(looks);
    return t->array_size + (int)(n - t->nodes) + 1;
  }
  luaG_runerror(L, "invalid key to 'next'");
  return 0;
}

// Replaces a key with the next one, and stores its value in the following slot; 0 at the end.
int luaH_next(lua_State *L, table *t, value *key) {
  int first = places_to(L, t, key), place = first;
  for (; place < t->array_size; place++) {
    if (t->array[place].type == LUA_TNIL) continue;
    key[0] = (value){.number = place + 1, .type = LUA_TNUMBER};
    key[1] = t->array[place];
    break;
  }
  int all = t->array_size + node_count(t);
  for (; place >= t->array_size && place < all; place++) {
    const node *n = &t->nodes[place - t->array_size];
    if (n->value.type == LUA_TNIL) continue;
    key[0] = n->key;
    key[1] = n->value;
    break;
  }
  pay((uint64_t)(place - first));
  cyc_script_end_if_spent(L);
  return place < all;
}

// --------------------------------------------------------------------------------------- resizing

static void resize_array(lua_State *L, table *t, int size) {
  t->array = luaM_realloc_(
    L, t->array, (size_t)t->array_size * sizeof(value), (size_t)size * sizeof(value));
  for (int i = t->array_size; i < size; i++) t->array[i].type = LUA_TNIL;
  t->array_size = size;
}

static void make_nodes(lua_State *L, table *t, int count) {
  int bits = bits_for(count);
  if (bits > BITS) luaG_runerror(L, "table overflow");
  if (count == 0) {
    t->nodes = t->vacant = (node *)&no_node;
  } else {
    size_t size = sizeof(node) << bits;
    t->nodes = memset(luaM_realloc_(L, NULL, 0, size), 0, size);
    t->vacant = t->nodes + ((size_t)1 << bits);
  }
  t->node_bits = (uint8_t)bits;
}

static void free_nodes(lua_State *L, node *nodes, int count) {
  if (nodes != &no_node) luaM_realloc_(L, nodes, (size_t)count * sizeof(node), 0);
}

// Resizes both parts, and reinserts the entries.
static void resize(lua_State *L, table *t, int array_size, int count) {
  int old_size = t->array_size, old_count = node_count(t);
  node *old = t->nodes;
  pay((uint64_t)old_count);
  if (array_size > old_size) resize_array(L, t, array_size);
  make_nodes(L, t, count);
  if (array_size < old_size) {
    t->array_size = array_size;
    for (int i = array_size; i < old_size; i++) {
      if (t->array[i].type != LUA_TNIL) *luaH_setnum(L, t, i + 1) = t->array[i];
    }
    t->array_size = old_size;
    resize_array(L, t, array_size);
  }
  for (int i = old_count - 1; i >= 0; i--) {
    if (old[i].value.type != LUA_TNIL) *luaH_set(L, t, &old[i].key) = old[i].value;
  }
  free_nodes(L, old, old_count);
}

// Makes room for one more key. The array part becomes as large as it can be with more than half in
// use.
static void make_room(lua_State *L, table *t, const value *key) {
  // The integer keys, counted by the smallest array that would hold them, and all keys.
  int indices[BITS + 1] = {0}, all = 1;
  int index = index_of(key);
  if (index > 0 && index <= 1 << BITS) indices[bits_for(index)]++;
  for (int i = 0; i < t->array_size; i++) {
    if (t->array[i].type == LUA_TNIL) continue;
    indices[bits_for(i + 1)]++;
    all++;
  }
  for (int i = 0; i < node_count(t); i++) {
    if (t->nodes[i].value.type == LUA_TNIL) continue;
    index = index_of(&t->nodes[i].key);
    if (index > 0 && index <= 1 << BITS) indices[bits_for(index)]++;
    all++;
  }
  int size = 0, inside = 0;
  for (int bits = 0, sum = 0; bits <= BITS; bits++) {
    sum += indices[bits];
    if (indices[bits] == 0 || sum <= (1 << bits) / 2) continue;
    size = 1 << bits;
    inside = sum;
  }
  resize(L, t, size, all - inside);
}

void luaH_resizearray(lua_State *L, table *t, int size) {
  resize(L, t, size, has_nodes(t) ? node_count(t) : 0);
}

table *luaH_new(lua_State *L, int array_size, int count) {
  table *t = luaM_realloc_(L, NULL, 0, sizeof *t);
  luaC_link(L, t, LUA_TTABLE);
  t->metatable = NULL;
  t->lacks = UINT8_MAX;
  t->array = NULL;
  t->array_size = 0;
  make_nodes(L, t, 0);
  resize_array(L, t, array_size);
  make_nodes(L, t, count);
  return t;
}

void luaH_free(lua_State *L, table *t) {
  free_nodes(L, t->nodes, node_count(t));
  luaM_realloc_(L, t->array, (size_t)t->array_size * sizeof(value), 0);
  luaM_realloc_(L, t, sizeof *t, 0);
}

// -------------------------------------------------------------------------------------- inserting

// A node that never had a key; NULL when there is none left.
static node *take_vacant(table *t) {
  while (t->vacant > t->nodes) {
    if ((--t->vacant)->key.type == LUA_TNIL) return t->vacant;
  }
  return NULL;
}

static value *insert(lua_State *L, table *t, const value *key) {
  node *place = main_place(t, key);
  if (place->value.type != LUA_TNIL || !has_nodes(t)) {
    node *vacant = take_vacant(t);
    if (!vacant) {
      make_room(L, t, key);
      return luaH_set(L, t, key);
    }
    node *before = main_place(t, &place->key);
    if (before == place) {
      vacant->next = place->next;
      place->next = vacant;
      place = vacant;
    } else {
      // The colliding node is not in its main position, so it moves to the free one.
      uint64_t looks = 0;
      for (; before->next != place; before = before->next) looks++;
      before->next = vacant;
      *vacant = *place;
      place->next = NULL;
      place->value.type = LUA_TNIL;
      pay(looks);
    }
  }
  place->key = *key;
  bool is_collected = key->type >= LUA_TSTRING;
  if (is_collected && ((const object *)key->object)->marked & WHITE && t->marked & BLACK) {
    luaC_barrierback(L, t);
  }
  return &place->value;
}

static value *found_or_made(lua_State *L, table *t, const value *found, const value *key) {
  // The key may name a metamethod, so reset the cache of absent ones.
  t->lacks = 0;
  if (found != &luaO_nilobject_) return (value *)found;
  cyc_script_end_if_spent(L);
  return insert(L, t, key);
}

value *luaH_set(lua_State *L, table *t, const value *key) {
  const value *found = luaH_get(t, key);
  if (key->type == LUA_TNIL) luaG_runerror(L, "table index is nil");
  if (key->type == LUA_TNUMBER && key->number != key->number) {
    luaG_runerror(L, "table index is NaN");
  }
  return found_or_made(L, t, found, key);
}

value *luaH_setnum(lua_State *L, table *t, int key) {
  return found_or_made(
    L, t, luaH_getnum(t, key), &(value){.number = key, .type = LUA_TNUMBER});
}

value *luaH_setstr(lua_State *L, table *t, const text *key) {
  return found_or_made(
    L, t, luaH_getstr(t, key), &(value){.object = key, .type = LUA_TSTRING});
}

#endif
