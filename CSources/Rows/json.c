// One line of JSON Lines as cells. Numbers stay text, so that no digit is lost.
#include <stddef.h>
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

bool cyc_json_is_value(const uint8_t *text, uint32_t length) {
  cursor c = {text, text + length};
  cyc_cell ignored;
  const bool is_valid = value(&c, &ignored, 0);
  skip_blanks(&c);
  return is_valid && c.at == c.end;
}

#define ONES 0x0101010101010101ull

// Like `value`, but refuses a string with an escape or a control character.
static inline bool ordinary_value(cursor *c, cyc_cell *cell) {
  skip_blanks(c);
  const uint8_t *const start = c->at;
  if (*start == '-' || (*start >= '0' && *start <= '9')) {
    const bool is_valid = number(c);
    *cell = (cyc_cell){start, (uint32_t)(c->at - start), CYC_CELL_JSON};
    return is_valid;
  }
  if (*start != '"') return value(c, cell, 0) && !memchr(cell->bytes, '\r', cell->length);
  // The line's end stops the search, and slack follows the text.
  const uint8_t *at = start + 1;
  uint64_t word, found, high = 0;
  for (;; at += 8, high |= word) {
    memcpy(&word, at, 8);
    const uint64_t quotes = word ^ '"' * ONES, slashes = word ^ '\\' * ONES;
    found = ((quotes - ONES) | (slashes - ONES) | (word - ' ' * ONES)) & ~word & 0x80 * ONES;
    if (found != 0) break;
  }
  at += __builtin_ctzll(found) / 8;
  high |= word & ((found ^ (found - 1)) >> 8);
  *cell = (cyc_cell){start + 1, (uint32_t)(at - start - 1), 0};
  if (high & 0x80 * ONES) cell->flags = cyc_cell_flags(cell->bytes, cell->length);
  c->at = at + 1;
  return *at == '"';
}

static inline bool is_key(const cursor *c, const cyc_json_key *key) {
  if (c->end - c->at <= (ptrdiff_t)key->length || c->at[key->length] != '"') return false;
  uint32_t at = 0;
  while (at < key->length && c->at[at] == key->name[at]) at++;
  return at == key->length;
}

static bool ordinary_object(const cyc_json_table *table, cursor c, cyc_cell *cells) {
  for (uint32_t i = 0; i < table->width; i++) cells[i] = (cyc_cell){c.at, 0, CYC_CELL_JSON};
  if (!take(&c, "{")) return false;
  const cyc_json_key *key = table->keys, *const end = key + table->key_count;
  do {
    if (!token(&c, "\"")) return false;
    while (key < end && !is_key(&c, key)) key++;
    if (key == end) return false;
    c.at += key->length + 1;
    cyc_cell ignored, *cell = key->cell < 0 ? &ignored : &cells[key->cell];
    if (!token(&c, ":") || !ordinary_value(&c, cell)) return false;
    if (key++->cell >= 0 && cell->flags & (CYC_CELL_INVALID | CYC_CELL_COMBINING)) return false;
  } while (token(&c, ","));
  return take(&c, "}") && c.at == c.end;
}

uint32_t cyc_json_rows(const cyc_json_table *table, const uint8_t *text, uint32_t stop,
  cyc_row_place *next, uint32_t limit, cyc_cell *cells, cyc_row_place *places) {
  uint32_t count = 0;
  for (; count < limit && next->start < stop; count++, cells += table->width) {
    const uint8_t *start = text + next->start, *feed = memchr(start, '\n', stop - next->start);
    if (feed == NULL || feed == start) break;
    const uint8_t *end = feed - (feed[-1] == '\r');
    if (!ordinary_object(table, (cursor){start, end}, cells)) break;
    places[count] = (cyc_row_place){next->start, (uint32_t)(end - start), next->line++};
    next->start = (uint32_t)(feed + 1 - text);
  }
  return count;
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
