package import CycladesPaxos
package import CycladesReplication

/// One reactor of an app's node.
package protocol MonitoredReactor: AnyObject, Sendable {
  /// Returns the result of `body` on the reactor's thread; `nil` if that has stopped.
  func inspect<Value: Sendable>(
    _ body: @escaping @Sendable (ReplicaHost, (any MonitoredMap)?) -> Value
  ) async -> Value?
}

/// A reactor's copy of the cluster map, in an app that has shards. Its group follows theirs.
package protocol MonitoredMap {
  /// Whether the copy has been current since the node started.
  var isConfirmed: Bool { get }
  var listedNodes: [StatusReport.Node] { get }

  func lists(_ node: NodeID) -> Bool
  /// The nodes that should hold a group.
  func voters(of group: UInt32) -> [NodeID]
  /// By shard, the group that holds it.
  var groupsOfShards: [UInt32] { get }
}

extension Replica: MonitoredReactor {
  package func inspect<Value: Sendable>(
    _ body: @escaping @Sendable (ReplicaHost, (any MonitoredMap)?) -> Value
  ) async -> Value? {
    await inspectHost { body($0, nil) }
  }
}

extension ReplicaHost {
  /// False before this node is added to its cluster, and after it is removed.
  func isMember(of map: (any MonitoredMap)?) -> Bool {
    if let map { return map.lists(configuration.node) }
    let group = status(of: 0)
    return group.role != nil && group.holders.contains(configuration.node)
  }
}
