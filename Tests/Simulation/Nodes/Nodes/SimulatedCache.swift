import CycladesGroupSimulator
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// Uses a cluster as a cache, and checks that it evicts what is needed and no more.
final class SimulatedCache {
  private let policy: MemoryPolicy
  /// By node.
  private var limits: [Int]
  private let workload: CacheWorkload
  private var clients: [PipelineClient] = []
  /// By shard: the size of its most advanced replica so far.
  private var sizes: [UInt32: (applied: Slot, byteCount: Int)] = [:]
  /// By node: the shards that it has held.
  private var held: [Set<UInt32>]
  private var hasBeenFull = false

  private static let limit = 256 << 10
  /// The fullest node must stay so full.
  private static let percentMin = 90

  init(seed: UInt64, nodeCount: Int) {
    var random = SplitMix(seed: seed ^ 0x63_6163_6865)
    policy = MemoryPolicy.allCases[1 + random.index(below: MemoryPolicy.allCases.count - 1)]
    limits = Array(repeating: random.chance(300) ? 2 * Self.limit : Self.limit, count: nodeCount)
    limits[random.index(below: nodeCount)] = Self.limit
    held = Array(repeating: [], count: nodeCount)
    workload = CacheWorkload(
      seed: ~seed, persistsKeys: policy.isVolatile)
  }

  func configure(_ configuration: inout StoreServerConfiguration, ofNode index: Int) {
    configuration.maximumMemoryBytes = limits[index]
    configuration.memoryPolicy = policy
    configuration.evictionGrace = nil
  }

  func start(in cluster: NodeCluster) {
    cluster.note("the policy is \(policy.rawValue), and the limits are \(limits)")
    clients = (0..<cluster.options.clients).map { _ in
      PipelineClient(workload, on: cluster.clientReactor) { [unowned cluster] in
        cluster.plainAddress(cluster.someNode())
      } pause: { [unowned cluster] in
        .microseconds(Int64(cluster.random.uniform(100...80_000))) + cluster.clientPause
      }
    }
    for client in clients { client.start() }
  }

  func observe(_ cluster: NodeCluster) {
    if let message = workload.failure { return cluster.fail(.linearizability, message) }
    for (index, node) in cluster.nodes.enumerated() {
      for (shard, applied, byteCount) in node.store?.shardSizes ?? [] {
        held[index].insert(shard)
        if applied > sizes[shard]?.applied ?? 0 { sizes[shard] = (applied, byteCount) }
      }
    }
    let percent = zip(held, limits).reduce(0) { most, node in
      max(most, 100 * node.0.reduce(0) { $0 + (sizes[$1]?.byteCount ?? 0) } / node.1)
    }
    if percent >= Self.percentMin {
      hasBeenFull = true
    } else if hasBeenFull {
      cluster.fail(.durability, "too much was evicted: the fullest node is at \(percent) %")
    }
  }

  /// Checks the healed cluster.
  func end(in cluster: NodeCluster) {
    let goal = workload.writtenBytes + Self.limit / 2
    cluster.expectEventually("writers do not fill the cache") {
      workload.writtenBytes >= goal && hasBeenFull
    }
    workload.isEnding = true
    cluster.expectEventually("the final keys cannot be read") {
      workload.isOver && clients.allSatisfy(\.isIdle)
    }
    cluster.expectEventually("a node stays over its limit") {
      zip(cluster.nodes, limits).allSatisfy { node, limit in
        node.store?.shardSizes.reduce(0) { $0 + $1.byteCount } ?? .max < limit
      }
    }
    cluster.statistics.transactions = workload.doneCount
  }
}
