import CycladesPaxos
import CycladesTransport
import Logging

/// What a replica needs of its host.
protocol GroupHost: AnyObject {
  var node: NodeID { get }
  /// The incarnation of this node's data folder.
  var incarnation: UInt64 { get }
  var cluster: UInt64 { get }
  var pool: BufferPool { get }
  var arena: FrameArena { get }
  var payloads: PayloadPool { get }
  /// The source of monotonic time and random numbers.
  var reactor: Reactor { get }
  /// The cluster's time, in milliseconds since 1970.
  var time: UInt64 { get }
  var log: Log { get }
  var logger: Logger { get }
  /// Whether the log is idle and the current message is the last to append in this loop iteration.
  var isLastAppend: Bool { get }
  var retired: RetiredMachines { get }
  /// The lowest cluster version that this node serves.
  var lowestVersion: UInt32 { get }
  /// The version to which a leader switches its group from below that; `nil` while it must wait.
  func switchTarget(of replica: Group) -> UInt32?
  /// Whether an app's entries may follow the rules of the latest cluster version.
  var allRunCurrentRelease: Bool { get }
  /// The nodes that are connected now.
  var connected: [NodeID] { get }
  func send(_ frame: Bytes, to peer: NodeID)
  /// Sends a frame of missed entries, without delaying other messages.
  func transfer(_ frame: Bytes, to peer: NodeID)
  /// See `TransferProgress.isOverdue`.
  func isTransferOverdue(from peer: NodeID, askedAt: UInt64, quietMax: UInt64) -> Bool
  /// How many bytes a group may fetch ahead, besides what the other groups do.
  func fetchCredit(of group: Int) -> Int
  /// Whether the host still runs the replica that a provider belongs to.
  func hasProvider(_ provider: EntryProvider, of group: Int) -> Bool
  /// Calls the replica's `replayFetched` in the next event loop iteration.
  func scheduleReplay(_ group: Int)
  /// Sends an entry's frame. One that is not urgent may be delayed briefly, to be coalesced.
  func send(entry frame: ByteSlice, to peer: NodeID, isUrgent: Bool)
  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID)
  /// Returns a response to the node that submitted the request.
  func complete(_ response: Response, to origin: NodeID, group: Int)
  /// A group has applied a decided entry.
  func noteDecision(isLeading: Bool)
  /// Makes another event loop iteration follow in about this many nanoseconds, or sooner.
  func scheduleIteration(within nanoseconds: UInt64)
  /// The group needs ticks again.
  func woke(_ group: Int)
  func leaderChanged(_ group: Int)
  func membershipChanged(_ group: Int, _ membership: Membership)
  func offerSnapshot(_ group: Int, to peer: NodeID)
  /// Offers a snapshot if that is much smaller than the log from `slot` on; false if not.
  func offerSnapshot(_ group: Int, to peer: NodeID, insteadOfLogFrom slot: Slot) -> Bool
  /// Offers a peer without a state a snapshot of an app's group, once one of `slot` is written.
  func offerFirstSnapshot(_ group: Int, through slot: Slot, to peer: NodeID)
  /// Offers a snapshot of `slot` or later, as soon as one is written; false if none can be now.
  func offerSnapshot(_ group: Int, to peer: NodeID, covering slot: Slot) -> Bool
  /// Whether a peer's snapshot of the group is arriving.
  func isReceivingSnapshot(_ group: Int) -> Bool
  func stateDiffers(_ group: Int, after slot: Slot, isOutvoted: Bool)
  /// An outvoted replica has a new state, which is durable.
  func stateRebuilt(_ group: Int)
  /// Stops the host, because a machine has halted.
  func halt(_ error: ReplicationError)
  /// Counts copied command bytes.
  func copied(_ byteCount: Int)
}
