internal import CCycladesReactor

/// TLS settings: this side's certificate and the roots that it trusts. Uses TLS 1.2 or 1.3, through
/// OpenSSL.
///
/// ```swift
/// let tls = try TLS(certificate: "node.pem", key: "node.key", roots: "roots.pem")
/// let connection = try await Connection.connect(
///   host: "db.example", port: 6380, on: reactor, tls: tls)
/// ```
///
/// The files are in PEM format. When they change they are reloaded for new connections; while they
/// are inconsistent, the previous contents stay in use. A TLS connection behaves like a plain one,
/// except that `opened` comes after the handshake and bytes are copied twice in each direction.
@safe public struct TLS: Sendable {
  /// Which server certificates a connecting side accepts.
  public enum Server: Sendable, Hashable {
    /// A certificate for the host connected to: for its name or, if none was given, its address.
    ///
    /// For a `SocketAddress` that was resolved from a name, a certificate that lists no name at all may
    /// have the address instead.
    case host
    /// A certificate for this host name, whatever the address.
    case named(String)
    /// Any certificate that chains to the roots. For the nodes of one system with a private CA.
    case any
  }

  /// Unchecked: OpenSSL reference-counts and locks the state that threads share.
  @safe private final class Context: @unchecked Sendable {
    let raw: OpaquePointer
    init(_ raw: OpaquePointer) { unsafe self.raw = raw }
    deinit { unsafe cyc_tls_release(raw) }
  }

  private let context: Context
  package let paths: (certificate: String?, key: String?, roots: String?)
  /// The server certificates to accept. Used only when connecting.
  public var server: Server
  /// Makes `naming` check the host although `server` is `.any`. Set for command-line tools, which
  /// may trust a company-wide root and then send a password.
  package var verifiesHostNames = false
  /// A peer that has this secret needs no certificate.
  package var secret: Secret?
  /// Whether a listener also accepts plaintext, and a client uses it with a listener without TLS.
  package var isOptional = false

  /// Without a certificate or roots, so only a `secret` completes a handshake.
  static let blank = try! TLS(nil, nil, nil, isBlank: true, server: .any)

  /// Loads this side's certificate and trusted roots.
  ///
  /// - Parameters:
  ///   - certificate: A file with this side's certificate, followed by any intermediates. A
  ///     listener needs one; a client needs one if the server asks for it.
  ///   - key: The file with the certificate's private key, which must have no passphrase.
  ///   - roots: A file of trusted certificates. A listener with roots requires client certificates
  ///     that chain to them (mutual TLS). A client without roots trusts the system's.
  ///   - server: The server certificates to accept when connecting.
  /// - Throws: `.invalidConfiguration`, naming the file and the problem.
  public init(
    certificate: String? = nil, key: String? = nil, roots: String? = nil, server: Server = .host
  ) throws(TransportError) {
    guard (certificate == nil) == (key == nil) else {
      throw TransportError(
        .invalidConfiguration, "TLS needs both a certificate and its key, or neither")
    }
    try self.init(certificate, key, roots, isBlank: false, server: server)
  }

  private init(
    _ certificate: String?, _ key: String?, _ roots: String?, isBlank: Bool, server: Server
  ) throws(TransportError) {
    var created: OpaquePointer?
    let error = unsafe text { room, size in
      unsafe created = cyc_tls_create(certificate, key, roots, isBlank, room, size)
    }
    guard let raw = unsafe created else { throw TransportError(.invalidConfiguration, error) }
    unsafe context = Context(raw)
    self.server = server
    paths = (certificate, key, roots)
  }

  /// When the certificate in use, or one of its intermediates, expires; in seconds since 1970.
  package var expiry: Int? {
    paths.certificate == nil ? nil : Int(unsafe cyc_tls_expiry(raw))
  }

  /// Reloads the files if they have changed. Returns the reason if the previous contents stay in
  /// use.
  package func refresh() -> String? {
    let problem = unsafe text { unsafe cyc_tls_refresh(raw, $0, $1) }
    return problem.isEmpty ? nil : problem
  }

  /// Returns why the certificate cannot be used both to connect and to listen, or `nil` if it can.
  /// In that case a renewed certificate that cannot is not loaded.
  package func requireMutualAuthentication() -> String? {
    let problem = unsafe text { unsafe cyc_tls_require_mutual(raw, $0, $1) }
    return problem.isEmpty ? nil : problem
  }

  /// The settings for a connection to `host`, a name or an IP address.
  package func naming(_ host: String) -> TLS {
    server == .host ? expecting(host) : verifying(host)
  }

  /// The settings for a connection to `address`: with `verifiesHostNames`, the certificate must
  /// have the name that the address was resolved from, or else the address.
  package func naming(_ address: SocketAddress) -> TLS { verifying(address.hostName) }

  private func verifying(_ host: String?) -> TLS {
    guard verifiesHostNames, server == .any else { return self }
    if let name = environmentServerName ?? host { return expecting(name) }
    var byAddress = self
    byAddress.server = .host
    return byAddress
  }

  private func expecting(_ name: String) -> TLS {
    var named = self
    named.server = .named(Self.withoutFinalDot(name))
    return named
  }

  /// The name that the certificate of the server at an address must have, if any.
  func expectedName(at address: SocketAddress) -> String? {
    switch server {
    case .host: address.hostName.map(Self.withoutFinalDot)
    case .named(let name): name
    case .any: nil
    }
  }

  /// Certificates have fully qualified names in this form.
  private static func withoutFinalDot(_ name: String) -> String {
    name.hasSuffix(".") ? String(name.dropLast()) : name
  }

  /// Valid as long as this value is.
  private var raw: OpaquePointer { unsafe context.raw }

  /// The settings for C, which are valid as long as this value and `name` are.
  func use(expecting name: UnsafePointer<CChar>? = nil) -> cyc_tls_use {
    unsafe cyc_tls_use(
      tls: raw, secrets: secret?.raw ?? cyc_secrets(), is_optional: isOptional,
      is_any: server == .any, name: name, or_address: server == .host)
  }
}

/// OpenSSL's message for a TLS failure.
func tlsFailureText(_ result: Int) -> String {
  unsafe text { unsafe cyc_tls_describe(Int64(result), $0, $1) }
}

/// Returns the NUL-terminated string that a C function writes into a temporary buffer.
private func text(_ write: (UnsafeMutablePointer<CChar>, Int) -> Void) -> String {
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 1024) { room in
    guard let start = room.baseAddress else { return "" }
    unsafe start.pointee = 0
    unsafe write(start, room.count)
    return unsafe String(cString: start)
  }
}
