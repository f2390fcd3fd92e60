package import CycladesOperations
package import CycladesStateMachine

/// How far a backup is. It starts again from zero if a shard changes its leader before it is copied.
public struct BackupProgress: Sendable, Hashable {
  /// The shards that are copied.
  public let completedShards: Int
  /// The shards of the cluster.
  public let shardCount: Int
  /// The bytes that are copied.
  public let byteCount: Int

  package init(completedShards: Int, shardCount: Int, byteCount: Int) {
    self.completedShards = completedShards
    self.shardCount = shardCount
    self.byteCount = byteCount
  }
}

extension BackupCoordinator {
  package func backUp(to folder: String, reporting report: (@Sendable (BackupProgress) -> Void)?)
    async throws(ReplicationError)
  {
    try await backUp(
      to: folder,
      progress: {
        report?(BackupProgress(completedShards: $0, shardCount: shardCount, byteCount: $1))
      })
  }
}
