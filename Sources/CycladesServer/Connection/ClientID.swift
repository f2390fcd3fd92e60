import CycladesPaxos
import CycladesReplication

/// The layout of a CLIENT ID, which is unique in the cluster and exact in a JavaScript number.
///
/// ```
/// | node - 1: 13 bits | serial number: 40 bits |
/// ```
///
/// The reactors of a node take serial numbers round-robin.
enum ClientID {
  private static let serialBits: UInt64 = 40
  private static let nodeCount: UInt64 = 1 << 13

  /// The first ID of a reactor, whose serial number follows `start` or is just below it.
  static func first(of node: NodeID, _ share: HostShare, from start: UInt64) -> UInt64 {
    let step = UInt64(share.count)
    // Half of the range is left for the connections to come.
    let serial = start % (1 << (serialBits - 1)) / step * step + UInt64(share.index) + 1
    return prefix(of: node) << serialBits | serial
  }

  /// Whether a node assigns an ID.
  static func isAssigned(_ id: UInt64, by node: NodeID) -> Bool {
    id >> serialBits == prefix(of: node)
  }

  /// Which of its node's reactors assigns an ID.
  static func reactor(of id: UInt64, among count: Int) -> Int {
    Int((id &- 1) % (1 << serialBits) % UInt64(count))
  }

  private static func prefix(of node: NodeID) -> UInt64 { UInt64(node.rawValue &- 1) % nodeCount }
}
