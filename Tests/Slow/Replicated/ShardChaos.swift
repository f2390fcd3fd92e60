import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

@testable import CycladesReplicated
@testable import CycladesReplicatedTests

/// One seeded run: nodes join and leave under steady load, while others crash and are partitioned.
struct ShardChaos {
  private let cluster: ShardWorld
  private var members: [NodeID]
  /// By shard, the nodes that some placement so far has named.
  private var expected: [Set<NodeID>]
  /// Nodes that have crashed and will restart, and pairs that cannot talk.
  private var down: [NodeID] = []
  private var blocked: [(NodeID, NodeID)] = []

  init(seed: UInt64, shardsMax: Int = 8) throws {
    var random = SplitMix(seed: ~seed)
    let factor = [1, 2, 3, 3, 3].randomElement(using: &random)!
    members = (1...[1, 2, 3, 3, 3, 4, 4, 6].randomElement(using: &random)!).map { NodeID($0) }
    cluster = try ShardWorld(
      seed: seed, shards: .random(in: 1...shardsMax, using: &random), replicationFactor: factor,
      founders: members,
      // Short enough that the faults below get nodes evicted.
      evictionGrace: seed % 3 == 0 ? .milliseconds(500) : nil)
    expected = cluster.placement(on: members)
  }

  /// Returns the number of commands that were applied.
  mutating func run(changes: Int) throws -> Int {
    try cluster.run(for: .seconds(1))
    for _ in 0..<changes { try changeNodes() }
    try heal()
    let placement = cluster.placement(on: members)
    try cluster.run(until: "the shards are on \(placement)") { [cluster] in
      cluster.holders == placement
    }
    if placement[0].count >= 3, draw(4) == 0 { try loseFolder(placement) }
    try cluster.checkAllShards()
    try require(
      cluster.evictionGrace != nil
        || zip(cluster.everMembers, expected).allSatisfy { $0.isSubset(of: $1) },
      "shards were on \(cluster.everMembers), but the ring named only \(expected)")
    try require(cluster.failures.isEmpty, "nodes stopped: \(cluster.failures)")
    return cluster.known.reduce(0) { $0 + $1.count }
  }

  private func loseFolder(_ placement: [Set<NodeID>]) throws {
    let node = members[draw(members.count)]
    cluster.crash(node)
    try cluster.wipe(node)
    try cluster.start(node, isJoining: true)
    try cluster.run(until: "node \(node) has its shards again") {
      cluster.holders == placement && cluster.isHealthy
    }
  }

  private mutating func changeNodes() throws {
    let factor = cluster.settings.replicationFactor
    let outsiders = (1...UInt32(ShardWorld.nodesMax)).map { NodeID($0) }.filter {
      !members.contains($0)
    }
    if members.count <= factor || !outsiders.isEmpty && draw(2) == 0 {
      // A newcomer must be told of a node that is still in the cluster.
      try heal()
      let node = outsiders[draw(outsiders.count)]
      try cluster.start(node)
      members.append(node)
      return try complete(.add(node), of: node)
    }
    let node = members.remove(at: draw(members.count))
    if factor >= 3, draw(2) == 0 {
      try heal()
      try cluster.run(for: .seconds(2))
      cluster.crash(node, isSilent: draw(2) == 0)
    }
    try complete(.remove, of: node)
    // The call has returned, so nothing may depend on the node.
    try require(!cluster.isMember(node), "node \(node) is removed, but still has a replica")
    down.removeAll { $0 == node }
    cluster.crash(node)
  }

  /// Repeats a call at random nodes until it succeeds. Faults strike during the first seconds.
  private mutating func complete(_ kind: NodeChange.Kind, of node: NodeID) throws {
    expected = zip(expected, cluster.placement(on: members)).map { $0.union($1) }
    var isDone = false
    var last: ReplicationError?
    var caller: ShardNode<Numbers>?
    let finish = { (error: ReplicationError?) in (isDone, last, caller) = (error == nil, error, nil)
    }
    for step in 0..<1200 {
      if isDone { return }
      if step < 60, draw(8) == 0 { try injectFault() } else if step == 60 { try heal() }
      if caller?.host.isStopping != false,
        let id = cluster.running.randomElement(using: &cluster.random)
      {
        caller = cluster.nodes[id]
        cluster.on(id) {
          $0.change(kind, of: node, timeout: .seconds(30), finish)
        }
      }
      try cluster.run(for: .milliseconds(100))
    }
    try require(false, "\(kind) of node \(node) never completed: \(last?.message ?? "no reply")")
  }

  private mutating func injectFault() throws {
    let running = cluster.running
    guard let node = running.randomElement(using: &cluster.random) else { return try heal() }
    switch draw(6) {
    case 0, 1:
      cluster.crash(node, isSilent: draw(2) == 0)
      down.append(node)
    case 2:
      // Cuts the node off from all others, or from some.
      let isTotal = draw(2) == 0
      for other in running where other != node && (isTotal || draw(2) == 0) {
        cluster.block(node, other, true)
        blocked.append((node, other))
      }
    case 3:
      for node in running { cluster.crash(node, isSilent: true) }
      for node in running { try cluster.start(node) }
    default: try heal()
    }
  }

  private mutating func heal() throws {
    for (a, b) in blocked { cluster.block(a, b, false) }
    for node in down { try cluster.start(node) }
    (blocked, down) = ([], [])
  }

  private func draw(_ bound: Int) -> Int { .random(in: 0..<bound, using: &cluster.random) }

  private func require(_ condition: Bool, _ message: @autoclosure () -> String) throws {
    if !condition { throw ShardWorld.Violation(description: message()) }
  }
}
