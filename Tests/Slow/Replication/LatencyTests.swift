import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// How long commands take by the protocol alone: in a world in memory time goes by only while something is
/// on its way, or on a disk.
@Suite("Time that a command takes")
struct LatencyTests {
  /// Three hosts whose every hop, and every write to the disk, takes just so long.
  private func steadyTrio(
    hop: Duration, write: Duration, groups: Int = 1, limits: HostLimits = HostLimits()
  ) throws -> Trio {
    var options = World.Options(seed: 1, hosts: 3)
    options.latency = (least: hop, spread: .zero)
    options.disk = (least: write, spread: .zero)
    return try Trio(options, groups: Array(repeating: [1, 2, 3], count: groups), limits: limits)
  }

  @Test(
    "it is a round trip, and for a command a write to the disk, however many come together",
    arguments: [(true, 0, 300), (false, 0, 200), (true, 1, 500), (false, 1, 400)], [1, 50])
  func steady(_ kind: (isWrite: Bool, host: Int, microseconds: Int), clients: Int) throws {
    let trio = try steadyTrio(hop: .microseconds(100), write: .microseconds(100))
    for _ in 0..<100 {
      for _ in 0..<clients { trio.submit(isWrite: kind.isWrite, at: kind.host) }
      try trio.run(for: .milliseconds(1))
    }
    #expect(trio.times.count == 100 * clients)
    // The first found an idle group. Reads that come while a round of heartbeats is under way take longer.
    let middle = trio.times.sorted()[trio.times.count / 2]
    for time in [trio.times[0], middle] {
      #expect(time < .microseconds(kind.microseconds + 10), "\(time)")
    }
    try trio.stop()
  }

  @Test(
    "small commands share entries only if many groups are busy, and never wait for a slow network",
    arguments: [(2, 100, false), (8, 100, true), (8, 10_000, true)])
  func sharedEntries(groups: Int, hop: Int, isShared: Bool) throws {
    var limits = HostLimits()
    limits.requestsInFlightMax = 100
    let trio = try steadyTrio(
      hop: .microseconds(hop), write: .microseconds(100), groups: groups, limits: limits)
    // On a slow network, other hosts win some of the first elections.
    var leadsAll: Bool { trio.hosts[0].groups.allSatisfy { $0.role == .leader && $0.isQuiet } }
    for _ in 0..<30 where !leadsAll { try trio.run(for: .seconds(1)) }
    try #require(leadsAll)
    let before = trio.hosts[0].status(of: 0).last
    for _ in 0..<100 {
      for group in 0..<groups { trio.submit(group: UInt32(group)) }
      try trio.run(for: .microseconds(110))
    }
    try trio.run(for: .milliseconds(50))
    #expect(trio.times.count == 100 * groups)
    let entries = trio.hosts[0].status(of: 0).last - before
    #expect(isShared ? entries < 60 : entries > 90, "\(entries)")
    // The wait and its timer take four writes each, and a commit three.
    let longest = try #require(trio.times.max())
    #expect(longest <= .microseconds(2 * hop + 1100))
    try trio.stop()
  }

  @Test("the follower that no decision needs is seldom written to, and soon when the other hangs")
  func spared() throws {
    let trio = try steadyTrio(hop: .microseconds(100), write: .microseconds(100))
    func submit(_ count: Int) throws {
      for _ in 0..<count {
        trio.submit()
        try trio.run(for: .microseconds(500))
      }
    }
    try submit(100)
    let before = trio.hosts[2].log.counters.writes
    try submit(400)
    let writes = trio.hosts[2].log.counters.writes - before
    // Every 8 ms, and with heartbeats; every 2 ms would be 100.
    #expect((25...60).contains(writes), "\(writes)")
    for moment in 0..<16 {
      try submit(200 + moment)
      trio.hanging = [1]
      try submit(20)
      trio.hanging = []
    }
    let longest = try #require(trio.times.max())
    #expect(longest > .milliseconds(2) && longest < .milliseconds(5), "\(longest)")
    try trio.stop()
  }

  @Test("a wave of clients whose first batch is its own request has each command done once")
  func crowd() throws {
    let trio = try steadyTrio(hop: .microseconds(10), write: .microseconds(500))
    var (submitted, firstBatches) = (0, 0)
    for _ in 0..<10_000 {
      while submitted < trio.times.count + 24 {
        // Entries are large enough for followers to write before they apply.
        trio.submit(padding: 200)
        submitted += 1
        try trio.run(for: .microseconds(1))
        if trio.hosts[0].batching.isFirstBatchFull { firstBatches += 1 }
      }
      try trio.run(for: .microseconds(10))
    }
    try trio.run(for: .milliseconds(200))
    #expect(firstBatches > 20)
    #expect(trio.times.count == submitted)
    for host in 0..<3 { #expect(trio.count(0, at: host) == UInt64(submitted)) }
    try trio.stop()
  }

  @Test("while the group is handed over it is no longer than the election takes", arguments: 1...12)
  func handover(seed: Int) throws {
    let trio = try Trio(World.Options(seed: UInt64(seed), hosts: 3))
    for target: NodeID in [2, 1, 3, 1] {
      let old = trio.hosts[Int(trio.hosts[0].leader(of: 0)!.rawValue) - 1]
      for time in 0..<20 {
        if time == 5 { try old.transferLeadership(of: 0, to: target) }
        trio.submit()
        try trio.run(for: .milliseconds(1))
      }
      try trio.run(for: .milliseconds(100))
      #expect(trio.hosts.allSatisfy { $0.leader(of: 0) == target })
    }
    #expect(trio.times.count == 80)
    let longest = try #require(trio.times.max())
    #expect(longest < .milliseconds(4), "\(longest)")
    try trio.stop()
  }

  @Test("when the leader's process ends under load, it is no longer than finding that out takes")
  func processEnd() throws {
    let trio = try Trio(World.Options(seed: 1, hosts: 3))
    for time in 0..<100 {
      if time == 20 { trio.hosts[0].abandon() }
      trio.submit(at: 1)
      try trio.run(for: .milliseconds(1))
    }
    #expect(trio.times.count == 100)
    let longest = try #require(trio.times.max())
    #expect(longest > .milliseconds(10) && longest < .milliseconds(40), "\(longest)")
    try trio.stop()
  }
}
