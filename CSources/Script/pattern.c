// Lua's patterns: string.find, match, gmatch and gsub.
//
// They behave as Lua's own, but charge for each attempt. A pattern with several repetitions can
// backtrack through every way to divide the subject between them, which for a few hundred bytes
// practically never ends:
//
//   ("x"):rep(500):match("x*x*x*x*x*y")
//
// A pattern is a sequence of items, each a class of one byte with an optional quantifier
//
//   x        one        x*  as many as fit, then fewer      x-  none, then more
//   x?       at most one                                    x+  as x*, but at least one
//
// and of (), %1, %b() and %f[]. `match` takes one item after another, and recurses where it may
// have to backtrack.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

#include <ctype.h>
#include <string.h>

enum {
  CAPTURES = 32,
  DEPTH = 200,
  // Bytes per step that a search for one byte passes over.
  SKIPPED_BYTES = 256,
};

enum { OPEN = -1, POSITION = -2 };

typedef struct matcher {
  lua_State *L;
  run_state *run;
  const char *start;  // the subject
  const char *end;
  const char *pattern_end;
  int depth;
  int level;
  struct {
    const char *at;
    ptrdiff_t length;
  } captures[CAPTURES];
} matcher;

static void count_try(matcher *m) {
  if (m->run->steps <= 1) cyc_script_spend(m->L, 1);
  m->run->steps--;
}

// Charges for bytes that are read in one go, of the subject or of a set in the pattern.
static void count_bytes(matcher *m, size_t count) {
  if (count >= 8) cyc_script_spend(m->L, count / 8);
}

// ------------------------------------------------------------------------------------- one byte

static bool is_in_class(unsigned char byte, unsigned char name) {
  bool is_in;
  switch (tolower(name)) {
    case 'a': is_in = isalpha(byte); break;
    case 'c': is_in = iscntrl(byte); break;
    case 'd': is_in = isdigit(byte); break;
    case 'l': is_in = islower(byte); break;
    case 'p': is_in = ispunct(byte); break;
    case 's': is_in = isspace(byte); break;
    case 'u': is_in = isupper(byte); break;
    case 'w': is_in = isalnum(byte); break;
    case 'x': is_in = isxdigit(byte); break;
    case 'z': is_in = byte == 0; break;
    default: return name == byte;
  }
  return isupper(name) ? !is_in : is_in;
}

// The end of the item at `p`, without its quantifier.
static const char *item_end(matcher *m, const char *p) {
  char first = *p++;
  if (first == '%') {
    if (p == m->pattern_end) luaL_error(m->L, "malformed pattern (ends with '%%')");
    return p + 1;
  }
  if (first != '[') return p;
  const char *start = p;
  if (p < m->pattern_end && *p == '^') p++;
  // A closing bracket right after the opening one is a member of the set.
  for (bool is_first = true;; is_first = false) {
    if (p >= m->pattern_end) luaL_error(m->L, "malformed pattern (missing ']')");
    if (*p == ']' && !is_first) {
      count_bytes(m, (size_t)(p - start));
      return p + 1;
    }
    p += *p == '%' && p + 1 < m->pattern_end ? 2 : 1;
  }
}

// Whether a byte is in the set from `p`, the first bracket, to `last`, the closing one.
static bool is_in_set(unsigned char byte, const char *p, const char *last) {
  bool is_wanted = true;
  p++;
  if (*p == '^') {
    is_wanted = false;
    p++;
  }
  while (p < last) {
    if (*p == '%') {
      if (is_in_class(byte, (unsigned char)p[1])) return is_wanted;
      p += 2;
    } else if (p[1] == '-' && p + 2 < last) {
      if ((unsigned char)p[0] <= byte && byte <= (unsigned char)p[2]) return is_wanted;
      p += 3;
    } else {
      if ((unsigned char)*p == byte) return is_wanted;
      p++;
    }
  }
  return !is_wanted;
}

static bool fits(matcher *m, const char *s, const char *p, const char *end) {
  count_try(m);
  if (s >= m->end) return false;
  unsigned char byte = (unsigned char)*s;
  switch (*p) {
    case '.': return true;
    case '%': return is_in_class(byte, (unsigned char)p[1]);
    case '[':
      count_bytes(m, (size_t)(end - p));
      return is_in_set(byte, p, end - 1);
    default: return (unsigned char)*p == byte;
  }
}

// ------------------------------------------------------------------------------------- the rest

