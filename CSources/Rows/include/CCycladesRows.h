// CCycladesRows: cuts CSV, TSV and JSON Lines into rows and cells. It copies and allocates nothing.
//
// Every text is shorter than 2 GiB and is followed by CYC_ROWS_SLACK readable bytes.
#pragma once

#include <iconv.h> // for Swift, whose Glibc module may lack it
#include <stdbool.h>
#include <stdint.h>

#define CYC_ROWS_SLACK 64

typedef struct {
  uint8_t separator; // a space stands for any run of spaces
  bool quotes;       // a field that begins with " is quoted
  bool backslashes;  // in a quoted field, \" and \\ are escapes
  bool trims;        // blanks around an unquoted field are not part of it
} cyc_csv_dialect;

typedef struct {
  uint32_t end;    // where the row's text ends
  uint32_t next;   // where the next row begins
  uint32_t fields; // may be more than were stored
  uint32_t lines;
  bool is_terminated;   // it ends in LF, CRLF, or a CR that is not the text's last byte
  bool is_open;         // the text ends inside a quoted field
  bool is_malformed;    // text follows a closing quote
  bool has_stray_quote; // a quote inside an unquoted field, which is content
} cyc_row;

#define CYC_CELL_ESCAPED 1u   // has doubled quotes or backslash escapes
#define CYC_CELL_NON_ASCII 2u
#define CYC_CELL_INVALID 4u   // is not UTF-8
#define CYC_CELL_COMBINING 8u // has combining characters, so it may not be in NFC
#define CYC_CELL_JSON 16u     // is a JSON value other than a string; empty for null
#define CYC_CELL_QUOTED 32u   // was a quoted field

typedef struct {
  const uint8_t *bytes;
  uint32_t length;
  uint32_t flags;
} cyc_cell;

// Scans the row at the start of `text`. Field i ends at ends[i], and the next begins one byte
// later. `ends` has room for `limit` + CYC_ROWS_SLACK entries, of which `limit` are valid.
cyc_row cyc_csv_row(
  const uint8_t *text, uint32_t length, cyc_csv_dialect dialect, uint32_t *ends, uint32_t limit);
// Sets cells[i] to the content of field fields[i] of a row. Returns the union of their flags.
uint32_t cyc_csv_cells(
  const uint8_t *text, const uint32_t *ends, cyc_csv_dialect dialect, const uint32_t *fields,
  uint32_t count, cyc_cell *cells);
// A filter for some words in any letter case: for each of 64 classes of first bytes, a bit for each
// length.
static inline uint32_t cyc_word_class(uint8_t first) { return (first >> 1 & 32u) | (first & 31u); }
static inline bool cyc_may_be_word(const uint64_t *filter, const uint8_t *bytes, uint32_t length) {
  return filter[cyc_word_class(bytes[0])] >> (length & 63) & 1;
}

typedef struct {
  uint32_t start, length, line;
} cyc_row_place;

// What the ordinary rows of a table are like, and which of their fields are wanted.
typedef struct {
  cyc_csv_dialect dialect;
  uint32_t field_count;
  const uint32_t *fields;
  uint32_t width; // of `fields`
  uint32_t *ends; // as for cyc_csv_row
  const uint64_t *labels; // a filter for first fields that may begin a header or a total
  const uint8_t *header;
  uint32_t header_length;
} cyc_csv_table;

// Stores the cells and places of up to `limit` rows from `*next` on, and moves that. Stops before a
// row that reaches `stop` or is not ordinary: blank, of another width, of several lines, perhaps
// not data, or with a cell that must be rewritten. Returns the number of rows.
uint32_t cyc_csv_rows(const cyc_csv_table *table, const uint8_t *text, uint32_t stop,
  cyc_row_place *next, uint32_t limit, cyc_cell *cells, cyc_row_place *places);

// Writes a cell without its escapes, and returns the length, which does not grow.
uint32_t cyc_csv_unescape(cyc_cell cell, cyc_csv_dialect dialect, uint8_t *out);

// The same scanner for jobs on records, whose text needs no slack. Blanks and CR are content.
//
// Scans the record at the start of `text`, which ends at the first LF outside quotes.
cyc_row cyc_csv_record(const uint8_t *text, uint32_t length, uint8_t separator);
// Cuts a whole record into 1 to `limit` fields, of which the last takes the rest. Stores the start
// and length of each in turn; `spans` has room for 2 * `limit` + CYC_ROWS_SLACK entries. Unless
// `quote` is 0, a field that begins with it is what lies between its quotes.
uint32_t cyc_csv_fields(
  const uint8_t *text, uint32_t length, uint8_t separator, uint8_t quote, uint32_t *spans,
  uint32_t limit);
#define CYC_FIELD_DOUBLED 0x80000000u // in the length of a field that has doubled quotes

// Validates a JSON object, and stores name and value of up to `limit` members in turn. Returns the
// number of members, or -1 - the offset of the error. NaN is null, as Python writes it.
int32_t cyc_json_members(const uint8_t *text, uint32_t length, cyc_cell *members, uint32_t limit);
bool cyc_json_is_value(const uint8_t *text, uint32_t length);

typedef struct {
  const uint8_t *name; // as the text has it
  uint32_t length;
  int32_t cell; // or -1 if it is not read
} cyc_json_key;

typedef struct {
  const cyc_json_key *keys;
  uint32_t key_count, width;
} cyc_json_table;

