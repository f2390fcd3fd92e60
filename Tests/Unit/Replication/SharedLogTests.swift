import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication

/// What the groups of a host do to each other by sharing one log.
@Suite("Groups that share a log")
struct SharedLogTests {
  @Test("a group that has lost its quorum does not keep the log of the others from being cut")
  func quorumLost() throws {
    var limits = HostLimits()
    limits.segmentBytes = 32 << 10
    limits.logBytesTarget = 128 << 10
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), groups: [[1, 2, 3], [1]], limits: limits)
    for _ in 0..<3 { trio.submit() }
    try trio.run(for: .seconds(1))
    #expect(trio.count(0, at: 0) == 3)
    for host in trio.hosts[1...] { host.stop() }
    // The leader does not know yet that nobody else is there.
    trio.submit()
    try trio.run(for: .milliseconds(50))
    for _ in 0..<2000 {
      trio.submit(group: 1, padding: 1000)
      try trio.run(for: .milliseconds(5))
    }
    #expect(trio.count(0, at: 0) == 3)
    #expect(trio.count(1, at: 0) == 2000)
    #expect(trio.hosts[0].logStatus.byteCount < 256 << 10, "\(trio.hosts[0].logStatus.byteCount)")
    // What was accepted is still there, also after a restart.
    trio.hosts[0].stop()
    try trio.run(for: .seconds(1))
    for index in 0..<3 { try trio.restart(index) }
    try trio.run(for: .seconds(3))
    for index in 0..<3 { #expect(trio.count(0, at: index) == 4) }
    #expect(trio.count(1, at: 0) == 2000)
    try trio.stop()
  }

  @Test("what commands removed is freed, a part a turn, though no more of them come")
  func sweeping() throws {
    let turns = Turns()
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), groups: Array(repeating: [1, 2, 3], count: 2)
    ) { Attic(turns, $0) }
    for group in 0..<2 { trio.submit(group: UInt32(group)) }
    try trio.run(for: .seconds(2))
    #expect(turns.dismantled.count == 3 * 2 * 10)
    // Each host counts its own turns.
    for turn in Set(turns.dismantled) { #expect(turns.dismantled.count { $0 == turn } <= 3) }
    try trio.stop()
  }

  @Test("snapshots for many groups at once are built, and what was there freed, a part a turn")
  func installing() throws {
    var limits = HostLimits()
    limits.segmentBytes = 32 << 10
    limits.logBytesTarget = 128 << 10
    let turns = Turns()
    let trio = try Trio(
      World.Options(seed: 1, hosts: 3), groups: Array(repeating: [1, 2, 3], count: 4),
      limits: limits
    ) { Book(turns, $0) }
    trio.hosts[2].stop()
    try trio.run(for: .seconds(1))
    for _ in 0..<100 {
      for group in 0..<4 { trio.submit(group: UInt32(group), padding: 1000) }
      try trio.run(for: .milliseconds(20))
    }
    try trio.restart(2)
    // Snapshots of its own are read at the start, before any turn.
    turns.restored = []
    try trio.run(for: .seconds(3))
    #expect(trio.hosts[2].logStatus.snapshotsInstalled == 4)
    #expect(turns.restored.count == 4 * Book.pageCount)
    #expect(Set(turns.restored).count == turns.restored.count)
    #expect(turns.dismantled.count == 4 * Book.pageCount)
    #expect(Set(turns.dismantled).count == turns.dismantled.count)
    try trio.stop()
  }
}

/// The turns of a reactor in which parts of states were built in and freed.
private final class Turns {
  var restored: [UInt64] = []
  var dismantled: [UInt64] = []
}

/// Has something to clear away after each command.
private final class Attic: StateMachine, SweepingMachine {
  private let turns: Turns
  private let reactor: Reactor
  private var partsLeft = 0

  init(_ turns: Turns, _ reactor: Reactor) {
    self.turns = turns
    self.reactor = reactor
  }

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) { partsLeft += 10 }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func snapshot() -> any SnapshotSource { WholeSnapshot([]) }

  func restore(_ part: RawSpan) {}

  func sweep() -> Bool {
    if partsLeft == 0 { return false }
    partsLeft -= 1
    turns.dismantled.append(reactor.statistics.turns)
    return partsLeft > 0
  }
}

/// A state whose snapshot has many parts.
private struct Book: StateMachine {
  static let pageCount = 12

  private let turns: Turns
  private let reactor: Reactor
  private var pagesLeft = pageCount

  init(_ turns: Turns, _ reactor: Reactor) {
    self.turns = turns
    self.reactor = reactor
  }

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}

  func snapshot() -> any SnapshotSource { Pages() }

  func restore(_ part: RawSpan) { turns.restored.append(reactor.statistics.turns) }

  mutating func dismantle() -> Bool {
    turns.dismantled.append(reactor.statistics.turns)
    pagesLeft -= 1
    return pagesLeft > 0
  }

  private struct Pages: SnapshotSource {
    var count = 0

    mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
      guard count < Book.pageCount else { return false }
      part.append(contentsOf: Array("a page".utf8))
      count += 1
      return true
    }
  }
}
