import CycladesPaxos
package import CycladesReplication
package import CycladesTransport
package import Logging

/// Gives a founder's data folder the contents of a backup, before the node starts.
package struct AppRestore: Sendable {
  /// Reads the whole backup, writes the folder's shards, and reports the number that it has read.
  package typealias Loader =
    @Sendable (AppBackup, SeededFolder, _ progress: (Int) throws -> Void) throws -> Void

  private let path: String
  private let load: Loader

  /// A restore skips as far as this many recoveries do, because the old cluster may have had some
  /// since the backup.
  package static let gapCount: UInt64 = 16
  /// Fencing tokens are slots or rounds. They skip more than the old cluster can have used since.
  private static let skippedSlots = gapCount * QuorumLoss.slotGap
  private static let skippedRounds: UInt64 = 1 << 30

  package init(from path: String, load: @escaping Loader) {
    self.path = path
    self.load = load
  }

  /// Does not even open the backup if the node gets its state from a running cluster.
  ///
  /// - Parameter inquiry: Makes the `FoundingInquiry` of a configuration.
  package func run(
    _ host: HostConfiguration, reactor: ReactorConfiguration, logger: Logger,
    inquiry: (HostConfiguration) throws -> FoundingInquiry?
  ) async throws {
    // Inlined, it crashes the optimiser of Swift 6.3.
    @inline(never) func mustJoin(as source: FoundingSource) async throws -> Bool {
      var host = host
      host.givenSource = source
      guard let inquiry = try inquiry(host) else { return false }
      return try await inquiry.ask(reactor: reactor, logger: logger).isJoining
    }
    guard host.foundingSource != .peers, try await !mustJoin(as: .peers) else {
      return Self.noteJoining(logger)
    }
    let runtime = SystemBackupRuntime()
    let backup = try await runtime.offload { try AppBackup(path: path) }
    let isCancelled = Lock(false)
    let folder = try await withTaskCancellationHandler {
      try await runtime.offload {
        var reportAt = Duration.zero
        return try stage(backup, for: host) { count in
          if isCancelled.withLock({ $0 }) { throw ReplicationError.cancelled }
          guard runtime.now >= reportAt else { return }
          reportAt = runtime.now + .seconds(5)
          logger.notice(
            "restoring a backup",
            metadata: ["path": "\(path)", "shards": "\(count) of \(backup.shards.count)"])
        }
      }
    } onCancel: {
      isCancelled.withLock { $0 = true }
    }
    defer { folder.close() }
    // As late as possible, because the other founders have been starting too.
    if try await mustJoin(as: .backup(backup.manifest.id)) { return }
    try await runtime.offload { try folder.commit() }
  }

  package static func noteJoining(_ logger: Logger) {
    logger.notice("not restoring the backup, because this node joins a running cluster")
  }

  /// Like `run` without asking the peers, for a simulation.
  package func seed(_ host: HostConfiguration) throws {
    if try SeededFolder.isInUse(host.directory) || host.isJoining { return }
    try stage(AppBackup(path: path), for: host) { _ in }.commit()
  }

  private func stage(
    _ backup: AppBackup, for host: HostConfiguration, progress: (Int) throws -> Void
  ) throws -> SeededFolder {
    let cut = backup.manifest.cut
    let start = SeededFolder.Start(
      slot: cut.slot + Self.skippedSlots, round: cut.round + Self.skippedRounds, logTime: cut.time)
    let folder = try SeededFolder(host, .backup(backup.manifest.id), at: start)
    try load(backup, folder, progress)
    return folder
  }
}
