import CycladesPaxos
import CycladesReplication
import CycladesOperations
import CycladesStore
import CycladesTransport
import Logging
import Synchronization
import Testing

@testable import CycladesServer

/// A rebalancer on node 4 that leads the first shards, in a world of its own.
private final class Stage {
  let address = SocketAddress.loopback(port: 9)
  let world = World(World.Options(seed: 1, hosts: 1))
  let reactor: Reactor
  let host: LeadingHost
  let rebalancer: Rebalancer
  var map: ClusterMap
  private var slot: UInt64 = 0

  init(
    shards: Int = 1, logger: Logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
  ) throws {
    let configuration = StoreServerConfiguration(
      node: NodeID(4), peers: [NodeID(4): address], directory: "none")
    var limits = ReactorConfiguration()
    limits.residence = Residence(world, host: 0)
    reactor = try Reactor(limits, logger: logger)
    try reactor.begin()
    host = LeadingHost(
      .init(leader: NodeID(4)), (0..<shards).map { configuration.makeShard($0) }, reactor)
    map = ClusterMap(founders: [1, 2, 3], shardCount: configuration.shards)
    host.map = map
    rebalancer = Rebalancer(
      configuration, host, reactor: reactor, reactorIndex: 0, logger: logger)
    rebalancer.start()
  }

  func run(for duration: Duration) throws {
    let end = world.now + duration
    while world.now < end {
      while reactor.isDue { try reactor.turn() }
      _ = world.advance(until: min(end, reactor.nextTimer ?? end))
    }
  }

  /// Changes the map, and shows it to the node.
  func apply(_ change: String) {
    var reply = Reply()
    slot += 1
    map.apply(
      Array(change.utf8).rawSpan, ApplyContext(group: 0, slot: slot, time: 0), reply: &reply)
    #expect(reply.bytes == Array("+OK\r\n".utf8))
    host.map = map
  }

  func end() throws {
    rebalancer.stop()
    try run(for: .seconds(1))
    reactor.end()
  }
}

/// Keeps what is logged.
private final class Notes: LogHandler {
  private let all = Mutex<[String]>([])

  var messages: [String] { all.withLock { $0 } }

  var metadata: Logger.Metadata {
    get { [:] }
    set {}
  }

  var logLevel: Logger.Level {
    get { .notice }
    set {}
  }

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { nil }
    set {}
  }

  func log(event: LogEvent) { all.withLock { $0.append("\(event.message)") } }
}

@Suite("Rebalancer")
struct RebalancerTests {
  @Test("a newcomer does not hand back what it was given, by a map from before it came")
  func newcomer() throws {
    let stage = try Stage()
    try stage.run(for: .seconds(1))
    #expect(stage.host.steps.isEmpty)
    // The map has caught up, and says who is too many.
    stage.apply("join 4 \(stage.address)")
    try stage.run(for: .seconds(1))
    #expect(!stage.host.steps.isEmpty)
    try stage.end()
  }

  @Test("shards take their steps one after the other, not all at the same moment")
  func oneAtATime() throws {
    let stage = try Stage(shards: 2)
    stage.host.members += [Member(id: NodeID(5), kind: .voter)]
    stage.apply("join 4 \(stage.address)")
    var mostAtOnce = 0
    for _ in 0..<100 {
      let before = stage.host.steps.count
      try stage.run(for: .milliseconds(10))
      mostAtOnce = max(mostAtOnce, stage.host.steps.count - before)
    }
    #expect(mostAtOnce == 1)
    #expect(stage.host.steps.count >= 10, "and no fewer than one each at every look")
    try stage.end()
  }

  @Test("a newcomer says once that it is no member yet, and when it has become one")
  func waiting() throws {
    let notes = Notes()
    let stage = try Stage(logger: Logger(label: "test") { _ in notes })
    try stage.run(for: .seconds(4))
    #expect(notes.messages.isEmpty)
    try stage.run(for: .seconds(20))
    #expect(notes.messages.count == 1)
    #expect(notes.messages.first?.hasPrefix("waiting to be added to the cluster map") == true)
    stage.apply("join 4 \(stage.address)")
    try stage.run(for: .seconds(5))
    #expect(notes.messages.last == "added to the cluster map")
    try stage.end()
  }

  @Test("a newcomer keeps others waiting for copies while it gets its own, but not when it is gone")
  func goneNewcomer() throws {
    // Node 2 is connected.
    for (newcomer, isThere) in [(1, false), (2, true)] as [(UInt32, Bool)] {
      let stage = try Stage(shards: 2)
      stage.host.members = [
        Member(id: 4, kind: .voter), Member(id: NodeID(newcomer), kind: .learner),
      ]
      stage.apply("join 4 \(stage.address)")
      stage.apply("drain 3")
      try stage.run(for: .seconds(1))
      #expect(stage.host.steps.isEmpty == isThere)
      try stage.end()
    }
  }

  @Test("a node with a full disk had better not lead, wherever commands come in")
  func fullDisk() throws {
    let stage = try Stage()
    stage.apply("join 4 \(stage.address)")
    for node in 1...2 { stage.apply("drain \(node)") }
    stage.rebalancer.fullDisks = [4]
    for _ in 0..<5 {
      for _ in 0..<1000 { stage.rebalancer.shardLoad?.note(0, isPinned: true) }
      try stage.run(for: .seconds(1))
    }
    #expect(stage.host.preferredLeader == NodeID(3))
    stage.rebalancer.fullDisks = []
    try stage.run(for: .seconds(1))
    #expect(stage.host.preferredLeader == NodeID(4))
    try stage.end()
  }

  @Test("a sole shard is led near its clients, until it is split")
  func soleShard() throws {
    let stage = try Stage()
    stage.apply("join 4 \(stage.address)")
    // Only a node that should hold the shard can be its preferred leader.
    for node in 1...2 { stage.apply("drain \(node)") }
    for _ in 0..<5 {
      for _ in 0..<1000 { stage.rebalancer.shardLoad?.note(0, isPinned: true) }
      try stage.run(for: .seconds(1))
    }
    #expect(stage.host.preferredLeader == NodeID(4))
    // Once another node leads it, this one must not remember, or it would go to and fro.
    stage.host.role = .follower
    stage.apply("split 0 1 8192")
    stage.apply("moved 1")
    try stage.run(for: .seconds(1))
    #expect(stage.host.preferredLeader == nil)
    #expect(stage.rebalancer.shardLoad == nil)
    try stage.end()
  }
}
