import CycladesPaxos
import CycladesState

/// The first byte of a query to a `QueryHandler`. These values are on the wire.
///
/// A reply is a 0 followed by the answer, or a 1 followed by the reason for a refusal.
enum GroupQuery: UInt8 {
  /// The whole state, encoded.
  case state = 2
  /// The answer to the `QueryableState.Query` that follows.
  case typed = 3
  /// The leader's `GroupReport`.
  case report = 4
  /// For the `BackupSource`.
  case backup = 6
  // 5 is for events, which the machine answers itself. From 16 on, see `NodeService`.

  static func append(_ answer: Result<[UInt8], ReplicationError>, to reply: inout Reply) {
    switch answer {
    case .success(let bytes):
      reply.append(0 as UInt8)
      reply.append(contentsOf: bytes)
    case .failure(let error):
      reply.append(1 as UInt8)
      reply.append(contentsOf: error.message.utf8)
    }
  }

  static func answer(in reply: [UInt8]) -> Result<[UInt8], ReplicationError> {
    reply.first == 0
      ? .success(Array(reply.dropFirst()))
      : .failure(ReplicationError(.notDone, String(decoding: reply.dropFirst(), as: UTF8.self)))
  }
}

/// A group as its leader sees it. A quorum has confirmed the leader, as for any read.
struct GroupReport: Codable {
  var leader: UInt32
  /// The members in force, in order of preference.
  var voters: [UInt32]
  var learners: [UInt32]
  /// Whether a membership is decided, and no quorum has logged yet that it is in force. Also during a fork.
  var isChanging: Bool
  /// The epoch of the leader's map.
  var epoch: UInt64
  /// The planned nodes that do not vote yet and that the leader cannot reach.
  var unreachable: [UInt32]
  /// The voters that take the place of the planned ones, while some of those are dead.
  var wanted: [UInt32]?

  static let codec = StateCodec<GroupReport>.codable()

  /// Whether exactly the planned nodes, or their stand-ins, hold the group.
  func isSettled(on planned: [NodeID]) -> Bool {
    !isChanging && learners.isEmpty && Set(voters) == Set(wanted ?? planned.map(\.rawValue))
  }

  /// Whether a node is neither a member nor about to become one.
  func isWithout(_ node: NodeID) -> Bool {
    !isChanging && !(voters + learners).contains(node.rawValue)
  }
}
