@testable import CycladesActors
@testable import CycladesReplicated
@testable import CycladesReplication

extension Sharded {
  /// Has this node write the snapshots that it would write after 128 MiB of log.
  func takeSnapshots() async throws {
    for shard in shards {
      let applied = try await threads[0].call { $1(.success($0.host.member(shard)?.core.applied)) }
      guard let applied else { continue }
      while try await !threads[0].call({
        $1(.success(try! $0.host.snapshots.require(shard, through: applied, now: $0.host.now)))
      }) {
        try await Task.sleep(for: .milliseconds(10))
      }
    }
  }
}

extension ActorCluster {
  func takeSnapshots() async throws { try await backend.sharded!.takeSnapshots() }

  func leader(of key: String) async throws -> NodeID {
    let sharded = backend.sharded!
    return try await sharded.status()[sharded.shard(of: key)].leader!
  }
}
