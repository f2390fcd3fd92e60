// Separated values. A row is scanned 64 bytes at a time: the separators up to the next quote or
// line end come out of one bit mask, without a branch for each.
#include <string.h>

#include "CCycladesRows.h"
#include "vector.h"

// Each entry point gets its own copy of the scanner, in which the syntax's constants are folded.
#define SPECIALISED static inline __attribute__((always_inline))

typedef struct {
  cyc_csv_dialect dialect;
  uint8_t quote;
  bool ends_at_lf;
  // A table's text has slack after it, a CR ends its rows, and blanks may surround its quotes.
  bool is_table;
} syntax;

typedef struct {
  uint64_t wanted;
  uint64_t stops; // quotes, line ends, and the end of the text
} masks;

static inline bool is_blank(uint8_t byte) { return byte == ' ' || byte == '\t'; }

SPECIALISED bool is_line_end(uint8_t byte, syntax s) {
  return (s.ends_at_lf && byte == '\n') || (s.is_table && byte == '\r');
}

SPECIALISED bool is_padding(uint8_t byte, syntax s) {
  return s.is_table && byte != s.dialect.separator && is_blank(byte);
}

// Classifies the 64 bytes from `from` on.
SPECIALISED masks classify(
  const uint8_t *text, uint32_t length, uint32_t from, uint8_t wanted, syntax s) {
  uint32_t left = length - from, count = s.is_table || left > 64 ? 64 : left, at = 0;
  masks found = {0, left < 64 ? ~(uint64_t)0 << left : 0};
  const bool finds_quotes = s.is_table || s.dialect.quotes;
  text += from;
#if HAS_VECTORS
  for (; at < count && (s.is_table || length >= 16); at += 16) {
    // Without slack, the last load overlaps the bytes before it.
    uint32_t back = at + 16 > count ? at + 16 - count : 0;
    vector v = vector_load(text + at - back), stops = {0};
    if (finds_quotes) stops = vector_equal(v, s.quote);
    if (s.ends_at_lf) stops = vector_or(stops, vector_equal(v, '\n'));
    if (s.is_table) stops = vector_or(stops, vector_equal(v, '\r'));
    found.stops |= vector_mask(stops) >> back << at;
    found.wanted |= vector_mask(vector_equal(v, wanted)) >> back << at;
  }
#endif
  for (; at < count; at++) {
    bool is_stop = is_line_end(text[at], s) || (finds_quotes && text[at] == s.quote);
    found.stops |= (uint64_t)is_stop << at;
    found.wanted |= (uint64_t)(text[at] == wanted) << at;
    if ((found.stops >> at) & 1) break;
  }
  return found;
}

// Whether only padding lies between the start of a field and `at`.
SPECIALISED bool begins_field(const uint8_t *text, uint32_t at, syntax s) {
  while (at > 0 && is_padding(text[at - 1], s)) at--;
  return at == 0 || text[at - 1] == s.dialect.separator;
}

