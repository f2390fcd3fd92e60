internal import CCycladesReactor

/// How connections are encrypted, what this side shows, and whom it trusts: TLS 1.2 and 1.3, by OpenSSL.
///
/// ```swift
/// let tls = try TLS(certificate: "node.pem", key: "node.key", roots: "roots.pem")
/// let connection = try await Connection.connect(host: "db.example", port: 6380, on: reactor, tls: tls)
/// ```
///
/// Files are in PEM format. They are read again when they have changed, for new connections; as long as
/// what they hold does not fit together, what they held before is used. Everything else about a
/// connection is as without TLS, but that `opened` comes after the handshake, and that bytes are copied
/// twice each way.
///
/// Needs the package trait `TLS`, which links OpenSSL 3.
@safe public struct TLS: Sendable {
  /// Whose certificate a server has to show to whoever connects.
  public enum Server: Sendable, Hashable {
    /// That of the host connected to: its name, or where none was given its address.
    case host
    /// That of this host, wherever it is.
    case named(String)
    /// Any that leads to the roots. For the nodes of one system, which have roots of their own.
    case any
  }

  /// Unchecked: OpenSSL counts and locks what connections of several threads share.
  @safe private final class Context: @unchecked Sendable {
    let raw: OpaquePointer
    init(_ raw: OpaquePointer) { unsafe self.raw = raw }
    deinit { unsafe cyc_tls_release(raw) }
  }

  private let context: Context
  /// Looked at when connecting.
  public var server: Server
  /// Makes `naming` check host names although `server` is `.any`. Set for command-line tools, which may trust a
  /// company-wide root and then send a password.
  package var verifiesHostNames = false

  /// Reads what this side shows and trusts.
  ///
  /// - Parameters:
  ///   - certificate: a file with this side's certificate, and behind it those between it and a root.
  ///     Whoever listens needs one; who connects, where it is asked for.
  ///   - key: the file of the certificate's key, without a passphrase.
  ///   - roots: a file of the certificates trusted. Who listens with roots asks those who connect for
  ///     certificates that lead to them, and refuses others. Without, who connects trusts the
  ///     system's roots.
  ///   - server: whose certificate is wanted when connecting.
  /// - Throws: `.invalidConfiguration` with the file and what is wrong with it.
  public init(
    certificate: String? = nil, key: String? = nil, roots: String? = nil, server: Server = .host
  ) throws(TransportError) {
    guard (certificate == nil) == (key == nil) else {
      throw TransportError(.invalidConfiguration, "a certificate and its key are given together")
    }
    var created: OpaquePointer?
    let error = unsafe text { room, size in
      unsafe created = cyc_tls_create(certificate, key, roots, room, size)
    }
    guard let raw = unsafe created else { throw TransportError(.invalidConfiguration, error) }
    unsafe context = Context(raw)
    self.server = server
  }

  /// Reads the files again, if they have changed; returns why what they held before stays in use, if it does.
  package func refresh() -> String? {
    let flaw = unsafe text { unsafe cyc_tls_refresh(raw, $0, $1) }
    return flaw.isEmpty ? nil : flaw
  }

  /// Returns why the certificate cannot be used both to connect and to listen, or `nil` if it can. In that case a
  /// renewed certificate that cannot is not loaded.
  package func requireMutualAuthentication() -> String? {
    let problem = unsafe text { unsafe cyc_tls_require_mutual(raw, $0, $1) }
    return problem.isEmpty ? nil : problem
  }

  /// The settings for a connection to `host`, a name or an IP address.
  package func naming(_ host: String) -> TLS {
    server == .host ? expecting(host) : verifying(SocketAddress.isHostName(host) ? host : nil)
  }

  /// The settings for a connection to `address`: with `verifiesHostNames`, the certificate must have the name that
  /// the address was resolved from.
  package func naming(_ address: SocketAddress) -> TLS { verifying(address.hostName) }

  private func verifying(_ hostName: String?) -> TLS {
    guard verifiesHostNames, server == .any, let name = environmentServerName ?? hostName else {
      return self
    }
    return expecting(name)
  }

  private func expecting(_ name: String) -> TLS {
    var named = self
    // Certificates have fully qualified names without the final dot.
    named.server = .named(name.hasSuffix(".") ? String(name.dropLast()) : name)
    return named
  }

  /// Valid as long as this value is.
  var raw: OpaquePointer { unsafe context.raw }
}

extension Reactor {
  /// The TLS settings for a framed connection to an address that the user gave.
  package func frameTLS(naming address: SocketAddress) -> TLS? {
    configuration.frameTLS?.naming(address)
  }
}

/// OpenSSL's words for why TLS failed.
func tlsFailureText(_ result: Int) -> String {
  unsafe text { unsafe cyc_tls_describe(Int64(result), $0, $1) }
}

/// What C writes: a line, terminated.
private func text(_ write: (UnsafeMutablePointer<CChar>, Int) -> Void) -> String {
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 1024) { room in
    guard let start = room.baseAddress else { return "" }
    unsafe start.pointee = 0
    unsafe write(start, room.count)
    return unsafe String(cString: start)
  }
}
