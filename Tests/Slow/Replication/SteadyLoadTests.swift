import CycladesPaxos
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Counts commands. A test can change the count behind the log's back, and give it things that expire.
private final class Tally: StateMachine, ExpiringMachine, ExportingMachine {
  var value: UInt64 = 0
  /// Expired items; each entry removes one.
  var expired = 0
  /// Whether something expires every millisecond.
  var isTicking = false
  /// Whether this copy goes wrong whenever it applies the hundredth command.
  var isFaulty: () -> Bool = { false }
  var isExporting = false
  private var time: UInt64 = 0

  func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    value += 1
    if value == 100, isFaulty() { value += SteadyLoadTests.error }
    reply.append(littleEndian: value)
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    reply.append(littleEndian: value)
  }

  func advance(to time: UInt64) {
    self.time = time
    expired = max(0, expired - 1)
  }

  func snapshot() -> any SnapshotSource { WholeSnapshot(bytes(value)) }
  func restore(_ part: RawSpan) throws { value = part.littleEndianInteger() ?? 0 }
  var stateDigest: UInt64? { value }
  var nextDeadline: UInt64? { isTicking ? time + 1 : nil }
  var hasExpiryBacklog: Bool { expired > 0 }
}

/// Whole hosts in virtual time, under a load that never pauses.
@Suite struct SteadyLoadTests {
  fileprivate static let error: UInt64 = 1_000_000

  private func withTrio(
    logBytes: Int? = nil, faulty: Int? = nil, _ body: (Trio) throws -> Void
  ) throws {
    var world = World.Options(seed: 1, hosts: 3)
    world.latency.least = .milliseconds(2)
    var limits = HostLimits()
    limits.segmentBytes = 256 << 10
    if let logBytes { limits.logBytesTarget = logBytes }
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    var faultyReactor: Reactor?
    let trio = try Trio(world, limits: limits, logger: logger) { reactor in
      let tally = Tally()
      tally.isFaulty = { reactor === faultyReactor }
      return tally
    }
    faultyReactor = faulty.map { trio.reactors[$0] }
    try body(trio)
    try trio.stop()
  }

  /// Submits a command every two milliseconds until something holds; false if it does not in time.
  @discardableResult
  private func load(
    _ trio: Trio, at host: Int = 0, isWrite: Bool = true, for limit: Duration,
    until isDone: () -> Bool = { false }
  ) throws -> Bool {
    let end = trio.world.now + limit
    while !isDone() {
      guard trio.world.now < end else { return false }
      trio.submit(isWrite: isWrite, at: host)
      try trio.run(for: .milliseconds(2))
    }
    return true
  }

  private func tally(_ trio: Trio, _ host: Int) -> Tally? {
    trio.hosts[host].machine(of: 0) as? Tally
  }

  private func isSound(_ trio: Trio, _ host: Int) -> Bool {
    tally(trio, host).map { $0.value > 0 && $0.value < Self.error } ?? false
  }

