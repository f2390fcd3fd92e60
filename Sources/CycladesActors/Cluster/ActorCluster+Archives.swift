package import CycladesOperations
public import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
public import FoundationEssentials
import Logging

extension ActorCluster {
  /// Archives all actors continuously, so that any second can be restored. It returns when its task is
  /// cancelled. Run it on one node or client at a time.
  ///
  /// It holds up no write. If it falls behind, it begins again with a full copy, and the archive has a gap.
  ///
  /// - Parameters:
  ///   - folder: On this machine: new, empty, or an archive of the same cluster.
  ///   - retention: How far back times stay restorable.
  /// - Throws: If another archiver runs, the folder cannot be written, or this node or client has stopped.
  public func archive(to folder: String, keeping retention: Duration = .seconds(30 * 86400))
    async throws(ReplicationError)
  {
    let store = try ArchiveFolder(path: folder)
    let archiver: Archiver
    if let link = client?.link {
      archiver = Archiver(link, store: store, retention: retention)
    } else if let sharded = backend.sharded {
      archiver = self.archiver(sharded.backupCoordinator, store: store, retention: retention)
    } else {
      throw ReplicationError(
        .notDone, "only a cluster with data folders can be archived (not done)")
    }
    let logger = await runtimes.first?.call { $0.logger } ?? Logger(label: "cyclades")
    try await archiver.runAndRelease { event in
      switch event {
      case .gap(let cause): logger.warning("the archive has a gap", metadata: ["cause": "\(cause)"])
      case .warning(let text): logger.warning("\(text)")
      case .restorable, .copied: break
      }
    }
  }

  /// Writes an ordinary backup of the actors as they were at a time, for
  /// ``start(_:actors:options:restoringFrom:)`` and ``restore(_:_:from:)``. It needs no cluster.
  ///
  /// - Parameters:
  ///   - archive: The folder of an archive, to which an archiver may still be writing.
  ///   - time: `nil` for the latest, or if the archive's end is damaged the latest before that.
  ///   - folder: A new or empty folder. Nothing is left in it after an error.
  ///   - progress: Called after each shard.
  /// - Returns: The time of the backup, which is at most five seconds before `time`, and never after it.
  /// - Throws: If the time is outside the archive or in a gap, or if the archive is damaged.
  @discardableResult public static func makeBackup(
    from archive: String, at time: Date?, to folder: String,
    progress: (@Sendable (BackupProgress) -> Void)? = nil
  ) async throws(ReplicationError) -> Date {
    try await replay(
      archive, through: time, to: folder, failingAs: "no backup was written", progress)
  }

  static func replay(
    _ archive: String, through time: Date?, to folder: String, failingAs outcome: String,
    _ progress: (@Sendable (BackupProgress) -> Void)?
  ) async throws(ReplicationError) -> Date {
    let isCancelled = Lock(false)
    do {
      let made = try await withTaskCancellationHandler {
        try await SystemBackupRuntime().offload {
          try ArchiveReader(ArchiveFolder(path: archive)).makeBackup(
            at: time.map(milliseconds), in: folder, replay: ShardReplay.init
          ) { completed, shardCount, byteCount in
            if isCancelled.withLock({ $0 }) { throw CancellationError() }
            progress?(
              BackupProgress(
                completedShards: completed, shardCount: shardCount, byteCount: byteCount))
          }
        }
      } onCancel: {
        isCancelled.withLock { $0 = true }
      }
      return date(made)
    } catch {
      throw ReplicationError(notDone: outcome, because: error)
    }
  }

  /// Verifies every file of an archive, and returns the ranges of times that it can restore.
  public static func checkArchive(_ archive: String) async throws(ReplicationError)
    -> [ClosedRange<Date>]
  {
    do {
      return try await SystemBackupRuntime().offload {
        try ArchiveReader(ArchiveFolder(path: archive)).check()
      }.map { date($0.lowerBound)...date($0.upperBound) }
    } catch {
      throw ReplicationError(notDone: "the archive did not pass", because: error)
    }
  }

  private static func date(_ milliseconds: UInt64) -> Date {
    Date(timeIntervalSince1970: Double(milliseconds) / 1000)
  }

  /// The nearest, so that a time from `date` comes back the same.
  private static func milliseconds(_ date: Date) -> UInt64 {
    let count = (date.timeIntervalSince1970 * 1000).rounded()
    return count > 0 ? UInt64(min(count, 1e18)) : 0
  }

  // MARK: The lease

  package func archiver(
    _ coordinator: BackupCoordinator, store: any ArchiveStore, retention: Duration
  )
    -> Archiver
  {
    let archiver = Archiver(coordinator, store: store, retention: retention) {
      await self.renew($0)
    }
    return archiver
  }

  func serveArchivers(_ services: NodeServices) {
    services.register(.archive) { request throws(ReplicationError) in
      let answer: ArchiveRenewal.Answer
      do { answer = await self.renew(try StateCodec.codable().decode(request)) } catch {
        throw ReplicationError(.notDone, "\(error)")
      }
      // Sends the client to another node.
      if answer == .stopped { throw .stopped(by: nil) }
      return [answer.rawValue]
    }
  }

  private func renew(_ request: ArchiveRenewal) async -> ArchiveRenewal.Answer {
    var renewal = request
    renewal.tailBytesMax = max(memoryBudget / 8 / options.shards, CommandTail.shareMin)
    guard await runtimes[0].call({ _ in true }) != nil else { return .stopped }
    // The first shard decides between two archivers.
    let first = await renew(renewal, in: 0)
    guard first == .granted else { return first }
    return await withTaskGroup { [renewal] group in
      for shard in 1..<options.shards { group.addTask { await self.renew(renewal, in: shard) } }
      return await group.reduce(.granted) { $0 == .granted ? $1 : $0 }
    }
  }

  private func renew(_ renewal: ArchiveRenewal, in shard: Int) async -> ArchiveRenewal.Answer {
    let call = Request(actor: .shard(shard), invocation: renewal.invocation)
    switch await runtime(of: shard).ask(call, of: UInt32(shard)) {
    case .value(let bytes): return (try? bytes.decoded()) == true ? .granted : .taken
    case .failure(.interrupted, _, _): return .stopped
    default: return .unavailable
    }
  }
}