static const char *match(matcher *m, const char *s, const char *p);

static const char *match_open(matcher *m, const char *s, const char *p, ptrdiff_t what) {
  if (m->level >= CAPTURES) luaL_error(m->L, "too many captures");
  m->captures[m->level].at = s;
  m->captures[m->level].length = what;
  m->level++;
  const char *found = match(m, s, p);
  if (!found) m->level--;
  return found;
}

static const char *match_close(matcher *m, const char *s, const char *p) {
  int last = m->level - 1;
  while (last >= 0 && m->captures[last].length != OPEN) last--;
  if (last < 0) luaL_error(m->L, "invalid pattern capture");
  m->captures[last].length = s - m->captures[last].at;
  const char *found = match(m, s, p);
  if (!found) m->captures[last].length = OPEN;
  return found;
}

// %1: matches a back reference. NULL if it does not match.
static const char *skip_capture(matcher *m, const char *s, char digit) {
  int index = digit - '1';
  if (index < 0 || index >= m->level || m->captures[index].length == OPEN) {
    luaL_error(m->L, "invalid capture index");
  }
  // A position capture has no bytes to match.
  if (m->captures[index].length == POSITION) return NULL;
  size_t length = (size_t)m->captures[index].length;
  count_try(m);
  count_bytes(m, length / 4);
  bool is_there = (size_t)(m->end - s) >= length && !memcmp(m->captures[index].at, s, length);
  return is_there ? s + length : NULL;
}

// %bxy: from an x to the y that closes it.
static const char *skip_balanced(matcher *m, const char *s, const char *p) {
  if (m->pattern_end - p < 2) luaL_error(m->L, "unbalanced pattern");
  if (s >= m->end || *s != p[0]) return NULL;
  int open = 1;
  for (s++; s < m->end; s++) {
    count_try(m);
    if (*s == p[1]) {
      if (--open == 0) return s + 1;
    } else if (*s == p[0]) {
      open++;
    }
  }
  return NULL;
}

// %f[set]: between a byte outside of the set and one in it; the subject's ends count as zeros.
static bool is_frontier(matcher *m, const char *s, const char *p, const char *end) {
  unsigned char before = s == m->start ? 0 : (unsigned char)s[-1];
  unsigned char after = s == m->end ? 0 : (unsigned char)*s;
  return !is_in_set(before, p, end - 1) && is_in_set(after, p, end - 1);
}

static const char *match_most(matcher *m, const char *s, const char *p, const char *end) {
  const char *last = *p == '.' && m->run->prices->is_exact ? m->end : s;
  while (fits(m, last, p, end)) last++;
  for (; last >= s; last--) {
    // Not every way to fail is charged, and `.*` has not paid for its length.
    if (m->run->prices->is_exact && *p == '.') count_try(m);
    const char *found = match(m, last, end + 1);
    if (found) return found;
  }
  return NULL;
}

static const char *match_least(matcher *m, const char *s, const char *p, const char *end) {
  for (;; s++) {
    const char *found = match(m, s, end + 1);
    if (found) return found;
    if (!fits(m, s, p, end)) return NULL;
  }
}

static const char *match_items(matcher *m, const char *s, const char *p) {
  while (p < m->pattern_end) {
    char next = p + 1 < m->pattern_end ? p[1] : 0;
    if (*p == '(') {
      return next == ')' ? match_open(m, s, p + 2, POSITION) : match_open(m, s, p + 1, OPEN);
    }
    if (*p == ')') return match_close(m, s, p + 1);
    if (*p == '$' && p + 1 == m->pattern_end) return s == m->end ? s : NULL;
    if (*p == '%' && next == 'b') {
      s = skip_balanced(m, s, p + 2);
      if (!s) return NULL;
      p += 4;
      continue;
    }
    if (*p == '%' && next == 'f') {
      p += 2;
      if (p >= m->pattern_end || *p != '[') {
        luaL_error(m->L, "missing '[' after '%%f' in pattern");
      }
      const char *end = item_end(m, p);
      if (!is_frontier(m, s, p, end)) return NULL;
      p = end;
      continue;
    }
    if (*p == '%' && isdigit((unsigned char)next)) {
      s = skip_capture(m, s, next);
      if (!s) return NULL;
      p += 2;
      continue;
    }
    const char *end = item_end(m, p);
    char mark = end < m->pattern_end ? *end : 0;
    if (mark == '*') return match_most(m, s, p, end);
    if (mark == '-') return match_least(m, s, p, end);
    bool is_there = fits(m, s, p, end);
    if (mark == '+') return is_there ? match_most(m, s + 1, p, end) : NULL;
    if (mark == '?') {
      const char *found = is_there ? match(m, s + 1, end + 1) : NULL;
      if (found) return found;
      p = end + 1;
      continue;
    }
    if (!is_there) return NULL;
    s++;
    p = end;
  }
  return s;
}