// Like cyc_csv_rows, for objects that have some of these keys in their order, and no escapes in
// their strings. The cell of an absent key is null, and points at its row.
uint32_t cyc_json_rows(const cyc_json_table *table, const uint8_t *text, uint32_t stop,
  cyc_row_place *next, uint32_t limit, cyc_cell *cells, cyc_row_place *places);

// Like cyc_csv_unescape, for a string that cyc_json_members accepted.
uint32_t cyc_json_unescape(cyc_cell cell, uint8_t *out);

// NON_ASCII, INVALID and COMBINING of any bytes. It reads nothing past them.
uint32_t cyc_cell_flags(const uint8_t *bytes, uint32_t length);

// mantissa / 10^scale.
typedef struct {
  int64_t mantissa;
  int32_t scale;
} cyc_decimal;

// Reads -123.45 with at most 18 significant digits. The scale is -1 for every other form.
static inline cyc_decimal cyc_cell_decimal(cyc_cell cell, uint8_t mark) {
  const cyc_decimal other = {0, -1};
  if (cell.length == 0 || cell.length > 40) return other;
  uint32_t sign = cell.bytes[0] == '-', point = 0;
  int64_t value = 0;
  for (uint32_t at = sign; at < cell.length; at++) {
    uint8_t digit = (uint8_t)(cell.bytes[at] - '0');
    if (digit <= 9 && value < 100000000000000000) value = value * 10 + digit;
    else if (cell.bytes[at] == mark && point == 0) point = at + 1;
    else return other;
  }
  if (cell.length == sign + (point != 0)) return other;
  return (cyc_decimal){sign ? -value : value, point == 0 ? 0 : (int32_t)(cell.length - point)};
}

// The point of 1.200 or the comma of 1,200, which may begin decimals or a group of thousands; or 0.
static inline uint8_t cyc_ambiguous_mark(cyc_cell cell) {
  const uint8_t *text = cell.bytes;
  const uint32_t mark = cell.length - 4;
  if (mark - 1 > 5 || (text[mark] | 2) != '.') return 0;
  // The typographic minus has three bytes.
  uint32_t start = text[0] == 0xE2 && text[1] == 0x88 ? 3 : text[0] == '-' || text[0] == '+';
  if (mark - start - 1 > 2 || text[start] == '0') return 0;
  for (uint32_t at = start; at < cell.length; at++) {
    if (at != mark && (uint8_t)(text[at] - '0') > 9) return 0;
  }
  return text[mark];
}

// The status of a date, which is 0 for text that is none.
static const uint8_t CYC_DATE_VALID = 1;
static const uint8_t CYC_DATE_TWO_WAYS = 2;   // 01/02/2024, read with the day first
static const uint8_t CYC_DATE_SHORT_YEAR = 3; // 01/02/24
static const uint8_t CYC_DATE_IMPOSSIBLE = 4; // 2024-02-30
static const uint8_t CYC_DATE_PREFIX = 5;     // a day, and then something that is no time

static const uint8_t CYC_DAY_FIRST = 1, CYC_MONTH_FIRST = 2;
static const uint8_t CYC_DATE_YEAR = 0, CYC_DATE_MONTH = 1, CYC_DATE_DAY = 2;
static const uint8_t CYC_DATE_MINUTE = 3, CYC_DATE_SECOND = 4;
// Z, +01, +0100 and +01:00.
static const uint8_t CYC_ZONE_Z = 1, CYC_ZONE_HOURS = 2, CYC_ZONE_COMPACT = 3, CYC_ZONE_COLON = 4;

// An instant, and how it was written.
typedef struct {
  int64_t seconds; // since 1970; a time without a zone is in UTC
  uint32_t nanoseconds;
  int16_t offset; // minutes east of UTC
  uint8_t precision, decimals, zone;
  bool has_t;
  uint8_t status;
  uint8_t order; // of day and month, if the text proves it
} cyc_date;

#define CYC_DATE_BYTES 40

// Reads a date in any common form. `order` decides where the text does not, and may be 0.
cyc_date cyc_date_parse(cyc_cell cell, uint8_t order);
// Reads a date by a format with conversions of strftime. A time may follow a format without one.
cyc_date cyc_date_match(cyc_cell cell, const char *format);
// Writes up to CYC_DATE_BYTES of ISO 8601. Returns the length, or 0 outside the years 0 to 9999.
uint32_t cyc_date_write(cyc_date date, uint8_t *out);

// Writes what stands between the quotes of a JSON string, in at most 6 bytes for each, and returns
// its end. A line feed is \n if `is_short`, and otherwise \u000a.
uint8_t *cyc_json_escape(uint8_t *out, const uint8_t *bytes, size_t length, bool is_short);

// A time zone. It caches its last lookup, so each thread opens its own.
typedef struct cyc_zone cyc_zone;

// Opens UTC, an offset such as +01:00 or -0530, or an IANA name in TZDIR or /usr/share/zoneinfo.
// Returns NULL if the zone is unknown or its file is corrupt.
cyc_zone *cyc_zone_open(const char *name);
void cyc_zone_close(cyc_zone *zone);
// Seconds east of UTC at an instant.
int32_t cyc_zone_offset(cyc_zone *zone, int64_t utc_seconds);
// The instant of a local time. In a gap or an overlap, the offset before the transition applies.
int64_t cyc_zone_instant(cyc_zone *zone, int64_t local_seconds);
