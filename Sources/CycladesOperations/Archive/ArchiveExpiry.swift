import CycladesReplication
import CycladesState
import CycladesTransport

/// Removes the chains of an archive that have expired or were never finished, beside the marks.
///
/// It asks about few chains, however many there are, and removes none on the word of one clock.
final class ArchiveExpiry: Sendable {
  private struct State {
    /// The earlier of the cluster's time and the archiver's at the last cut; `nil` until the archive is
    /// known to be this cluster's.
    var now: UInt64?
    /// The chains that are being written.
    var open: [String] = []
    /// The time at which there may be something to remove.
    var dueAt: UInt64 = 0
  }

  private let store: any ArchiveStore
  private let runtime: any BackupRuntime
  private let retention: UInt64
  private let state = Lock(State())

  private static let retryMilliseconds: UInt64 = 60_000
  /// Without a bulk deletion each file takes a round trip, and a stop waits for those of one batch.
  private static let batchCount = 250

  init(_ store: any ArchiveStore, retention: Duration, _ runtime: any BackupRuntime) {
    self.store = store
    self.runtime = runtime
    self.retention = retention.logMilliseconds
  }

  func note(time: UInt64) { state.withLock { $0.now = time } }

  /// Call it before a chain gets its first file.
  func note(open: [ArchiveChain]) {
    state.withLock {
      $0.open = open.map(\.name)
      $0.dueAt = 0
    }
  }

  /// Runs until the task is cancelled.
  func run(report: @Sendable (Archiver.Event) -> Void) async {
    while !Task.isCancelled {
      do { try await removeDueChains() } catch {
        if Task.isCancelled { return }
        report(.warning("cannot remove old copies from \(store.name), and will retry: \(error)"))
      }
      await runtime.sleep(for: .milliseconds(500))
    }
  }

  func removeDueChains() async throws {
    let now: UInt64? = state.withLock { state in
      guard let now = state.now, now >= state.dueAt else { return nil }
      state.dueAt = .max
      return now
    }
    guard let now else { return }
    var dueAt = now + Self.retryMilliseconds
    defer { state.withLock { $0.dueAt = min($0.dueAt, Task.isCancelled ? now : dueAt) } }
    let names = try await runtime.offload { [store] in try store.names(in: nil) }
    // After the listing, so that a chain that has just begun is among them.
    let open = state.withLock { $0.open }
    // The newest first.
    let starts = names.compactMap(ArchiveFormat.time(ofChain:)).sorted(by: >)

    // One that begins after this archiver's last cut may be its successor's.
    for chain in starts.filter({ $0 <= now }).map(ArchiveFormat.chainName)
    where !open.contains(chain) {
      if try await has(ArchiveFormat.markers, in: chain) { break }
      try await remove(chain)
    }
    var isCovered = false
    for start in starts where start + retention <= now {
      let chain = ArchiveFormat.chainName(at: start)
      if isCovered {
        if !open.contains(chain) { try await remove(chain) }
      } else {
        isCovered = try await has([ArchiveFormat.baseName], in: chain)
      }
    }
    dueAt = starts.map { $0 + retention }.last { $0 > now } ?? .max
  }

  private func has(_ anyOf: [String], in chain: String) async throws -> Bool {
    try await runtime.offload { [store] in try anyOf.contains { try store.has("\(chain)/\($0)") } }
  }

  private func remove(_ chain: String) async throws {
    let files = try await runtime.offload { [store] in
      // First, so that no chain looks whole that is not.
      for marker in ArchiveFormat.markers { try store.remove([marker], of: chain) }
      return try store.names(in: chain)
    }
    for start in stride(from: 0, to: files.count, by: Self.batchCount) {
      try Task.checkCancellation()
      try await runtime.offload { [store] in
        try store.remove(Array(files[start...].prefix(Self.batchCount)), of: chain)
      }
    }
    try await runtime.offload { [store] in try store.removeFolder(of: chain) }
  }
}
