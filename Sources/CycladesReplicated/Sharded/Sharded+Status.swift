public import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
public import CycladesStateMachine
import CycladesTransport

extension Sharded {
  /// Whether this node should get requests, as `/readyz` reports it. Reading it never waits.
  ///
  /// It becomes true when the node has caught up and votes in all its groups. It is false while none
  /// of them has a leader and a quorum, after the node's removal, and from the beginning of a stop.
  public var isReady: Bool { monitor.isReady }

  /// The nodes, shards, lag, waits and problems of the cluster. Name the type to select this overload:
  /// `let status: AppStatus = try await node.status()`.
  ///
  /// It needs no quorum, and waits at most a second for the other nodes.
  ///
  /// - Throws: `notDone` if this node has stopped.
  @_disfavoredOverload public func status() async throws(ReplicationError) -> AppStatus {
    try await monitor.report().status
  }
}

extension ShardThread: MonitoredReactor {
  func inspect<Value: Sendable>(
    _ body: @escaping @Sendable (ReplicaHost, (any MonitoredMap)?) -> Value
  ) async -> Value? {
    try? await executor.withReactor { [node] _ in body(node.value.host, node.value.tracker) }
  }
}

extension MapTracker: MonitoredMap {
  var listedNodes: [StatusReport.Node] {
    map.nodes.map {
      StatusReport.Node(
        id: $0.id, peerAddress: $0.address, weight: UInt32(($0.weight * 100).rounded()),
        isDraining: $0.isLeaving, zone: $0.zone, isConnected: false)
    }
  }

  func lists(_ node: NodeID) -> Bool { map[node] != nil }

  var groupsOfShards: [UInt32] {
    let layout = knownLayout
    return (0..<UInt32(layout.shardCount)).map(layout.group)
  }
}
