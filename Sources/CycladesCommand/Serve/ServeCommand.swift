import CycladesTools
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
      Without --id, --peers and --join, the node runs standalone: it serves any Redis client on \
      127.0.0.1:6379 and keeps its data in ./cyclades-data. Use --plain and --data to change that.

      The founding nodes of a cluster must all have the same --cluster, --peers, --shards and \
      --spare-shards. A new cluster serves once all of them have started. Later nodes use --join.

      Every setting can be a flag, or a line 'name value' or 'name = value' in the --config file. \
      Flags override the file.

      On SIGTERM or Ctrl-C, the node sends its outstanding replies and exits with 0. If started \
      as root, it switches to the user that owns the data folder.
      """)

  @Option(
    help: ArgumentHelp(
      "Read settings from this file: one 'name value' per line; '#' starts a comment.",
      valueName: "file"))
  var config: String?

  @OptionGroup var settings: ServeSettings

  func run() async throws {
    let source = try SettingsSource(flags: settings, config: config)
    do { try await Self.serve(source) } catch { throw source.locating(error) }
  }

  private static func serve(_ source: SettingsSource) async throws {
    let settings = source.settings
    var logger = try settings.monitoring.logger(label: "cyclades")
    logger.logLevel = try settings.parsedLogLevel()
    if let warning = source.warning { logger.warning("\(warning)") }
    await settings.awaitOwnName(logger)
    let joined = try await settings.joinedCluster(logger)
    var configuration =
      try joined.map(settings.serverConfiguration(joining:)) ?? settings.serverConfiguration()
    try configuration.resolveCredentials()
    try checkCertificate(of: configuration, logger)
    let assumption = try await AssumedShards(resolving: &configuration, logger: logger)
    StoreShard.tuneAllocator()
    let server = StoreServer(configuration, logger: logger)
    // Before recovery, which may take minutes, so that the liveness probe is answered.
    let page = try settings.monitoring.serve(
      StoreMonitor(server), tls: configuration.tls, names: configuration.ownNames,
      isInsecure: configuration.isInsecure, passwordSetting: "--password-file or --users-file",
      logger)
    try becomeOwner(of: configuration.directory, logger)
    ignoreHangup()
    onInterruption { _ in
      notifyServiceManager("STOPPING=1")
      Task { await server.stop() }
    }
    do { try server.start() } catch { throw Self.explained(error, configuration) }
    if joined == nil { FolderSettings(configuration).save(in: configuration.directory) }
    do { try joined?.save(in: configuration.directory) } catch {
      logger.warning(
        """
        cannot save the cluster's details in the data folder; this node can restart only while \
        the --join address answers
        """, metadata: ["reason": "\(error)"])
    }
    if configuration.lacksLogin {
      logger.warning(
        """
        without --password-file or --users-file, clients on other machines are refused, unless a \
        command has given their user a password
        """)
    }
    if let addresses = server.addresses {
      let ports: [String?] = [
        "any client on \(addresses.plain)", "cluster clients on \(addresses.cluster)",
        addresses.sentinel.map { "Sentinel clients on \($0)" }, page.map { "its page at \($0)" },
      ]
      let line =
        "node \(configuration.node.rawValue) of cluster \(configuration.cluster) serves "
        + ports.compactMap(\.self).joined(separator: ", ")
      logger.announce(line)
      // Not only with a quorum: starting the first node would then wait for the second.
      notifyServiceManager("READY=1\nSTATUS=\(line)")
    }
    let watcher = Task { await assumption?.stopIfWrong(server) ?? false }
    try await server.run()
    watcher.cancel()
    if await watcher.value { try Restart.now(advice: "Start the node again") }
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
    logger.warning("this node cannot connect to other nodes with its certificate: \(problem)")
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
        case configuration.sentinelListen: "--sentinel"
        default: "--peer-listen or --peers"
        }
      return CommandFailure("\(error). Choose another address with \(flag)")
    }
    if let cause = error.cause as? ReplicationError, cause.code == .foreignFolder,
      let advice = FolderSettings.advice(for: configuration)
    {
      return CommandFailure("\(error). \(advice)")
    }
    return error
  }
}
