import CycladesPaxos

/// What the data folder of an app's node began with. The folder stores it, and hellos carry it.
///
/// Founders that began with different states have logs that only look alike, so they refuse each other.
package struct FoundingSource: Equatable, Sendable {
  let rawValue: UInt64

  /// The app's initial state. Releases up to 0.3.0 know nothing else.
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

// In a hello it precedes the `AppAnnouncement`, as a 64-bit value and a marker.
extension FoundingSource {
  /// "APPS".
  private static let marker: UInt32 = 0x5350_5041

  var announcement: [UInt8] {
    if self == .initialState { return [] }
    var output = Reply()
    output.append(littleEndian: rawValue)
    output.append(littleEndian: Self.marker)
    return output.bytes
  }

  init(endOf announcement: ArraySlice<UInt8>) {
    let bytes = Array(announcement.suffix(12))
    var input = ByteReader(bytes.rawSpan)
    let value = input.read(UInt64.self) ?? 0
    rawValue = input.read(UInt32.self) == Self.marker ? value : 0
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
