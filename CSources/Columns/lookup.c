#include "lookup.h"

#define CODES_MAX (1 << 19)

bool cyc_lookup_open(lookup *l, uint32_t value_words) {
  l->table = cyc_shuffle_table_create(value_words, (size_t)4 << 30);
  return l->table != NULL;
}

void cyc_lookup_close(lookup *l) {
  cyc_shuffle_table_destroy(l->table);
  cyc_bytes_free(&l->by_code);
}

void cyc_lookup_reset(lookup *l) {
  cyc_shuffle_table_reset(l->table);
  l->by_code.length = l->rows = 0;
}

bool cyc_lookup_packed(lookup *l, packed keys, uint32_t total, uint64_t **entries) {
  for (uint32_t from = 0; from < total; from += CYC_SHUFFLE_BATCH) {
    const uint8_t *const *starts = keys.starts + from;
    const uint32_t *lengths = keys.lengths + from;
    const uint32_t count = total - from < CYC_SHUFFLE_BATCH ? total - from : CYC_SHUFFLE_BATCH;
    uint64_t fresh;
    if (l->absent != NULL) {
      cyc_shuffle_table_find(l->table, starts, lengths, count, entries + from, l->absent);
    } else if (cyc_shuffle_table_locate(l->table, starts, lengths, count, entries + from, &fresh)) {
      return false;
    }
  }
  return true;
}

// Appends a column's digit to each row's code. Returns false if a value is outside the range.
static bool add_codes(const cyc_column column, code_range range, const uint32_t *rows,
  uint32_t count, uint32_t *restrict codes) {
  const bool is_dense = column.validity == NULL && count > 0 && rows[count - 1] == count - 1;
  if (column.layout == CYC_BYTES) {
    if (column.dictionary != range.dictionary) return false;
    for (uint32_t i = 0; is_dense && i < count; i++) {
      codes[i] = codes[i] * range.size + (uint32_t)column.codes[i] + 1;
    }
    for (uint32_t i = 0; !is_dense && i < count; i++) {
      uint32_t code = cyc_is_valid(&column, rows[i]) ? (uint32_t)column.codes[rows[i]] + 1 : 0;
      codes[i] = codes[i] * range.size + code;
    }
    return true;
  }
  for (uint32_t i = 0; is_dense && i < count; i++) {
    unsigned_wide offset = (unsigned_wide)exact_at(&column, i) - (unsigned_wide)range.least;
    if (offset >= range.size - 1) return false;
    codes[i] = codes[i] * range.size + (uint32_t)offset + 1;
  }
  for (uint32_t i = 0; !is_dense && i < count; i++) {
    unsigned_wide offset = (unsigned_wide)exact_at(&column, rows[i]) - (unsigned_wide)range.least;
    bool is_valid = cyc_is_valid(&column, rows[i]);
    if (is_valid && offset >= range.size - 1) return false;
    codes[i] = codes[i] * range.size + (is_valid ? (uint32_t)offset + 1 : 0);
  }
  return true;
}

static bool make_codes(
  const lookup *l, cyc_fields key, const uint32_t *rows, uint32_t count, uint32_t *codes) {
  if (l->by_code.length == 0) return false;
  memset(codes, 0, count * sizeof *codes);
  for (uint32_t i = 0; i < key.count; i++) {
    if (!add_codes(key.all[i].column, l->ranges[i], rows, count, codes)) return false;
  }
  return true;
}

// A range for this batch, with a margin for the next. Its size is 0 if there is none.
static code_range range_of(const cyc_column *column, const uint32_t *rows, uint32_t count) {
  if (column->layout == CYC_BYTES) return (code_range){column->dictionary, 0, column->entries + 1};
  wide least = INT64_MAX, most = INT64_MIN;
  for (uint32_t i = 0; i < count; i++) {
    if (!cyc_is_valid(column, rows[i])) continue;
    wide value = exact_at(column, rows[i]);
    least = value < least ? value : least;
    most = value > most ? value : most;
    if (magnitude(value) > INT64_MAX / 2 || most - least > CODES_MAX) return (code_range){0};
  }
  if (most < least) return (code_range){.size = 1};
  uint32_t span = (uint32_t)(most - least), margin = span / 16 + 1;
  return (code_range){0, (int64_t)least - margin, span + 2 * margin + 2};
}

static bool choose_ranges(lookup *l, cyc_fields key, const uint32_t *rows, uint32_t count) {
  l->by_code.length = 0;
  uint64_t size = 1;
  for (uint32_t i = 0; i < key.count; i++) {
    l->ranges[i] = range_of(&key.all[i].column, rows, count);
    size *= l->ranges[i].size;
    // Clearing the array must cost less than the rows since the last time did.
    if (size == 0 || size > CODES_MAX || size > 8 * l->rows) return false;
  }
  memset(reserve(&l->by_code, size * sizeof(uint64_t *)), 0, size * sizeof(uint64_t *));
  l->by_code.length = size * sizeof(uint64_t *);
  l->rows = 0;
  return true;
}

static bool may_have_codes(cyc_fields key) {
  for (const cyc_field *field = key.all; field < key.all + key.count; field++) {
    if (field->packing != CYC_PACK_EXACT && field->column.codes == NULL) return false;
  }
  return key.count <= CODED_FIELDS;
}

uint64_t **cyc_lookup(
  lookup *l, cyc_batch *batch, cyc_fields key, const uint32_t *rows, uint32_t count) {
  uint64_t **entries = PER_ROW(batch, uint64_t *);
  uint32_t *codes = PER_ROW(batch, uint32_t);
  l->rows += count;
  bool has_codes = may_have_codes(key)
    && (make_codes(l, key, rows, count, codes)
      || (choose_ranges(l, key, rows, count) && make_codes(l, key, rows, count, codes)));
  if (!has_codes) {
    return cyc_lookup_packed(l, cyc_pack(batch, key, rows, count), count, entries) ? entries : NULL;
  }
  uint64_t **by_code = (uint64_t **)l->by_code.bytes;
  uint32_t *missed = PER_ROW(batch, uint32_t), misses = 0;
  for (uint32_t i = 0; i < count; i++) {
    entries[i] = by_code[codes[i]];
    if (!LIKELY(entries[i] != NULL)) missed[misses++] = i;
  }
  if (misses == 0) return entries;
  uint32_t *missed_rows = PER_ROW(batch, uint32_t);
  uint64_t **found = PER_ROW(batch, uint64_t *);
  for (uint32_t i = 0; i < misses; i++) missed_rows[i] = rows[missed[i]];
  const packed keys = cyc_pack(batch, key, missed_rows, misses);
  if (!cyc_lookup_packed(l, keys, misses, found)) return NULL;
  for (uint32_t i = 0; i < misses; i++) entries[missed[i]] = by_code[codes[missed[i]]] = found[i];
  return entries;
}
