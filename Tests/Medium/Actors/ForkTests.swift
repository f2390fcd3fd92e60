import CycladesActorTesting
import Foundation
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests
@testable import CycladesReplicated
@testable import CycladesReplication

distributed actor Badge: DurableActor {
  typealias ActorSystem = ActorCluster
  static let number = ActorIndex<Badge, Int>("number") { $0 }
  static let code = ActorIndex<Badge, String>("code", unique: true) { $0.map { "code \($0)" } }
  static let indexes: [any AnyActorIndex] = [number, code]
  var state: Int?

  distributed func set(_ number: Int) { state = number }
  distributed func nap() async throws { try await Task.sleep(for: .seconds(3)) }
}

extension ActorCluster {
  fileprivate func groups() async throws -> [UInt32?] { try await status().shards.map(\.group) }

  fileprivate func leaders() async throws -> Set<UInt32?> {
    Set(try await status().shards.map(\.leader))
  }

  fileprivate func withHost<Value: Sendable>(_ body: @escaping @Sendable (ReplicaHost) -> Value)
    async -> Value?
  {
    await runtimes[0].call { body(($0.access as! ShardNode<ActorShard>).host) }
  }

  /// Waits for a snapshot of the first group that covers `slot`, with no row of `rowBytes` unsealed.
  fileprivate func awaitSnapshot(through slot: UInt64, sealing rowBytes: Int) async throws {
    try await waitUntil {
      await withHost { host in
        guard let replica = host.replica(0), replica.core.applied >= slot,
          replica.shardRuns.allSatisfy({ $0.machine.unsealedByteCount < rowBytes })
        else { return false }
        return (try? host.snapshots.require(0, through: replica.core.applied, now: host.now))
          == true
      } == true
    }
  }

  fileprivate func awaitGroups(_ groups: [UInt32]) async throws {
    try await waitUntil {
      let status = try await status()
      return status.shards.map(\.group) == groups
        && status.shards.allSatisfy { $0.leader != nil && $0.members == $0.planned }
    }
  }
}

