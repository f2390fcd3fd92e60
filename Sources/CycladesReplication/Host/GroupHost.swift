import CycladesPaxos
import CycladesTransport
import Logging

/// What a replica needs of its host.
protocol GroupHost: AnyObject {
  var node: NodeID { get }
  /// Of this node's data folder.
  var incarnation: UInt64 { get }
  var cluster: UInt64 { get }
  var pool: BufferPool { get }
  /// Whose steady clock and random numbers count.
  var reactor: Reactor { get }
  /// What time it is, in milliseconds since 1970.
  var time: UInt64 { get }
  var log: Log { get }
  var logger: Logger { get }
  /// Whether the log is idle, and the message at hand is the last to add to it in this turn.
  var hasAllToLog: Bool { get }
  var retired: RetiredMachines { get }
  /// The nodes that are connected now.
  var connected: [NodeID] { get }
  func send(_ frame: Bytes, to peer: NodeID)
  /// Sends a frame that may wait a moment for others.
  func sendSoon(_ frame: Bytes, to peer: NodeID)
  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID)
  func answer(_ reply: Answer, to origin: NodeID, group: Int)
  /// A group that this node leads has decided an entry.
  func noteDecision()
  /// The group needs ticks again.
  func woke(_ group: Int)
  func leaderChanged(_ group: Int)
  func membershipChanged(_ group: Int, _ membership: Membership)
  func offerSnapshot(_ group: Int, to peer: NodeID)
  /// Offers a snapshot of `slot` or later, as soon as one is written; false if none can be now.
  func offerSnapshot(_ group: Int, to peer: NodeID, covering slot: Slot) -> Bool
  /// Whether a peer's snapshot of the group is arriving.
  func isReceivingSnapshot(_ group: Int) -> Bool
  func stateDiffers(_ group: Int, behind slot: Slot, isOutvoted: Bool)
  /// So many bytes of commands were copied.
  func copied(_ byteCount: Int)
}

/// An answer to a request or a query, on its way to the node that gathered it.
enum Answer {
  /// Applied: `{ u32 size, bytes }` per command.
  case replies(session: UInt64, sequence: UInt64, [UInt8])
  /// A request before it is missing.
  case early(session: UInt64, expected: UInt64)
  /// Read: `{ u32 size, bytes }` per query.
  case answers(id: UInt64, [UInt8])
  /// This node does not lead the group; `leader` may.
  case turnedAway(leader: NodeID?)
}
