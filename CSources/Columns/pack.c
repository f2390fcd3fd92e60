// From columns to packed rows: one field of all rows at a time, with a cursor in each row.
#include "packing.h"

INLINE bool needs_escapes(cyc_cell cell) {
  uint64_t found = 0;
#pragma clang loop vectorize(disable) unroll(disable)
  for (uint32_t at = 0; at < cell.length; at += 8) {
    uint64_t word = load_word(cell.bytes + at), left = cell.length - at;
    found |= ((word - 3 * ONES) & ~word & 0x80 * ONES) << (left < 8 ? 64 - 8 * left : 0);
  }
  return found != 0;
}

INLINE uint8_t *put_bytes_key(uint8_t *out, cyc_cell cell) {
  if (LIKELY(!needs_escapes(cell))) {
    out = copy(out, cell.bytes, cell.length);
  } else {
    for (uint32_t at = 0; at < cell.length; at++) {
      if (cell.bytes[at] <= 2) *out++ = 2;
      *out++ = (uint8_t)(cell.bytes[at] <= 2 ? cell.bytes[at] + 3 : cell.bytes[at]);
    }
  }
  *out++ = cell.flags == 0;
  return out;
}

INLINE uint8_t *put_bytes(uint8_t *out, cyc_cell cell) {
  out = put_varint(out, 1 + 2 * (uint64_t)cell.length + (cell.flags != 0));
  return copy(out, cell.bytes, cell.length);
}

INLINE uint8_t *put_plain_key(uint8_t *out, cyc_cell cell) {
  out = copy(out, cell.bytes, cell.length);
  *out = 1;
  return out + 1;
}

INLINE uint8_t *put_value(uint8_t *out, const cyc_field *field, uint32_t row) {
  const cyc_column *column = &field->column;
  switch (field->packing) {
  case CYC_PACK_EXACT: return put_exact(out, exact_at(column, row));
  case CYC_PACK_BYTES: return put_bytes(out, bytes_at(column, row));
  case CYC_PACK_BYTES_KEY: return put_bytes_key(out, bytes_at(column, row));
  case CYC_PACK_FLOAT: return put_float(out, float_at(column, row));
  case CYC_PACK_FLOAT_KEY: return put_big_endian(out, float_key(float_at(column, row)), 8);
  case CYC_PACK_NUMBER: return put_number(out, number_at(column, row));
  case CYC_PACK_NUMBER_KEY: return cyc_put_number_key(out, number_at(column, row));
  default: *out = field->tag; return out + 1;
  }
}

INLINE uint8_t *put_field(uint8_t *out, const cyc_field *field, uint32_t row) {
  if (!LIKELY(cyc_is_valid(&field->column, row))) {
    memset(out, field->has_nulls_last || field->is_descending ? 0xFF : 0, 8);
    return out + (field->packing == CYC_PACK_FLOAT_KEY ? 8 : 1);
  }
  uint8_t *end = put_value(out, field, row);
  for (; field->is_descending && out < end; out += 8) {
    uint64_t inverted = ~load_word(out);
    memcpy(out, &inverted, 8);
  }
  return end;
}

#define PUT_EACH(expression) \
  for (uint32_t i = 0; i < count; i++) { \
    const uint32_t row = rows[i]; \
    uint8_t *out = cursors[i]; \
    cursors[i] = (expression); \
  }

// The usual columns get loops of their own, in which the compiler knows what the conditions say.
APART void put_column(
  const cyc_field *shared, const uint32_t *rows, uint32_t count, uint8_t **restrict cursors) {
  const cyc_field field = *shared;
  const cyc_column c = field.column;
  const bool is_usual = !c.validity && !c.literals && !field.is_descending;
  if (is_usual && field.packing == CYC_PACK_EXACT) {
    PUT_EACH(put_exact(out, exact_at(&c, row)))
  } else if (is_usual && field.packing == CYC_PACK_FLOAT) {
    PUT_EACH(put_float(out, float_at(&c, row)))
  } else if (is_usual && field.packing == CYC_PACK_BYTES) {
    PUT_EACH(put_bytes(out, bytes_at(&c, row)))
  } else if (is_usual && field.packing == CYC_PACK_BYTES_KEY) {
    // One look at all values is cheaper than one at each, unless few of them are packed.
    const uint32_t values = c.codes ? c.entries : rows[count - 1] + 1;
    if (values <= 4 * count && least_byte(c.values, (size_t)c.offsets[values]) > 2) {
      PUT_EACH(put_plain_key(out, bytes_at(&c, row)))
    } else {
      PUT_EACH(put_bytes_key(out, bytes_at(&c, row)))
    }
  } else if (field.packing == CYC_PACK_FLOAT_KEY && !c.validity) {
    const uint64_t flip = field.is_descending ? ~(uint64_t)0 : 0;
    PUT_EACH(put_big_endian(out, float_key(float_at(&c, row)) ^ flip, 8))
  } else {
    PUT_EACH(put_field(out, &field, row))
  }
}

