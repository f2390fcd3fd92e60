public import CycladesOperations
import CycladesReplication
import CycladesState
public import CycladesStateMachine

extension ShardedClient {
  /// Whether a node has accepted the client's current connection.
  public var isReady: Bool { link.isConnected }

  /// The cluster as the connected node sees it.
  public func status() async throws(ReplicationError) -> AppStatus {
    try await link.report().status
  }

  /// Like ``Sharded/backUp(to:progress:)``, to a folder on the client's machine.
  public func backUp(to folder: String, progress: (@Sendable (BackupProgress) -> Void)? = nil)
    async throws(ReplicationError)
  {
    try await BackupCoordinator(link).backUp(to: folder, reporting: progress)
  }
}

extension ReplicatedClient {
  /// Whether a node has accepted the client's current connection.
  public var isReady: Bool { client.isReady }

  /// The cluster as the connected node sees it.
  public func status() async throws(ReplicationError) -> AppStatus { try await client.status() }

  /// Like `Replicated.backUp(to:progress:)`, to a folder on the client's machine.
  public func backUp(to folder: String, progress: (@Sendable (BackupProgress) -> Void)? = nil)
    async throws(ReplicationError)
  {
    try await client.backUp(to: folder, progress: progress)
  }
}
