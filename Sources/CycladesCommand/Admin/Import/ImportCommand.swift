import ArgumentParser
import CycladesClient
import CycladesStore
import CycladesTransport
import Foundation
import Glibc

/// `cyclades import`: copies the keys of a Redis server, cluster or dump into a cluster.
struct ImportCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import",
    abstract:
      "Write the keys of a Redis server, a Redis Cluster or an RDB file into an empty cluster.",
    discussion: """
      The whole source is read and checked first. If anything cannot be imported, such as hash fields \
      with a TTL, nothing is written.

      A server keeps serving while it is read as a replica would read it, or by SCAN and DUMP if it \
      refuses that. Its password is taken from REDISCLI_AUTH, or from redis://USER:PASSWORD@HOST:PORT. \
      Of a Redis Cluster, name any node: all masters are imported.

      With --follow, later changes are applied too, so that clients can move with a short pause: wait \
      for 'level', stop the writers, interrupt this command, and start them with the new address when it \
      has ended. Until then, keys expire here only when they expire there.
      """)

  @Option(
    help: "redis://HOST:PORT of a running server, rediss:// for TLS, or a file such as dump.rdb.")
  var from: String

  @Option(help: "HOST:PORT of any node of the new cluster.")
  var connect: String

  @Flag(help: "Keep applying the server's changes until interrupted.")
  var follow = false

  @Flag(help: "Write into a cluster that has keys, replacing those of the same name.")
  var add = false

  @Flag(help: "List what cannot be imported, and import the rest.")
  var allowPartial = false

  @Flag(help: "Read the server by SCAN and DUMP, which is not a point-in-time snapshot.")
  var scan = false

  @Flag(help: "Of a Redis Cluster, import only the node that --from names.")
  var singleNode = false

  @Option(help: "The CA certificates of a rediss:// server, in PEM format. (default: the system's)")
  var fromTlsRoots: String?

  @Option(help: "The client certificate to show to a rediss:// server.")
  var fromTlsCertificate: String?

  @Option(help: "The key of --from-tls-certificate.")
  var fromTlsKey: String?

  func validate() throws {
    let url = try RedisURL(from)
    for (isSet, flag) in [(follow, "--follow"), (scan, "--scan"), (singleNode, "--single-node")]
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
      throw ValidationError("--from-tls-certificate and --from-tls-key need each other")
    }
    guard !connect.contains("@"), !connect.contains("://") else {
      throw ValidationError(
        "--connect takes HOST:PORT, not a URL. Put a password into CYCLADES_PASSWORD")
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
      try describeScope(source, importer, terminal)
      try await importer.loadFunctions(into: cluster)
    } catch {
      throw CommandFailure("\(error). Nothing was written")
    }
    do {
      try await importer.write(into: cluster)
      print("\(importer.keysWritten.grouped) keys after \(time.text)")
      if !follow { return }
      let followers = try await followers(of: source, importer, into: cluster, limits)
      let count = try await Follower.run(followers, terminal)
      try await source.cluster?.verifyUnchanged()
      try await Self.restoreTTLs(cluster, terminal)
      print("\(count.grouped) changes followed; the cluster is level with the server")
    } catch {
      let advice = add && !follow ? "repeat the command" : "start again with an empty cluster"
      var message = "\(error). The import is incomplete: \(advice)"
      // The imported keys may be the only copy left, so restore their TTLs.
      if follow, (try? await Self.restoreTTLs(cluster, terminal)) == nil {
        message += ". Not all keys have their TTLs"
      }
      throw CommandFailure(message)
    }
  }

  private func snapshots(
    _ source: ServerSource, on executor: ReactorExecutor
  ) async throws -> [SourceSnapshot] {
    guard let url = try RedisURL(from) else { return [try SourceSnapshot(path: from)] }
    let password = environmentValue("REDISCLI_AUTH").flatMap { $0.isEmpty ? nil : [$0] }
    let tls =
      url.usesTLS
      ? try TLS(certificate: fromTlsCertificate, key: fromTlsKey, roots: fromTlsRoots) : nil
    try await source.copy(
      from: RedisEndpoint(
        host: url.host, port: url.port, credentials: url.credentials ?? password, tls: tls,
        certificateNames: [url.host], executor: executor))
    return source.copies.map(\.snapshot)
  }

  /// Warns where the import covers more or less than the user may expect.
  private func describeScope(_ source: ServerSource, _ importer: Importer, _ terminal: Terminal)
    throws
  {
    if let database = try RedisURL(from)?.database, !importer.databases.isSubset(of: [database]) {
      terminal.line(
        "importing all databases under their own numbers, not only database \(database)")
    }
    guard source.copies.isEmpty else { return }
    // Older servers do not mark their dumps, but keep this file beside them.
    let nodesFile = URL(filePath: from).deletingLastPathComponent().appending(path: "nodes.conf")
    if importer.metadata[0].isOfClusterNode
      || FileManager.default.fileExists(atPath: nodesFile.path)
    {
      terminal.line(
        "warning: \(from) comes from a node of a Redis Cluster, and holds only a part of its keys. Import the "
          + "dumps of the other masters with --add")
    }
  }

  // MARK: Following

  private func checkFollowing(_ source: ServerSource, _ importer: Importer) async throws {
    guard !importer.hasSkippedKeys else {
      throw CommandFailure(
        "--follow cannot leave keys out, because changes to them would create wrong values. Remove them at the source"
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

  private static func restoreTTLs(_ cluster: TargetCluster, _ terminal: Terminal) async throws {
    do {
      try await retrying(for: .seconds(60)) {
        try await SuspendedTTLs.restoreTTLs(cluster) {
          terminal.progress(nil, "setting TTLs, \($0.grouped) keys")
        }
      }
    } catch {
      throw CommandFailure("cannot set the TTLs of all keys: \(error)")
    }
    terminal.clear()
  }
}
