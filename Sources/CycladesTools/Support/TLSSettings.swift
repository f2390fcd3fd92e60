package import ArgumentParser
package import CycladesTransport

/// The certificates of a node, from the command line or from a file.
package struct TLSSettings: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      Enable TLS on all ports with this certificate (PEM, followed by any intermediates). It \
      must be valid for serverAuth and clientAuth. Other 'cyclades' commands trust the CAs in \
      $CYCLADES_TLS_ROOTS, and present $CYCLADES_TLS_CERTIFICATE with $CYCLADES_TLS_KEY.
      """, valueName: "file"))
  package var tlsCertificate: String?

  @Option(
    help: ArgumentHelp(
      "The private key of --tls-certificate, without a passphrase.", valueName: "file"))
  package var tlsKey: String?

  @Option(
    help: ArgumentHelp(
      """
      CA certificates for verifying other nodes. Anyone with a certificate from these CAs is \
      trusted as a node.
      """, valueName: "file"))
  package var tlsRoots: String?

  @Option(
    help: ArgumentHelp(
      "Require client certificates issued by these CAs. (default: none required)", valueName: "file"
    ))
  package var tlsClientRoots: String?

  package static let names: Set<String> = [
    "tls-certificate", "tls-key", "tls-roots", "tls-client-roots",
  ]

  package init() {}

  /// Not `validate()`, which would run before flags and file are merged.
  func checkClientRoots() throws {
    guard tlsClientRoots == nil || tlsCertificate != nil else {
      throw ValidationError("--tls-client-roots requires --tls-certificate")
    }
  }

  /// The TLS settings between nodes; `nil` without TLS.
  package func forPeers() throws -> TLS? {
    try checkClientRoots()
    let settings = [tlsCertificate, tlsKey, tlsRoots]
    guard settings.contains(where: { $0 != nil }) else { return nil }
    guard settings.allSatisfy({ $0 != nil }) else {
      throw ValidationError("TLS requires all of --tls-certificate, --tls-key and --tls-roots")
    }
    return try TLS(certificate: tlsCertificate, key: tlsKey, roots: tlsRoots, server: .any)
  }

  /// The TLS settings for connecting to a client port: the node's certificate, unless clients have
  /// their own CA and the environment names a certificate.
  package func asClient() throws -> TLS? {
    var nodes = try forPeers()
    nodes?.verifiesHostNames = true
    return tlsClientRoots == nil ? nodes : try environmentFrameTLS() ?? nodes
  }

  /// The TLS settings of the client ports.
  package func forClients() throws -> TLS? {
    guard tlsCertificate != nil else { return nil }
    return try TLS(certificate: tlsCertificate, key: tlsKey, roots: tlsClientRoots)
  }

  /// The same settings for another process.
  var arguments: [String] {
    let settings = [
      ("--tls-certificate", tlsCertificate), ("--tls-key", tlsKey), ("--tls-roots", tlsRoots),
      ("--tls-client-roots", tlsClientRoots),
    ]
    return settings.flatMap { name, value in value.map { [name, $0] } ?? [] }
  }
}
