import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// Counts its commands, and has a state of a fixed size.
private struct Ballasted: StateMachine {
  struct Parts: SnapshotSource {
    let count: UInt64
    var bytesLeft: Int

    mutating func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
      guard bytesLeft > 0 else { return false }
      part.append(littleEndian: count)
      part.append(contentsOf: [UInt8](repeating: 0, count: byteCountTarget))
      bytesLeft -= byteCountTarget
      return true
    }
  }

  let snapshotByteCount: Int?
  var count: UInt64 = 0

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    count += 1
  }
  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  func snapshot() -> any SnapshotSource { Parts(count: count, bytesLeft: snapshotByteCount ?? 1) }
  mutating func restore(_ part: RawSpan) throws { count = part.littleEndianInteger() ?? 0 }
}

@Suite("Catching up on slow and long links")
struct TransferTests {
  /// A cluster whose third host is stopped, and has missed three times the size of each group's state.
  private func lagging(
    groups: UInt32, stateBytes: Int, logBytes: Int = 1 << 20
  ) throws -> Trio {
    let options = World.Options(seed: 1, hosts: 3)
    var limits = HostLimits()
    limits.segmentBytes = 1 << 20
    limits.logBytesTarget = logBytes
    let trio = try Trio(options, groups: (0..<groups).map { _ in [1, 2, 3] }, limits: limits) { _ in
      Ballasted(snapshotByteCount: stateBytes)
    }
    trio.hosts[2].stop()
    for number in 0..<3 * groups * UInt32(stateBytes >> 17) {
      trio.submit(group: number % groups, padding: 128 << 10)
      try trio.run(for: .milliseconds(20))
    }
    try trio.run(for: .seconds(1))
    return trio
  }

  private func counts(_ trio: Trio, at index: Int) -> [UInt64?] {
    trio.hosts[index].groups.map { (trio.hosts[index].machine(of: $0.id) as? Ballasted)?.count }
  }

  private func sentBytes(_ trio: Trio) -> Int {
    trio.world.sentBytes(from: 0, to: 2) + trio.world.sentBytes(from: 1, to: 2)
  }

  /// Runs until the third host has caught up, and returns how long that took.
  private func catchUp(_ trio: Trio) throws -> Duration {
    let start = trio.world.now
    while counts(trio, at: 2) != counts(trio, at: 0) {
      try #require(trio.world.now - start < .seconds(60))
      try trio.run(for: .milliseconds(20))
    }
    return trio.world.now - start
  }

  @Test(
    "at 20 Mbit/s little more than the state is sent, whether or not the log was compacted",
    arguments: [1, 6] as [UInt32], [1 << 20, 1 << 30])
  func slowLink(groups: UInt32, logBytes: Int) throws {
    let total = 12 << 20
    let trio = try lagging(groups: groups, stateBytes: total / Int(groups), logBytes: logBytes)
    for source in [0, 1] { trio.world.limit(from: source, to: 2, bytesPerSecond: 2_500_000) }
    let before = sentBytes(trio)
    try trio.restart(2)
    try trio.run(for: .seconds(1))
    #expect(trio.hosts[0].lagBytes[3] ?? 0 > total / 2)
    #expect(try catchUp(trio) < .seconds(8))
    #expect(sentBytes(trio) - before < total * 13 / 10)
    #expect(trio.hosts[2].duplicateFrames == 0)
    try trio.run(for: .seconds(1))
    #expect(trio.hosts[0].lagBytes.isEmpty)
    try trio.stop()
  }

  @Test("the snapshots of many groups are written in turn, however long the peer has waited")
  func refreshQueue() {
    let second: UInt64 = 1_000_000_000
    var refreshes = SnapshotRefreshes()
    func ask(_ group: Int, writingSince: UInt64?, at now: UInt64) -> SnapshotRefreshes.Verdict {
      refreshes.verdict(
        for: .init(group: group, peer: 3), writingSince: writingSince.map { $0 * second },
        now: now * second)
    }
    #expect(ask(0, writingSince: nil, at: 0) == .write)
    #expect([1, 2, 3].map { ask($0, writingSince: 0, at: 0) } == [.wait, .wait, .wait])
    #expect(ask(3, writingSince: 19, at: 20) == .wait)
    #expect(ask(2, writingSince: 0, at: 20) == .skip)
    #expect(ask(0, writingSince: nil, at: 20) == .skip)
    #expect((0..<3).map { _ in refreshes.takeNext()?.group } == [1, 3, nil])
  }

  @Test("at a round trip of 30 ms, a restarted follower catches up under 13 MB/s of writes")
  func longLink() throws {
    var options = World.Options(seed: 1, hosts: 3)
    options.latency = (.milliseconds(15), .microseconds(100))
    // The state is too large for a snapshot to replace the log.
    let trio = try Trio(options, isFounded: false) { _ in Ballasted(snapshotByteCount: 1 << 30) }
    try trio.run(for: .seconds(3))
    func write() throws {
      trio.submit(padding: 130_000)
      try trio.run(for: .milliseconds(10))
    }
    trio.hosts[2].stop()
    for _ in 0..<100 { try write() }
    try trio.restart(2)
    var lags: [Int] = []
    while lags.last ?? .max > 10 {
      // A simulated connection carries 17 MB/s at this latency.
      try #require(lags.count < 800)
      try write()
      lags.append(Int(trio.hosts[0].groups[0].commit) - Int(trio.hosts[2].groups[0].commit))
    }
    #expect(lags[0] > 50 && trio.times.count > 80 + lags.count)
    try trio.stop()
  }

