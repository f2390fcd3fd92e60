public import CycladesPaxos

/// Who leads a group, as one replica knows it.
public struct Leadership: Sendable, Hashable {
  /// The leader; `nil` while the replica knows none.
  public var leader: NodeID?
  /// The fencing token while this replica leads and has applied everything that earlier leaders
  /// decided; otherwise `nil`.
  ///
  /// It is greater than the token of every earlier term, across restarts and membership changes.
  public var token: UInt64?
  /// Whether this replica's node has been removed from the group.
  package var isRemoved = false
}
