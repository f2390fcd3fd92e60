import CycladesPaxos

/// What the data folder of an app's node began with. The folder stores it, and hellos carry it.
///
/// Founders that began with different states have logs that only look alike, so they refuse each other.
package struct FoundingSource: Equatable, Sendable {
  let rawValue: UInt64

  /// The app's initial state.
  static let initialState = FoundingSource(rawValue: 0)
  /// Nothing: the node gets its state from its peers.
  package static let peers = FoundingSource(rawValue: 1)

  package static func backup(_ id: UInt64) -> FoundingSource { Self(rawValue: max(2, id)) }

  /// Why this node and a peer cannot be in one cluster, if so.
  func conflict(of node: NodeID, with other: FoundingSource, of peer: NodeID) -> String? {
    if self == other || self == .peers || other == .peers { return nil }
    return "node \(node) begins with \(name), but node \(peer) began with \(other.name): start all "
      + "founders with empty data folders and the same backup in `restoringFrom`"
  }

  private var name: String {
    self == .initialState ? "no backup" : "backup \(String(rawValue, radix: 16))"
  }
}

extension HostConfiguration {
  /// What a new data folder begins with.
  package var foundingSource: FoundingSource {
    if let givenSource { return givenSource }
    let isFounder = !isJoining && groups.contains { $0.members.contains(node) }
    return app == nil || isFounder ? .initialState : .peers
  }
}
