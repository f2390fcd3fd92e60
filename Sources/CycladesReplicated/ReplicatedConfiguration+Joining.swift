import CycladesPaxos
import CycladesReplication
package import CycladesStateMachine
import Logging

extension ReplicatedConfiguration {
  /// The top half of the fingerprint that a sharded node announces: "SH" and the version of its formats.
  /// In the second, shards share groups.
  static let shardedFormats: ClosedRange<UInt64> = 0x5348_0001...0x5348_0002

  /// With `joinsAutomatically`, the configuration whose `founders` and `isJoining` are what the data
  /// folder or the peers tell. `isNew` says that this call has found a running cluster to join.
  package func findingCluster() async throws(ReplicationError) -> (Self, isNew: Bool) {
    guard joinsAutomatically, search == nil else { return (self, false) }
    let proposed = founders ?? Array(peers.keys.sorted().prefix(Membership.limit))
    var found = self
    found.search = try await resolved().findCluster(proposing: proposed, logger: logger)
    found.founders = found.search?.founders
    found.isJoining = found.search?.isJoining ?? false
    return (found, found.isJoining)
  }

  /// Throws if the cluster that a `Replicated` has found would never accept it.
  func checkUnsharded() throws(ReplicationError) {
    guard let suffix = search?.announcement?.suffix,
      let fingerprint = suffix.rawSpan.littleEndianInteger(as: UInt64.self),
      Self.shardedFormats.contains(fingerprint >> 32)
    else { return }
    throw ReplicationError(
      .badConfiguration,
      "cluster \"\(cluster)\" is sharded, and this node is not: correct its name or its peers (not done)"
    )
  }

  /// Waits for `add` to make this node a member. If that fails, the node keeps trying by itself.
  package nonisolated(nonsending) func awaitAddition(
    _ add: nonisolated(nonsending) (_ address: String) async throws -> Void
  ) async {
    do {
      try await add(peers[node]!)
    } catch {
      logger.warning("this node has not joined yet; retrying", metadata: ["error": "\(error)"])
    }
  }
}