// The end of the match at `s`; NULL if there is none.
static const char *match(matcher *m, const char *s, const char *p) {
  if (++m->depth > DEPTH) luaL_error(m->L, "pattern too complex");
  const char *found = match_items(m, s, p);
  m->depth--;
  return found;
}

static const char *start_match(matcher *m, const char *s, const char *p) {
  count_try(m);
  m->level = 0;
  return match(m, s, p);
}

// ------------------------------------------------------------------------------------- captures

// Pushes a capture. In a pattern without captures, the first is the whole match.
static void push_capture(matcher *m, int index, const char *s, const char *end) {
  if (index >= m->level) {
    if (index > 0) luaL_error(m->L, "invalid capture index");
    lua_pushlstring(m->L, s, (size_t)(end - s));
    return;
  }
  ptrdiff_t length = m->captures[index].length;
  if (length == OPEN) luaL_error(m->L, "unfinished capture");
  if (length == POSITION) {
    lua_pushinteger(m->L, m->captures[index].at - m->start + 1);
  } else {
    lua_pushlstring(m->L, m->captures[index].at, (size_t)length);
  }
}

static int push_captures(matcher *m, const char *s, const char *end, bool wants_whole) {
  int count = m->level == 0 && wants_whole ? 1 : m->level;
  luaL_checkstack(m->L, count, "too many captures");
  for (int i = 0; i < count; i++) push_capture(m, i, s, end);
  return count;
}

static matcher begin(lua_State *L, const char **pattern) {
  size_t length, pattern_length;
  const char *subject = luaL_checklstring(L, 1, &length);
  *pattern = luaL_checklstring(L, 2, &pattern_length);
  cyc_script_spend(L, pattern_length / 8);
  return (matcher){.L = L, .run = run_of(L), .start = subject, .end = subject + length,
                   .pattern_end = *pattern + pattern_length};
}

// ------------------------------------------------------------------------------------ functions

static bool has_items(const char *p, const char *end) {
  for (; p < end; p++) {
    if (*p != 0 && strchr("^$*+?.([%-", *p)) return true;
  }
  return false;
}

static const char *find_plain(matcher *m, const char *s, const char *p, size_t length) {
  if (!m->run->prices->is_exact) {
    cyc_script_spend(m->L, 1 + (uint64_t)(m->end - s) / 16);
    return memmem(s, (size_t)(m->end - s), p, length);
  }
  if (length == 0) return s;
  while ((size_t)(m->end - s) >= length) {
    size_t rest = (size_t)(m->end - s) - length + 1, same = 1;
    const char *first = memchr(s, *p, rest);
    while (first && same < length && first[same] == p[same]) same++;
    cyc_script_spend(m->L, 2 + (first ? (size_t)(first - s) : rest) / SKIPPED_BYTES + same / 16);
    if (!first || same == length) return first;
    s = first + 1;
  }
  return NULL;
}

static int find_or_match(lua_State *L, bool is_find) {
  const char *p;
  matcher m = begin(L, &p);
  ptrdiff_t size = m.end - m.start;
  ptrdiff_t first = luaL_optinteger(L, 3, 1);
  if (first < 0) first = first + size + 1;
  first = first < 1 ? 0 : first - 1;
  const char *s = m.start + (first < size ? first : size);
  if (is_find && (lua_toboolean(L, 4) || !has_items(p, m.pattern_end))) {
    size_t length = (size_t)(m.pattern_end - p);
    const char *found = find_plain(&m, s, p, length);
    if (!found) return 0;
    lua_pushinteger(L, found - m.start + 1);
    lua_pushinteger(L, found - m.start + (ptrdiff_t)length);
    return 2;
  }
  bool is_anchored = p < m.pattern_end && *p == '^';
  if (is_anchored) p++;
  do {
    const char *end = start_match(&m, s, p);
    if (!end) continue;
    if (!is_find) return push_captures(&m, s, end, true);
    lua_pushinteger(L, s - m.start + 1);
    lua_pushinteger(L, end - m.start);
    return 2 + push_captures(&m, s, end, false);
  } while (s++ < m.end && !is_anchored);
  return 0;
}

