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
  SWEEPING_TEXTS = 2,
  // Lua hashes all bytes of shorter strings.
  PARTLY_HASHED = 32,
  // This many chain entries are free. In a longer chain each may be a cache miss, which takes
  // several steps.
  FREE_LOOKS = 4,
  LOOK_STEPS = 4,
  // The longest string that a number converts to, and the steps for the conversion.
  NUMBER_BYTES = 24,
  NUMBER_STEPS = 10,
};

// Defined by Lua; raises an error.
void *luaM_toobig(lua_State *L);

// Called by Lua.
void luaS_resize(lua_State *L, int chain_count);
userdata *luaS_newudata(lua_State *L, size_t length, void *environment);

static common *common_of(lua_State *L) { return thread_of(L)->common; }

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
static void pay(lua_State *L, const char *bytes, size_t length, uint64_t looks) {
  uint64_t steps = length / STEP_BYTES;
  if (looks > FREE_LOOKS) steps += looks * LOOK_STEPS;
  if (may_be_number(bytes, length)) steps += NUMBER_STEPS;
  if (steps == 0) return;
  cyc_script_count(steps);
  cyc_script_end_if_spent(L);
  if (length >= CYC_SCRIPT_LONG_TEXT) cyc_script_watch_closely(L);
}

void luaS_resize(lua_State *L, int chain_count) {
  common *all = common_of(L);
  text_table *old = &all->texts;
  if (all->phase == SWEEPING_TEXTS) return;
  size_t size = (size_t)chain_count * sizeof(text *);
  text **chains = luaM_realloc_(L, NULL, 0, size);
  memset(chains, 0, size);
  for (int i = 0; i < old->chain_count; i++) {
    for (text *t = old->chains[i], *next; t; t = next) {
      next = t->next;
      text **chain = &chains[t->hash & (uint32_t)(chain_count - 1)];
      t->next = *chain;
      *chain = t;
    }
  }
  luaM_realloc_(L, old->chains, (size_t)old->chain_count * sizeof(text *), 0);
  old->chains = chains;
  old->chain_count = chain_count;
}

static bool has(const text *t, uint32_t hash, const char *bytes, size_t length) {
  return t->hash == hash && t->length == length && memcmp(t + 1, bytes, length) == 0;
}

text *luaS_newlstr(lua_State *L, const char *bytes, size_t length) {
  common *all = common_of(L);
  uint32_t hash = hash_of(bytes, length);
  text **chain = &all->texts.chains[hash & (uint32_t)(all->texts.chain_count - 1)];
  text *t = *chain;
  uint64_t looks = 0;
  for (; t && !has(t, hash, bytes, length); t = t->next) looks++;
  pay(L, bytes, length, looks);
  if (t) {
    // Resurrect a string that is about to be swept.
    if (t->marked & (all->white ^ WHITE) & WHITE) t->marked ^= WHITE;
    return t;
  }
  if (length > SIZE_MAX - sizeof(text) - 1) luaM_toobig(L);
  t = luaM_realloc_(L, NULL, 0, sizeof(text) + length + 1);
  *t = (text){NULL, LUA_TSTRING, all->white & WHITE, 0, hash, length};
  memcpy(t + 1, bytes, length);
  ((char *)(t + 1))[length] = 0;
  t->next = *chain;
  *chain = t;
  all->texts.count++;
  if (all->texts.count > (uint32_t)all->texts.chain_count && all->texts.chain_count <= INT_MAX / 2)
    luaS_resize(L, all->texts.chain_count * 2);
  return t;
}

userdata *luaS_newudata(lua_State *L, size_t length, void *environment) {
  common *all = common_of(L);
  if (length > SIZE_MAX - sizeof(userdata)) luaM_toobig(L);
  userdata *u = luaM_realloc_(L, NULL, 0, sizeof *u + length);
  *u = (userdata){NULL, LUA_TUSERDATA, all->white & WHITE, NULL, environment, length};
  u->next = all->main_thread->next;
  all->main_thread->next = u;
  return u;
}

bool cyc_script_check_texts(lua_State *L) {
  common *all = common_of(L);
  uint32_t count = 0;
  for (int i = 0; i < all->texts.chain_count; i++) {
    for (text *t = all->texts.chains[i]; t; t = t->next) count++;
  }
  return count == all->texts.count && all->main_thread == (object *)(void *)L;
}

#endif
