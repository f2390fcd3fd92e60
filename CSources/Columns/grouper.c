#include "lookup.h"

struct cyc_grouper {
  lookup groups; // an entry is its number plus one
  uint32_t count;
};

cyc_grouper *cyc_grouper_create(void) {
  cyc_grouper *g = cyc_required(calloc(1, sizeof *g));
  if (cyc_lookup_open(&g->groups, 1)) return g;
  free(g);
  return NULL;
}

void cyc_grouper_destroy(cyc_grouper *g) {
  cyc_lookup_close(&g->groups);
  free(g);
}

void cyc_grouper_reset(cyc_grouper *g) {
  cyc_lookup_reset(&g->groups);
  g->count = 0;
}

size_t cyc_grouper_bytes(const cyc_grouper *g) { return cyc_shuffle_table_bytes(g->groups.table); }

const uint32_t *cyc_grouper_assign(cyc_grouper *g, cyc_batch *batch, cyc_fields key) {
  const uint32_t count = batch->selected_count;
  uint64_t **entries = cyc_lookup(&g->groups, batch, key, batch->selected, count);
  if (entries == NULL) return NULL;
  uint32_t *numbers = PER_ROW(batch, uint32_t);
  for (uint32_t i = 0; i < count; i++) {
    if (!LIKELY(*entries[i] != 0)) *entries[i] = ++g->count;
    numbers[i] = (uint32_t)*entries[i] - 1;
  }
  return numbers;
}
