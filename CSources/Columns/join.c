// The hash join of a map task. Its rows sort exactly where the reducer would have written them.
#include "lookup.h"

// A key with more matches is left to the reducer, because joining it here would multiply what is
// shuffled.
#define MATCHES_MAX 16
#define MATCH_BYTES_MAX 4096

typedef struct __attribute__((may_alias)) {
  uint32_t first, count; // in `rows`
  uint32_t bytes;
  bool is_announced; // by CYC_JOIN_MATCHED
} matches;

struct cyc_join {
  lookup keys;
  uint64_t absent[sizeof(matches) / 8];
  bool is_left;
  cyc_bytes records;
  cyc_bytes rows; // of cyc_shuffle_key, into `records`
  pair_queue queue;
};

static bool add_record(cyc_join *join, cyc_shuffle_record record) {
  const uint32_t length = record.key_length - 1;
  const uint8_t tag = record.key[length];
  uint64_t *entry;
  if (!cyc_lookup_packed(&join->keys, (packed){&record.key, &length}, 1, &entry)) return false;
  // A key that is only the canonical form of another has no rows, and its reducer warns.
  if (tag != CYC_JOIN_LEFT && tag != CYC_JOIN_RIGHT) return true;
  matches *found = (matches *)entry;
  cyc_shuffle_key row = {record.value, record.value_length};
  if (found->count++ == 0) found->first = (uint32_t)(join->rows.length / sizeof row);
  found->bytes += row.length;
  cyc_bytes_append(&join->rows, &row, sizeof row);
  return true;
}

cyc_join *cyc_join_create(const uint8_t *records, size_t length, bool is_left) {
  cyc_join *join = cyc_required(calloc(1, sizeof *join));
  join->is_left = is_left;
  cyc_bytes_append(&join->records, records, length);
  bool is_whole = cyc_lookup_open(&join->keys, sizeof(matches) / 8);
  cyc_shuffle_record record;
  for (size_t offset = 0; is_whole && offset < length;) {
    is_whole = cyc_shuffle_block_read(join->records.bytes, length, &offset, 0, &record, 1) == 1
      && record.key_length > 0 && add_record(join, record);
  }
  join->keys.absent = join->absent;
  if (is_whole) return join;
  cyc_join_destroy(join);
  return NULL;
}

void cyc_join_destroy(cyc_join *join) {
  cyc_lookup_close(&join->keys);
  cyc_bytes_free(&join->records);
  cyc_bytes_free(&join->rows);
  cyc_bytes_free(&join->queue.values);
  free(join);
}

// The tags go into the spare bytes after the key.
static void emit_matches(cyc_join *join, matches *found, cyc_shuffle_key key, cyc_shuffle_key row,
  uint32_t split, cyc_pairs *pairs) {
  uint8_t *const tag = (uint8_t *)key.bytes + key.length;
  if (join->is_left && !found->is_announced) {
    *tag = CYC_JOIN_MATCHED;
    emit(pairs, (cyc_shuffle_key){key.bytes, key.length + 1}, (cyc_shuffle_key){tag, 0});
    found->is_announced = true;
  }
  // With the split in the key, the boundary of a part can fall within a hot key.
  uint8_t *last = put_exact(tag + 1 + join->is_left, split);
  *tag = *last = CYC_JOIN_DONE;
  key.length = (uint32_t)(last + 1 - key.bytes);
  for (uint32_t i = 0; i < found->count; i++) {
    cyc_shuffle_key other = ((const cyc_shuffle_key *)join->rows.bytes)[found->first + i];
    cyc_shuffle_key left = join->is_left ? other : row, right = join->is_left ? row : other;
    // Each left row comes with all its right rows, so its number is in the key too.
    if (join->is_left && i > 0) flush_queue(&join->queue, pairs);
    if (join->is_left) tag[1] = (uint8_t)i;
    uint8_t *out = reserve(&join->queue.values, left.length + right.length);
    out = copy(copy(out, left.bytes, left.length), right.bytes, right.length);
    enqueue(&join->queue, key, out, pairs);
  }
}

uint32_t cyc_join_probe(cyc_join *join, cyc_batch *batch, cyc_fields key, cyc_fields value,
  uint32_t split, bool keeps_unmatched, cyc_pairs *pairs) {
  const uint32_t total = batch->selected_count;
  uint64_t **entries = cyc_lookup(&join->keys, batch, key, batch->selected, total);
  uint32_t *rows = PER_ROW(batch, uint32_t), count = 0, others = 0;
  for (uint32_t i = 0; i < total; i++) {
    const matches *found = (matches *)entries[i];
    if (found->count > 0 && found->count <= MATCHES_MAX && found->bytes <= MATCH_BYTES_MAX) {
      entries[count] = entries[i];
      rows[count++] = batch->selected[i];
    } else if (keeps_unmatched || entries[i] != join->absent) {
      batch->selected[others++] = batch->selected[i];
    }
  }
  batch->selected_count = others;
  const packed keys = cyc_pack(batch, key, rows, count);
  const packed values = cyc_pack(batch, value, rows, count);
  for (uint32_t i = 0; i < count; i++) {
    emit_matches(
      join, (matches *)entries[i], packed_at(keys, i), packed_at(values, i), split, pairs);
  }
  flush_queue(&join->queue, pairs);
  return total - count - others;
}
