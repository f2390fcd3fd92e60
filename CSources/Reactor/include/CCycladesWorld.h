#pragma once

// A simulated environment for reactors: a virtual clock, a network, and disks that can fail.
//
// It is the reactor's third backend, beside io_uring and epoll. Many whole nodes run in it
// unchanged, on one thread and at full speed. One seed determines all random choices, so a run
// repeats to the byte; `cyc_world_digest` verifies that.
//
//   advance ----> runs the world's next event: bytes arrive, a disk operation completes, ...
//   turn(s) ----> the affected reactors, and those whose timers are due, take turns
//                 until none has work left at this instant
//
// A host has one reactor at a time, and the address 10.0.(host / 256).(host % 256). Streams behave
// like TCP: reliable and ordered, or reset. Files are real. A crash may lose unsynced and in-flight
// writes, in 4 KiB sectors.
//
// Not modelled: directory entries (they are durable at once) and Unix sockets.

#include <stdbool.h>
#include <stdint.h>

typedef struct cyc_world cyc_world;

typedef struct cyc_world_options {
  uint64_t seed;
  uint32_t hosts;             ///< hosts are numbered from 0
  uint64_t latency_ns;        ///< minimum one-way network latency
  uint64_t latency_spread_ns; ///< maximum jitter; 1 % of delays add up to ten times as much
  uint64_t disk_ns;           ///< likewise for one disk operation
  uint64_t disk_spread_ns;
  uint32_t short_ppm;         ///< rate of short sends, in ppm
  bool disks_lie;             ///< durable writes are left unsynced; a simulation must detect this
  bool loses_sectors;         ///< a crash may also destroy a sector of the last durable write
} cyc_world_options;

typedef enum cyc_disk_state {
  CYC_DISK_WELL,
  CYC_DISK_FULL,     ///< writes fail with ENOSPC
  CYC_DISK_FAILING,  ///< writes and syncs fail with EIO
  CYC_DISK_STALLED,  ///< no operation completes until the state changes
} cyc_disk_state;

typedef struct cyc_world_statistics {
  uint64_t events, segments, bytes, resets, refusals, retransmissions;
  uint64_t disk_operations, torn_writes, lost_sectors;
} cyc_world_statistics;

/// Returns NULL if out of memory.
cyc_world *cyc_world_create(const cyc_world_options *options);

/// Call it only after all the world's reactors are destroyed.
void cyc_world_destroy(cyc_world *world);

/// Nanoseconds since an arbitrary start.
uint64_t cyc_world_now(const cyc_world *world);

/// Advances the clock to the next event, but not beyond `until`, and runs that event. Returns
/// false, with the clock at `until`, if there was none.
bool cyc_world_advance(cyc_world *world, uint64_t until);

/// The next number of the world's seeded sequence.
uint64_t cyc_world_random(cyc_world *world);

/// A hash of all events, in order, and of all bytes sent.
uint64_t cyc_world_digest(const cyc_world *world);

cyc_world_statistics cyc_world_report(const cyc_world *world);

/// Blocks or unblocks the link `from` -> `to`. Blocked data is delayed, not lost.
void cyc_world_block(cyc_world *world, uint32_t from, uint32_t to, bool is_blocked);

/// Limits the link `from` -> `to` to so many bytes a second; 0 for no limit. Its streams share
/// one queue, in which each may have its window. Removing the limit delivers that queue at once.
void cyc_world_limit(cyc_world *world, uint32_t from, uint32_t to, uint32_t bytes_per_second);

/// The bytes that were sent on the link `from` -> `to`.
uint64_t cyc_world_sent(const cyc_world *world, uint32_t from, uint32_t to);

/// Silences the present connections between two hosts for good, as a firewall does that has lost
/// its table. New connections work.
void cyc_world_forget(cyc_world *world, uint32_t a, uint32_t b);

/// Resets every connection between two hosts.
void cyc_world_reset(cyc_world *world, uint32_t a, uint32_t b);

void cyc_world_set_disk(cyc_world *world, uint32_t host, cyc_disk_state state);

/// Sets a host's clock errors: an offset of the wall clock, and a drift of both clocks in ppm.
void cyc_world_set_clock(cyc_world *world, uint32_t host, int64_t offset_ns, int32_t drift_ppm);

/// Kills the host's processes. Its reactor can only be shut down now: every operation fails or is
/// cancelled. With `is_silent` the machine fails too, so that peers get no reset.
void cyc_world_crash(cyc_world *world, uint32_t host, bool is_silent);

/// Lets a crashed host run a new reactor, once the old one is destroyed.
void cyc_world_revive(cyc_world *world, uint32_t host);
