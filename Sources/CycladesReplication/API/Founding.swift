import CycladesPaxos

/// What a peer's hello tells of the settings with which its cluster was founded.
package struct Founding: Sendable {
  /// Its `HostConfiguration.initialState`.
  package var initialState: UInt64
  /// The ``PlacementDigest`` of its configured groups.
  package var placement: UInt64
  /// Whether its cluster has an origin, and so has run with all its founders.
  package var isEstablished: Bool
  /// `nil` unless it is a node of an app.
  package var replica: ReplicaAnnouncement?
  /// What its data folder began with.
  var source = FoundingSource.initialState
  /// Whether its cluster may have acknowledged something.
  package internal(set) var isRunning = false
  /// The data folder with which it has met the asking node: 0 for none, `nil` if it does not tell.
  var recordedFolder: UInt64?

  package init(initialState: UInt64, placement: UInt64, isEstablished: Bool) {
    self.initialState = initialState
    self.placement = placement
    self.isEstablished = isEstablished
  }
}

/// A digest of which groups exist and who founded them (FNV-1a over IDs).
package struct PlacementDigest {
  package private(set) var value: UInt64 = 0xcbf2_9ce4_8422_2325

  package init() {}

  /// Adds the group with the next ID.
  package mutating func add(_ group: GroupConfiguration) {
    add(group.id)
    for member in group.members.sorted() { add(member.rawValue) }
    if let acceptances = group.acceptances {
      add(UInt32.max - 1)
      add(UInt32(acceptances))
    }
    add(UInt32.max)
  }

  private mutating func add(_ number: UInt32) {
    for shift in stride(from: 0, to: 32, by: 8) {
      value = (value ^ UInt64((number >> UInt32(shift)) & 0xff)) &* 0x100_0000_01b3
    }
  }
}
