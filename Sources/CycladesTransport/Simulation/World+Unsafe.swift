internal import CCycladesReactor
internal import CycladesPlanted

/// A simulated environment for whole nodes: a virtual clock, a network and disks that can fail, all
/// on one thread.
///
/// Reactors created with a `Residence` in it run unchanged, but the world's owner must step their
/// event loops:
///
/// ```swift
/// repeat {
///   for reactor in reactors where reactor.isDue { try reactor.turn() }
/// } while reactors.contains(where: \.isDue)
/// world.advance(until: earliest of reactors.map(\.nextTimer))
/// ```
///
/// One seed determines all random choices. `CCycladesWorld.h` says what is modelled and what is
/// not.
@safe package final class World {
  /// The latencies and background faults of a world.
  package struct Options {
    /// The seed of all random choices.
    package var seed: UInt64
    /// How many hosts there are, numbered from 0, at 10.0.0.0 and on.
    package var hosts: Int
    /// The one-way network latency: its minimum, and the largest random addition.
    package var latency = (least: Duration.microseconds(50), spread: Duration.microseconds(200))
    /// The latency of a disk operation: its minimum, and the largest random addition.
    package var disk = (least: Duration.microseconds(50), spread: Duration.microseconds(150))
    /// The fraction of sends that are short.
    package var shortSends = 0.0
    /// Whether a crash may also destroy one 4 KiB sector of the last durable write.
    package var losesSectors = false

    package init(seed: UInt64, hosts: Int) {
      self.seed = seed
      self.hosts = hosts
    }
  }

  /// The condition of a disk.
  package enum Disk: UInt32, CaseIterable { case well, full, failing, stalled }

  /// The counters of a world.
  package struct Statistics {
    package var events, segments, bytes, resets, refusals, retransmissions: UInt64
    package var diskOperations, tornWrites, lostSectors: UInt64
  }

  let raw: OpaquePointer
  /// The number of hosts.
  package let hostCount: Int
  /// By host, the bytes that may still be allocated; unlimited without an entry. Deleting a file adds
  /// none, as if another program took them at once.
  package var freeBytes: [Int: Int] = [:]

  package init(_ options: Options) {
    precondition((1...65_536).contains(options.hosts), "a world has 1 to 65,536 hosts")
    var raw = cyc_world_options()
    raw.seed = options.seed
    raw.hosts = UInt32(options.hosts)
    raw.latency_ns = options.latency.least.nanosecondsClamped
    raw.latency_spread_ns = options.latency.spread.nanosecondsClamped
    raw.disk_ns = options.disk.least.nanosecondsClamped
    raw.disk_spread_ns = options.disk.spread.nanosecondsClamped
    raw.short_ppm = UInt32(options.shortSends * 1_000_000)
    raw.disks_lie = planted("disksLie")
    raw.loses_sectors = options.losesSectors
    guard let world = unsafe cyc_world_create(&raw) else {
      preconditionFailure("out of memory for a world")
    }
    unsafe self.raw = world
    hostCount = options.hosts
  }

  deinit { unsafe cyc_world_destroy(raw) }

  /// The current virtual time.
  package var now: Instant { Instant(nanoseconds: unsafe cyc_world_now(raw)) }

  /// Advances the clock to the next event, but not beyond `until`. Returns whether an event
  /// occurred.
  package func advance(until: Instant) -> Bool {
    unsafe cyc_world_advance(raw, until.nanoseconds)
  }

  /// A hash over everything that happened, in order.
  package var digest: UInt64 { unsafe cyc_world_digest(raw) }

  /// The address of a host.
  package static func address(of host: Int, port: UInt16) -> SocketAddress {
    var raw = cyc_address()
    raw.family = CYC_FAMILY_IPV4
    raw.bytes.0 = 10
    raw.bytes.2 = UInt8(host >> 8)
    raw.bytes.3 = UInt8(host & 255)
    raw.port = port
    return SocketAddress(raw)
  }

  package var statistics: Statistics {
    let report = unsafe cyc_world_report(raw)
    return Statistics(
      events: report.events, segments: report.segments, bytes: report.bytes, resets: report.resets,
      refusals: report.refusals, retransmissions: report.retransmissions,
      diskOperations: report.disk_operations, tornWrites: report.torn_writes,
      lostSectors: report.lost_sectors)
  }

  // MARK: Faults

  /// Holds back what one host sends to another, or lets it through.
  package func block(from: Int, to: Int, _ isBlocked: Bool) {
    unsafe cyc_world_block(raw, checked(from), checked(to), isBlocked)
  }

  /// Limits the bandwidth from one host to another; `nil` removes the limit.
  package func limit(from: Int, to: Int, bytesPerSecond: Int?) {
    unsafe cyc_world_limit(raw, checked(from), checked(to), UInt32(bytesPerSecond ?? 0))
  }

  /// The bytes that one host has sent to another.
  package func sentBytes(from: Int, to: Int) -> Int {
    Int(unsafe cyc_world_sent(raw, checked(from), checked(to)))
  }

  /// Silences the present connections between two hosts for good. New ones work.
  package func forget(_ a: Int, _ b: Int) { unsafe cyc_world_forget(raw, checked(a), checked(b)) }

  /// Resets every connection between two hosts.
  package func reset(_ a: Int, _ b: Int) { unsafe cyc_world_reset(raw, checked(a), checked(b)) }

  package func setDisk(of host: Int, _ disk: Disk) {
    unsafe cyc_world_set_disk(raw, checked(host), cyc_disk_state(disk.rawValue))
  }

  /// Offsets a host's wall clock by `offset`, and speeds up both its clocks by `drift` parts per
  /// million.
  package func setClock(of host: Int, offset: Duration, drift: Int32) {
    let (seconds, attoseconds) = offset.components
    unsafe cyc_world_set_clock(
      raw, checked(host), seconds * 1_000_000_000 + attoseconds / 1_000_000_000, drift)
  }

  /// Kills a host's processes or, with `isSilent`, its machine. Disk writes in flight are torn.
  ///
  /// After this, the only valid operation on the host's reactor is to release it.
  package func crash(_ host: Int, isSilent: Bool) {
    unsafe cyc_world_crash(raw, checked(host), isSilent)
  }

  /// Lets a crashed host run a new reactor. The old one must have been released.
  package func revive(_ host: Int) { unsafe cyc_world_revive(raw, checked(host)) }

  private func checked(_ host: Int) -> UInt32 {
    precondition((0..<hostCount).contains(host), "the world has no host \(host)")
    return UInt32(host)
  }
}

/// The simulated host that a reactor runs on. Unchecked: a world and its reactors stay on one
/// thread.
package struct Residence: @unchecked Sendable {
  package var world: World
  package var host: Int

  package init(_ world: World, host: Int) {
    self.world = world
    self.host = host
  }
}