// Adds what a field may take in each row to `bounds`, apart from a part that it returns.
static uint32_t add_bounds(
  const cyc_field *field, const uint32_t *rows, uint32_t count, uint32_t *restrict bounds) {
  const cyc_column c = field->column;
  const uint32_t escapes = field->packing == CYC_PACK_BYTES_KEY;
  switch (field->packing) {
  case CYC_PACK_BYTES:
  case CYC_PACK_BYTES_KEY:
    if (c.codes == NULL && rows[count - 1] == count - 1) {
      for (size_t i = 0; i < count; i++) {
        bounds[i] += (uint32_t)(c.offsets[i + 1] - c.offsets[i]) << escapes;
      }
    } else {
      for (uint32_t i = 0; i < count; i++) bounds[i] += bytes_at(&c, rows[i]).length << escapes;
    }
    return escapes ? 1 : 5;
  case CYC_PACK_NUMBER:
  case CYC_PACK_NUMBER_KEY:
    for (uint32_t i = 0; i < count; i++) {
      number n = number_at(&c, rows[i]);
      if (n.scale == BIG) bounds[i] += (uint32_t)text_bound(n);
    }
    return 24;
  case CYC_PACK_EXACT: return 17;
  default: return 9;
  }
}

packed cyc_pack(cyc_batch *batch, cyc_fields fields, const uint32_t *rows, uint32_t count) {
  if (count == 0) return (packed){0};
  uint32_t *lengths = memset(cyc_batch_allocate(batch, 4 * count), 0, 4 * count), common = 16;
  for (uint32_t f = 0; f < fields.count; f++) {
    common += add_bounds(&fields.all[f], rows, count, lengths);
  }
  size_t bytes = (size_t)common * count;
  for (uint32_t i = 0; i < count; i++) bytes += lengths[i];
  const uint8_t **starts = cyc_batch_allocate(batch, count * sizeof *starts);
  const uint8_t *next = cyc_batch_allocate(batch, bytes);
  for (uint32_t i = 0; i < count; next += common + lengths[i++]) starts[i] = next;
  uint8_t **cursors = cyc_batch_allocate(batch, count * sizeof *cursors);
  memcpy(cursors, starts, count * sizeof *cursors);
  for (uint32_t f = 0; f < fields.count; f++) put_column(&fields.all[f], rows, count, cursors);
  for (uint32_t i = 0; i < count; i++) lengths[i] = (uint32_t)(cursors[i] - starts[i]);
  return (packed){starts, lengths};
}

void cyc_emit_rows(cyc_batch *batch, cyc_fields key, cyc_fields value, cyc_pairs *pairs) {
  const uint32_t total = batch->selected_count;
  const packed keys = cyc_pack(batch, key, batch->selected, total);
  cyc_emit_packed(keys, cyc_pack(batch, value, batch->selected, total), total, pairs);
}

void cyc_emit_packed(packed keys, packed values, uint32_t total, cyc_pairs *pairs) {
  for (uint32_t i = 0; i < total; i += CYC_SHUFFLE_BATCH) {
    uint32_t count = total - i < CYC_SHUFFLE_BATCH ? total - i : CYC_SHUFFLE_BATCH;
    pairs->is_full |= 0 != cyc_shuffle_log_gather(pairs->log, pairs->partitioner, keys.starts + i,
      keys.lengths + i, count, values.starts + i, values.lengths + i);
  }
}
