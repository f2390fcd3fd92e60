package import CycladesReplication
import CycladesState
import Glibc

/// Takes a backup of an app: makes a cut, and copies the captures from their leaders into a folder.
package struct BackupCoordinator: Sendable {
  package typealias Progress = @Sendable (_ completedShards: Int, _ byteCount: Int) -> Void

  let leaders: ShardLeaders
  /// A client has a node make the cut, so that its distance does not prolong the hold.
  private var link: ClientLink?
  /// See `AppBackup.Manifest.types`.
  package var types: [String]?

  private static let cutsMax = 20
  private static let copiesMax = 10
  private static let timeoutsMax = 3
  /// In milliseconds.
  static let leaseMin = 50

  /// For a node, each of whose `sinks` has every *n*th shard.
  package init(
    _ sinks: [any CallSink], shardCount: Int, runtime: any BackupRuntime = SystemBackupRuntime()
  ) {
    leaders = ShardLeaders(sinks: sinks, shards: 0..<shardCount, runtime: runtime)
  }

  package init(_ link: ClientLink) {
    self.init([link], shardCount: link.groupCount)
    self.link = link
  }

  package var shardCount: Int { leaders.shards.count }
  var runtime: any BackupRuntime { leaders.runtime }

  /// Makes cuts for clients.
  package func register(in services: NodeServices) {
    services.register(.backup) { request throws(ReplicationError) in
      do {
        let attempt = try StateCodec<CutAttempt>.codable().decode(request)
        return try await StateCodec.codable().encode(attempt.run(leaders))
      } catch {
        throw ReplicationError(.notDone, "\(error)")
      }
    }
  }

  /// Writes a backup into a new or empty folder, and leaves nothing there if it throws.
  ///
  /// - Parameter began: Called once the folder is this backup's.
  @discardableResult package func backUp(
    to path: String, began: (BackupDirectory) -> Void = { _ in },
    progress: @escaping Progress = { _, _ in }
  ) async throws(ReplicationError) -> AppBackup.Manifest {
    var claimed: BackupDirectory?
    do {
      let directory = try await runtime.offload { try Self.claim(path) }
      claimed = directory
      began(directory)
      let manifest = try await copyAnyCut(to: directory, progress)
      try await runtime.offload {
        try directory.finish(BackupDirectory.appManifest, with: manifest.encoded())
      }
      return manifest
    } catch {
      try? await runtime.offload { [claimed] in claimed?.discard() }
      throw ReplicationError(
        notDone: types == nil ? "no backup was written" : "no snapshot was taken", because: error)
    }
  }

  /// Of two backups into one folder, only one can create the first file.
  static func claim(_ path: String) throws(ReplicationError) -> BackupDirectory {
    try AppBackup.check(path: path, forS3: "Use `cyclades backup --app` for S3")
    let directory = try BackupDirectory.make(path)
    let first = BackupDirectory.fileName(0)
    do { Files.close(try Files.open("\(path)/\(first)", O_WRONLY | O_CREAT | O_EXCL)) } catch {
      throw try directory.has(first) ? directory.notEmpty : error
    }
    return directory
  }

  private func copyAnyCut(to directory: BackupDirectory, _ progress: @escaping Progress)
    async throws -> AppBackup.Manifest
  {
    var timeouts = 0
    for _ in 0..<Self.copiesMax {
      do {
        if let manifest = try await copyOneCut(to: directory, progress) { return manifest }
      } catch let error as ShardLeaders.Unanswered {
        if Task.isCancelled { throw ReplicationError.cancelled }
        timeouts += 1
        if timeouts == Self.timeoutsMax { throw error }
      }
    }
    throw ReplicationError(
      .notDone,
      "shards kept changing their leaders during \(Self.copiesMax) attempts. Retry when nodes have "
        + "stopped joining and restarting")
  }

  /// `nil` if a capture was lost.
  private func copyOneCut(to directory: BackupDirectory, _ progress: @escaping Progress)
    async throws -> AppBackup.Manifest?
  {
    progress(0, 0)
    for number in 0..<Self.cutsMax {
      let lease = min(Self.leaseMin << (number / 3), BackupQuery.leaseMax)
      let attempt = CutAttempt(backup: runtime.randomID(), lease: lease, types: types)
      if let captures = try await cut(attempt) {
        return try await copy(captures, of: attempt.backup, to: directory, progress)
      }
      await discard(attempt.backup)
      // The held commands get most of the time.
      await runtime.sleep(for: .milliseconds(3 * lease))
    }
    throw ReplicationError(
      .notDone,
      "the leaders of all shards never answered within \(BackupQuery.leaseMax) ms. Look for a "
        + "node that is overloaded or has a slow disk")
  }

  func cut(_ attempt: CutAttempt) async throws -> [BackupQuery.Capture]? {
    guard let link else {
      return try await attempt.run(leaders)
    }
    let request = try StateCodec.codable().encode(attempt)
    let reply: [UInt8]
    do { reply = try await link.ask(.backup, request) } catch {
      guard error.code == .notDone else { throw error }
      throw ShardLeaders.Unanswered(
        description: "\(error). Check with `cyclades status --app` that every shard has a leader")
    }
    return try StateCodec<[BackupQuery.Capture]?>.codable().decode(reply)
  }

  /// What this misses expires.
  func discard(_ backup: UInt64) async {
    _ = try? await leaders.askAll { _ in .discard(backup: backup) }
  }

  func copy(
    _ captures: [BackupQuery.Capture], of backup: UInt64, to directory: BackupDirectory,
    _ progress: @escaping Progress
  ) async throws -> AppBackup.Manifest? {
    let result = await withThrowingTaskGroup(of: [BackupDirectory.Summary]?.self) { group in
      group.addTask { try await copyShards(captures, to: directory, progress) }
      group.addTask {
        while !Task.isCancelled {
          await runtime.sleep(for: .seconds(1))
          _ = try? await leaders.askAll { .keep(capture: captures[$0].id) }
        }
        throw ReplicationError.cancelled
      }
      defer { group.cancelAll() }
      return await group.nextResult()!
    }
    await discard(backup)
    let cut = captures.reduce(into: captures[0].cut) { $0.merge($1.cut) }
    return try result.get().map {
      AppBackup.Manifest(id: backup, cut: cut, shards: $0, types: types)
    }
  }

  /// One shard at a time, so that the backup takes at most one core of the cluster.
  private func copyShards(
    _ captures: [BackupQuery.Capture], to directory: BackupDirectory, _ progress: Progress
  ) async throws -> [BackupDirectory.Summary]? {
    var summaries: [BackupDirectory.Summary] = []
    var byteCount = 0
    for (shard, capture) in captures.enumerated() {
      let file = try await runtime.offload {
        try BackupDirectory.Writer(shard: shard, in: directory)
      }
      for index in 0... {
        guard let part = try await leaders.ask(.read(capture: capture.id, part: index), of: shard)
        else { return nil }
        if part.isEmpty { break }
        try await runtime.offload { try file.add(part) }
        byteCount += part.count
        progress(shard, byteCount)
      }
      summaries.append(try await runtime.offload { try file.finish() })
      progress(shard + 1, byteCount)
    }
    return summaries
  }
}
