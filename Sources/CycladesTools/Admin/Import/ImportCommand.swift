import ArgumentParser
import CycladesClient
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Glibc

/// `cyclades import`: copies the keys of a Redis server, cluster or dump into a cluster.
package struct ImportCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import",
    abstract:
      "Import a Redis server, a Redis Cluster or an RDB file into an empty cluster.",
    discussion: """
      The whole source is read and checked first. If anything cannot be imported, such as the \
      key of a module, nothing is written.

      A source server keeps serving. It is read by replication; if it refuses that, stop its \
      writers and use --scan. Its password comes from REDISCLI_AUTH, and its user from \
      redis://USER@HOST:PORT. For a Redis Cluster, name any node: all masters are imported.

      With --follow, later changes are applied too, so that clients can switch over with a short \
      pause. Wait until the progress line says 'level' (caught up), stop the writers, and press \
      Ctrl-C. When this command has exited, start the writers with the new address. Until then, \
      keys and hash fields expire only when the source expires them.
      """)

  @Option(
    help: ArgumentHelp(
      "redis://HOST:PORT of a running server (rediss:// for TLS), or an RDB file.",
      valueName: "source"))
  var from: String

  @Option(
    help: ArgumentHelp("The address of any node of the target cluster.", valueName: "host:port"))
  var connect: String

  @OptionGroup var secret: CommandSecret

  @Flag(help: "Keep applying the server's changes until interrupted.")
  var follow = false

  @Flag(help: "Import into a cluster that is not empty, overwriting keys of the same name.")
  var add = false

  @Flag(help: "List what cannot be imported, and import the rest.")
  var allowPartial = false

  @Flag(help: "Read the server by SCAN and DUMP, which is not a point-in-time snapshot.")
  var scan = false

  @Flag(help: "For a Redis Cluster, import only the node or the node's RDB file in --from.")
  var singleNode = false

  @Option(
    help: ArgumentHelp(
      "CA certificates (PEM) for verifying a rediss:// server. (default: the system's)",
      valueName: "file"))
  var fromTlsRoots: String?

  @Option(
    help: ArgumentHelp(
      "The client certificate to present to a rediss:// server.", valueName: "file"))
  var fromTlsCertificate: String?

  @Option(help: ArgumentHelp("The private key of --from-tls-certificate.", valueName: "file"))
  var fromTlsKey: String?

  func validate() throws {
    let url = try RedisURL(from)
    for (isSet, flag) in [(follow, "--follow"), (scan, "--scan")]
    where isSet && url == nil {
      throw ValidationError("\(flag) needs a running server: --from redis://HOST:PORT")
    }
    guard !(follow && scan) else {
      throw ValidationError("--follow needs replication, and cannot be combined with --scan")
    }
    guard url?.usesTLS == true || (fromTlsRoots ?? fromTlsCertificate ?? fromTlsKey) == nil else {
      throw ValidationError("the --from-tls options need --from rediss://HOST:PORT")
    }
    guard (fromTlsCertificate == nil) == (fromTlsKey == nil) else {
      throw ValidationError("--from-tls-certificate and --from-tls-key must be given together")
    }
    guard !connect.contains("@"), !connect.contains("://") else {
      throw ValidationError(
        "--connect takes HOST:PORT, not a URL. Set CYCLADES_PASSWORD for a password")
    }
  }

  func run() async throws {
    let terminal = Terminal(descriptor: STDERR_FILENO)
    defer { terminal.clear() }
    let source = ServerSource(
      .init(follows: follow, scans: scan, isSingleNode: singleNode, addsToKeys: add), terminal)
    try await TargetCluster.with(connect, requiringEmpty: !add) { cluster in
      do {
        try await run(source, into: cluster, terminal)
      } catch {
        await source.close()
        throw error
      }
      await source.close()
    }
  }

  private func run(_ source: ServerSource, into cluster: TargetCluster, _ terminal: Terminal)
    async throws
  {
    let time = Stopwatch()
    var limits = try await TargetLimits(of: cluster, at: connect, terminal)
    var importer: Importer
    do {
      importer = Importer(
        try await snapshots(source, on: cluster.client.executor),
        .init(follows: follow, addsToKeys: add, allowsPartial: allowPartial), terminal)
      try await importer.check(against: &limits)
      if follow { try await checkFollowing(source, importer) }
      try checkScope(source, importer, terminal)
      try await importer.loadFunctions(into: cluster)
    } catch {
      throw CommandFailure("\(error). Nothing was written")
    }
    do {
      try await importer.write(into: cluster)
      print("Imported \(importer.keysWritten.grouped) keys in \(time.text).")
      if !follow { return }
      let followers = try await followers(of: source, importer, into: cluster, limits)
      let count = try await Follower.run(followers, terminal)
      try await source.cluster?.verifyUnchanged()
      try await Self.restoreTTLs(cluster, terminal)
      print("Applied \(count.grouped) changes. The cluster has caught up with the source.")
    } catch {
      let advice = add && !follow ? "repeat the command" : "start again with an empty cluster"
      var message = "\(error). The import is incomplete: \(advice)"
      // The imported keys may be the only copy left, so restore their TTLs.
      if follow, (try? await Self.restoreTTLs(cluster, terminal)) == nil {
        message += ". The TTLs of some keys were not restored"
      }
      throw CommandFailure(message)
    }
  }

  private func snapshots(
    _ source: ServerSource, on executor: ReactorExecutor
  ) async throws -> [SourceSnapshot] {
    guard let url = try RedisURL(from) else { return [try SourceSnapshot(path: from)] }
    let password = environmentVariable("REDISCLI_AUTH")
    let tls =
      url.usesTLS
      ? try TLS(certificate: fromTlsCertificate, key: fromTlsKey, roots: fromTlsRoots) : nil
    try await source.copy(
      from: RedisEndpoint(
        host: url.host, port: url.port, credentials: try url.credentials(password), tls: tls,
        certificateNames: [url.host], executor: executor))
    return source.copies.map(\.snapshot)
  }

  /// Reports that the import covers more than the URL names, and refuses a part of a Redis Cluster.
  private func checkScope(_ source: ServerSource, _ importer: Importer, _ terminal: Terminal)
    throws
  {
    if let database = try RedisURL(from)?.database, !importer.databases.isSubset(of: [database]) {
      terminal.line(
        "importing all databases under their own numbers, not only database \(database)")
    }
    guard source.copies.isEmpty else { return }
    // Older servers do not mark their dumps, but keep this file beside them.
    let nodesFile = URL(filePath: from).deletingLastPathComponent().appending(path: "nodes.conf")
    guard
      importer.metadata[0].isOfClusterNode || FileManager.default.fileExists(atPath: nodesFile.path)
    else { return }
    let part = "\(from) comes from a node of a Redis Cluster, and holds only a part of its keys"
    guard singleNode || allowPartial else {
      throw CommandFailure(
        "\(part). Import it with --single-node, and the other masters' dumps with --single-node --add"
      )
    }
    terminal.line("warning: \(part). Import the dumps of the other masters with --add")
  }

  // MARK: Following

  private func checkFollowing(_ source: ServerSource, _ importer: Importer) async throws {
    guard !importer.hasSkippedKeys else {
      throw CommandFailure(
        "--follow cannot skip keys, because later changes to them would produce wrong values. "
          + "Delete them at the source"
      )
    }
    for (copy, metadata) in zip(source.copies, importer.metadata) {
      guard metadata.replicationOffset != nil else {
        throw CommandFailure(
          "\(copy.endpoint.name) cannot be followed: its dump has no replication offset. Import without --follow"
        )
      }
      _ = try await Follower.replicationOffset(of: try await RedisServer(copy.endpoint))
    }
  }

  private func followers(
    of source: ServerSource, _ importer: Importer, into cluster: TargetCluster,
    _ limits: TargetLimits
  ) async throws -> [Follower] {
    var followers: [Follower] = []
    for (copy, metadata) in zip(source.copies, importer.metadata) {
      guard let backlog = copy.backlog, let offset = metadata.replicationOffset else {
        preconditionFailure("checked before the first write")
      }
      let changes = ServerChanges(
        database: metadata.replicationDatabase, ownsAllKeys: !add && source.copies.count == 1,
        allowsPartial: allowPartial)
      let server = try await RedisServer(copy.endpoint)
      followers.append(
        Follower(
          backlog, of: server, from: offset, changes, into: try await cluster.dialogue(),
          valueBytesMax: limits.valueBytesMax))
    }
    return followers
  }

  private static func restoreTTLs(
    _ cluster: TargetCluster, _ terminal: Terminal
  ) async throws {
    do {
      try await retrying(for: .seconds(60)) {
        try await SuspendedTTLs.restoreTTLs(cluster) {
          terminal.progress(nil, "setting TTLs, \($0.grouped) keys")
        }
        try await SuspendedTTLs.restoreFieldTTLs(cluster) {
          terminal.progress(nil, "setting TTLs, \($0.grouped) hash fields")
        }
      }
    } catch {
      throw CommandFailure("cannot restore the TTLs of all keys: \(error)")
    }
    terminal.clear()
  }
}
