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
    guard let app else { return nil }
    guard (1...255).contains(app.utf8.count) else {
      throw ValidationError("--app: a cluster name has 1 to 255 bytes")
    }
    let addresses = Self.addresses(in: connect)
    for address in addresses { try ReplicationError.check(address: address, field: "--connect") }
    let tls = try environmentCertificates()
    do {
      return try await ClientLink(
        cluster: app, addresses: addresses, tls: tls, timeout: timeout,
        logger: Self.logger)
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

  /// Like `open`, as a client of the app's actors.
  func openActors(_ connect: String) async throws -> ActorCluster? {
    // First, because its errors name the command's options.
    guard let app, let link = try await open(connect) else { return nil }
    await link.close()
    var options = ActorOptions()
    options.callTimeout = .seconds(10)
    return try await ActorCluster.connect(
      cluster: app, to: Self.addresses(in: connect), actors: [], options: options,
      tls: environmentCertificates(), logger: Self.logger)
  }

  private static let logger = Logger(label: "cyclades") { _ in SwiftLogNoOpLogHandler() }

  private static func addresses(in connect: String) -> [String] {
    connect.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
  }
}
