public import CycladesOperations
import CycladesPaxos
public import CycladesReplicated
import CycladesReplication

extension ActorCluster {
  /// Whether this node should get requests, as `/readyz` reports it. Reading it never waits.
  ///
  /// It becomes true when the node has caught up and votes in all its groups. It is false while none
  /// of them has a leader and a quorum, after the node's removal, and from the beginning of a stop.
  /// A client is ready while it is connected to a node.
  public var isReady: Bool {
    if let client { return client.link.isConnected }
    return backend.sharded?.isReady ?? runtimes.allSatisfy(\.isRunning)
  }

  /// The nodes, shards, lag, waits and problems of the cluster, with its actors and their mailboxes.
  ///
  /// It needs no quorum, and waits at most a second for the other nodes. A client gets the view of
  /// the node that it is connected to.
  ///
  /// - Throws: `notDone` if this node has stopped.
  public func status() async throws(ReplicationError) -> AppStatus {
    if let client { return try await client.link.report().status }
    if let sharded = backend.sharded { return try await sharded.status() }
    let shards = await ActorSampler(self).shards()
    if shards.isEmpty { throw .stopped(by: nil) }
    return AppStatus(
      inMemory: node.rawValue, appVersion: options.appVersion, actors: .init(merging: shards))
  }
}
