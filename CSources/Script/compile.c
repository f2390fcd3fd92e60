// Charges a script for being compiled.
//
// Lua's compiler makes one pass over the source, but two things can be made to take minutes:
//   - `and`, `or`, `break` and `elseif` emit jumps whose target is not known yet. Jumps to the same
//     target form a list, which is walked to its end for each one added.
//   - A name is looked up among the locals of its function, up to 200, and then among those of each
//     enclosing function.
// So the charge includes the square of the number of these keywords, and the nesting depth of
// functions. Hash collisions between constants are charged in interning.c and tables.c.

#ifdef CYCLADES_SCRIPTS

#include "internal.h"

enum {
  // Jumps walked per step.
  STEP_JUMPS = 8,
  // The bytes given to the compiler at a time. Its depth is only visible when it asks for more.
  PIECE_BYTES = 128,
  // The nesting depth of functions that costs nothing extra.
  USUAL_DEPTH = 3,
  // Steps per byte and enclosing function, beyond that depth.
  DEEP_STEPS = 6,
};

typedef struct reader {
  cyc_script_bytes rest;
  int first;  // place on the stack that the compiler uses
} reader;

static bool is_of_word(uint8_t c) {
  uint8_t lower = c | 32;
  return (lower >= 'a' && lower <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

static bool is_jump(const uint8_t *word, size_t length) {
  static const char *const words[] = {"or", "and", "break", "elseif"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (length == strlen(words[i]) && memcmp(word, words[i], length) == 0) return true;
  }
  return false;
}

// Also counts the keywords in comments and strings.
static uint64_t count_jumps(cyc_script_bytes source) {
  uint64_t count = 0;
  for (size_t i = 0, start; i < source.length; i++) {
    for (start = i; i < source.length && is_of_word(source.start[i]);) i++;
    if (i > start) count += is_jump(source.start + start, i - start);
  }
  return count;
}

// Gives the compiler the next piece, and charges for it. The stack has two values for each function
// that the compiler is in.
static const char *read_piece(lua_State *L, void *context, size_t *length) {
  reader *s = context;
  uint64_t depth = (uint64_t)(lua_gettop(L) - s->first) / 2;
  const char *piece = (const char *)s->rest.start;
  *length = s->rest.length < PIECE_BYTES ? s->rest.length : PIECE_BYTES;
  // Depth 0 is before the first piece.
  uint64_t jumps = depth == 0 ? count_jumps(s->rest) : 0;
  cyc_script_spend(L, jumps * jumps / (2 * STEP_JUMPS));
  bool is_deep = depth > USUAL_DEPTH;
  size_t usual = *length / prices_of(L)->source_bytes;
  cyc_script_spend(L, is_deep ? *length * depth * DEEP_STEPS : usual);
  s->rest.start += *length;
  s->rest.length -= *length;
  return piece;
}

int cyc_script_compile(lua_State *L, cyc_script_bytes source, const char *name) {
  reader s = {source, lua_gettop(L)};
  return lua_load(L, read_piece, &s, name);
}

#endif
