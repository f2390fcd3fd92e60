import CycladesPaxos
import CycladesStore

extension ClientConnection {
  /// A packed write of this client for a group. With NOLOOP it names the client, so that the replica
  /// of this node knows whom not to send invalidations.
  func authored(_ packed: [UInt8], for destination: Destination) -> [UInt8] {
    guard flags.contains(.noLoop), clients.cluster.hasReached(.commandAuthors, in: destination)
    else { return packed }
    return CommandAuthor(node: clients.cluster.id.rawValue, client: id).packed(around: packed)
  }
}
