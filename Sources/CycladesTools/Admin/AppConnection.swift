import ArgumentParser
import CycladesActors
import CycladesReplication
import CycladesTransport
import Logging

/// The option `--app`, with which a command addresses a Swift app through its peer port.
struct AppConnection: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      """
      The cluster name of a Swift app. --connect is then the peer address of a node, or several \
      with commas. With TLS, set $CYCLADES_TLS_ROOTS, and $CYCLADES_TLS_CERTIFICATE and \
      $CYCLADES_TLS_KEY to a certificate that the nodes accept.
      """, valueName: "name"))
  var app: String?

  @OptionGroup var secret: CommandSecret

  /// Connects to one of the nodes that `--connect` names; `nil` without `--app`.
  ///
  /// - Parameter timeout: For connecting, and for each request.
  func open(_ connect: String, timeout: Duration = .seconds(10)) async throws -> ClientLink? {
    try await open(connect) { app, addresses, tls, logger throws(ReplicationError) in
      try await ClientLink(
        cluster: app, addresses: addresses, tls: tls, timeout: timeout, logger: logger)
    }
  }

  /// Like `open`, as a client of the app's actors.
  func openActors(_ connect: String) async throws -> ActorCluster? {
    var options = ActorOptions()
    options.callTimeout = .seconds(10)
    return try await open(connect) { app, addresses, tls, logger throws(ReplicationError) in
      try await ActorCluster.connect(
        cluster: app, to: addresses, actors: [], options: options, tls: tls, logger: logger)
    }
  }

  private func open<Link>(
    _ connect: String,
    _ make: (String, [String], TLS?, Logger) async throws(ReplicationError) -> Link
  ) async throws -> Link? {
    guard let app else { return nil }
    guard (1...255).contains(app.utf8.count) else {
      throw ValidationError("--app: a cluster name has 1 to 255 bytes")
    }
    let addresses = connect.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
    for address in addresses { try ReplicationError.check(address: address, field: "--connect") }
    let tls = try environmentCertificates()
    do {
      return try await make(
        app, addresses, tls, Logger(label: "cyclades") { _ in SwiftLogNoOpLogHandler() })
    } catch let error where error.code == .badConfiguration {
      throw CommandFailure(error.message)
    } catch {
      throw CommandFailure(
        "\(error.message). Check that --app is the cluster's name and --connect a peer address. "
          + "If the cluster has a secret, use --secret-file. With TLS, set CYCLADES_TLS_ROOTS, and CYCLADES_TLS_CERTIFICATE and CYCLADES_TLS_KEY "
          + "to a certificate that the nodes accept. If theirs lack the host of --connect, set "
          + "CYCLADES_TLS_SERVER_NAME")
    }
  }
}
