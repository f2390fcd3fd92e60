import CycladesPaxos
import CycladesTransport
import Synchronization
import Testing

@testable import CycladesReplication
@testable import CycladesReplicationTests

/// A counter whose commands and queries call `run` first. A query is the size of its reply.
private struct SlowCounter: StateMachine {
  let run: () -> Void
  var counter = Counter()

  mutating func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    run()
    counter.apply(command, context, reply: &reply)
  }

  func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {
    run()
    let size = Int(query.littleEndianInteger(as: UInt64.self) ?? 0)
    reply.append(contentsOf: [UInt8](repeating: 0, count: size))
  }

  func snapshot() -> any SnapshotSource { counter.snapshot() }

  mutating func restore(_ part: RawSpan) throws { try counter.restore(part) }
}

/// Three hosts with watchdogs in virtual time. Group 0 runs long commands; groups 1 and 2 have
/// other leaders and run short ones. The watchdog of host *i* runs on the world's host *i* + 3.
private final class StallingTrio {
  private(set) var trio: Trio!
  /// The hosts that use CPU time.
  var computing: Set<Int> = []
  /// By host: the durations of its next commands and queries.
  var durations: [[Duration]] = [[], [], []]
  private(set) var runCount = 0

  init(latency: Duration = .microseconds(50), stallMax: UInt64 = Watchdog.stallMax) throws {
    var options = World.Options(seed: 1, hosts: 6)
    options.latency.least = latency
    var limits = HostLimits()
    limits.timeout = .seconds(1)
    trio = try Trio(
      options, groups: [[1, 2, 3], [2, 3, 1], [3, 1, 2]], limits: limits
    ) { [unowned self] reactor in SlowCounter { [unowned reactor] in self.execute(on: reactor) } }
    for (index, host) in trio.hosts.enumerated() {
      let reactor = try trio.makeReactor(index + 3)
      trio.extraReactors.append(reactor)
      var configuration = host.watchdogConfiguration
      configuration.stallMax = stallMax
      Watchdog(
        configuration, watching: host.activity, on: reactor, logger: quietLogger()
      ) { [unowned self] in computing.contains(index) ? trio.world.now.nanoseconds : 0 }.run()
    }
    try trio.run(for: .milliseconds(200))
  }

  /// Lets the rest of the world run from within a host's loop iteration.
  private func execute(on reactor: Reactor) {
    let index = trio.reactors.firstIndex { $0 === reactor }!
    runCount += 1
    guard !durations[index].isEmpty else { return }
    begin(index)
    try? trio.run(for: durations[index].removeFirst())
    computing.remove(index)
    trio.hanging.remove(index)
  }

  func stop() { try? trio.stop() }

  func begin(_ index: Int) {
    computing.insert(index)
    trio.hanging.insert(index)
  }

  var ballots: [[Ballot]] { trio.hosts.map { $0.groups.map(\.ballot) } }

  /// Whether the other hosts still follow the first in group 0.
  var followsFirst: Bool { trio.hosts[1...].allSatisfy { $0.leader(of: 0) == 1 } }
}

@Suite("Long commands")
struct StallTests {
  @Test("a stopping watchdog does not wait for a peer that is stopping or frozen itself")
  func stop() async throws {
    let cluster = try StallingTrio()
    let configuration = cluster.trio.hosts[0].watchdogConfiguration
    cluster.stop()
    // The kernel accepts connections for a reactor that never runs.
    let frozen = try Reactor(logger: quietLogger())
    let any = try SocketAddress(host: "127.0.0.1", port: 0)
    let listener = try frozen.listen(
      on: any, endpoint: WatchdogLink(to: any, configuration, on: frozen))
    defer { frozen.end() }
    let (tracker, address) = (StallTracker(Timing()), listener.address)
    tracker.activity.peers.withLock { $0 = [2: address] }
    try tracker.startWatchdog(configuration, logger: quietLogger())
    try await Task.sleep(for: .milliseconds(300))
    #expect(ContinuousClock().measure(tracker.stop) < ReactorConfiguration().flushTimeout * 0.9)
  }

