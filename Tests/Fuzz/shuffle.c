// Feeds arbitrary bytes to what reads bytes of others: fields, CSV, words, frames, blocks, merges.
//
// The first byte chooses; the rest is copied to memory of exactly its size, so that a read behind
// it is found, but for the 16 bytes that keys and blocks are promised. What the scanners return is
// compared with loops that look at one byte at a time.
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "CCycladesRows.h"
#include "CCycladesShuffle.h"

static void fields(const uint8_t *text, uint32_t length) {
  cyc_text_span spans[64 + CYC_ROWS_SLACK / 2];
  uint32_t count = cyc_csv_fields(text, length, ',', 0, &spans[0].start, 64), start = 0;
  for (uint32_t i = 0; i < count; i++) {
    assert(spans[i].start == start && spans[i].start + spans[i].length <= length);
    uint32_t end = start + spans[i].length;
    if (i + 1 < count) assert(text[end] == ',' && memchr(text + start, ',', end - start) == NULL);
    else assert(end == length);
    start = end + 1;
  }
  count = cyc_csv_fields(text, length, ',', '"', &spans[0].start, 64);
  assert(count >= 1 && count <= 64);
  for (uint32_t i = 0; i < count; i++) {
    assert(spans[i].start + (uint64_t)(spans[i].length & ~CYC_FIELD_DOUBLED) <= length);
  }
}

static size_t record_end(const uint8_t *text, size_t length) {
  int quoted = 0, begins = 1; // a field begins here
  for (size_t i = 0; i < length; i++) {
    if (quoted) {
      if (text[i] != '"') continue;
      if (i + 1 < length && text[i + 1] == '"') i++;
      else quoted = 0;
    } else {
      if (text[i] == '\n') return i + 1;
      quoted = begins && text[i] == '"';
      begins = text[i] == ',';
    }
  }
  return 0;
}

static void records(const uint8_t *text, size_t length) {
  for (size_t at = 0, next; at < length; at += next) {
    cyc_row row = cyc_csv_record(text + at, (uint32_t)(length - at), ',');
    next = row.is_terminated ? row.next : 0;
    assert(next == record_end(text + at, length - at));
    if (next == 0) break;
  }
}

static void words(const uint8_t *text, uint32_t length) {
  cyc_text_span fast[128], slow[128];
  uint32_t a = 0, b = 0;
  for (;;) {
    uint32_t count = cyc_text_words(text, length, &a, fast, 128);
    for (uint32_t i = 0; i < count; i++) {
      uint32_t one = cyc_text_words_reference(text, length, &b, slow, 1);
      assert(one == 1 && slow[0].start == fast[i].start && slow[0].length == fast[i].length);
    }
    if (count == 0) break;
  }
  assert(cyc_text_words_reference(text, length, &b, slow, 1) == 0);
}

static void merge(const uint8_t *bytes, size_t length, uint32_t value_bytes) {
  size_t half = length / 2, fed[2] = {0, 0};
  cyc_shuffle_merge *merge = cyc_shuffle_merge_create(2, value_bytes);
  assert(merge != NULL);
  cyc_shuffle_record records[7];
  for (;;) {
    int64_t hungry;
    while ((hungry = cyc_shuffle_merge_hungry(merge)) >= 0) {
      const uint8_t *piece = hungry == 0 ? bytes : bytes + half;
      size_t size = fed[hungry]++ > 0 ? 0 : hungry == 0 ? half : length - half;
      if (cyc_shuffle_merge_feed(merge, piece, size) != 0) goto done;
    }
    int taken = cyc_shuffle_merge_take(merge, records, 7);
    if (taken < 0 || (taken == 0 && cyc_shuffle_merge_hungry(merge) < 0)) break;
    for (int i = 0; i < taken; i++) {
      const uint8_t *end = records[i].value + records[i].value_length;
      assert(records[i].key >= bytes && end <= bytes + length);
    }
  }
done:
  cyc_shuffle_merge_destroy(merge);
}

// Rows tile the text, cells lie inside their row, and no cell grows when it is unescaped.
static void rows(const uint8_t *data, uint32_t length, uint8_t choice) {
  uint8_t *text = calloc(length + CYC_ROWS_SLACK, 1), *out = malloc(length + 1);
  assert(text != NULL && out != NULL);
  memcpy(text, data, length);
  cyc_csv_dialect dialect = {(uint8_t)", \t\n"[choice & 3], choice & 4, choice & 8, choice & 16};
  uint32_t ends[4 + CYC_ROWS_SLACK];
  cyc_cell cells[8];
  for (uint32_t at = 0; at < length;) {
    cyc_row row = cyc_csv_row(text + at, length - at, dialect, ends, 4);
    assert(row.next > 0 && row.end <= row.next && row.next <= length - at);
    for (uint32_t field = 0; field < row.fields && field < 4; field++) {
      cyc_csv_cells(text + at, ends, dialect, &field, 1, cells);
      assert(cells->bytes >= text + at && cells->bytes + cells->length <= text + at + row.end);
      assert(cyc_csv_unescape(*cells, dialect, out) <= cells->length);
      assert(cyc_cell_decimal(*cells, '.').scale < 40);
    }
    at += row.next;
  }
  uint8_t written[CYC_DATE_BYTES];
  cyc_date date = cyc_date_parse((cyc_cell){data, length, 0}, choice % 3);
  cyc_cell again = {written, date.status == CYC_DATE_VALID ? cyc_date_write(date, written) : 0, 0};
  assert(again.length == 0 || cyc_date_parse(again, 0).seconds == date.seconds);
  int32_t count = cyc_json_members(text, length, cells, 4);
  for (int32_t i = 0; i < 2 * count && i < 8; i++) {
    if (!(cells[i].flags & CYC_CELL_ESCAPED)) continue;
    assert(cyc_json_unescape(cells[i], out) < cells[i].length);
  }
  free(text);
  free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  if (size == 0 || size > 1 << 16) return 0;
  size_t length = size - 1;
  rows(data + 1, (uint32_t)length, data[0]);
  int padded = data[0] % 6 >= 4;
  uint8_t *bytes = malloc(length + (padded ? CYC_SHUFFLE_SLACK : 0) + 1);
  assert(bytes != NULL);
  uint8_t *copy = bytes + (padded ? 0 : 1); // ends where the memory ends
  memcpy(copy, data + 1, length);
  cyc_shuffle_header header;
  switch (data[0] % 6) {
    case 0: fields(copy, (uint32_t)length); break;
    case 1: records(copy, length); break;
    case 2: words(copy, (uint32_t)length); break;
    case 3: (void)cyc_shuffle_frame_open(copy, length, &header); break;
    case 4: merge(copy, length, 0); break;
    default: merge(copy, length, 8); break;
  }
  free(bytes);
  return 0;
}
