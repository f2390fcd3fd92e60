// String interning. Replaces Lua's lstring.c: when Lua is linked from its static archive, it gets
// these three functions from here.
//
// Lua 5.1 hashes only every n-th byte of a string of 32 bytes or more. Documents that differ in one
// number would then share a chain by the thousand, and each new one would be compared with all the
// others. Redis patches that in its bundled Lua; Cyclades uses the system's.
//
// Collisions can still be made on purpose, so a script is charged for the chain entries it visits.

#ifdef CYCLADES_SCRIPTS

#include "layout.h"

#include <limits.h>
#include <xxhash.h>

enum {
  // The collector's phase in which the chains must not be rearranged (lgc.h).
  GCSsweepstring = 2,
  // Lua hashes all bytes of shorter strings.
  PARTLY_HASHED = 32,
  // This many chain entries are free. In a longer chain each may be a cache miss, which takes
  // several steps.
  FREE_PROBES = 4,
  PROBE_STEPS = 4,
  // The longest string that a number converts to.
  NUMBER_BYTES = 24,
  // With this many chains, each that is visited is likely a cache miss.
  MANY_CHAINS = 1 << 17,
};

// Defined by Lua; raises an error.
void *luaM_toobig(lua_State *L);

// Called by Lua.
void luaS_resize(lua_State *L, int size);
Udata *luaS_newudata(lua_State *L, size_t length, void *environment);

static uint32_t hash_of(const char *bytes, size_t length) {
  if (length >= PARTLY_HASHED) return (uint32_t)XXH3_64bits(bytes, length);
  // Lua's own hash, so that tables with short keys iterate in the usual order.
  uint32_t hash = (uint32_t)length;
  for (size_t i = length; i > 0; i--) hash ^= (hash << 5) + (hash >> 2) + (uint8_t)bytes[i - 1];
  return hash;
}

// Whether Lua has most likely just formatted a number.
static bool may_be_number(const char *bytes, size_t length) {
  if (length == 0 || length > NUMBER_BYTES) return false;
  return bytes[0] <= '9' && bytes[length - 1] >= '0' && bytes[length - 1] <= '9';
}

// Charges for building and looking up a string. If it is interned already, no allocation would
// charge for it.
static void pay(lua_State *L, const char *bytes, size_t length, uint64_t probes) {
  if (!cyc_script_running) return;
  const cyc_script_prices *prices = cyc_script_running->prices;
  uint64_t steps = prices->string;
  if (length >= prices->string_bytes) steps += length / prices->string_bytes;
  if (G(L)->strt.size >= MANY_CHAINS) steps += prices->cache_miss * (1 + 4 * probes);
  if (probes > FREE_PROBES) steps += probes * PROBE_STEPS;
  if (may_be_number(bytes, length)) steps += prices->number;
  if (steps == 0) return;
  cyc_script_count(steps);
  cyc_script_end_if_spent(L);
  if (length >= CYC_SCRIPT_LONG_STRING) cyc_script_watch_closely(L);
}

void luaS_resize(lua_State *L, int size) {
  global_State *g = G(L);
  stringtable *old = &g->strt;
  if (g->gcstate == GCSsweepstring) return;
  size_t byte_count = (size_t)size * sizeof(TString *);
  TString **chains = luaM_realloc_(L, NULL, 0, byte_count);
  memset(chains, 0, byte_count);
  for (int i = 0; i < old->size; i++) {
    for (TString *t = old->hash[i], *next; t; t = next) {
      next = t->next;
      TString **chain = &chains[t->hash & (uint32_t)(size - 1)];
      t->next = *chain;
      *chain = t;
    }
  }
  luaM_realloc_(L, old->hash, (size_t)old->size * sizeof(TString *), 0);
  old->hash = chains;
  old->size = size;
}

static bool has(const TString *t, uint32_t hash, const char *bytes, size_t length) {
  return t->hash == hash && t->len == length && memcmp(t + 1, bytes, length) == 0;
}

TString *luaS_newlstr(lua_State *L, const char *bytes, size_t length) {
  global_State *g = G(L);
  uint32_t hash = hash_of(bytes, length);
  TString **chain = &g->strt.hash[hash & (uint32_t)(g->strt.size - 1)];
  TString *t = *chain;
  uint64_t probes = 0;
  for (; t && !has(t, hash, bytes, length); t = t->next) probes++;
  pay(L, bytes, length, probes);
  if (t) {
    // Resurrect a string that is about to be swept.
    if (t->marked & (g->currentwhite ^ WHITEBITS) & WHITEBITS) t->marked ^= WHITEBITS;
    return t;
  }
  if (length > SIZE_MAX - sizeof(TString) - 1) luaM_toobig(L);
  t = luaM_realloc_(L, NULL, 0, sizeof(TString) + length + 1);
  *t = (TString){NULL, LUA_TSTRING, g->currentwhite & WHITEBITS, 0, hash, length};
  memcpy(t + 1, bytes, length);
  ((char *)(t + 1))[length] = 0;
  t->next = *chain;
  *chain = t;
  g->strt.nuse++;
  if (g->strt.nuse > (uint32_t)g->strt.size && g->strt.size <= INT_MAX / 2)
    luaS_resize(L, g->strt.size * 2);
  return t;
}

Udata *luaS_newudata(lua_State *L, size_t length, void *environment) {
  global_State *g = G(L);
  if (length > SIZE_MAX - sizeof(Udata)) luaM_toobig(L);
  Udata *u = luaM_realloc_(L, NULL, 0, sizeof *u + length);
  *u = (Udata){NULL, LUA_TUSERDATA, g->currentwhite & WHITEBITS, NULL, environment, length};
  u->next = g->mainthread->next;
  g->mainthread->next = u;
  return u;
}

bool cyc_script_check_strings(lua_State *L) {
  global_State *g = G(L);
  uint32_t count = 0;
  for (int i = 0; i < g->strt.size; i++) {
    for (TString *t = g->strt.hash[i]; t; t = t->next) count++;
  }
  return count == g->strt.nuse && g->mainthread == L;
}

#endif
