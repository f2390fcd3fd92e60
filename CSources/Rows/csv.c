// Separated values. A row is scanned 64 bytes at a time: the separators up to the next quote or
// line end come out of one bit mask, without a branch for each.
#include "CCycladesRows.h"

#if defined(__SSE2__)
#include <emmintrin.h>
#endif

typedef struct {
  uint64_t wanted;
  uint64_t stops; // quotes, line ends, and the end of the text
} masks;

static inline masks classify(const uint8_t *text, uint32_t left, uint8_t wanted) {
  masks found = {0, left < 64 ? ~(uint64_t)0 << left : 0};
#if defined(__SSE2__)
  for (int at = 0; at < 64; at += 16) {
    __m128i v = _mm_loadu_si128((const __m128i *)(text + at));
    __m128i stops = _mm_or_si128(
      _mm_or_si128(_mm_cmpeq_epi8(v, _mm_set1_epi8('\n')), _mm_cmpeq_epi8(v, _mm_set1_epi8('\r'))),
      _mm_cmpeq_epi8(v, _mm_set1_epi8('"')));
    __m128i hits = _mm_cmpeq_epi8(v, _mm_set1_epi8((char)wanted));
    found.stops |= (uint64_t)_mm_movemask_epi8(stops) << at;
    found.wanted |= (uint64_t)_mm_movemask_epi8(hits) << at;
  }
#else
  for (int at = 0; at < 64; at++) {
    found.stops |= (uint64_t)(text[at] == '\n' || text[at] == '\r' || text[at] == '"') << at;
    found.wanted |= (uint64_t)(text[at] == wanted) << at;
    if ((found.stops >> at) & 1) break;
  }
#endif
  return found;
}

static inline bool is_blank(uint8_t byte) { return byte == ' ' || byte == '\t'; }
static inline bool is_line_end(uint8_t byte) { return byte == '\n' || byte == '\r'; }

// Whether only blanks lie between the start of a field and `at`.
static inline bool begins_field(const uint8_t *text, uint32_t at, uint8_t separator) {
  while (at > 0 && text[at - 1] != separator && is_blank(text[at - 1])) at--;
  return at == 0 || text[at - 1] == separator;
}

// Returns the end of the field whose opening quote is before `at`.
static inline uint32_t skip_quoted(
  const uint8_t *text, uint32_t length, uint32_t at, cyc_csv_dialect dialect, cyc_row *row) {
  while (at < length) {
    masks found = classify(text + at, length - at, '\\');
    uint64_t stops = found.stops | (dialect.backslashes ? found.wanted : 0);
    at += stops == 0 ? 64 : (uint32_t)__builtin_ctzll(stops);
    if (stops == 0 || at >= length) continue;
    uint8_t byte = text[at++], next = at < length ? text[at] : 0;
    if (is_line_end(byte)) {
      row->lines += byte == '\n' || next != '\n';
    } else if (next == '"' || (byte == '\\' && next == '\\')) {
      at++;
    } else if (byte == '"') {
      while (at < length && text[at] != dialect.separator && is_blank(text[at])) at++;
      row->is_malformed |= at < length && text[at] != dialect.separator && !is_line_end(text[at]);
      return at;
    }
  }
  row->is_open = true;
  return length;
}

// Of a run of spaces the first separates, and only between two fields.
static uint64_t separating_spaces(
  const uint8_t *text, uint32_t length, uint32_t at, uint64_t spaces) {
  uint64_t kept = 0;
  for (; spaces != 0; spaces &= spaces - 1) {
    uint32_t place = at + (uint32_t)__builtin_ctzll(spaces);
    if (place == 0 || text[place - 1] == ' ') continue;
    while (place < length && text[place] == ' ') place++;
    if (place < length && !is_line_end(text[place])) kept |= spaces & -spaces;
  }
  return kept;
}

cyc_row cyc_csv_row(
  const uint8_t *text, uint32_t length, cyc_csv_dialect dialect, uint32_t *ends, uint32_t limit) {
  cyc_row row = {.lines = 1};
  uint32_t at = 0, count = 0;
  while (true) {
    masks found = classify(text + at, length - at, dialect.separator);
    uint64_t separators = found.wanted & ((found.stops & -found.stops) - 1);
    if (dialect.separator == ' ') separators = separating_spaces(text, length, at, separators);
    uint32_t *end = ends + (count < limit ? count : limit);
    count += (uint32_t)__builtin_popcountll(separators);
    while (separators != 0) {
      for (int i = 0; i < 4; i++, separators &= separators - 1) {
        *end++ = at + (uint32_t)__builtin_ctzll(separators | (uint64_t)1 << 63);
      }
    }
    if (found.stops == 0) {
      at += 64;
      continue;
    }
    at += (uint32_t)__builtin_ctzll(found.stops);
    if (at == length || text[at] != '"') break;
    if (dialect.quotes && begins_field(text, at, dialect.separator)) {
      at = skip_quoted(text, length, at + 1, dialect, &row);
      if (at == length || is_line_end(text[at])) break;
    } else {
      row.has_stray_quote = dialect.quotes;
      at++;
    }
  }
  ends[count < limit ? count : limit] = row.end = row.next = at;
  row.fields = count + 1;
  if (at < length) {
    row.is_terminated = text[at] == '\n' || at + 1 < length;
    row.next += 1u + (text[at] == '\r' && at + 1 < length && text[at + 1] == '\n');
  }
  return row;
}

uint32_t cyc_csv_cells(
  const uint8_t *text, const uint32_t *ends, cyc_csv_dialect dialect, const uint32_t *fields,
  uint32_t count, cyc_cell *cells) {
  uint32_t all = 0;
  for (uint32_t i = 0; i < count; i++) {
    uint32_t start = fields[i] == 0 ? 0 : ends[fields[i] - 1] + 1, end = ends[fields[i]];
    uint32_t from = start, to = end, flags = 0;
    while (from < to && is_blank(text[from])) from++;
    while (from < to && is_blank(text[to - 1])) to--;
    if (text[from] == '"' && dialect.quotes && to - from >= 2) {
      from++, to--;
      uint8_t escape = dialect.backslashes ? '\\' : '"';
      for (uint32_t at = from; at < to; at++) {
        flags |= text[at] == '"' || text[at] == escape ? CYC_CELL_ESCAPED : 0;
      }
    } else if (!dialect.trims && dialect.separator != ' ') {
      from = start, to = end;
    }
#if defined(__SSE2__)
    if (to - from > 16 || _mm_movemask_epi8(_mm_loadu_si128((const __m128i *)(text + from))) != 0)
#endif
      flags |= cyc_cell_flags(text + from, to - from);
    cells[i] = (cyc_cell){text + from, to - from, flags};
    all |= flags;
  }
  return all;
}

uint32_t cyc_csv_unescape(cyc_cell cell, cyc_csv_dialect dialect, uint8_t *out) {
  uint32_t length = 0;
  for (uint32_t at = 0; at < cell.length; at++) {
    uint8_t byte = cell.bytes[at], next = at + 1 < cell.length ? cell.bytes[at + 1] : 0;
    bool is_escape = byte == '"' || (byte == '\\' && dialect.backslashes);
    at += is_escape && (next == '"' || next == byte);
    out[length++] = cell.bytes[at];
  }
  return length;
}
