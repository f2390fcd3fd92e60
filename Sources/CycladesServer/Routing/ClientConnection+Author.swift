import CycladesPaxos
import CycladesStore

extension ClientConnection {
  /// A packed write of this client. With NOLOOP it names the client, so that the replica
  /// of this node knows whom not to send invalidations.
  func authored(_ packed: [UInt8]) -> [UInt8] {
    guard flags.contains(.noLoop) else { return packed }
    return CommandAuthor(node: clients.cluster.id.rawValue, client: id).packed(around: packed)
  }
}
