public import CycladesReplicated

extension ActorCluster {
  /// Changes the zone or weight of a node, and returns when the actors have moved accordingly.
  ///
  /// A node whose configuration has a zone or weight sets it again at its next start.
  ///
  /// - Parameters:
  ///   - node: Any node of the cluster.
  ///   - zone: Its failure zone; `nil` keeps it. An actor's replicas are spread over zones.
  ///   - weight: Its share of the actors relative to other nodes, from 0.01 to 100; `nil` keeps it.
  ///   - timeout: How long to wait for the moves.
  /// - Throws: As `Sharded.update` does.
  public func update(
    _ node: NodeID, zone: String? = nil, weight: Double? = nil, timeout: Duration = .seconds(600)
  ) async throws(ReplicationError) {
    guard client == nil else {
      throw ReplicationError(
        .notDone, "a client cannot update a node: call this on any node (not done)")
    }
    guard let sharded = backend.sharded else {
      throw ReplicationError(.notDone, "only a cluster with data folders has nodes (not done)")
    }
    try await sharded.update(node, zone: zone, weight: weight, timeout: timeout)
  }
}
