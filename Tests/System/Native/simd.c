// Prints a digest of each SIMD path's results on seeded input. simd.sh compares them across builds.
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#include "CCycladesRing.h"
#include "CCycladesRows.h"
#include "CCycladesShuffle.h"

#define ROUNDS 20000
#define LONGEST 400
#define PAGE 65536

static uint64_t seed, digest;
static uint8_t *page; // between two unreadable ones

static uint64_t next_random(void) {
  seed ^= seed << 13;
  seed ^= seed >> 7;
  return seed ^= seed << 17;
}

static uint32_t below(uint32_t bound) { return (uint32_t)(next_random() >> 32) % bound; }

static void note(uint64_t value) { digest = (digest ^ digest >> 29 ^ value) * 0x9E3779B97F4A7C15; }

// Text with syntax of varying density, at either edge of the page so that stray reads crash.
static const uint8_t *random_text(uint32_t length, uint32_t slack) {
  static const char syntax[] = ",,,,,;  \t\"\"\\\r\n\v\f\x08\x0e\x7f\x80";
  uint8_t *text = below(2) ? page : page + PAGE - length - slack;
  uint32_t rarity = 1u << below(7);
  for (uint32_t at = 0; at < length + slack; at++) {
    text[at] = below(rarity) ? 'a' + below(2)
      : below(8) ? (uint8_t)syntax[below(sizeof syntax)] : below(256);
  }
  return text;
}

static void note_row(cyc_row row) {
  const uint32_t parts[8] = {row.end, row.next, row.fields, row.lines,
    row.is_terminated, row.is_open, row.is_malformed, row.has_stray_quote};
  for (int i = 0; i < 8; i++) note(parts[i]);
}

static void csv_rows(void) {
  uint32_t length = below(LONGEST), ends[LONGEST + CYC_ROWS_SLACK];
  const uint8_t *text = random_text(length, CYC_ROWS_SLACK);
  uint32_t options = below(8);
  cyc_csv_dialect dialect = {",;\t "[below(4)], options & 1, options & 2, options & 4};
  cyc_row row = cyc_csv_row(text, length, dialect, ends, LONGEST);
  note_row(row);
  for (uint32_t field = 0; field < row.fields; field++) {
    cyc_cell cell;
    note(cyc_csv_cells(text, ends, dialect, &field, 1, &cell));
    note((uint64_t)(cell.bytes - text) << 32 | cell.length);
  }
}

static void csv_batches(void) {
  static const uint64_t no_labels[64];
  uint32_t length = below(LONGEST), ends[LONGEST + CYC_ROWS_SLACK];
  const uint8_t *text = random_text(length, CYC_ROWS_SLACK);
  cyc_csv_dialect dialect = {",;\t"[below(3)], .quotes = true, .trims = true};
  uint32_t count = cyc_csv_row(text, length, dialect, ends, LONGEST).fields, field = below(count);
  cyc_csv_table shape = {dialect, count, &field, 1, ends, no_labels, NULL, 0};
  cyc_row_place next = {0}, places[4];
  cyc_cell cells[4];
  for (uint32_t i = cyc_csv_rows(&shape, text, length, &next, 4, cells, places); i-- > 0;) {
    note((uint64_t)(cells[i].bytes - text) << 32 | cells[i].length << 8 | cells[i].flags);
  }
  note(next.start);
}

static void csv_records(void) {
  uint32_t length = below(LONGEST), spans[2 * LONGEST + CYC_ROWS_SLACK];
  const uint8_t *text = random_text(length, 0);
  note_row(cyc_csv_record(text, length, ','));
  uint32_t count = cyc_csv_fields(text, length, ',', below(2) ? '"' : 0, spans, LONGEST);
  for (uint32_t i = 0; i < 2 * count; i++) note(spans[i]);
}

static void split(typeof(cyc_text_words) *next) {
  uint32_t length = below(LONGEST), cursor = 0, count;
  const uint8_t *text = random_text(length, 0);
  cyc_text_span spans[128];
  while ((count = next(text, length, &cursor, spans, 128)) > 0) {
    for (uint32_t i = 0; i < count; i++) note((uint64_t)spans[i].start << 32 | spans[i].length);
  }
}

static void words(void) { split(cyc_text_words); }
static void lines(void) { split(cyc_text_lines); }

static void find(void) {
  uint32_t size = 1 + below(20), length = size + below(LONGEST);
  const uint8_t *text = random_text(length, 0), *needle = text + below(length - size + 1);
  note(cyc_text_find(text, length, below(length), needle, size));
}

static void table(void) {
  static cyc_shuffle_table *counts;
  if (counts == NULL) counts = cyc_shuffle_table_create(1, 1 << 24);
  const uint8_t *text = random_text(8, 32), *keys[8];
  uint32_t lengths[8];
  for (int i = 0; i < 8; i++) {
    keys[i] = text + i;
    lengths[i] = below(20);
  }
  uint64_t *values[8], fresh;
  note((uint64_t)cyc_shuffle_table_locate(counts, keys, lengths, 8, values, &fresh));
  for (int i = 0; i < 8; i++) note(++*values[i]);
}

static void ring(void) {
  static const cyc_ring_source members[] = {{0, 1, 900, 0, 0}, {1, 1, 700, 0, 0}};
  static cyc_ring *built;
  if (built == NULL) built = cyc_ring_build(members, 2, (const uint8_t *)"ab");
  note(cyc_ring_owner(built, next_random()));
  uint64_t end = cyc_ring_ends(built)[below(built->points)];
  for (int step = -1; step <= 1; step++) note(cyc_ring_owner(built, end + step * 65536));
}

static void run(const char *name, void (*round)(void)) {
  seed = digest = 0x2545F4914F6CDD1D;
  for (int i = 0; i < ROUNDS; i++) round();
  printf("%s %016" PRIx64 "\n", name, digest);
}

int main(void) {
  uint8_t *pages = mmap(NULL, 3 * PAGE, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  assert(pages != MAP_FAILED);
  page = pages + PAGE;
  if (mprotect(page, PAGE, PROT_READ | PROT_WRITE) != 0) return 1;
  run("csv_rows", csv_rows);
  run("csv_batches", csv_batches);
  run("csv_records", csv_records);
  run("words", words);
  run("lines", lines);
  run("find", find);
  run("table", table);
  run("ring", ring);
}
