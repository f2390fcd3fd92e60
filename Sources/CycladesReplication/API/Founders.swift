package import CycladesPaxos

/// The errors about the founders of a `Replica`.
enum Founders {
  /// Why two nodes refuse each other. `other` is `nil` if the peer does not announce its founders.
  static func mismatch(
    _ own: [NodeID], of node: NodeID, _ other: [NodeID]?, of peer: NodeID
  ) -> String {
    if other?.sorted() == own.sorted() {
      return
        "node \(peer) has another `acceptances` than node \(node): use the same on all replicas"
    }
    let found = other.map { "`founders` \($0)" } ?? "other `founders` or `acceptances`"
    return "node \(peer) has \(found), but node \(node) has \(own): restart the newer node with "
      + "`isJoining` and without `founders`, or with the group's original `founders`"
  }

  /// Why a data folder is refused. `stored` is `nil` if release 0.1.0 wrote it last.
  static func mismatch(_ given: [NodeID], stored: [NodeID]?, in path: String) -> String {
    let problem =
      switch stored {
      case nil:
        "was created with other `founders` than \(given), or another `acceptances`: set both to "
          + "their original values"
      case let stored? where stored.sorted() == given.sorted():
        "was created with another `acceptances`: set it to its original value"
      case let stored?:
        "was created with `founders` \(stored), not \(given): leave `founders` unset, and change "
          + "members with add and remove"
      }
    return "\(path) \(problem) (not done: the replica did not start)"
  }
}

/// What a `Replica` says in its hellos.
///
/// ```
///   u32 magic  u8 version  u8 has seen a leader  u8 count  count x u32 founder
/// ```
///
/// A later version may append fields.
package struct ReplicaAnnouncement: Equatable, Sendable {
  package var founders: [NodeID]
  /// Only then are the founders known to be those of a working group.
  package var hasSeenLeader: Bool
  /// The bytes after the founders, in which a sharded node has its other settings.
  package var suffix: [UInt8]

  package init(founders: [NodeID], hasSeenLeader: Bool, suffix: [UInt8] = []) {
    self.founders = founders
    self.hasSeenLeader = hasSeenLeader
    self.suffix = suffix
  }

  private static let magic: UInt32 = 0x6c70_6572

  package var encoded: [UInt8] {
    let founders = founders.prefix(Membership.limit)
    var output = Reply()
    output.append(littleEndian: Self.magic)
    output.append(contentsOf: [1, hasSeenLeader ? 1 : 0, UInt8(founders.count)])
    for founder in founders { output.append(littleEndian: founder.rawValue) }
    return output.bytes + suffix
  }
}

extension ReplicaAnnouncement {
  package init?(decoding bytes: [UInt8]) {
    var input = ByteReader(bytes.rawSpan)
    guard input.read(UInt32.self) == Self.magic, input.read(UInt8.self) != nil,
      let flag = input.read(UInt8.self), let count = input.read(UInt8.self)
    else { return nil }
    self.init(founders: [], hasSeenLeader: flag != 0)
    for _ in 0..<count {
      guard let founder = input.read(UInt32.self) else { return nil }
      founders.append(NodeID(founder))
    }
    suffix = input.read(byteCount: input.remainingCount) ?? []
  }
}
