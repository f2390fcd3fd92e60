package import CycladesPaxos

// Groups that are added while the cluster runs. The application agrees on their numbers and founders,
// and tells every host.

extension ReplicaHost {
  /// The number of groups, including added ones.
  package var groupCount: Int { replicas.count }

  /// Adds the next groups. They take commands at once, and get replicas here once the data folder
  /// has recorded them.
  package func add(_ groups: [GroupConfiguration]) {
    if isStopping || groups.isEmpty { return }
    for group in groups {
      precondition(
        group.id == groupCount && group.founders != nil, "groups are added in order, with founders")
      forwarders.append(
        RequestForwarder(group: groupCount, node: node, limits: configuration.limits, host: self))
      groupConfigurations.append(group)
      replicas.append(nil)
      leaderHints.append(nil)
      awake.addGroup()
      busy.addGroup()
      snapshots.addGroup()
    }
    storage.addGroups(foundedBy: groups.compactMap(\.founders)) { [self] in
      for group in groups where !isStopping && isFounder(of: group) { addReplica(Int(group.id)) }
    }
  }

  /// The founders for a new group on some nodes; `nil` unless all are connected.
  package func founders(on nodes: [NodeID]) -> [Member]? {
    guard nodes.allSatisfy({ $0 == node || peerDirectory.canServeRequests($0) }) else { return nil }
    return nodes.map {
      Member(id: $0, incarnation: $0 == node ? incarnation : peerDirectory.incarnation(of: $0))
    }
  }

  /// Whether this host has one of a group's first replicas.
  func isFounder(of group: GroupConfiguration) -> Bool {
    configuration.share.has(group.id) && !group.isForked && group.members.contains(node)
      && group.founders?.contains { $0.id == node && $0.incarnation == incarnation } != false
  }
}