  @Test("a long write causes no election and no timeout", arguments: [0, 1, 2])
  func write(origin: Int) throws {
    let cluster = try StallingTrio()
    defer { cluster.stop() }
    let (trio, before) = (cluster.trio!, cluster.ballots)
    // Longer than the disk timeout, and twice in a row.
    cluster.durations = Array(repeating: [.seconds(2.5), .seconds(0.7)], count: 3)
    trio.submit(at: origin)
    trio.submit(at: origin)
    var wasLost = false
    for host in 0..<3 {
      for step in 1...6 {
        trio.reactors[host].schedule(after: .milliseconds(1100 * step)) {
          trio.submit(isWrite: step % 2 == 0, at: host, group: UInt32(step % 3))
          wasLost = wasLost || trio.hosts[host].peers.contains { !$0.isConnected }
        }
      }
    }
    try trio.run(for: .seconds(8))
    #expect(cluster.ballots == before)
    #expect(!wasLost)
    #expect(trio.times.count == 2 + 18)
  }

  @Test("a long query is not resent")
  func query() throws {
    let cluster = try StallingTrio()
    defer { cluster.stop() }
    let before = cluster.ballots
    cluster.durations[0] = [.seconds(3)]
    cluster.trio.submit(isWrite: false, at: 1)
    try cluster.trio.run(for: .seconds(4))
    #expect(cluster.trio.times.count == 1)
    #expect(cluster.runCount == 1)
    #expect(cluster.ballots == before)
  }

  @Test("replies that hold up heartbeats cause no election")
  func hugeReplies() throws {
    let cluster = try StallingTrio(latency: .milliseconds(10))
    defer { cluster.stop() }
    let (trio, before, query) = (cluster.trio!, cluster.ballots, bytes(22 << 20))
    for host in 1...2 {
      let context = RequestContext(a: trio.world.now.nanoseconds, b: 0)
      trio.hosts[host].read(0, context, query.rawSpan)
    }
    try trio.run(for: .seconds(2.5))
    #expect(trio.times.count(where: { $0 > .milliseconds(900) }) == 2)
    #expect(cluster.runCount == 2)
    #expect(cluster.ballots == before)
  }

  enum Failure: CaseIterable { case blocks, isPartitioned }

  @Test("a leader that fails in a long command is replaced in time", arguments: Failure.allCases)
  func failure(_ failure: Failure) throws {
    let cluster = try StallingTrio()
    defer { cluster.stop() }
    cluster.begin(0)
    try cluster.trio.run(for: .seconds(2))
    #expect(cluster.followsFirst && cluster.trio.hosts[1].isStalled(1))
    switch failure {
    case .blocks: cluster.computing = []
    case .isPartitioned: for peer in 1...2 { cluster.trio.world.block(from: 3, to: peer, true) }
    }
    try cluster.trio.run(for: .milliseconds(800))
    #expect(cluster.trio.hosts[2].leader(of: 0) == 2 && !cluster.trio.hosts[1].isStalled(1))
  }

  @Test("a leader in an endless loop is replaced")
  func endless() throws {
    let cluster = try StallingTrio(stallMax: 2_000_000_000)
    defer { cluster.stop() }
    cluster.begin(0)
    try cluster.trio.run(for: .seconds(2))
    #expect(cluster.followsFirst)
    try cluster.trio.run(for: .seconds(1))
    #expect(cluster.trio.hosts[2].leader(of: 0) == 2)
  }

  @Test("a stalled sibling excuses only the peers whose frames it passes on")
  func sibling() throws {
    let cluster = try StallingTrio()
    defer { cluster.stop() }
    let (trio, sibling) = (cluster.trio!, ReactorActivity())
    trio.hosts[1].addSibling(sibling)
    trio.hosts[1].stalls.relayedPeers = [1]
    trio.hanging = [0, 2]
    for _ in 0..<30 {
      sibling.stalledAt.store(trio.world.now.nanoseconds, ordering: .relaxed)
      try trio.run(for: .milliseconds(50))
    }
    #expect(trio.hosts[1].peers.map(\.isConnected) == [true, false])
    #expect(trio.hosts[1].leader(of: 0) == 1 && trio.hosts[1].leader(of: 2) == nil)
  }

  @Test("the watchdog's thread sees that this one computes", .timeLimit(.minutes(1)))
  func thread() throws {
    let tracker = StallTracker(Timing())
    try tracker.startWatchdog(
      .init(hello: PeerHello(sender: 1), cluster: 1, electionTimeout: 500_000_000),
      logger: quietLogger())
    defer { tracker.stop() }
    let start = Instant.current()
    _ = tracker.tick(now: start.nanoseconds)
    while tracker.activity.stalledAt.load(ordering: .relaxed) == 0,
      Instant.current() - start < .seconds(30)
    {}
    #expect(tracker.tick(now: Instant.current().nanoseconds).own >= 100_000_000)
  }
}
