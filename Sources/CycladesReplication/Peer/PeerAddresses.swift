import CycladesTransport

/// The addresses at which a peer may listen, by source.
///
/// None is always right. There may be a proxy that the peer does not know of. Or the peer may have
/// moved while this node was down, and be unable to reach it to say so.
struct PeerAddresses {
  /// From this node's configuration, or the current resolution of the peer's host name.
  var configured: SocketAddress?
  /// From the peer's own hello.
  var advertised: SocketAddress?
  /// Where other nodes last saw the peer.
  var reported: SocketAddress?
  /// The host name by which the peer knows itself. A hello has only its IP address.
  var advertisedName: String?

  /// One of these addresses, with the name that the peer's certificate must have.
  func named(_ address: SocketAddress) -> SocketAddress {
    if let configured, configured == address { return configured }
    var named = address
    named.hostName = configured?.hostName ?? reported?.hostName ?? advertisedName
    return named
  }

  /// All that differ, except this node's own.
  func all(except own: SocketAddress?) -> [SocketAddress] {
    var all: [SocketAddress] = []
    for candidate in [configured, advertised, reported] {
      if let candidate, candidate != own, !all.contains(candidate) { all.append(candidate) }
    }
    return all
  }

  /// The address to try after `address`, skipping this node's own.
  func next(after address: SocketAddress, own: SocketAddress?) -> SocketAddress {
    let all = all(except: own)
    let index = all.firstIndex(of: address).map { $0 + 1 } ?? 0
    return all.isEmpty ? address : all[index % all.count]
  }
}
