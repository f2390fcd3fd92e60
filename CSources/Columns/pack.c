// From columns to packed rows.
#include "packing.h"

INLINE bool needs_escapes(cyc_cell cell) {
  uint64_t found = 0;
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

INLINE uint8_t *put_value(uint8_t *out, const cyc_field *field, uint32_t row) {
  const cyc_column *column = &field->column;
  // Conditions, which the processor predicts better here than a jump table.
  if (LIKELY(field->packing == CYC_PACK_BYTES)) {
    cyc_cell cell = bytes_at(column, row);
    out = put_varint(out, 1 + 2 * (uint64_t)cell.length + (cell.flags != 0));
    return copy(out, cell.bytes, cell.length);
  }
  if (LIKELY(field->packing == CYC_PACK_EXACT)) return put_exact(out, exact_at(column, row));
  switch (field->packing) {
  case CYC_PACK_BYTES_KEY: return put_bytes_key(out, bytes_at(column, row));
  case CYC_PACK_FLOAT: return put_float(out, float_at(column, row));
  case CYC_PACK_FLOAT_KEY: return put_float_key(out, float_at(column, row));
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

static size_t bound(const cyc_field *field, const uint32_t *rows, uint32_t count) {
  size_t bytes = 0;
  switch (field->packing) {
  case CYC_PACK_BYTES:
  case CYC_PACK_BYTES_KEY:
    if (field->column.codes == NULL && count > 0) {
      bytes = (size_t)(field->column.offsets[rows[count - 1] + 1] - field->column.offsets[rows[0]]);
    } else {
      for (uint32_t i = 0; i < count; i++) bytes += bytes_at(&field->column, rows[i]).length;
    }
    return (field->packing == CYC_PACK_BYTES ? 1 : 2) * bytes + 5 * count;
  case CYC_PACK_NUMBER:
  case CYC_PACK_NUMBER_KEY:
    for (uint32_t i = 0; i < count; i++) bytes += text_bound(number_at(&field->column, rows[i]));
    return bytes;
  default: return 17 * count;
  }
}

packed cyc_pack(cyc_batch *batch, cyc_fields fields, const uint32_t *rows, uint32_t count) {
  const cyc_field *first = fields.all, *end = first + fields.count;
  size_t bytes = 0;
  for (const cyc_field *field = first; field < end; field++) bytes += bound(field, rows, count);
  uint32_t *offsets = cyc_batch_allocate(batch, (count + 1) * sizeof *offsets);
  uint8_t *start = cyc_batch_allocate(batch, bytes), *out = start;
  offsets[0] = 0;
  for (uint32_t i = 0; i < count; i++) {
    const uint32_t row = rows[i];
    for (const cyc_field *field = first; field < end; field++) out = put_field(out, field, row);
    offsets[i + 1] = (uint32_t)(out - start);
  }
  return (packed){start, offsets};
}

void cyc_emit_rows(cyc_batch *batch, cyc_fields key, cyc_fields value, cyc_pairs *pairs) {
  const uint32_t total = batch->selected_count;
  const packed keys = cyc_pack(batch, key, batch->selected, total);
  const packed values = cyc_pack(batch, value, batch->selected, total);
  for (uint32_t from = 0; from < total; from += CYC_SHUFFLE_BATCH) {
    const uint8_t *starts[CYC_SHUFFLE_BATCH];
    uint32_t key_lengths[CYC_SHUFFLE_BATCH], value_lengths[CYC_SHUFFLE_BATCH], count = 0;
    for (; count < CYC_SHUFFLE_BATCH && from + count < total; count++) {
      starts[count] = packed_at(keys, from + count).bytes;
      key_lengths[count] = packed_at(keys, from + count).length;
      value_lengths[count] = packed_at(values, from + count).length;
    }
    pairs->is_full |= 0 != cyc_shuffle_log_append(pairs->log, pairs->partitioner, starts,
      key_lengths, count, packed_at(values, from).bytes, value_lengths);
  }
}
