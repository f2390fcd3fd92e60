import CycladesTesting
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Glibc

/// A large cluster of whole nodes in virtual time: it elects leaders, idles, serves transactions, and
/// goes on serving when one of its four zones loses power.
package final class ScaleSimulation {
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  private let world: World
  private let folder: String
  private let shardCount: Int
  private let clientReactor: Reactor
  private var nodes: [(host: Int, reactor: Reactor, store: HostedStore)] = []
  private var random: SplitMix

  private static let (shardsPerNode, zoneCount) = (16, 4)
  private static let (plainPort, peerPort): (UInt16, UInt16) = (7100, 7200)
  /// Reactors run at this interval and not after every event, so it adds to each latency.
  private static let step = Duration.milliseconds(2)

  package init(nodes count: Int, seed: UInt64, folder: String) throws {
    world = World(World.Options(seed: seed, hosts: count + 1))
    self.folder = "\(folder)/cyclades-simulation-\(getpid())-\(count)"
    (shardCount, random) = (count * Self.shardsPerNode, SplitMix(seed: seed))
    clientReactor = try Self.reactor(world, host: count)
  }

  private static func reactor(_ world: World, host: Int) throws -> Reactor {
    var limits = NodeCluster.limits(world, host: host)
    limits.connectionsMax = 2048
    let reactor = try Reactor(limits, logger: NodeCluster.silentLogger)
    try reactor.begin()
    return reactor
  }

  /// Reports each phase, and returns the messages that an idle node receives per second.
  package func run(report: (String) -> Void) throws -> Int {
    try boot()
    report("\(shardCount) shards have leaders after \(try wait("leaders", isLed))")
    report(
      "all are spread over \(Self.zoneCount) zones after \(try wait("the placement", isPlaced)) more"
    )
    _ = try wait("idle shards") {
      nodes.allSatisfy { node in
        node.store.heldGroups.allSatisfy { $0.isQuiet || $0.id == shardCount }
      }
    }
    let (before, seconds) = (nodes.map(\.reactor.statistics.frames), 10)
    try drive(for: .seconds(seconds))
    let rates = zip(nodes, before).map { Int($0.reactor.statistics.frames - $1) / seconds }
    let mean = rates.reduce(0, +) / rates.count
    report(
      "an idle node receives \(mean) messages/s, the busiest \(rates.max()!); the map has \(nodes[0].store.map?.encoded.count ?? 0) bytes"
    )
    try serve(report)
    return mean
  }

  private func serve(_ report: (String) -> Void) throws {
    let workload = TransactionWorkload(keys: 200, seed: random.next())
    workload.scanRate = 0
    let clients = (0..<16).map { _ in
      PipelineClient(workload, on: clientReactor) { [unowned self] in
        World.address(of: nodes[random.index(below: nodes.count)].host, port: Self.plainPort)
      } pause: {
        .milliseconds(5)
      }
    }
    for client in clients { client.start() }
    _ = try wait("transactions") { workload.doneCount >= 1000 }
    powerOff { $0 % Self.zoneCount == 0 }
    report(
      "without a zone, all shards and the map have leaders after \(try wait("new leaders", isLed))")
    let goal = workload.doneCount + 1000
    _ = try wait("transactions without a zone") { workload.doneCount >= goal }
    workload.end()
    _ = try wait("the final values") { workload.isOver && clients.allSatisfy(\.isIdle) }
    _ = try wait("the last locks") { nodes.allSatisfy { $0.store.openTransactionCount == 0 } }
    if let anomaly = workload.failure ?? workload.history.check() {
      throw Failure(description: anomaly)
    }
    report(
      "\(workload.doneCount) transactions and pipelined commands before and after are strictly serializable"
    )
  }

  private func boot() throws {
    let hosts = 0..<shardCount / Self.shardsPerNode
    let peers = Dictionary(
      uniqueKeysWithValues: hosts.map {
        (NodeID(UInt32($0 + 1)), World.address(of: $0, port: Self.peerPort))
      })
    for host in hosts {
      var configuration = StoreServerConfiguration(
        node: NodeID(UInt32(host + 1)), peers: peers, directory: "\(folder)/\(host + 1)")
      configuration.clusterListen = World.address(of: host, port: 7000)
      configuration.plainListen = World.address(of: host, port: Self.plainPort)
      (configuration.shards, configuration.zone) = (shardCount, "zone-\(host % Self.zoneCount)")
      configuration.hostLimits.segmentBytes = 1 << 20
      configuration.hostLimits.logBytesTarget = 16 << 20
      let reactor = try Self.reactor(world, host: host)
      nodes.append(
        (
          host, reactor,
          try HostedStore(configuration, on: reactor, logger: NodeCluster.silentLogger)
        ))
    }
  }

  private var leaders: [GroupStatus] {
    nodes.flatMap(\.store.heldGroups).filter { $0.role == .leader }
  }

  private func isLed() -> Bool { Set(leaders.map(\.id)).count == shardCount + 1 }

  private func isPlaced() -> Bool {
    guard let map = nodes[0].store.map, map.version.has(.largeClusters),
      map.nodes.allSatisfy({ !$0.zone.isEmpty }),
      nodes.allSatisfy({ $0.store.map?.epoch == map.epoch }), isLed()
    else { return false }
    return leaders.allSatisfy { group in
      let planned =
        group.id == shardCount ? map.voters().map(String.init) : map.plan.members(of: Int(group.id))
      return group.nextMembership == nil
        && group.membership?.members.filter(\.kind.votes).map { "\($0.id)" } == planned
    }
  }

  /// Runs until a condition holds, and returns how long that took.
  private func wait(_ subject: String, _ isDone: () -> Bool) throws -> String {
    for tenths in 0..<1200 {
      if isDone() { return "\(Double(tenths) / 10) s" }
      try drive(for: .milliseconds(100))
    }
    throw Failure(description: "timed out waiting for \(subject)")
  }

  private func drive(for duration: Duration) throws {
    let (end, reactors) = (world.now + duration, nodes.map(\.reactor) + [clientReactor])
    while world.now < end {
      let next = world.now + Self.step
      while world.advance(until: next) {}
      for reactor in reactors {
        while reactor.isDue { try reactor.turn() }
      }
    }
    if let error = nodes.lazy.compactMap(\.store.failure).first { throw error }
  }

  private func powerOff(where isAffected: (Int) -> Bool) {
    for (host, reactor, store) in nodes where isAffected(host) {
      world.crash(host, isSilent: true)
      store.abandon()
      for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
      reactor.end()
    }
    nodes.removeAll { isAffected($0.host) }
  }

  package func tearDown() {
    powerOff { _ in true }
    clientReactor.end()
    try? Files.removeTree(folder)
  }
}
