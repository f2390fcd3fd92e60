import CycladesPaxos

/// A replica's response to a request, on its way to the node that submitted it.
enum Response {
  /// The request was applied: `{ u32 size, bytes }` per command.
  case writeReplies(session: UInt64, sequence: UInt64, [UInt8])
  /// An earlier request of the session is missing.
  case outOfOrder(session: UInt64, expected: UInt64)
  /// The queries were answered: `{ u32 size, bytes }` per query.
  case readReplies(id: UInt64, [UInt8])
  /// This node does not lead the group; `leader` may.
  case notLeader(leader: NodeID?)
}
