import ArgumentParser
import CycladesTransport

/// The certificates of a node, from the command line or from a file.
struct TLSSettings: ParsableArguments {
  @Option(
    help: """
      This node's certificate, in PEM format, with those between it and a root behind it; valid for \
      serverAuth and clientAuth. With it all ports speak TLS. 'cyclades' itself trusts the roots that $CYCLADES_TLS_ROOTS names, and shows the \
      certificate of $CYCLADES_TLS_CERTIFICATE and $CYCLADES_TLS_KEY.
      """)
  var tlsCertificate: String?

  @Option(help: "The key of --tls-certificate, without a passphrase.")
  var tlsKey: String?

  @Option(
    help: "The roots of the nodes' certificates. Whoever has one that leads to them is a node.")
  var tlsRoots: String?

  @Option(
    help: "The roots that clients' certificates have to lead to. (default: they need not show one)")
  var tlsClientRoots: String?

  static let names: Set<String> = ["tls-certificate", "tls-key", "tls-roots", "tls-client-roots"]

  /// Not `validate()`, which would run before flags and file are merged.
  func checkClientRoots() throws {
    guard tlsClientRoots == nil || tlsCertificate != nil else {
      throw ValidationError("--tls-client-roots needs --tls-certificate")
    }
  }

  /// The TLS settings between nodes; `nil` without TLS.
  func forPeers() throws -> TLS? {
    try checkClientRoots()
    let settings = [tlsCertificate, tlsKey, tlsRoots]
    guard settings.contains(where: { $0 != nil }) else { return nil }
    guard settings.allSatisfy({ $0 != nil }) else {
      throw ValidationError("TLS needs all of --tls-certificate, --tls-key and --tls-roots")
    }
    return try TLS(certificate: tlsCertificate, key: tlsKey, roots: tlsRoots, server: .any)
  }

  /// The TLS settings for connecting to a client port: the node's certificate, unless clients have
  /// their own CA and the environment names a certificate.
  func asClient() throws -> TLS? {
    var nodes = try forPeers()
    nodes?.verifiesHostNames = true
    return tlsClientRoots == nil ? nodes : try environmentFrameTLS() ?? nodes
  }

  /// The TLS settings of the client ports.
  func forClients() throws -> TLS? {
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
