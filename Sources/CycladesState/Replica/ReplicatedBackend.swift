package import CycladesPaxos
package import CycladesStateMachine

/// What `Replicated` needs of a replica. Events travel the other way, through a `ReplicaLink`.
package protocol ReplicatedBackend: Sendable {
  var node: NodeID { get }

  /// Replicates a command and returns the machine's reply.
  func propose(_ command: [UInt8]) async throws(ReplicationError) -> [UInt8]

  /// Has this replica's own machine answer a query: linearizably, unless `isStale`.
  func read(_ query: [UInt8], isStale: Bool) async throws(ReplicationError) -> [UInt8]

  /// Waits until the replica has stopped, and stops it if the task is cancelled.
  func run() async throws(ReplicationError)

  /// Stops the replica, and returns when it has.
  func stop() async
}
