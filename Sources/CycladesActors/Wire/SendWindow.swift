import CycladesState
import DequeModule

/// Limits the bytes of large calls that are on their way to each node, so that they do not hold up
/// the small calls, entries and heartbeats on the same connection.
struct SendWindow {
  /// A call by its index and sequence.
  typealias Ticket = (index: Int, sequence: UInt64)

  private let bytesMax: (NodeID) -> Int
  private var byteCounts: [NodeID: Int] = [:]
  private var waiting: [NodeID: Deque<Ticket>] = [:]

  /// Smaller calls bypass the window.
  static let callBytesMin = 8 << 10

  /// - Parameter bytesMax: Follows the speed of the link to a node.
  init(bytesMax: @escaping (NodeID) -> Int) { self.bytesMax = bytesMax }

  func hasRoom(to node: NodeID) -> Bool { byteCounts[node] ?? 0 < bytesMax(node) }

  mutating func noteSent(_ byteCount: Int, to node: NodeID) {
    byteCounts[node, default: 0] += byteCount
  }

  /// The bytes have arrived, or are given up.
  mutating func noteGone(_ byteCount: Int, to node: NodeID) { byteCounts[node]? -= byteCount }

  mutating func enqueue(_ ticket: Ticket, for node: NodeID) {
    waiting[node, default: []].append(ticket)
  }

  /// The oldest call that waits for the node, if there is room.
  mutating func next(for node: NodeID) -> Ticket? {
    hasRoom(to: node) ? waiting[node]?.popFirst() : nil
  }
}
