import CycladesPaxos
import CycladesTransport
import Glibc
import Testing

@testable import CycladesReplication

/// Slots whose records are damaged stay unknown, and cost nothing else, when compaction drops the damage.
@Suite("Damaged slots and compaction", .serialized, .timeLimit(.minutes(3)))
struct CompactedHoleTests {
  private let fixture = LogFixture()

  /// Destroys more of a large entry's body than its parity restores.
  private func destroy(_ location: LogLocation, in folder: String) throws {
    let path = folder + "/" + LogSegment.name(UInt64(location.segment))
    let file = try Files.open(path, O_RDWR)
    defer { Files.close(file) }
    try Files.write(
      [UInt8](repeating: 0xA5, count: 10_000), to: file, path, at: Int(location.offset) + 200)
  }

  @Test(
    "the same slots are unknown after a restart",
    arguments: [[3], [4], [5], [4, 5], [3, 5], [3, 4, 5]] as [[Slot]])
  func holes(damaged: [Slot]) throws {
    // A snapshot has slots 1 and 2; 3 to 5 are undecided.
    try fixture.write([(1...5).map { (0, Slot($0), 12_000) }], segmentBytes: 16 << 10)
    let index = try fixture.recover().groups[0].index
    for slot in damaged { try destroy(try #require(index[slot]), in: fixture.path) }
    let intact = (3...5 as ClosedRange<Slot>).filter { !damaged.contains($0) }
    let writer = try LogWriter(
      fixture.open(), segmentBytes: 16 << 10, snapshots: [2, 0],
      [intact.map { (0, $0, 12_000) } + [(1, 1, 10)]])
    #expect(writer.log.index[0].holes == damaged)
    writer.afterwards = { log in
      log.dropOldest { $0 == 0 ? 2 : 0 }
      return log.segments[0].number == 1
    }
    try writer.run()
    writer.log.abandon()
    let group = try fixture.recover(snapshots: [2, 0]).groups[0]
    #expect(!group.isStateLost && group.index.last == 5 && group.index.holes == damaged)
    #expect(try fixture.recover(snapshots: [0, 0]).groups[0].isStateLost, "without its snapshot")
    try fixture.write([damaged.map { (0, $0, 10) }], segmentBytes: 16 << 10, snapshots: [2, 0])
    let repaired = try fixture.recover(snapshots: [2, 0])
    #expect(repaired.counts.isClean && repaired.groups[0].index.last == 5)
  }

  @Test(
    "the replica keeps its state, and the group goes on although another one is wiped",
    arguments: [false, true])
  func secondReplicaWiped(isKnownDecided: Bool) throws {
    var limits = HostLimits()
    limits.segmentBytes = 32 << 10
    limits.logBytesTarget = 128 << 10
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [1]], limits: limits)
    let folder = trio.hosts[0].configuration.directory
    for _ in 0..<5 {
      trio.submit()
      try trio.run(for: .milliseconds(5))
    }
    // The others decide the large entry either way, but node 1 may stop before it hears of that.
    if !isKnownDecided { trio.hanging = [1, 2] }
    trio.submit(padding: 12_000)
    try trio.run(for: .milliseconds(20))
    let index = trio.hosts[0].storage.index[0]
    trio.hosts[0].stop()
    try trio.run(for: .milliseconds(5))
    trio.hanging = []
    try trio.run(for: .seconds(5))
    let count = try #require(trio.count(0, at: 1))
    for host in 1...2 { trio.hosts[host].stop() }
    try trio.run(for: .milliseconds(100))
    let location = try #require(index[index.last])
    try destroy(location, in: folder)

    try trio.restart(0)
    #expect(trio.hosts[0].storage.index[0].holes == [index.last])
    for _ in 0..<400 where trio.hosts[0].storage.segments[0].number <= location.segment {
      trio.submit(group: 1)
      try trio.run(for: .milliseconds(20))
    }
    try #require(trio.hosts[0].storage.segments[0].number > location.segment)
    trio.hosts[0].stop()
    try trio.run(for: .milliseconds(100))

    try trio.wipe(2)
    for host in 0..<3 { try trio.restart(host) }
    #expect(trio.hosts[0].logStatus.recovery[.stateLost] == 0)
    try trio.run(for: .seconds(5))
    trio.submit()
    try trio.run(for: .seconds(2))
    #expect(count >= 5)
    for host in 0...1 { #expect(trio.count(0, at: host) == count + 1) }
    try trio.stop()
  }
}
