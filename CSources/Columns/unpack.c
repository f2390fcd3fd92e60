// From packed rows to columns: one field of all rows at a time, with a cursor in each row.
#include "packing.h"

// The number of bytes before the first that is below `limit`.
INLINE size_t span_from(const uint8_t *at, uint64_t limit) {
  for (size_t length = 0;; length += 8) {
    uint64_t word = load_word(at + length), found = (word - limit * ONES) & ~word & 0x80 * ONES;
    if (found != 0) return length + (size_t)__builtin_ctzll(found) / 8;
  }
}

APART const uint8_t *skip_number_key(const uint8_t *at) {
  char room[CYC_NUMBER_BYTES];
  cyc_get_number_key(&at, room);
  return at;
}

uint32_t cyc_packed_length(cyc_fields fields, const uint8_t *row) {
  const uint8_t *at = row;
  for (uint32_t i = 0; i < fields.count; i++) {
    cyc_packing packing = fields.all[i].packing;
    if (packing == CYC_PACK_BYTES_KEY) at += span_from(at, 2) + 1;
    else if (packing == CYC_PACK_FLOAT_KEY) at += 8;
    else if (*at == 0) at++;
    else if (packing == CYC_PACK_EXACT) get_exact(&at);
    else at = skip_number_key(at);
  }
  return (uint32_t)(at - row);
}

uint32_t cyc_rows_add(cyc_rows *rows, const cyc_shuffle_record *records, uint32_t count) {
  uint32_t taken = 0;
  for (; taken < count && !cyc_rows_are_full(rows); taken++) {
    append(&rows->packed, (cyc_shuffle_key){records[taken].value, records[taken].value_length});
    cyc_rows_end(rows);
  }
  return taken;
}

// Passes over a null of one byte.
INLINE bool take_null(cyc_batch *batch, cyc_column *column, uint32_t row, const uint8_t **at) {
  if (LIKELY(**at != 0)) return false;
  ++*at;
  clear_valid(batch, column, row);
  return true;
}

static cyc_column exact_column(cyc_batch *batch, const uint8_t **cursors, int scale) {
  cyc_column column = new_exact(batch, NULL, scale);
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    const uint8_t **at = &cursors[row];
    set_exact(&column, row, take_null(batch, &column, row, at) ? 0 : get_exact(at));
  }
  return column;
}

static cyc_column number_column(cyc_batch *batch, const uint8_t **cursors, bool is_key) {
  cyc_column column = new_numbers(batch);
  char room[CYC_NUMBER_BYTES];
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    const uint8_t **at = &cursors[row];
    number n = {0, 0};
    if (!take_null(batch, &column, row, at)) {
      n = is_key ? cyc_get_number_key(at, room) : get_number(at);
    }
    store_number(batch, &column, row, n);
  }
  return column;
}

static cyc_column float_column(cyc_batch *batch, const uint8_t **cursors, const cyc_field *field) {
  double *values = PER_ROW(batch, double);
  cyc_column column = {CYC_FLOAT, NULL, values, .is_single = field->column.is_single};
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    values[row] = 0;
    if (field->packing == CYC_PACK_FLOAT_KEY) {
      if (load_word(cursors[row]) == 0) clear_valid(batch, &column, row);
      else values[row] = get_float_key(cursors[row]);
      cursors[row] += 8;
    } else if (!take_null(batch, &column, row, &cursors[row])) {
      memcpy(&values[row], cursors[row] + 1, 8);
      cursors[row] += 9;
    }
  }
  return column;
}

// The values go to `*room`, which moves past them.
INLINE cyc_column bytes_column(
  cyc_batch *batch, const uint8_t **cursors, uint8_t **room, bool is_key) {
  uint8_t *const start = *room, *const literals = PER_ROW(batch, uint8_t), *out = start;
  int32_t *const offsets = PER_ROW(batch, int32_t);
  cyc_column column = {
    CYC_BYTES, NULL, start, .offsets = offsets, .literals = literals, .has_invalid = true};
  offsets[0] = 0;
  for (uint32_t row = 0, count = batch->count; row < count; row++) {
    const uint8_t *at = cursors[row];
    if (take_null(batch, &column, row, &at)) {
      literals[row] = 0;
    } else if (is_key) {
      for (;; at += 2) {
        size_t length = span_from(at, 3);
        out = copy(out, at, length);
        at += length;
        if (LIKELY(*at != 2)) break;
        *out++ = (uint8_t)(at[1] - 3);
      }
      literals[row] = *at++ == 0;
    } else {
      uint64_t head = get_varint(&at) - 1;
      out = copy(out, at, head / 2);
      at += head / 2;
      literals[row] = head & 1;
    }
    cursors[row] = at;
    offsets[row + 1] = (int32_t)(out - start);
  }
  *room = out;
  return column;
}

void cyc_unpack(cyc_batch *batch, const cyc_rows *rows, cyc_fields fields) {
  cyc_batch_reset(batch);
  batch->count = rows->count;
  const uint8_t **cursors = PER_ROW(batch, const uint8_t *);
  for (uint32_t row = 0; row < rows->count; row++) {
    cursors[row] = rows->packed.bytes + (row > 0 ? rows->ends[row - 1] : 0);
  }
  uint8_t *room = cyc_batch_allocate(batch, rows->packed.length);
  for (cyc_field *field = fields.all; field < fields.all + fields.count; field++) {
    switch (field->packing) {
    case CYC_PACK_EXACT: field->column = exact_column(batch, cursors, field->column.scale); break;
    case CYC_PACK_NUMBER: field->column = number_column(batch, cursors, false); break;
    case CYC_PACK_NUMBER_KEY: field->column = number_column(batch, cursors, true); break;
    case CYC_PACK_FLOAT:
    case CYC_PACK_FLOAT_KEY: field->column = float_column(batch, cursors, field); break;
    case CYC_PACK_BYTES: field->column = bytes_column(batch, cursors, &room, false); break;
    case CYC_PACK_BYTES_KEY: field->column = bytes_column(batch, cursors, &room, true); break;
    case CYC_PACK_TAG:
      for (uint32_t row = 0; row < rows->count; row++) cursors[row]++;
    }
  }
}
