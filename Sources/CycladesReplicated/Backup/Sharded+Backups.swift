public import CycladesOperations
import CycladesState
public import CycladesStateMachine

extension Sharded {
  /// Writes a backup of all shards as they were at one instant during the call, while the cluster
  /// serves. Commands wait for a few round trips at that instant.
  ///
  /// - Parameters:
  ///   - folder: A new or empty folder on this machine. Nothing is left in it after an error.
  ///   - progress: Called whenever a part is written.
  public func backUp(to folder: String, progress: (@Sendable (BackupProgress) -> Void)? = nil)
    async throws(ReplicationError)
  {
    try await backupCoordinator.backUp(to: folder, reporting: progress)
  }

  package var backupCoordinator: BackupCoordinator {
    BackupCoordinator(sinks, shardCount: shards.count)
  }

  /// Like ``start(_:shards:replicationFactor:_:)``, but a new cluster begins with a backup. Give every
  /// founder the same one. The cluster may have any nodes, but needs the backup's number of shards.
  ///
  /// The backup is ignored if it is `nil`, if the data folder has data, or if the node joins a running
  /// cluster.
  ///
  /// - Throws: If the backup is damaged, of another state or a later app version, or not that of the
  ///   other founders. The data folder then stays without data.
  @inlinable public static func start(
    _ initial: State, shards: Int, replicationFactor: Int = 3,
    _ configuration: ReplicatedConfiguration, restoringFrom backup: String?
  ) async throws(ReplicationError) -> Sharded {
    let (configuration, monitor) = try await configuration.beginStart()
    defer { monitor.endStart() }
    if let backup {
      try await configuration.restore(initial, from: backup, layout: (shards, replicationFactor))
    }
    return try await start(
      initial, shards: shards, replicationFactor: replicationFactor, configuration)
  }
}