  @Test("a snapshot resumes after a partition of 30 seconds")
  func resume() throws {
    let total = 8 << 20
    let trio = try lagging(groups: 1, stateBytes: total)
    for source in [0, 1] { trio.world.limit(from: source, to: 2, bytesPerSecond: 2_500_000) }
    let before = sentBytes(trio)
    try trio.restart(2)
    try trio.run(for: .milliseconds(2500))
    try #require((total / 2..<total).contains(sentBytes(trio) - before))
    for isBlocked in [true, false] {
      for other in [0, 1] {
        trio.world.block(from: other, to: 2, isBlocked)
        trio.world.block(from: 2, to: other, isBlocked)
      }
      if isBlocked { try trio.run(for: .seconds(30)) }
    }
    _ = try catchUp(trio)
    #expect(sentBytes(trio) - before < total * 13 / 10)
    try trio.stop()
  }

  @Test("a snapshot comes from another peer if its source stays away")
  func otherSource() throws {
    let trio = try lagging(groups: 1, stateBytes: 8 << 20)
    for source in [0, 1] { trio.world.limit(from: source, to: 2, bytesPerSecond: 2_500_000) }
    try trio.restart(2)
    try trio.run(for: .seconds(1))
    try #require(trio.world.sentBytes(from: 0, to: 2) > 1 << 20)
    trio.hanging = [0]
    #expect(try catchUp(trio) < .seconds(10))
    trio.hanging = []
    try trio.stop()
  }

  @Test("small entries are sent once, although the core takes few at a time")
  func smallEntries() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    trio.hosts[2].stop()
    for _ in 0..<2048 {
      trio.submit()
      try trio.run(for: .milliseconds(1))
    }
    try trio.run(for: .seconds(1))
    let entryCount = Int(trio.hosts[0].groups[0].commit)
    try #require(entryCount > 1500)
    let before = sentBytes(trio)
    try trio.restart(2)
    try trio.run(for: .milliseconds(500))
    #expect(trio.count(0, at: 2) == 2048)
    #expect(sentBytes(trio) - before < entryCount * 220 + 20_000)
    try trio.stop()
  }

  @Test("a request is lost once a much later one is answered, but not while earlier answers queue")
  func overtaken() {
    let second: UInt64 = 1_000_000_000
    var progress = TransferProgress(timeout: second)
    func isOverdue(afterAnswerTo askedAt: UInt64) -> Bool {
      progress.noteFrame(from: 1, now: 100 * second)
      progress.noteAnswer(from: 1, askedAt: askedAt * second)
      return progress.isOverdue(askedAt: 5 * second, from: 1, quietMax: second, now: 100 * second) {
        0
      }
    }
    #expect([4, 6, 20, 4].map(isOverdue) == [false, false, true, true])
  }

  @Test(
    "after a slow answer, the next has longer to begin",
    arguments: [(10, 500), (3000, 1500), (60_000, 2000)] as [(UInt64, UInt64)])
  func queuedBehindHeartbeats(latency: UInt64, wait: UInt64) {
    let millisecond: UInt64 = 1_000_000
    var progress = TransferProgress(timeout: 1000 * millisecond)
    progress.noteFrame(from: 1, now: latency * millisecond)
    progress.noteAnswer(from: 1, askedAt: 0)
    let verdicts = [wait - 1, wait].map { quiet in
      progress.isOverdue(
        askedAt: latency * millisecond, from: 1, quietMax: 500 * millisecond,
        now: (latency + quiet) * millisecond
      ) { 0 }
    }
    #expect(verdicts == [false, true])
  }

  @Test("the credit of a fetch follows the link's speed")
  func credit() {
    let millisecond: UInt64 = 1_000_000
    var fetcher = LogFetcher(timeout: 500 * millisecond)
    var (now, slot): (UInt64, Slot) = (0, 1)
    /// Fetches what a credit allows, and returns that credit.
    func fetch(taking milliseconds: UInt64) -> Int? {
      guard
        case .send(let credit) = fetcher.fetch(
          from: slot, of: 1, now: now, creditMax: { 8 << 20 }, isOverdue: { _, _, _ in false })
      else { return nil }
      var answer = WireHeader(
        kind: .learn, cluster: 1, group: 0, sender: 1, bodyByteCount: max(credit, 256 << 10))
      answer.slot = slot
      now += milliseconds * millisecond
      slot += 100
      fetcher.noteAnswer(answer, from: 1, now: now)
      return credit
    }
    let credits = [30, 30, 30, 2000, 30].map(fetch)
    #expect(credits == [0, 1, 4, 8, 2].map { $0 << 20 })
  }
}
