public import CycladesPaxos
import CycladesReplication
public import CycladesState
public import CycladesStateMachine

extension Replicated {
  /// Adds a node to the group, and returns when it votes. Any replica accepts the call.
  ///
  /// Start the node first, with ``ReplicatedConfiguration/isJoining``. All replicas learn and store
  /// its address. The call is idempotent.
  ///
  /// - Parameters:
  ///   - node: The new member's ID.
  ///   - address: `HOST:PORT`. A host name is resolved again whenever the node is unreachable.
  ///   - timeout: How long to wait for the node to be reachable and to catch up.
  /// - Throws: `notDone` with the reason if the members are unchanged, as when the node is
  ///   unreachable or has other founders. `unknown` if it may be a learner, and may yet vote.
  public func add(
    _ node: NodeID, at address: String, timeout: Duration = .seconds(30)
  ) async throws(ReplicationError) {
    try await replica(to: "add a node").add(node, at: address, timeout: timeout)
  }

  /// Removes a node from the group, and returns when that is in force. Any replica accepts the
  /// call, including that node. The call is idempotent.
  ///
  /// - Throws: `notDone` with the reason if the members are unchanged, as when the others could not
  ///   form a quorum. `unknown` if the change may still take effect.
  public func remove(_ node: NodeID) async throws(ReplicationError) {
    try await replica(to: "remove a node").remove(node)
  }

  /// The voting members in ascending order, as this replica knows them. Empty if it has stopped or
  /// has no copy of the state.
  public func voters() async -> [NodeID] {
    guard let backend = backend as? ReplicaBackend else { return [node] }
    let members = await backend.replica.status()?.membership?.members ?? []
    return members.filter(\.kind.votes).map(\.id).sorted()
  }

  /// Writes a snapshot of this replica's state, and returns when it is durable. A restart then
  /// decodes it instead of replaying the log.
  public func takeSnapshot() async throws(ReplicationError) {
    try await replica(to: "take a snapshot").takeSnapshot()
  }

  func replica(to action: String) throws(ReplicationError) -> Replica {
    guard let backend = backend as? ReplicaBackend else {
      throw ReplicationError(
        .notDone, "an in-memory replica cannot \(action): use Replicated.start (not done)")
    }
    return backend.replica
  }
}
