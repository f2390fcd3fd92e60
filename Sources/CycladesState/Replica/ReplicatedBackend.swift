package import CycladesPaxos
package import CycladesStateMachine

/// What `Replicated` needs of a replica. Events travel the other way, through a `ReplicaLink`.
package protocol ReplicatedBackend: Sendable {
  var node: NodeID { get }
  var calls: any CallSink { get }
  var executor: any TaskExecutor { get }

  /// Waits until the replica has stopped, and stops it if the task is cancelled.
  func run() async throws(ReplicationError)

  /// Stops the replica, and returns when it has.
  func stop() async
}
