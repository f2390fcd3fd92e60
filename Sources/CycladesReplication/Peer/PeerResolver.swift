package import CycladesPaxos
package import CycladesTransport

/// The operations of `ReplicaHost` that direct the link to a peer.
package protocol PeerDialer: AnyObject {
  func setPeer(_ peer: NodeID, _ address: SocketAddress)
  func suggest(_ address: SocketAddress, for peer: NodeID)
}

/// Points the links to unreachable peers at the current addresses of their names.
package final class PeerResolver {
  /// The `HOST:PORT` of the peers in this node's configuration.
  package let names: [NodeID: String]
  /// The address that was last set for each peer.
  private(set) var dialled: [NodeID: SocketAddress]
  private unowned let host: any PeerDialer
  private let resolver: NameResolver

  package init(
    _ host: any PeerDialer, names: [NodeID: String], dialled: [NodeID: SocketAddress] = [:],
    _ resolver: NameResolver
  ) {
    self.host = host
    (self.names, self.dialled, self.resolver) = (names, dialled, resolver)
  }

  package func address(of name: String?) -> SocketAddress? {
    name.flatMap { $0.isEmpty ? nil : try? resolver.resolve($0)?.get() }
  }

  /// Dials a peer by its name, or else at `fallback`, and also where other nodes have `reported` it.
  /// Returns the address if it has changed.
  @discardableResult package func dial(
    _ peer: NodeID, fallback: SocketAddress? = nil, reported: SocketAddress? = nil
  ) -> SocketAddress? {
    defer { if let reported { host.suggest(reported, for: peer) } }
    // Only a changed address is set, because the link may have found a better one.
    guard let address = address(of: names[peer]) ?? fallback,
      dialled.updateValue(address, forKey: peer) != address
    else { return nil }
    host.setPeer(peer, address)
    return address
  }

  package func forget(_ peer: NodeID) { dialled[peer] = nil }
}
