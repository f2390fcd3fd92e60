// Lines of CSV, TSV and JSON.
#include "internal.h"

INLINE bool is_blank(uint8_t byte) { return byte == ' ' || byte == '\t'; }

static uint8_t *put_json_string(uint8_t *out, cyc_cell cell, bool is_short) {
  *out++ = '"';
  out = cyc_json_escape(out, cell.bytes, cell.length, is_short);
  *out++ = '"';
  return out;
}

static bool is_formula(const cyc_cell_format *format, cyc_cell cell) {
  if (format->is_number == NULL) return false;
  uint32_t at = 0;
  while (at < cell.length && cell.bytes[at] == ' ') at++;
  return at < cell.length && memchr("=+-@\t\r\n", cell.bytes[at], 7)
    && !format->is_number(cell.bytes, cell.length);
}

INLINE bool may_be_word(const cyc_cell_format *format, const uint8_t *bytes, uint32_t length) {
  return length <= 4 && format->quotes_words && ((*bytes | 0x20) == 'n' || *bytes == '\\');
}

// The defaults of `TableOptions.missing`.
static bool is_word(cyc_cell cell) {
  static const char *const words[] = {"NA", "N/A", "#N/A", "null", "NaN", "\\N"};
  for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
    if (strlen(words[i]) == cell.length
      && strncasecmp(words[i], (const char *)cell.bytes, cell.length) == 0) return true;
  }
  return false;
}

static bool needs_quotes(const cyc_cell_format *format, cyc_cell cell) {
  // Readers skip an empty line.
  if (cell.length == 0) {
    return format->is_alone || (format->quotes_empty && !(cell.flags & CYC_CELL_JSON));
  }
  if (is_blank(cell.bytes[0]) || is_blank(cell.bytes[cell.length - 1])) return true;
  for (uint32_t at = 0; at < cell.length; at++) {
    uint8_t byte = cell.bytes[at];
    if (byte == format->separator || byte == '"' || byte == '\n' || byte == '\r') return true;
    if (byte == ',' && format->is_alone) return true;
  }
  bool is_suspect =
    may_be_word(format, cell.bytes, cell.length) || (format->quotes_words && *cell.bytes == '#');
  if (is_suspect && !(cell.flags & CYC_CELL_JSON) && is_word(cell)) return true;
  return format->is_doubtful && cyc_ambiguous_mark(cell) == '.';
}

static uint8_t *put_cell(uint8_t *out, const cyc_cell_format *format, cyc_cell cell) {
  if (format->separator == 0) {
    if (!(cell.flags & CYC_CELL_JSON)) return put_json_string(out, cell, format->is_short);
    if (cell.length == 0) return mempcpy(out, "null", 4);
    return mempcpy(out, cell.bytes, cell.length);
  }
  bool escapes = is_formula(format, cell);
  if (!escapes && !needs_quotes(format, cell)) {
    return cell.length > 0 ? mempcpy(out, cell.bytes, cell.length) : out;
  }
  *out++ = '"';
  if (escapes) *out++ = '\'';
  for (uint32_t at = 0; at < cell.length; at++) {
    if (cell.bytes[at] == '"') *out++ = '"';
    *out++ = cell.bytes[at];
  }
  *out++ = '"';
  return out;
}

static size_t bound(const cyc_cell_format *format, size_t cells, size_t bytes) {
  return cells * (format->prefix_length + 6) + bytes * (format->separator == 0 ? 6 : 2);
}

void cyc_write_cell(const cyc_cell_format *format, cyc_cell cell, cyc_bytes *text) {
  uint8_t *out = reserve(text, bound(format, 1, cell.length));
  commit(text, put_cell(copy(out, format->prefix, format->prefix_length), format, cell));
}

// Whether no cell needs a look. Every byte that calls for quotes is at most a comma.
static bool is_plain(const cyc_cell_format *format, const uint8_t *bytes, size_t length) {
  return format->separator && !format->is_alone && !format->is_doubtful && !format->is_number
    && least_byte(bytes, length) > ',';
}

void cyc_write_rows(cyc_batch *batch, const cyc_column *columns, const cyc_cell_format *formats,
  uint32_t first, uint32_t width, bool ends_lines, cyc_bytes *text, size_t *ends) {
  const uint8_t separator = formats[0].separator;
  formats += first;
  bool *plain = cyc_batch_allocate(batch, width);
  size_t bytes = 2 * batch->count;
  for (uint32_t i = 0; i < width; i++) {
    size_t length = cyc_column_bytes(batch, &columns[i]);
    plain[i] = is_plain(&formats[i], columns[i].values, length);
    bytes += bound(&formats[i], batch->count, length);
  }
  uint8_t *out = reserve(text, bytes);
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    for (uint32_t i = 0; i < width; i++) {
      const cyc_column *column = &columns[i];
      if (LIKELY(plain[i])) {
        const uint8_t *value = (const uint8_t *)column->values + column->offsets[row];
        const uint32_t length = (uint32_t)(column->offsets[row + 1] - column->offsets[row]);
        if (LIKELY(length > 0 && !may_be_word(&formats[i], value, length))) {
          *out = separator;
          out = copy(out + (first + i > 0), value, length);
          continue;
        }
      }
      cyc_cell cell = bytes_at(column, row);
      if (!cyc_is_valid(column, row)) cell.flags = CYC_CELL_JSON;
      out = put_cell(copy(out, formats[i].prefix, formats[i].prefix_length), &formats[i], cell);
    }
    if (ends_lines && separator == 0) *out++ = '}';
    if (ends_lines) *out++ = '\n';
    if (ends != NULL) ends[row] = (size_t)(out - text->bytes);
  }
  commit(text, out);
}
