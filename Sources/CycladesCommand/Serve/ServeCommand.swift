import ArgumentParser
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Glibc
import Logging

/// `cyclades serve`: one node of a cluster, in the foreground.
struct ServeCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "serve",
    abstract: "Run one node of a replicated key-value store that speaks the Redis protocol.",
    discussion: """
      Every setting can be given as a flag or as a line 'name value' or 'name = value' in the file of --config; a flag \
      wins. The first nodes of a cluster must have the same --cluster, --peers, \
      --shards and --spare-shards; others join with --join. SIGTERM or \
      Ctrl-C answers what is owed to clients, then ends with exit code 0. Started by root, it goes on as the \
      owner of the data folder.

      Without --id, --peers and --join, a node is a cluster by itself: any client is served on \
      127.0.0.1:6379, and the data is in ./cyclades-data, unless --plain and --data say otherwise.
      """)

  @Option(help: "Read settings from this file: lines of 'name value', '#' begins a comment.")
  var config: String?

  @OptionGroup var settings: ServeSettings

  func run() async throws {
    let source = try SettingsSource(flags: settings, config: config)
    do { try await Self.serve(source) } catch { throw source.locating(error) }
  }

  private static func serve(_ source: SettingsSource) async throws {
    let settings = source.settings
    var logger = Logger(label: "cyclades", factory: StreamLogHandler.standardError(label:))
    logger.logLevel = try settings.parsedLogLevel()
    if let warning = source.warning { logger.warning("\(warning)") }
    let joined = try await settings.joinedCluster(logger)
    let configuration =
      try joined.map(settings.serverConfiguration(joining:)) ?? settings.serverConfiguration()
    try checkCertificate(of: configuration, logger)
    try becomeOwner(of: configuration.directory, logger)
    StoreShard.tuneAllocator()
    let server = StoreServer(configuration, logger: logger)
    ignoreHangup()
    onInterruption { _ in Task { await server.stop() } }
    do { try server.start() } catch { throw Self.explained(error, configuration) }
    if joined == nil { FolderSettings(configuration).save(in: configuration.directory) }
    do { try joined?.save(in: configuration.directory) } catch {
      logger.warning(
        "this node will need another one to start again", metadata: ["reason": "\(error)"])
    }
    if let addresses = server.addresses {
      writeAll(
        "node \(configuration.node.rawValue) of cluster \(configuration.cluster) serves any client "
          + "on \(addresses.plain), cluster clients on \(addresses.cluster)\n", to: STDOUT_FILENO)
    }
    try await server.run()
  }

  /// Every node connects to every other, so its certificate must also be valid for a client. A sole
  /// node only warns.
  static func checkCertificate(of configuration: StoreServerConfiguration, _ logger: Logger) throws
  {
    guard let problem = configuration.reactor.frameTLS?.requireMutualAuthentication() else {
      return
    }
    guard configuration.founders.count == 1, !configuration.isJoining else {
      throw CommandFailure("--tls-certificate: \(problem)")
    }
    logger.warning("this node cannot have peers: \(problem)")
  }

  /// Adds to a start-up error the flag that would fix it.
  private static func explained(
    _ error: ServerError, _ configuration: StoreServerConfiguration
  ) -> any Error {
    if let cause = error.cause as? TransportError, cause.code == .listenFailed {
      let flag =
        switch cause.address {
        case configuration.plainListen: "--plain"
        case configuration.clusterListen: "--listen"
        default: "--peer-listen, or in --peers"
        }
      return CommandFailure("\(error); name another with \(flag)")
    }
    if let cause = error.cause as? ReplicationError, cause.code == .foreignFolder,
      let advice = FolderSettings.advice(for: configuration)
    {
      return CommandFailure("\(error). \(advice)")
    }
    return error
  }
}
