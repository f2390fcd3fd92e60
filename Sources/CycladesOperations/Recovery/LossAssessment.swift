package import CycladesPaxos
package import CycladesReplication

/// What a stopped node's folders have of each group, and whether recovery can do something with that.
package struct LossAssessment {
  /// Why recovery would change nothing.
  package enum Obstacle: Equatable {
    /// A group has lost its quorum, and other nodes could continue it too.
    case otherSurvivors(group: UInt32, [NodeID])
    case noLostNodes
    /// This node holds all groups, and they can do without the lost nodes.
    case quorumSurvives
    case nothingToRecover
  }

  /// By ID.
  package let groups: [QuorumLoss.GroupReport]
  package let lost: [NodeID]

  /// - Parameter exists: False for a group that has yet to fork.
  package init(_ folders: [QuorumLoss], lost: Set<NodeID>, exists: (UInt32) -> Bool = { _ in true })
  {
    groups = folders.flatMap(\.groups).filter { exists($0.id) }.sorted { $0.id < $1.id }
    self.lost = lost.sorted()
  }

  package func groups(with fate: QuorumLoss.GroupReport.Fate) -> [UInt32] {
    groups.filter { $0.fate == fate }.map(\.id)
  }

  package var recoversAnyGroup: Bool { !groups(with: .goesOn).isEmpty }

  package var obstacle: Obstacle? {
    for group in groups {
      guard case .hasOtherSurvivors(let others) = group.fate else { continue }
      return .otherSurvivors(group: group.id, others)
    }
    if recoversAnyGroup { return nil }
    if lost.isEmpty { return .noLostNodes }
    // A group without a replica here may have lost its quorum, and be recovered on another node.
    guard groups(with: .absent).isEmpty else { return nil }
    return groups(with: .hasQuorum).isEmpty ? .nothingToRecover : .quorumSurvives
  }

  /// As in "nodes 2, 3".
  package var lostNodes: String { "node\(lost.count == 1 ? "" : "s") \(Self.list(lost))" }

  package static func list(_ items: [some CustomStringConvertible]) -> String {
    items.map(\.description).joined(separator: ", ")
  }

  package static func describe(_ group: QuorumLoss.GroupReport) -> String {
    let fate =
      switch group.fate {
      case .absent: "no replica on this node"
      case .hasQuorum: "still has a quorum without the lost nodes: left unchanged"
      case .goesOn: "quorum lost: can be recovered from this node"
      case .isAlone: "this node is already its only member"
      case .isLost: "corrupt: this node has no usable state"
      case .hasOtherSurvivors(let others): "quorum lost; also survives on node \(list(others))"
      }
    // A node does not know the members of a group that it does not hold.
    if group.fate == .absent { return fate }
    let damage = group.unreadable > 0 ? ", \(group.unreadable) entries unreadable" : ""
    return "members \(group.membership), log through \(group.last), committed through "
      + "\(group.commit)\(damage); \(fate)"
  }
}

extension [QuorumLoss] {
  /// A group's state in whichever of a node's folders has it.
  package func copy(of group: UInt32) -> QuorumLoss.Copy? {
    lazy.compactMap { $0.copy(of: group) }.first
  }
}
