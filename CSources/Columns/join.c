// The hash join of a map task. Its rows sort exactly where the reducer would have written them.
//
// Only keys with one row in the small table are joined here, because more would multiply what is
// shuffled. That row is not shuffled either: the reducer has the table, and reads it in key order.
#include "lookup.h"

typedef struct __attribute__((may_alias)) {
  uint32_t offset;   // of the record of the last row
  uint8_t count;     // of rows, up to 2
  bool is_announced; // by CYC_JOIN_MATCHED
} matches;

struct cyc_join {
  lookup keys;
  uint64_t absent[sizeof(matches) / 8];
  bool is_left;
};

// Adds a batch of records from `*offset` on.
static bool add_records(cyc_join *join, cyc_bytes records, size_t *offset) {
  const uint8_t *keys[CYC_SHUFFLE_BATCH];
  uint32_t lengths[CYC_SHUFFLE_BATCH], offsets[CYC_SHUFFLE_BATCH], count = 0;
  for (cyc_shuffle_record record; count < CYC_SHUFFLE_BATCH && *offset < records.length; count++) {
    offsets[count] = (uint32_t)*offset;
    int read = cyc_shuffle_block_read(records.bytes, records.length, offset, 0, &record, 1);
    if (read != 1 || record.key_length == 0) return false;
    keys[count] = record.key;
    lengths[count] = record.key_length - 1;
  }
  uint64_t *entries[CYC_SHUFFLE_BATCH];
  if (!cyc_lookup_packed(&join->keys, (packed){keys, lengths}, count, entries)) return false;
  for (uint32_t i = 0; i < count; i++) {
    // A key that is only the canonical form of another has no rows, and its reducer warns.
    const uint8_t tag = keys[i][lengths[i]];
    if (tag != CYC_JOIN_LEFT && tag != CYC_JOIN_RIGHT) continue;
    matches *found = (matches *)entries[i];
    found->offset = offsets[i];
    found->count += found->count < 2;
  }
  return true;
}

cyc_join *cyc_join_create(const uint8_t *records, size_t length, bool is_left) {
  cyc_join *join = cyc_required(calloc(1, sizeof *join));
  join->is_left = is_left;
  cyc_bytes with_slack = {0};
  cyc_bytes_append(&with_slack, records, length);
  bool is_whole = cyc_lookup_open(&join->keys, sizeof(matches) / 8);
  for (size_t at = 0; is_whole && at < length;) is_whole = add_records(join, with_slack, &at);
  cyc_bytes_free(&with_slack);
  join->keys.absent = join->absent;
  if (is_whole) return join;
  cyc_join_destroy(join);
  return NULL;
}

void cyc_join_destroy(cyc_join *join) {
  cyc_lookup_close(&join->keys);
  free(join);
}

// Appends to a packed row, in its spare bytes.
INLINE void extend(packed all, uint32_t i, uint64_t word, uint32_t length) {
  memcpy((uint8_t *)all.starts[i] + all.lengths[i], &word, 8);
  ((uint32_t *)all.lengths)[i] += length;
}

static void announce(matches *found, cyc_shuffle_key key, cyc_pairs *pairs) {
  ((uint8_t *)key.bytes)[key.length++] = CYC_JOIN_MATCHED;
  emit(pairs, key, (cyc_shuffle_key){key.bytes, 0});
  found->is_announced = true;
}

uint32_t cyc_join_probe(cyc_join *join, cyc_batch *batch, cyc_fields key, cyc_fields value,
  uint32_t split, bool keeps_unmatched, cyc_pairs *pairs) {
  const uint32_t total = batch->selected_count;
  uint64_t **entries = cyc_lookup(&join->keys, batch, key, batch->selected, total);
  for (uint32_t i = 0; i < total; i++) __builtin_prefetch(entries[i]);
  uint32_t *rows = PER_ROW(batch, uint32_t), count = 0, others = 0;
  for (uint32_t i = 0; i < total; i++) {
    uint64_t *entry = entries[count] = entries[i];
    rows[count] = batch->selected[others] = batch->selected[i];
    const bool is_joined = ((matches *)entry)->count == 1;
    count += is_joined;
    others += !is_joined & (keeps_unmatched | (entry != join->absent));
  }
  batch->selected_count = others;
  const packed keys = cyc_pack(batch, key, rows, count);
  const packed values = cyc_pack(batch, value, rows, count);
  // With the split in the key, the boundary of a part can fall within a hot key.
  uint8_t suffix[24] = {CYC_JOIN_DONE}, *end = put_exact(suffix + 1, split);
  *end++ = CYC_JOIN_DONE;
  for (uint32_t i = 0; i < count; i++) {
    matches *found = (matches *)entries[i];
    if (join->is_left && !found->is_announced) announce(found, packed_at(keys, i), pairs);
    extend(keys, i, load_word(suffix), (uint32_t)(end - suffix));
    extend(values, i, found->offset, CYC_JOIN_OFFSET_BYTES);
  }
  cyc_emit_packed(keys, values, count, pairs);
  return total - count - others;
}
