package import CycladesReplication
import CycladesState
import CycladesTransport

/// Copies the commands of all shards into an archive, with a consistent cut about every second.
///
/// Log times would not do for cuts: with skewed clocks, a message may arrive before it was sent.
package struct Archiver: Sendable {
  package enum Event: Sendable {
    /// All times through this one can be restored.
    case restorable(UInt64)
    case copied(byteCount: Int)
    case gap(cause: String)
    /// The archiving goes on.
    case warning(String)
  }

  let coordinator: BackupCoordinator
  let store: any ArchiveStore
  let retention: Duration
  let renew: @Sendable (ArchiveRenewal) async -> ArchiveRenewal.Answer
  let expiry: ArchiveExpiry
  private let id: UInt64
  let restorableAt = Lock<UInt64?>(nil)
  /// Ends the run after its next mark.
  private let isEnding = Lock(false)

  private static let lastMarkTimeout = Duration.seconds(3)

  package init(
    _ coordinator: BackupCoordinator, store: any ArchiveStore, retention: Duration,
    renew: @escaping @Sendable (ArchiveRenewal) async -> ArchiveRenewal.Answer
  ) {
    self.coordinator = coordinator
    self.store = store
    self.retention = retention
    self.renew = renew
    expiry = ArchiveExpiry(store, retention: retention, coordinator.runtime)
    id = coordinator.runtime.randomID()
  }

  package init(_ link: ClientLink, store: any ArchiveStore, retention: Duration) {
    self.init(BackupCoordinator(link), store: store, retention: retention) { renewal in
      do {
        let reply = try await link.ask(.archive, StateCodec.codable().encode(renewal))
        return reply.first.flatMap(ArchiveRenewal.Answer.init) ?? .unavailable
      } catch {
        if link.isClosed { return .stopped }
        if link.isOutdated { return .resharded }
        return (error as? ReplicationError)?.code == .incompatibleVersion
          ? .needsUpgrade : .unavailable
      }
    }
  }

  func renewal(isFinal: Bool = false) -> ArchiveRenewal {
    ArchiveRenewal(
      archiver: id, history: coordinator.runtime.randomID(),
      restorableAt: restorableAt.withLock { $0 }, isFinal: isFinal)
  }

  /// Like `run`, but ends with a last mark, and then lets another archiver begin at once.
  package func runAndRelease(report: @escaping @Sendable (Event) -> Void)
    async throws(ReplicationError)
  {
    // These tasks are not cancelled with this one.
    let archiving = Task { try await run(report: report) }
    let result = await withTaskCancellationHandler {
      await archiving.result
    } onCancel: {
      isEnding.withLock { $0 = true }
      archiving.cancel(after: Self.lastMarkTimeout)
    }
    let release = Task { _ = await renew(renewal(isFinal: true)) }
    release.cancel(after: .seconds(2))
    await release.value
    if case .failure(let error) = result { throw error as! ReplicationError }
  }

  /// Archives until the task is cancelled.
  package func run(report: @escaping @Sendable (Event) -> Void) async throws(ReplicationError) {
    guard retention >= .seconds(1) else {
      throw ReplicationError(.badConfiguration, "an archive must keep at least a second (not done)")
    }
    do {
      try await withThrowingTaskGroup(of: Void.self) { upkeep in
        defer { upkeep.cancelAll() }
        upkeep.addTask { await expiry.run(report: report) }
        var isFirst = true
        while !Task.isCancelled, !isEnding.withLock({ $0 }) {
          try await run(ArchiveStretch(self, isFirst: isFirst, report: report), report: report)
          isFirst = false
        }
      }
    } catch {
      if Task.isCancelled { return }
      // Otherwise an archiver that fails on a full disk would never free it.
      try? await expiry.removeDueChains()
      let code = (error as? ReplicationError)?.code ?? .ioFailed
      throw ReplicationError(code, "cannot archive to \(store.name): \(error)")
    }
  }

  private func run(_ stretch: ArchiveStretch, report: @Sendable (Event) -> Void) async throws {
    try await withThrowingTaskGroup(of: Void.self) { copies in
      defer { copies.cancelAll() }
      do {
        while !Task.isCancelled {
          let isLast = isEnding.withLock { $0 }
          try await stretch.step(isLast: isLast) { copies.addTask(operation: $0) }
          if isLast, stretch.isCurrent { return }
        }
      } catch let gap as ArchiveStretch.Gap {
        report(.gap(cause: gap.cause))
        try await stretch.finishCopy()
      }
    }
  }
}

extension Task {
  fileprivate func cancel(after delay: Duration) {
    _ = Task<Void, any Error> {
      try await Task<Never, Never>.sleep(for: delay)
      cancel()
    }
  }
}