static int find(lua_State *L) {
  int count = find_or_match(L, true);
  if (count == 0) lua_pushnil(L);
  return count == 0 ? 1 : count;
}

static int match_first(lua_State *L) {
  int count = find_or_match(L, false);
  if (count == 0) lua_pushnil(L);
  return count == 0 ? 1 : count;
}

// The iterator: subject, pattern and the offset to continue from are its upvalues.
static int match_next(lua_State *L) {
  lua_settop(L, 0);
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_pushvalue(L, lua_upvalueindex(2));
  const char *p;
  matcher m = begin(L, &p);
  for (const char *s = m.start + lua_tointeger(L, lua_upvalueindex(3)); s <= m.end; s++) {
    const char *end = start_match(&m, s, p);
    if (!end) continue;
    lua_pushinteger(L, end - m.start + (end == s));
    lua_replace(L, lua_upvalueindex(3));
    return push_captures(&m, s, end, true);
  }
  return 0;
}

static int match_all(lua_State *L) {
  luaL_checkstring(L, 1);
  luaL_checkstring(L, 2);
  lua_settop(L, 2);
  lua_pushinteger(L, 0);
  lua_pushcclosure(L, match_next, 3);
  return 1;
}

// Adds the replacement string for a match, with its captures filled in.
static void add_string(matcher *m, luaL_Buffer *out, const char *s, const char *end) {
  size_t length;
  const char *text = lua_tolstring(m->L, 3, &length);
  count_bytes(m, 8 * length);
  for (size_t i = 0; i < length; i++) {
    if (text[i] != '%') {
      luaL_addchar(out, text[i]);
    } else if (++i < length && isdigit((unsigned char)text[i])) {
      if (text[i] == '0') {
        count_bytes(m, (size_t)(end - s));
        luaL_addlstring(out, s, (size_t)(end - s));
      } else {
        push_capture(m, text[i] - '1', s, end);
        luaL_addvalue(out);
      }
    } else if (i < length) {
      luaL_addchar(out, text[i]);
    }
  }
}

static void add_replacement(matcher *m, luaL_Buffer *out, const char *s, const char *end) {
  lua_State *L = m->L;
  int type = lua_type(L, 3);
  if (type == LUA_TSTRING || type == LUA_TNUMBER) return add_string(m, out, s, end);
  if (type == LUA_TFUNCTION) {
    lua_pushvalue(L, 3);
    lua_call(L, push_captures(m, s, end, true), 1);
  } else {
    push_capture(m, 0, s, end);
    lua_gettable(L, 3);
  }
  if (!lua_toboolean(L, -1)) {
    lua_pop(L, 1);
    lua_pushlstring(L, s, (size_t)(end - s));
  } else if (!lua_isstring(L, -1)) {
    luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
  }
  luaL_addvalue(out);
}

static int replace(lua_State *L) {
  const char *p;
  matcher m = begin(L, &p);
  int type = lua_type(L, 3);
  bool may_replace = type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION ||
                     type == LUA_TTABLE;
  luaL_argcheck(L, may_replace, 3, "string/function/table expected");
  lua_Integer most = luaL_optinteger(L, 4, m.end - m.start + 1);
  bool is_anchored = p < m.pattern_end && *p == '^';
  if (is_anchored) p++;
  luaL_Buffer out;
  luaL_buffinit(L, &out);
  const char *s = m.start;
  lua_Integer count = 0;
  while (count < most) {
    const char *end = start_match(&m, s, p);
    if (end) {
      count++;
      add_replacement(&m, &out, s, end);
    }
    if (end && end > s) {
      s = end;
    } else if (s < m.end) {
      luaL_addchar(&out, *s);
      s++;
    } else {
      break;
    }
    if (is_anchored) break;
  }
  count_bytes(&m, (size_t)(m.end - s));
  luaL_addlstring(&out, s, (size_t)(m.end - s));
  luaL_pushresult(&out);
  lua_pushinteger(L, count);
  return 2;
}

void cyc_script_open_patterns(lua_State *L) {
  static const luaL_Reg functions[] = {
    {"find", find}, {"match", match_first}, {"gmatch", match_all}, {"gsub", replace}, {NULL, NULL},
  };
  luaL_register(L, NULL, functions);
}

#endif
