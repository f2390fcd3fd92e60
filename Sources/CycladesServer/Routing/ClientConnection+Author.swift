import CycladesPaxos
import CycladesStore

extension ClientConnection {
  /// A packed write of this client for a group. With NOLOOP it names the client, so that the replica
  /// of this node knows whom not to send invalidations.
  func authored(_ packed: [UInt8], for group: UInt32) -> [UInt8] {
    guard flags.contains(.noLoop), clients.cluster.hasReached(.v3, in: group) else { return packed }
    return CommandAuthor(node: clients.cluster.id.rawValue, client: id).packed(around: packed)
  }
}