@Suite(.timeLimit(.minutes(5))) struct ForkTests {
  private let types: [any DurableActor.Type] = [Folder.self, Badge.self]

  private func start(
    _ id: UInt32, of nodes: LoopbackNodes, reactors: Int = 1, sharesGroups: Bool = true,
    backup: String? = nil
  )
    async throws -> ActorCluster
  {
    var configuration = nodes.configuration(id, founders: 3)
    configuration.reactors = reactors
    configuration.sharesGroups = sharesGroups
    return try await ActorCluster.start(
      configuration, actors: types, options: nodes.options, restoringFrom: backup)
  }

  private func found(_ nodes: LoopbackNodes, sharesGroups: Bool = true, backup: String? = nil)
    async throws -> [ActorCluster]
  {
    var clusters: [ActorCluster] = []
    for id: UInt32 in 1...3 {
      clusters.append(try await start(id, of: nodes, sharesGroups: sharesGroups, backup: backup))
    }
    return clusters
  }

  private func expectBadges(below count: Int, in cluster: ActorCluster) async throws {
    let keys = (0..<count).map { "\($0)" }
    #expect(
      try await cluster.keys(orderedBy: Badge.number).reduce(into: []) { $0.append($1) } == keys)
    #expect(
      try await cluster.keys(of: Badge.self).reduce(into: []) { $0.append($1) }.sorted()
        == keys.sorted())
    for number in [0, count / 2, count - 1, count] {
      let found = try await cluster.keys(where: Badge.code, is: "code \(number)").reduce(into: []) {
        $0.append($1)
      }
      #expect(found == (number < count ? ["\(number)"] : []))
    }
  }

  @Test("a node with two reactors forks the group under calls, which neither fail nor repeat")
  func underCalls() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.sealBytes = 2000
    var clusters = try await found(nodes)
    let client = try await ActorCluster.connect(
      cluster: "test", to: ["127.0.0.1:\(nodes.ports[0])"], actors: types, options: nodes.options)
    for number in 0..<40 { try await client.actor(Badge.self, "\(number)").set(number) }
    try await client.forEachFolder(below: 200) { try await $0.write(200) }
    #expect(try await client.groups() == [0, 0, 0, 0, 0, 0])

    let callers = [client, clusters[1]].enumerated().map { index, cluster in
      Task {
        var round = 0
        while !Task.isCancelled {
          round += 1
          // A task of its own is not cancelled.
          try await Task { [round] in
            for key in 0..<12 {
              let visits = try await cluster.actor(Folder.self, "\(12 * index + key)").visit()
              #expect(visits == round)
            }
            try await expectBadges(below: 40, in: cluster)
          }.value
        }
      }
    }
    clusters.append(try await start(4, of: nodes, reactors: 2))
    try await client.awaitGroups([0, 1, 2, 3, 0, 1])
    for caller in callers { caller.cancel() }
    for caller in callers { try await caller.value }

    for cluster in [client] + clusters { await cluster.stop() }
    clusters = try await found(nodes) + [start(4, of: nodes, reactors: 2)]
    try await clusters[3].forEachFolder(below: 200) {
      let text = try await $0.text()
      #expect(text.count > 200)
    }
    try await expectBadges(below: 40, in: clusters[3])
    for cluster in clusters { await cluster.stop() }
  }

  @Test(
    "a cluster with a group for each shard gathers its leaders, takes a new node, and is restored as one group"
  )
  func ownGroups() async throws {
    let nodes = try LoopbackNodes()
    var clusters = try await found(nodes, sharesGroups: false)
    for number in 0..<40 { try await clusters[0].actor(Badge.self, "\(number)").set(number) }
    try await waitUntil {
      let leaders = try await clusters[0].leaders()
      return leaders.count == 1 && leaders != [nil]
    }
    clusters.append(try await start(4, of: nodes))
    try await clusters[3].awaitGroups([0, 1, 2, 3, 4, 5])
    try await expectBadges(below: 40, in: clusters[3])
    try await clusters[3].backUp(to: nodes.folder + "/backup")
    for cluster in clusters { await cluster.stop() }

    let others = try LoopbackNodes()
    clusters = try await found(others, backup: nodes.folder + "/backup")
    try await clusters[0].awaitGroups([0, 0, 0, 0, 0, 0])
    try await expectBadges(below: 40, in: clusters[0])
    for cluster in clusters { await cluster.stop() }
    withExtendedLifetime((nodes, others)) {}
  }

  @Test("a large group forks, and a node deletes the runs of the shards that have left it")
  func bySize() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.sealBytes = 2000
    var clusters = try await found(nodes)
    try await clusters[0].forEachFolder(below: 200) { try await $0.write(5000) }
    // A snapshot is not replaced for runs of less than four times its size, and one that was taken
    // amid the writes is large.
    var last: UInt64 = 0
    for cluster in clusters {
      last = max(last, await cluster.withHost { $0.replica(0)?.core.applied ?? 0 } ?? 0)
    }
    for cluster in clusters { try await cluster.awaitSnapshot(through: last, sealing: 5000) }
    clusters.append(try await start(4, of: nodes))
    try await clusters[0].awaitGroups([0, 1, 0, 1, 0, 1])
    for cluster in clusters {
      await cluster.runtimes[0].call {
        ($0.access as! ShardNode<ActorShard>).forker?.groupBytesMax.unevenNodes = 1000
      }
    }
    try await clusters[0].awaitGroups([0, 1, 2, 3, 4, 5])
    // A node keeps what a peer has fetched from it for a minute, in case the peer resumes.
    try await Task.sleep(for: .seconds(50))
    try await waitUntil {
      let shards = try await clusters[0].status().shards
      return try clusters.allSatisfy { cluster in
        let id = cluster.node.rawValue
        let runs = try FileManager.default.contentsOfDirectory(atPath: "\(nodes.folder)/\(id)")
          .filter { $0.hasPrefix("run-") }
        return Set(runs.map { UInt32($0.split(separator: "-")[1]) })
          == Set(shards.filter { $0.members.contains(id) }.map(\.id))
      }
    }
    for cluster in clusters { await cluster.stop() }
  }

  @Test("leaders follow the callers, except to a node of low weight, and a client follows them")
  func leadership() async throws {
    let nodes = try LoopbackNodes()
    let clusters = try await found(nodes)
    try await clusters[0].actor(Badge.self, "0").set(0)
    try await clusters[0].update(1, weight: 0.4)
    let client = try await ActorCluster.connect(
      cluster: "test", to: ["127.0.0.1:\(nodes.ports[0])"], actors: types, options: nodes.options)
    func gather(on node: NodeID) async {
      await clusters[0].runtimes[0].call { $0.access.request(.gatherLeaders(on: node)) }
    }
    for node: UInt32 in [2, 3] {
      try await waitUntil {
        await gather(on: NodeID(node))
        return try await client.leaders() == [node]
      }
    }
    for _ in 0..<20 {
      await gather(on: 1)
      try await Task.sleep(for: .milliseconds(100))
      #expect(try await client.leaders() == [3])
    }

    try await waitUntil {
      try await client.actor(Badge.self, "0").set(0)
      return client.client!.leaders.link(to: 0, atSecond: 0).link != nil
    }
    let naps = (0..<20).map { key in Task { try await client.actor(Badge.self, "\(key)").nap() } }
    try await waitUntil { await clusters[2].runtimes[0].call { $0.calls.count } ?? 0 >= 20 }
    for nap in naps { nap.cancel() }
    for cluster in [client] + clusters { await cluster.stop() }
  }

  @Test("simulated clusters fork, except those that are as release 0.5.0 founded them")
  func simulated() throws {
    var options = ActorOptions()
    options.shards = 8
    for (seed, isShared) in [(1, true), (14, false)] as [(UInt64, Bool)] {
      try ActorSimulation.run([Folder.self], seed: seed, options: options) { simulation in
        let before = simulation.groupCount
        await simulation.sleep(for: .seconds(30))
        #expect(isShared ? simulation.groupCount > before : before == 8)
      }
    }
  }
}
