#pragma once

// One write of the log: its records, and a parity that restores any damaged run of up to 4 KiB.
//
//   |prefix|frame|prefix|frame|...|END|  zeros  |  parity  |
//    64 B   as it travelled        64 B            n sectors
//   |<-------- length, N sectors of 512 B ----->|  n = min(N, 8)
//
// Number the sectors of a write and of its parity 0 ... N + n - 1, and put sector i into column i
// mod n. The parity makes the XOR of every column zero. Any n adjacent sectors are in n different
// columns, so a damaged run of up to n sectors, wherever it begins, can be restored from the rest
// of each column. A write of up to 4 KiB is simply stored twice.
//
// Disks write and lose physical sectors of 4 KiB, called blocks here. The writer therefore pads
// start and length to whole blocks, which makes n = 8 and gives the parity a block of its own. The
// reader accepts any multiple of 512, because release 0.1.0 wrote those.
//
// The position of a damaged run is unknown. The non-zero columns give the error pattern; repair
// tries each possible position in or around the first record that fails its checksum, until the
// checksums of all records match. That search is quadratic, so the prefix of a large entry carries
// a locator, which identifies a damaged block in linear time.
//
// Invariants:
//  - Writes are numbered without a gap, and write g + 1 starts only after write g is durable.
//  - A write starts at a multiple of 4 KiB, a record at a multiple of 8: a block that holds
//    acknowledged bytes is never written again, except to repair that very block.
//  - So a write was acknowledged only if all of its sectors were on the disk, and one that lacks
//    more than the parity gives back, with no later write behind it, was either never acknowledged
//    or has lost more than one run since.

#include <stddef.h>
#include <stdint.h>

#include "cyc_log_record.h"

enum {
  CYC_LOG_PARITY_SECTORS_MAX = 8,
  CYC_LOG_BLOCK_SIZE = 4096,
  CYC_LOG_LOCATOR_THRESHOLD = 1 << 20, // larger frames have a locator
};

enum cyc_log_state {
  CYC_LOG_DAMAGED = -1,       // more is wrong than the parity gives back
  CYC_LOG_WHOLE = 0,
  CYC_LOG_PARITY_DAMAGED = 1, // the records are whole, the parity is not
  CYC_LOG_RECORDS_DAMAGED = 2 // repaired by cyc_log_repair
};

/// The location of a write, which its prefixes are checked against.
typedef struct cyc_log_place {
  uint64_t log;
  uint64_t cluster;
  uint32_t segment;
  uint32_t start;
} cyc_log_place;

/// The size of the parity that follows a write of `length` bytes, a multiple of 512.
size_t cyc_log_parity_size(size_t length);

/// Adds `count` bytes at `position` of a write of `length` bytes to its parity, zeros at first.
void cyc_log_parity_add(
  void *parity, size_t length, size_t position, const void *bytes, size_t count);

/// The locator of `count` bytes at `position` of a write: the sum of the bytes, each weighted by
/// the number of its block, counted from 1.
uint64_t cyc_log_locator(const void *bytes, size_t count, size_t position);

/// The length of the write at the start of `count` bytes, as any intact prefix in it tells, or 0.
/// Reads no further than the first record of a write of another place.
size_t cyc_log_length(const void *bytes, size_t count, const cyc_log_place *place);

/// Checks a write of `length` bytes and the parity that follows it; both must be readable.
int cyc_log_check(const void *bytes, size_t length, const cyc_log_place *place);

/// As cyc_log_check, and mends in memory what is damaged. CYC_LOG_DAMAGED leaves the bytes as they
/// were. Damage within one block of an entry with a locator is found in linear time. Any other
/// search is quadratic in the size of the damaged record, and is not tried beyond 5 MiB.
int cyc_log_repair(void *bytes, size_t length, const cyc_log_place *place);

/// The offset of the first intact prefix at or after `from`, at a multiple of 8; `count` if there
/// is none. `place->start` is the offset of `bytes` in the segment.
size_t cyc_log_find(
  const void *bytes, size_t count, size_t from, const cyc_log_place *place, cyc_log_prefix *found);
