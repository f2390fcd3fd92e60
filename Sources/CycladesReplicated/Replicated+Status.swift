public import CycladesOperations
import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine

extension Replicated {
  /// Whether this node should get requests, as `/readyz` reports it. Reading it never waits.
  ///
  /// It becomes true when the node has caught up and votes in all its groups. It is false while one
  /// of them has no leader or quorum, after the node's removal, and from the beginning of a stop.
  public var isReady: Bool { (backend as? ReplicaBackend)?.monitor.isReady ?? !link.isFinished }

  /// The nodes, the leader, lag, waits and problems of the group.
  ///
  /// It needs no quorum, and waits at most a second for the other nodes.
  ///
  /// - Throws: `notDone` if this node has stopped.
  public func status() async throws(ReplicationError) -> AppStatus {
    if let backend = backend as? ReplicaBackend { return try await backend.monitor.report().status }
    return AppStatus(inMemory: node.rawValue, appVersion: try await appVersion())
  }
}
