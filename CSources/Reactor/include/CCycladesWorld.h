#pragma once

// A simulated environment for reactors: a virtual clock, a network, and disks that can fail.
//
// It is the reactor's third backend, beside io_uring and epoll. Many whole nodes run in it
// unchanged, on one thread and at full speed. One seed determines all random choices, so a run
// repeats to the byte; `cyc_world_digest` verifies that.
//
//   advance ----> the next event of the world is due: bytes arrive, a disk is done, ...
//   turn(s) ----> the reactors that this concerns, and those whose timers are due, take turns
//                 until nobody has anything to do at this instant
//
// A host has one reactor at a time, and the address 10.0.(host / 256).(host % 256). Streams between
// hosts are as TCP's: in order and whole, or reset. Files are real ones; what was written to them
// and not synced, or was on its way, may be lost in a crash, in sectors of 4 KiB.
//
// Not modelled: names of files (they are durable at once) and Unix sockets.

#include <stdbool.h>
#include <stdint.h>

typedef struct cyc_world cyc_world;

typedef struct cyc_world_options {
  uint64_t seed;
  uint32_t hosts;             ///< hosts are numbered from 0
  uint64_t latency_ns;        ///< of the network, one way: at least this ...
  uint64_t latency_spread_ns; ///< ... and up to this much more; once in a hundred ten times that
  uint64_t disk_ns;           ///< likewise for one operation of a disk
  uint64_t disk_spread_ns;
  uint32_t short_ppm;         ///< sends that are taken in part, in millionths
  bool disks_lie;             ///< what is called durable is not: a simulation must find that
  bool loses_sectors;         ///< a crash may also destroy a sector of the last durable write
} cyc_world_options;

typedef enum cyc_disk_state {
  CYC_DISK_WELL,
  CYC_DISK_FULL,     ///< writes end with ENOSPC
  CYC_DISK_FAILING,  ///< writes and syncs end with EIO
  CYC_DISK_STALLED,  ///< nothing ends until it is well again
} cyc_disk_state;

typedef struct cyc_world_statistics {
  uint64_t events, segments, bytes, resets, refusals, retransmissions;
  uint64_t disk_operations, torn_writes, lost_sectors;
} cyc_world_statistics;

/// NULL when memory is short.
cyc_world *cyc_world_create(const cyc_world_options *options);

/// Call it only after all the world's reactors are destroyed.
void cyc_world_destroy(cyc_world *world);

/// Nanoseconds since an arbitrary start.
uint64_t cyc_world_now(const cyc_world *world);

/// Advances the clock to the next event, but not beyond `until`, and runs that event. Returns
/// false, with the clock at `until`, if there was none.
bool cyc_world_advance(cyc_world *world, uint64_t until);

/// A random number of the world's one sequence.
uint64_t cyc_world_random(cyc_world *world);

/// A hash over all that happened, in order, with all bytes that were sent.
uint64_t cyc_world_digest(const cyc_world *world);

cyc_world_statistics cyc_world_report(const cyc_world *world);

/// Whether what `from` sends reaches `to`. What is sent meanwhile arrives later.
void cyc_world_block(cyc_world *world, uint32_t from, uint32_t to, bool is_blocked);

/// Resets every connection between two hosts.
void cyc_world_reset(cyc_world *world, uint32_t a, uint32_t b);

void cyc_world_set_disk(cyc_world *world, uint32_t host, cyc_disk_state state);

/// Sets a host's clock errors: an offset of the wall clock, and a drift of both clocks in ppm.
void cyc_world_set_clock(cyc_world *world, uint32_t host, int64_t offset_ns, int32_t drift_ppm);

/// Kills the host's processes. Its reactor can only be shut down now: every operation completes as
/// cancelled. With `is_silent` the machine fails too, so that peers get no reset.
void cyc_world_crash(cyc_world *world, uint32_t host, bool is_silent);

/// Lets a crashed host run a new reactor, once the old one is destroyed.
void cyc_world_revive(cyc_world *world, uint32_t host);
