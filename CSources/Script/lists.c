// The `table` library, with charges.
//
// Lua's own functions would loop over a list, and call C functions for its items, without any
// charge. `sort` makes the same comparisons in the same order as Lua's, because that order is
// visible when items compare as equal. It is quadratic for some inputs, so it is charged as it
// runs.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

// table.foreach(table, function)
static int for_each(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  lua_settop(L, 2);
  lua_pushnil(L);
  while (lua_next(L, 1)) {
    cyc_script_spend(L, prices_of(L)->visited_item);
    lua_pushvalue(L, 2);
    lua_pushvalue(L, 3);
    lua_pushvalue(L, 4);
    lua_call(L, 2, 1);
    if (!lua_isnil(L, -1)) return 1;
    lua_settop(L, 3);
  }
  return 0;
}

// table.foreachi(table, function)
static int for_each_in_order(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  int count = (int)lua_objlen(L, 1);
  for (int i = 1; i <= count; i++) {
    cyc_script_spend(L, prices_of(L)->visited_item);
    lua_pushvalue(L, 2);
    lua_pushinteger(L, i);
    lua_rawgeti(L, 1, i);
    lua_call(L, 2, 1);
    if (!lua_isnil(L, -1)) return 1;
    lua_settop(L, 2);
  }
  return 0;
}

// table.concat(table, separator, first, last)
static int concat(lua_State *L) {
  size_t separator = lua_type(L, 2) == LUA_TSTRING ? lua_objlen(L, 2) : 0;
  if (lua_istable(L, 1)) {
    uint64_t count = lua_objlen(L, 1);
    if (prices_of(L)->is_exact) {
      int64_t first = luaL_optint(L, 3, 1), last = luaL_optint(L, 4, (int)count);
      count = last < first ? 0 : (uint64_t)(last - first + 1);
    }
    cyc_script_spend(L, count * (prices_of(L)->visited_item + separator / 16));
  }
  return cyc_script_call_wrapped(L);
}

// table.insert(table, position, value)
static int insert(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  int end = (int)lua_objlen(L, 1) + 1;
  int count = lua_gettop(L);
  if (count != 2 && count != 3) return luaL_error(L, "wrong number of arguments to 'insert'");
  int at = count == 2 ? end : luaL_checkint(L, 2);
  if (at > end) end = at;
  if (at < end) cyc_script_spend(L, prices_of(L)->shifted_item * (uint64_t)((int64_t)end - at));
  for (int i = end; i > at; i--) {
    lua_rawgeti(L, 1, i - 1);
    lua_rawseti(L, 1, i);
  }
  lua_settop(L, count);
  lua_rawseti(L, 1, at);
  return 0;
}

// table.remove(table, position)
static int remove_item(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  int end = (int)lua_objlen(L, 1);
  int at = luaL_optint(L, 2, end);
  if (at < 1 || at > end) return 0;
  cyc_script_spend(L, prices_of(L)->shifted_item * (uint64_t)(end - at));
  lua_rawgeti(L, 1, at);
  for (int i = at; i < end; i++) {
    lua_rawgeti(L, 1, i + 1);
    lua_rawseti(L, 1, i);
  }
  lua_pushnil(L);
  lua_rawseti(L, 1, end);
  return 1;
}

// ------------------------------------------------------------------------------------- sorting

static void pay_to_compare(lua_State *L, int a, int b) {
  // lua_tolstring would convert a number to a string.
  if (lua_type(L, a) != LUA_TSTRING) return;
  size_t a_length, b_length;
  const char *first = lua_tolstring(L, a, &a_length);
  if (!prices_of(L)->is_exact) {
    cyc_script_spend(L, a_length / STEP_BYTES);
  } else if (a_length >= STEP_BYTES && lua_type(L, b) == LUA_TSTRING) {
    const char *second = lua_tolstring(L, b, &b_length);
    cyc_script_spend(L, cyc_script_comparison_steps(first, a_length, second, b_length));
  }
}

