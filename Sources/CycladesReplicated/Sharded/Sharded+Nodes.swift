public import CycladesPaxos
import CycladesReplication
import CycladesState
public import CycladesStateMachine
import Synchronization

extension Sharded {
  /// Adds a node to the cluster, and returns when it holds its shards. Any node accepts the call,
  /// including the new one. The call is idempotent.
  ///
  /// Start the node first, with ``ReplicatedConfiguration/isJoining``.
  ///
  /// - Parameters:
  ///   - node: The new node's ID.
  ///   - address: `HOST:PORT`. A host name is resolved again whenever the node is unreachable.
  ///   - zone: Its failure zone. The replicas of a shard are spread over zones. By default the node
  ///     is a zone of its own.
  ///   - weight: Its share of the shards relative to other nodes, from 0.01 to 100; 1 by default.
  ///   - timeout: How long to wait for the moves.
  /// - Throws: `notDone` or `badConfiguration` with the reason if the node was not added. `unknown`
  ///   if it may have been: the moves then continue, and another call waits for them again.
  public func add(
    _ node: NodeID, at address: String, zone: String? = nil, weight: Double? = nil,
    timeout: Duration = .seconds(600)
  ) async throws(ReplicationError) {
    guard node != 0 else {
      throw ReplicationError(.notDone, "`node` is 0, which is reserved: use IDs from 1 (not done)")
    }
    try ReplicationError.check(address: address, field: "address")
    switch await NameResolver.resolve(address) {
    case .success(let resolved):
      try await change(
        .add(address: address, resolved: resolved, zone: zone, weight: weight), of: node, timeout)
    case .failure(let error):
      throw ReplicationError(.notDone, "node \(node) was not added (not done): `address`: \(error)")
    }
  }

  /// Adds this node as it is configured, so that its shards move only once.
  package func addItself(_ configuration: ReplicatedConfiguration) async throws(ReplicationError) {
    try await add(
      node, at: configuration.peers[node]!, zone: configuration.zone, weight: configuration.weight)
  }

  /// Changes the zone or weight of a node, and returns when the shards have moved accordingly.
  /// `nil` keeps a value. Throws like ``add(_:at:zone:weight:timeout:)``.
  public func update(
    _ node: NodeID, zone: String? = nil, weight: Double? = nil, timeout: Duration = .seconds(600)
  ) async throws(ReplicationError) {
    try await change(.update(zone: zone, weight: weight), of: node, timeout)
  }

  /// Moves a node's shards to the others and removes it. When this returns, the node can be stopped
  /// for good. Any node accepts the call, including that one. The call is idempotent.
  ///
  /// The node may be dead, as long as each of its shards has a majority without it.
  ///
  /// - Throws: `notDone` if fewer nodes than the replication factor would remain. Otherwise like
  ///   ``add(_:at:zone:weight:timeout:)``.
  public func remove(
    _ node: NodeID, timeout: Duration = .seconds(600)
  ) async throws(ReplicationError) {
    try await change(.remove, of: node, timeout)
  }

  /// The nodes of the cluster in ascending order, including those that are being removed.
  public func nodes() async throws(ReplicationError) -> [NodeID] {
    try await threads[0].call { node, complete in
      node.tracker.refresh { isFresh in
        let error = ReplicationError(.notDone, "the list of nodes has no leader (not done)")
        complete(isFresh ? .success(node.tracker.map.nodes.map { NodeID($0.id) }) : .failure(error))
      }
    }
  }

  private func change(
    _ kind: NodeChange.Kind, of target: NodeID, _ timeout: Duration
  ) async throws(ReplicationError) {
    let caller = Caller()
    defer { caller.hasLeft.store(true, ordering: .relaxed) }
    try await threads[0].call(interruption: .unknown) { node, complete in
      node.change(kind, of: target, timeout: timeout) {
        caller.hasLeft.load(ordering: .relaxed)
      } _: { error in
        complete(error.map { .failure($0) } ?? .success(()))
      }
    }
  }
}

/// Tells a change that its task no longer waits for it.
private final class Caller: Sendable {
  let hasLeft = Atomic(false)
}
