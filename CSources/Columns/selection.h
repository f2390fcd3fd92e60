// Exact order statistics in bounded memory.
//
// A map task cuts the values of a group into chunks that do not overlap, and the shuffle sorts the
// chunks by their least values. What is below the next chunk's least value has its final rank, so
// the reducer counts and drops it. It holds about one chunk for each sorted run, and sorts nothing.
//
// A chunk is keys, each after its length as a varint.
#pragma once

#include "packing.h"

typedef struct {
  cyc_bytes keys;  // as in a chunk
  cyc_bytes items; // references to them, while they are ordered
  uint64_t passed; // the number of values that were dropped
  size_t kept;     // the bytes that remained then
  cyc_bytes found[2];
} selection;

void cyc_selection_free(selection *s);
// Emits `keys` as chunks, each under `key` and its least value.
void cyc_selection_emit(selection *s, cyc_bytes *key, cyc_pairs *pairs);
// Takes the next chunk, in the search for the values at `rank` and after it.
void cyc_selection_add(selection *s, uint64_t rank, cyc_shuffle_key least, cyc_shuffle_key chunk);
// Sets `found`, and gets ready for the next group.
void cyc_selection_finish(selection *s, uint64_t rank);