// Returns the end of the field whose opening quote is before `at`.
SPECIALISED uint32_t skip_quoted(
  const uint8_t *text, uint32_t length, uint32_t at, syntax s, cyc_row *row, bool *has_escapes) {
  while (at < length) {
    masks found = classify(text, length, at, '\\', s);
    uint64_t stops = found.stops | (s.dialect.backslashes ? found.wanted : 0);
    at += stops == 0 ? 64 : (uint32_t)__builtin_ctzll(stops);
    if (stops == 0 || at >= length) continue;
    uint8_t byte = text[at++], next = at < length ? text[at] : 0;
    if (is_line_end(byte, s)) {
      row->lines += byte == '\n' || next != '\n';
    } else if (next == s.quote || (byte == '\\' && next == '\\')) {
      *has_escapes = true;
      at++;
    } else if (byte == s.quote) {
      while (at < length && is_padding(text[at], s)) at++;
      row->is_malformed |=
        at < length && text[at] != s.dialect.separator && !is_line_end(text[at], s);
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
    if (place < length && text[place] != '\n' && text[place] != '\r') kept |= spaces & -spaces;
  }
  return kept;
}

SPECIALISED cyc_row scan_row(
  const uint8_t *text, uint32_t length, syntax s, uint32_t *ends, uint32_t limit) {
  const cyc_csv_dialect dialect = s.dialect;
  cyc_row row = {.lines = 1};
  uint32_t at = 0, count = 0;
  while (true) {
    masks found = classify(text, length, at, dialect.separator, s);
    uint64_t separators = found.wanted & ((found.stops & -found.stops) - 1);
    if (s.is_table && dialect.separator == ' ') {
      separators = separating_spaces(text, length, at, separators);
    }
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
    if (at == length || text[at] != s.quote) break;
    if (dialect.quotes && begins_field(text, at, s)) {
      at = skip_quoted(text, length, at + 1, s, &row, &(bool){false});
      if (at == length || is_line_end(text[at], s)) break;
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

cyc_row cyc_csv_row(
  const uint8_t *text, uint32_t length, cyc_csv_dialect dialect, uint32_t *ends, uint32_t limit) {
  const syntax s = {dialect, '"', .ends_at_lf = true, .is_table = true};
  return scan_row(text, length, s, ends, limit);
}

cyc_row cyc_csv_record(const uint8_t *text, uint32_t length, uint8_t separator) {
  const syntax s = {{separator, .quotes = true}, '"', .ends_at_lf = true};
  uint32_t ends[CYC_ROWS_SLACK];
  return scan_row(text, length, s, ends, 0);
}

uint32_t cyc_csv_fields(
  const uint8_t *text, uint32_t length, uint8_t separator, uint8_t quote, uint32_t *spans,
  uint32_t limit) {
  const syntax s = {{separator, .quotes = quote != 0 && quote != separator}, .quote = quote};
  uint32_t count = scan_row(text, length, s, spans, limit).fields, end = length;
  if (count > limit) count = limit;
  // Backwards, because the spans replace the ends from which they are made.
  for (size_t i = count; i-- > 0;) {
    uint32_t start = i == 0 ? 0 : spans[i - 1] + 1, from = start;
    bool has_escapes = false;
    if (s.dialect.quotes && start < length && text[start] == quote) {
      cyc_row row = {0};
      end = skip_quoted(text, length, ++from, s, &row, &has_escapes);
      end -= !row.is_open;
    }
    spans[2 * i] = from;
    spans[2 * i + 1] = (end - from) | (has_escapes ? CYC_FIELD_DOUBLED : 0);
    end = start - 1;
  }
  return count;
}

SPECIALISED uint32_t cut_cells(
  const uint8_t *text, const uint32_t *ends, cyc_csv_dialect dialect, const uint32_t *fields,
  uint32_t count, cyc_cell *cells) {
  uint32_t all = 0;
  for (uint32_t i = 0; i < count; i++) {
    uint32_t start = fields[i] == 0 ? 0 : ends[fields[i] - 1] + 1, end = ends[fields[i]];
    uint32_t from = start, to = end, flags = 0;
    while (from < to && is_blank(text[from])) from++;
    while (from < to && is_blank(text[to - 1])) to--;
    if (text[from] == '"' && dialect.quotes && to - from >= 2) {
      from++, to--, flags = CYC_CELL_QUOTED;
      uint8_t escape = dialect.backslashes ? '\\' : '"';
      for (uint32_t at = from; at < to; at++) {
        flags |= text[at] == '"' || text[at] == escape ? CYC_CELL_ESCAPED : 0;
      }
    } else if (!dialect.trims && dialect.separator != ' ') {
      from = start, to = end;
    }
#if HAS_VECTORS
    if (to - from > 16 || !vector_is_ascii(vector_load(text + from)))
#endif
      flags |= cyc_cell_flags(text + from, to - from);
    cells[i] = (cyc_cell){text + from, to - from, flags};
    all |= flags;
  }
  return all;
}

uint32_t cyc_csv_cells(
  const uint8_t *text, const uint32_t *ends, cyc_csv_dialect dialect, const uint32_t *fields,
  uint32_t count, cyc_cell *cells) {
  return cut_cells(text, ends, dialect, fields, count, cells);
}

// Scans a row without quotes, blanks, control characters or other than ASCII, whose fields are its
// cells as they stand. Returns false for another row.
SPECIALISED bool scan_bare_row(const uint8_t *text, uint32_t length, uint8_t separator,
  uint32_t *ends, uint32_t limit, cyc_row *row) {
  uint32_t *end = ends;
  for (uint32_t at = 0; at < length && end < ends + limit; at += 64) {
    uint64_t separators = 0, stops = 0;
#if HAS_VECTORS
    for (int i = 0; i < 64; i += 16) {
      vector v = vector_load(text + at + i);
      separators |= vector_mask(vector_equal(v, separator)) << i;
      stops |= vector_mask(vector_signed_less(v, '"' + 1)) << i;
    }
#else
    for (uint32_t i = 0; i < 64; i++) {
      separators |= (uint64_t)(text[at + i] == separator) << i;
      stops |= (uint64_t)((int8_t)text[at + i] <= '"') << i;
    }
#endif
    stops &= ~separators;
    for (separators &= (stops & -stops) - 1; separators != 0; separators &= separators - 1) {
      *end++ = at + (uint32_t)__builtin_ctzll(separators);
    }
    if (stops == 0) continue;
    at += (uint32_t)__builtin_ctzll(stops);
    if (at + 1 >= length) return false;
    *end = at;
    *row = (cyc_row){at, at + 1 + (text[at] == '\r'), (uint32_t)(end - ends) + 1, .lines = 1};
    return text[row->next - 1] == '\n';
  }
  return false;
}

SPECIALISED bool is_ordinary(const cyc_csv_table *table, const uint8_t *text, cyc_row row) {
  if (row.fields != table->field_count || row.lines > 1 || row.is_malformed) return false;
  const uint8_t separator = table->dialect.separator;
  uint32_t first = 0, quotes = text[0] == '"';
  while (first < row.end && (text[first] <= ' ' || text[first] == separator)) first++;
  // 0xEF may begin a byte order mark.
  if (first == row.end || text[0] == 0xEF) return false;
  if (cyc_may_be_word(table->labels, text + quotes, table->ends[0] - 2 * quotes)) return false;
  return row.end != table->header_length || memcmp(text, table->header, row.end) != 0;
}

uint32_t cyc_csv_rows(const cyc_csv_table *shared, const uint8_t *window, uint32_t stop,
  cyc_row_place *next, uint32_t limit, cyc_cell *cells, cyc_row_place *places) {
  const cyc_csv_table table = *shared;
  const syntax s = {table.dialect, '"', .ends_at_lf = true, .is_table = true};
  const uint32_t rewritten = CYC_CELL_ESCAPED | CYC_CELL_INVALID | CYC_CELL_COMBINING;
  uint32_t count = 0, at = next->start, *ends = table.ends;
  // After one row that is not bare, the next are unlikely to be.
  bool is_bare = table.dialect.separator != ' ';
  for (; count < limit && at < stop; count++, cells += table.width) {
    const uint8_t *text = window + at;
    cyc_row row;
    is_bare = is_bare
      && scan_bare_row(text, stop - at, table.dialect.separator, ends, table.field_count, &row);
    if (!is_bare) row = scan_row(text, stop - at, s, ends, table.field_count);
    if (at + row.next >= stop || !is_ordinary(&table, text, row)) break;
    if (is_bare) {
      for (uint32_t i = 0; i < table.width; i++) {
        uint32_t field = table.fields[i], start = field == 0 ? 0 : ends[field - 1] + 1;
        cells[i] = (cyc_cell){text + start, ends[field] - start, 0};
      }
    } else if (cut_cells(text, ends, table.dialect, table.fields, table.width, cells) & rewritten) {
      break;
    }
    places[count] = (cyc_row_place){at, row.end, next->line + count};
    at += row.next;
  }
  next->start = at;
  next->line += count;
  return count;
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
