// How the processes of a cluster authenticate each other: by a secret, by certificates, or not at all.

extension ReactorConfiguration {
  /// Takes `secret` and `isInsecure` from `CYCLADES_SECRET_FILE` and `CYCLADES_INSECURE`, unless
  /// they are set.
  package mutating func readSecret(
    from variable: (String) -> String? = environmentVariable
  ) throws(TransportError) {
    if secret == nil, let file = variable("CYCLADES_SECRET_FILE") {
      do { secret = try Secret(file: file) } catch {
        throw TransportError(.invalidConfiguration, "CYCLADES_SECRET_FILE: \(error)")
      }
    }
    guard !isInsecure, let word = variable("CYCLADES_INSECURE") else { return }
    guard let isOn = Bool(word: word) else {
      throw TransportError(.invalidConfiguration, "CYCLADES_INSECURE is \"\(word)\": use 1 or 0")
    }
    isInsecure = isOn
  }

  /// As `readSecret`, and takes `frameTLS` from the variables of `environmentFrameTLS`.
  package mutating func readCredentials() throws(TransportError) {
    try readSecret()
    if frameTLS == nil { frameTLS = try environmentFrameTLS() }
  }

  /// Adds `secret` and `isInsecure` to the settings of certificates; `nil` for plaintext.
  package func securing(_ certificates: TLS?) -> TLS? {
    guard var tls = certificates ?? (secret == nil ? nil : .blank) else { return nil }
    tls.secret = secret
    tls.isOptional = isInsecure
    return tls
  }

  /// Throws if other machines could use a framed port without a credential, unless `isInsecure`.
  ///
  /// - Parameter port: What the message calls it, such as "the peer port".
  package func requireCredentials(toListenOn address: SocketAddress, as port: String)
    throws(TransportError)
  {
    // Without roots, a listener asks for no certificate.
    let isClosed = secret != nil || frameTLS?.paths.roots != nil
    if isClosed || isInsecure || address.isLoopback || residence != nil { return }
    throw TransportError(
      .invalidConfiguration,
      """
      \(port) \(address) would be open to other machines. Make a secret with 'openssl rand -hex 32 \
      > FILE', and give that file to every node as --secret-file or CYCLADES_SECRET_FILE; or \
      configure TLS with roots. --insecure or CYCLADES_INSECURE=1 admits anyone, which a running \
      cluster needs until all its nodes have the secret
      """, address: address)
  }
}

extension Reactor {
  /// The TLS settings of framed connections, with the secret.
  package var ownFrameTLS: TLS? { configuration.securing(configuration.frameTLS) }

  /// The TLS settings for a framed connection to an address that the user gave.
  package func frameTLS(naming address: SocketAddress) -> TLS? { ownFrameTLS?.naming(address) }

  /// See `ReactorConfiguration.requireCredentials`.
  package func requireCredentials(toListenOn address: SocketAddress, as port: String)
    throws(TransportError)
  {
    try configuration.requireCredentials(toListenOn: address, as: port)
  }

  /// Whether the peer of an open connection has proved that it has the secret.
  package func hasShownSecret(_ connection: ConnectionID) -> Bool {
    core.hasShownSecret(connection)
  }
}

extension Bool {
  /// Reads a setting that is on or off.
  package init?(word: String) {
    switch word.lowercased() {
    case "1", "yes", "true", "on": self = true
    case "0", "no", "false", "off": self = false
    default: return nil
    }
  }
}

/// The TLS settings of command-line tools, from the environment: the secret, the certificates of
/// `environmentCertificates`, both, or `nil` for plaintext.
///
/// Pass the result through `TLS.naming` for each connection, so that the host is verified.
package func environmentTLS() throws(TransportError) -> TLS? {
  var configuration = ReactorConfiguration()
  try configuration.readSecret()
  return configuration.securing(try environmentCertificates())
}

/// `nil` unless `CYCLADES_TLS_ROOTS` names the roots to trust. `CYCLADES_TLS_CERTIFICATE` and
/// `CYCLADES_TLS_KEY` give a client certificate.
package func environmentCertificates() throws(TransportError) -> TLS? {
  guard let roots = environmentVariable("CYCLADES_TLS_ROOTS") else { return nil }
  var tls = try TLS(
    certificate: environmentVariable("CYCLADES_TLS_CERTIFICATE"),
    key: environmentVariable("CYCLADES_TLS_KEY"), roots: roots, server: .any)
  tls.verifiesHostNames = true
  return tls
}

/// The certificates between MapReduce processes: those of `environmentCertificates`, if this side
/// has one.
package func environmentFrameTLS() throws(TransportError) -> TLS? {
  environmentVariable("CYCLADES_TLS_CERTIFICATE") == nil ? nil : try environmentCertificates()
}
