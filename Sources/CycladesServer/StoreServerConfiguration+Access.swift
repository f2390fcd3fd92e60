import CycladesTransport

extension StoreServerConfiguration {
  /// Whether clients from beyond loopback need a password. With trust roots, the client ports have
  /// verified the certificate of every client.
  var isProtected: Bool { !isInsecure && tls?.paths.roots == nil }

  /// Whether other machines reach a client port, but these settings give them no way to log in.
  package var lacksLogin: Bool {
    isProtected && password == nil && usersFile == nil
      && !(plainListen.isLoopback && clusterListen.isLoopback)
  }

  /// The host names by which this node is configured.
  package var ownNames: [String] {
    let addresses = [peers[node], peerListen, clusterListen, plainListen, sentinelListen]
    return (addresses.map { $0?.hostName } + [announcedHost, peerNames[node]]).compactMap(\.self)
  }

  /// The TLS settings for the targets of MIGRATE; `nil` for clear text.
  var targetTLS: TLS? {
    if migratesInClearText { return nil }
    if let migrateTLS { return migrateTLS }
    var own = reactor.frameTLS ?? tls
    // A target gets a password, so it is not enough that it has some certificate under the roots.
    own?.server = .host
    return own
  }
}
