// One line of JSON Lines as cells. Numbers stay text, so that no digit is lost.
#include <string.h>

#include "CCycladesRows.h"

#define DEPTH_MAX 256

typedef struct {
  const uint8_t *at, *end;
} cursor;

static void skip_blanks(cursor *c) {
  while (c->at < c->end && (*c->at == ' ' || *c->at == '\t')) c->at++;
}

static inline bool take(cursor *c, const char *word) {
  size_t length = strlen(word);
  if ((size_t)(c->end - c->at) < length || memcmp(c->at, word, length) != 0) return false;
  c->at += length;
  return true;
}

static inline bool token(cursor *c, const char *word) {
  skip_blanks(c);
  return take(c, word);
}

static bool digits(cursor *c) {
  const uint8_t *start = c->at;
  while (c->at < c->end && *c->at >= '0' && *c->at <= '9') c->at++;
  return c->at > start;
}

// Four hexadecimal digits, or -1.
static int32_t code_unit(cursor *c) {
  int32_t unit = 0;
  for (int i = 0; i < 4; i++, c->at++) {
    if (c->at == c->end) return -1;
    uint8_t digit = (uint8_t)(*c->at - '0'), letter = (uint8_t)((*c->at | 0x20) - 'a');
    if (digit > 9 && letter > 5) return -1;
    unit = unit << 4 | (digit <= 9 ? digit : letter + 10);
  }
  return unit;
}

// The code point of the escape after a backslash, or -1. An unpaired surrogate is U+FFFD.
static int32_t escape(cursor *c) {
  static const char names[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
  if (!take(c, "u")) {
    const char *name = c->at < c->end ? memchr(names, *c->at++, sizeof names - 1) : NULL;
    return name == NULL ? -1 : meanings[name - names];
  }
  int32_t high = code_unit(c);
  if (high < 0xD800 || high > 0xDFFF) return high;
  cursor rest = *c;
  int32_t low = high < 0xDC00 && take(&rest, "\\u") ? code_unit(&rest) : -1;
  if (low < 0xDC00 || low > 0xDFFF) return 0xFFFD;
  *c = rest;
  return 0x10000 + ((high - 0xD800) << 10) + (low - 0xDC00);
}

// The rest of a string, after its opening quote.
static bool string(cursor *c, cyc_cell *cell) {
  *cell = (cyc_cell){c->at, 0, 0};
  while (c->at < c->end && *c->at != '"') {
    if (*c->at++ != '\\') continue;
    cell->flags = CYC_CELL_ESCAPED;
    if (escape(c) < 0) return false;
  }
  cell->length = (uint32_t)(c->at - cell->bytes);
  cell->flags |= cyc_cell_flags(cell->bytes, cell->length);
  return take(c, "\"");
}

static bool number(cursor *c) {
  take(c, "-");
  if (take(c, "Infinity")) return true;
  if (!(take(c, "0") || digits(c)) || (take(c, ".") && !digits(c))) return false;
  if (!take(c, "e") && !take(c, "E")) return true;
  if (!take(c, "-")) take(c, "+");
  return digits(c);
}

static bool value(cursor *c, cyc_cell *cell, int depth);

// The rest of an object. Returns the number of members, or -1.
static int32_t object(cursor *c, cyc_cell *members, uint32_t limit, int depth) {
  if (token(c, "}")) return 0;
  uint32_t count = 0;
  do {
    cyc_cell ignored[2], *member = count < limit ? members + 2 * count : ignored;
    if (!token(c, "\"") || !string(c, member) || !token(c, ":")) return -1;
    if (!value(c, member + 1, depth)) return -1;
    count++;
  } while (token(c, ","));
  return take(c, "}") ? (int32_t)count : -1;
}

static bool array(cursor *c, int depth) {
  if (token(c, "]")) return true;
  cyc_cell ignored;
  do {
    if (!value(c, &ignored, depth)) return false;
  } while (token(c, ","));
  return take(c, "]");
}

static bool value(cursor *c, cyc_cell *cell, int depth) {
  if (depth == DEPTH_MAX) return false;
  if (token(c, "\"")) return string(c, cell);
  *cell = (cyc_cell){c->at, 0, CYC_CELL_JSON};
  if (take(c, "null") || take(c, "NaN")) return true;
  bool is_valid = take(c, "{") ? object(c, NULL, 0, depth + 1) >= 0
    : take(c, "[")             ? array(c, depth + 1)
                               : take(c, "true") || take(c, "false") || number(c);
  cell->length = (uint32_t)(c->at - cell->bytes);
  if (depth == 0) cell->flags |= cyc_cell_flags(cell->bytes, cell->length);
  return is_valid;
}

int32_t cyc_json_members(const uint8_t *text, uint32_t length, cyc_cell *members, uint32_t limit) {
  cursor c = {text, text + length};
  int32_t count = token(&c, "{") ? object(&c, members, limit, 0) : -1;
  skip_blanks(&c);
  return count >= 0 && c.at == c.end ? count : -1 - (int32_t)(c.at - text);
}

uint32_t cyc_json_unescape(cyc_cell cell, uint8_t *out) {
  static const uint8_t leads[] = {0, 0xC0, 0xE0, 0xF0};
  cursor c = {cell.bytes, cell.bytes + cell.length};
  uint32_t length = 0;
  while (c.at < c.end) {
    if (!take(&c, "\\")) {
      out[length++] = *c.at++;
      continue;
    }
    int32_t point = escape(&c);
    int more = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    out[length++] = (uint8_t)(leads[more] | point >> 6 * more);
    while (more-- > 0) out[length++] = (uint8_t)(0x80 | (point >> 6 * more & 0x3F));
  }
  return length;
}
