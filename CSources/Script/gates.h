// The script runtime's version gates: the cluster version from which each behaviour holds. All
// came with 0.2.0, and are needed only to replay old logs; see `VersionGate`.
#pragma once

enum {
  // Errors that are Cyclades' own have new wording.
  GATE_REWORDED_ERRORS = 2,
  // `math` and `^` are correctly rounded on every processor.
  GATE_EXACT_MATH = 2,
  // Where they must round alike, 80-bit functions replace those in binary128.
  GATE_FAST_MATH = 3,
  // The libraries of Redis 7.4, `loadstring`, and `server` as a name for `redis`.
  GATE_REDIS74_LIBRARIES = 3,
  // Higher limits on steps and memory, with new prices.
  GATE_HIGHER_LIMITS = 3,
};
