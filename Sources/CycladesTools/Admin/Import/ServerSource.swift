/// Copies a running server, or all masters of a Redis Cluster, into local files.
final class ServerSource {
  struct Options {
    var follows: Bool
    var scans: Bool
    var isSingleNode: Bool
    var addsToKeys: Bool
  }

  struct Copy {
    let endpoint: RedisEndpoint
    var snapshot: SourceSnapshot
    /// The changes since the snapshot, if the server is followed.
    var backlog: ChangeBacklog?
  }

  private(set) var copies: [Copy] = []
  /// `nil` for a single server.
  private(set) var cluster: RedisCluster?
  private let options: Options
  private let terminal: Terminal

  init(_ options: Options, _ terminal: Terminal) {
    (self.options, self.terminal) = (options, terminal)
  }

  func copy(from seed: RedisEndpoint) async throws {
    cluster = try await findCluster(seed)
    guard let cluster else { return copies.append(try await copy(seed)) }
    terminal.line(
      "\(seed.name) is a node of a Redis Cluster: importing all \(cluster.masters.count) masters")
    for master in cluster.masters {
      var copy = try await copy(master.endpoint)
      copy.snapshot.slots = master.slots
      copies.append(copy)
    }
    try await cluster.verifyUnchanged()
  }

  /// Ends the replication from all servers.
  func close() async {
    for copy in copies { await copy.backlog?.stop() }
  }

  private func findCluster(_ seed: RedisEndpoint) async throws -> RedisCluster? {
    switch try await RedisCluster.isEnabled(on: try await RedisServer(seed)) {
    case false?: return nil
    case nil:
      guard options.isSingleNode else {
        throw CommandFailure(
          "\(seed.name) refused INFO and HELLO, so it may be one node of a Redis Cluster. Allow one "
            + "of these commands, or use --single-node to import only this server")
      }
      return nil
    case true? where options.isSingleNode:
      terminal.line(
        "warning: \(seed.name) is a node of a Redis Cluster, and only its part is imported")
      return nil
    case true?:
      // One such command for each master would apply every change several times.
      guard !(options.follows && options.addsToKeys) else {
        throw CommandFailure(
          "\(seed.name) is a node of a Redis Cluster. To follow all its masters, use --follow "
            + "without --add. To follow only this node, use --single-node")
      }
      return try await RedisCluster(seed: seed)
    }
  }

  private func copy(_ endpoint: RedisEndpoint) async throws -> Copy {
    if !options.scans {
      do {
        return try await synchronize(with: endpoint)
      } catch let refusal as FullSync.Refusal {
        throw CommandFailure(
          "\(refusal), so it cannot be \(options.follows ? "followed" : "copied at one point in time"). "
            + "Stop its writers, and import with --scan\(options.follows ? " instead of --follow" : "")"
        )
      }
    }
    terminal.line(
      "warning: reading \(endpoint.name) by SCAN and DUMP, which is not a point-in-time snapshot. Keys that are "
        + "written, renamed or deleted meanwhile may be stale or missing: stop all writers first")
    return Copy(endpoint: endpoint, snapshot: try await KeyScan.snapshot(of: endpoint, terminal))
  }

  private func synchronize(with endpoint: RedisEndpoint) async throws -> Copy {
    let file = try TemporaryFile()
    let sync = try await FullSync.begin(with: endpoint, following: options.follows) {
      terminal.progress(nil, "\(endpoint.name) is saving a dump")
    }
    let changes = try await sync.receiveDump(into: file) {
      terminal.progress($0, "reading the dump of \(endpoint.name)")
    }
    return Copy(
      endpoint: endpoint,
      snapshot: SourceSnapshot(name: endpoint.name, file: file.handle, format: .rdb),
      backlog: options.follows ? try ChangeBacklog(of: sync, beginningWith: changes) : nil)
  }
}