// Whether the item at stack index `a` sorts before that at `b`. The script's comparator, if any, is
// at index 2.
static bool comes_before(lua_State *L, int a, int b) {
  if (lua_isnil(L, 2)) {
    pay_to_compare(L, a, b);
    return lua_lessthan(L, a, b);
  }
  lua_pushvalue(L, 2);
  lua_pushvalue(L, a);
  lua_pushvalue(L, b);
  lua_call(L, 2, 1);
  bool is_before = lua_toboolean(L, -1);
  lua_pop(L, 1);
  return is_before;
}

// Pushes two items; returns the stack index of the first.
static int push_items(lua_State *L, int i, int j) {
  lua_rawgeti(L, 1, i);
  lua_rawgeti(L, 1, j);
  return lua_gettop(L) - 1;
}

// Pops the two values on top into list positions `i` and `j`, the upper one into `i`.
static void put_items(lua_State *L, int i, int j) {
  lua_rawseti(L, 1, i);
  lua_rawseti(L, 1, j);
}

// Swaps two items if the one at `j` sorts before that at `i`.
static void put_in_order(lua_State *L, int i, int j) {
  int at = push_items(L, i, j);
  if (comes_before(L, at + 1, at)) {
    put_items(L, i, j);
  } else {
    lua_pop(L, 2);
  }
}

// Partitions around the pivot at `last - 1`, and returns the pivot's final position. The items at
// `first` and `last` are on their sides already and act as sentinels, unless the comparator is
// inconsistent.
static int partition(lua_State *L, int first, int last) {
  int i = first, j = last - 1;
  cyc_script_spend(L, prices_of(L)->sorted_item * (uint64_t)(last - first));
  lua_rawgeti(L, 1, j);
  int middle = lua_gettop(L);
  for (;;) {
    while (lua_rawgeti(L, 1, ++i), comes_before(L, middle + 1, middle)) {
      if (i > last) luaL_error(L, "invalid order function for sorting");
      lua_pop(L, 1);
    }
    while (lua_rawgeti(L, 1, --j), comes_before(L, middle, middle + 2)) {
      if (j < first) luaL_error(L, "invalid order function for sorting");
      lua_pop(L, 1);
    }
    if (j < i) break;
    put_items(L, i, j);
  }
  lua_settop(L, middle - 1);
  push_items(L, last - 1, i);
  put_items(L, last - 1, i);
  return i;
}

static void sort_between(lua_State *L, int first, int last) {
  while (first < last) {
    put_in_order(L, first, last);
    if (last - first == 1) return;
    int middle = (int)(((unsigned)first + (unsigned)last) / 2);
    int at = push_items(L, middle, first);
    if (comes_before(L, at, at + 1)) {
      put_items(L, middle, first);
    } else {
      lua_pop(L, 2);
      put_in_order(L, middle, last);
    }
    if (last - first == 2) return;
    push_items(L, middle, last - 1);
    put_items(L, middle, last - 1);
    middle = partition(L, first, last);
    // Recurse into the shorter side, so that the stack stays logarithmic.
    if (middle - first < last - middle) {
      sort_between(L, first, middle - 1);
      first = middle + 1;
    } else {
      sort_between(L, middle + 1, last);
      last = middle - 1;
    }
  }
}

// table.sort(table, function)
static int sort(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  int size = (int)lua_objlen(L, 1);
  if (!lua_isnoneornil(L, 2)) luaL_checktype(L, 2, LUA_TFUNCTION);
  lua_settop(L, 2);
  sort_between(L, 1, size);
  return 0;
}

void cyc_script_open_lists(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"foreach", for_each}, {"foreachi", for_each_in_order}, {"insert", insert},
    {"remove", remove_item}, {"sort", sort}, {NULL, NULL},
  };
  luaL_register(L, NULL, functions);
  cyc_script_wrap(L, "concat", concat);
}

#endif