  @Test("a diverged replica is found within five heartbeats", arguments: 0..<3)
  func found(victim: Int) throws {
    try withTrio { trio in
      let writer = (victim + 1) % 3
      try load(trio, at: writer, for: .milliseconds(100))
      let wrong = try #require(tally(trio, victim))
      wrong.value += Self.error
      #expect(
        try load(trio, at: writer, for: .milliseconds(250)) {
          trio.hosts[victim].counters.audits.begunAnew > 0
        })
      #expect(try load(trio, at: writer, for: .seconds(2)) { isSound(trio, victim) })
      #expect(trio.hosts.map(\.counters.audits.begunAnew) == (0..<3).map { $0 == victim ? 1 : 0 })
    }
  }

  @Test(
    "a replica that applies an entry differently every time gets a snapshot past that entry",
    arguments: 0..<2)
  func recurringFault(victim: Int) throws {
    try withTrio(faulty: victim) { trio in
      let host = trio.hosts[victim]
      #expect(try load(trio, at: 2, for: .seconds(3)) { host.logStatus.snapshotsInstalled > 0 })
      let drops = host.counters.audits.begunAnew
      try load(trio, at: 2, for: .milliseconds(500))
      #expect(isSound(trio, victim) && host.counters.audits.begunAnew == drops)
    }
  }

  @Test("when the leader dies before the verdict, the survivor with its state takes over")
  func leaderDiesFirst() throws {
    try withTrio(logBytes: 512 << 10) { trio in
      try load(trio, for: .milliseconds(100))
      // Node 2 is the next to lead. The leader hears nothing from it, so there is no quick verdict.
      tally(trio, 1)?.value += Self.error
      trio.world.block(from: 1, to: 0, true)
      #expect(
        try load(trio, for: .seconds(1)) { trio.hosts[1].member(0)?.core.isStateSuspect == true })
      trio.hosts[0].abandon()
      trio.world.block(from: 1, to: 0, false)
      try load(trio, at: 1, for: .seconds(3))
      #expect(trio.hosts[1].leader(of: 0) == 3)
      #expect(integer(trio.reply) < Self.error && isSound(trio, 2))
      #expect(
        trio.hosts[2].counters.audits.undecided > 0 && trio.hosts[1].counters.audits.begunAnew == 0)
      // The log was kept, so the old leader computes the state itself and breaks the tie.
      try trio.restart(0)
      #expect(try load(trio, at: 2, for: .seconds(5)) { (0..<3).allSatisfy { isSound(trio, $0) } })
      #expect(trio.hosts[0].logStatus.snapshotsInstalled == 0)
    }
  }

  @Test("a replica that restarts between its verdict and its rebuild is still outvoted")
  func restart() throws {
    try withTrio { trio in
      try load(trio, for: .milliseconds(100))
      tally(trio, 1)?.value += Self.error
      for _ in 0..<2000 where trio.hosts[1].counters.audits.begunAnew == 0 {
        trio.submit()
        try trio.run(for: .microseconds(200))
      }
      #expect(trio.hosts[1].member(0)?.core.isOutvoted == true)
      try trio.crash(1, isSilent: false)
      #expect(trio.hosts[1].member(0)?.core.isOutvoted == true)
      #expect(
        try load(trio, for: .seconds(2)) { trio.hosts[1].member(0)?.core.isOutvoted == false })
      #expect(isSound(trio, 1))
      try trio.crash(1, isSilent: false)
      #expect(trio.hosts[1].member(0)?.core.isOutvoted == false)
    }
  }

  @Test("an outvoted replica keeps its vote, and the only surviving copy of acknowledged writes")
  func keepsVote() throws {
    try withTrio { trio in
      try load(trio, for: .milliseconds(100))
      tally(trio, 1)?.value += Self.error
      // Without a snapshot, the state stays wrong for as long as this leader lives.
      tally(trio, 0)?.isExporting = true
      #expect(try load(trio, for: .seconds(1)) { trio.hosts[1].counters.audits.begunAnew > 0 })
      trio.world.block(from: 0, to: 2, true)
      let goal = trio.times.count + 100
      #expect(try load(trio, for: .milliseconds(400)) { trio.times.count >= goal })
      let acknowledged = integer(trio.reply)
      #expect(!isSound(trio, 1) && tally(trio, 2)!.value < acknowledged)
      trio.hosts[0].abandon()
      #expect(
        try load(trio, at: 1, for: .seconds(3)) { isSound(trio, 1) && trio.times.count > goal + 50 }
      )
      #expect(integer(trio.reply) > acknowledged && integer(trio.reply) < Self.error)
    }
  }

  @Test("an outvoted replica of an idle group is rebuilt too")
  func idle() throws {
    try withTrio { trio in
      try load(trio, for: .milliseconds(100))
      try trio.run(for: .seconds(1))
      tally(trio, 2)?.value += Self.error
      trio.submit()
      try trio.run(for: .seconds(2))
      #expect(isSound(trio, 2) && tally(trio, 2)?.value == tally(trio, 0)?.value)
      #expect(trio.hosts.allSatisfy { $0.member(0)?.core.isQuiet == true })
    }
  }

  @Test("a snapshot transfer ends when its source is outvoted", arguments: [false, true])
  func transfer(isOutvoted: Bool) throws {
    try withTrio(logBytes: 512 << 10) { trio in
      trio.hosts[2].stop()
      #expect(try load(trio, for: .seconds(5)) { trio.hosts[0].member(0)!.core.compacted > 200 })
      try trio.run(for: .milliseconds(200))
      let source = try #require(trio.hosts[0].member(0))
      // The third host is connected, but held until the source is ready.
      try trio.restart(2)
      while !trio.hosts[0].connected.contains(3) { try trio.run(for: .microseconds(500)) }
      trio.hanging = [2]
      let before = source.core.applied
      trio.submit()
      while source.core.applied == before { try trio.run(for: .microseconds(500)) }
      // The audit of that entry stays open, and the next entry undecided: so the source cannot drop
      // its replica at once.
      trio.hanging = [1, 2]
      trio.submit()
      try trio.run(for: .milliseconds(60))
      trio.hanging = [1]
      let folder = trio.hosts[2].configuration.directory
      func isReceiving() throws -> Bool {
        try Files.names(in: folder).contains(where: SnapshotFormat.isUnfinished)
      }
      for _ in 0..<1000 {
        guard try !isReceiving() else { break }
        try trio.run(for: .microseconds(500))
      }
      try #require(try isReceiving())
      for peer in 1...2 where isOutvoted {
        source.received(
          .auditReply(source.core.ballot, slot: source.core.applied, digest: 1),
          from: trio.hosts[peer].node, incarnation: trio.hosts[peer].incarnation)
      }
      try trio.run(for: .milliseconds(300))
      #expect(trio.hosts[2].logStatus.snapshotsInstalled == (isOutvoted ? 0 : 1))
      trio.hanging = []
    }
  }

  @Test("reads that wait for an expiry are answered while more keep coming")
  func overdueReads() throws {
    try withTrio { trio in
      tally(trio, 0)?.isTicking = true
      try load(trio, isWrite: false, for: .milliseconds(500))
      #expect(trio.times.count > 200)
      #expect(trio.times.allSatisfy { $0 < .milliseconds(50) })
    }
  }

  @Test("expired items are removed faster than clients make entries", arguments: [false, true])
  func expiry(isWrite: Bool) throws {
    try withTrio { trio in
      try load(trio, isWrite: isWrite, for: .milliseconds(20))
      tally(trio, 0)?.expired = 1000
      #expect(
        try load(trio, isWrite: isWrite, for: .milliseconds(800)) { tally(trio, 0)?.expired == 0 })
    }
  }

  @Test("the log is compacted, a replica catches up by a snapshot, and is handed the leadership")
  func catchUp() throws {
    try withTrio(logBytes: 512 << 10) { trio in
      trio.hosts[0].stop()
      #expect(
        try load(trio, at: 1, for: .seconds(5)) {
          (1...2).allSatisfy { trio.hosts[$0].member(0)!.core.compacted > 200 }
        })
      try trio.restart(0)
      #expect(try load(trio, at: 1, for: .seconds(6)) { trio.hosts[0].member(0)?.leads == true })
      #expect(trio.hosts[0].logStatus.snapshotsInstalled > 0)
      #expect(trio.hosts.allSatisfy { $0.logStatus.byteCount < 2 << 20 })
    }
  }

  @Test("the scrubber repairs a closed segment")
  func scrub() throws {
    try withTrio { trio in
      let host = trio.hosts[0]
      #expect(try load(trio, for: .seconds(5)) { host.storage.segments.count > 3 })
      let file = try #require(FileHandle(forUpdatingAtPath: host.storage.segments[2].path))
      try file.write(contentsOf: [UInt8](repeating: 0x5A, count: 100))
      try file.close()
      #expect(try load(trio, for: .seconds(5)) { !host.counters.recovery.isClean })
    }
  }
}
