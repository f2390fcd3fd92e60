import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// SAVE, BGSAVE and LASTSAVE: writes all keys of the cluster to `dump.rdb` in this node's data
/// folder. The node itself never reads that file.
final class Saves: Feature {
  /// The same on all reactors of the node, after a moment.
  struct Status {
    var isRunning = false
    var hasFailed = false
    /// In seconds since 1970. As in Redis, the start of the node counts as a save.
    var savedAt = microsecondsSinceEpoch() / 1_000_000
    var count = 0
  }

  private(set) var status = Status()
  private let cluster: ClusterView
  private let memory: MemoryManager
  private let siblings: Siblings<Saves>?
  private var job: DumpJob?
  /// Whether BGSAVE SCHEDULE came while a save was running.
  private var isScheduled = false

  /// A download that is idle for one to two of these is dropped.
  private static let idleInterval = Duration.seconds(30)

  init(_ cluster: ClusterView, memory: MemoryManager, siblings: Siblings<Saves>?) {
    self.cluster = cluster
    self.memory = memory
    self.siblings = siblings
  }

  func start() {
    if cluster.share.index == 0 { DumpFile.removeLeftovers(in: cluster.configuration.directory) }
    dropIdleDownloads()
  }

  func release() {
    job = nil
    for shard in cluster.localShards { shard.dropDownload() }
  }

  /// BGSAVE
  func saveInBackground(orSchedule maySchedule: Bool, _ reply: inout Reply) {
    if status.isRunning, !maySchedule { return Self.appendBusy(&reply) }
    if status.isRunning {
      isScheduled = true
      return reply.appendSimple("Background saving scheduled")
    }
    save { _ in }
    reply.appendSimple("Background saving started")
  }

  /// SAVE. Only its own client waits.
  func save(for client: ClientConnection) {
    if status.isRunning { return client.respond(Self.appendBusy) }
    let sequence = client.waitForTask()
    save { [weak client] error in
      client?.completeBarrier(sequence) { _, reply in
        guard let error else { return reply.appendOK() }
        reply.appendError("ERR \(DumpFile.name) was not written: \(error)")
      }
    }
  }

  private static func appendBusy(_ reply: inout Reply) {
    reply.appendError("ERR Background save already in progress")
  }

  private func save(_ done: @escaping ((any Error)?) -> Void) {
    update { $0.isRunning = true }
    let finish: (Result<Void, any Error>) -> Void = { [weak self] result in
      var failure: (any Error)?
      if case .failure(let error) = result { failure = error }
      self?.finished(failure)
      done(failure)
    }
    job = DumpJob(cluster, memory: memory) { _ in
      true
    } done: { [weak self] result in
      guard case .success = result else { return finish(result.map { _ in }) }
      self?.job?.file.perform({ try $0.commit() }, then: finish)
    }
  }

  private func finished(_ failure: (any Error)?) {
    job = nil
    if let failure {
      cluster.logger.error("cannot write \(DumpFile.name)", metadata: ["error": "\(failure)"])
    }
    let (hasFailed, now) = (failure != nil, microsecondsSinceEpoch() / 1_000_000)
    update {
      ($0.isRunning, $0.hasFailed) = (false, hasFailed)
      if !hasFailed { ($0.savedAt, $0.count) = (now, $0.count + 1) }
    }
  }

  private func update(_ change: @escaping @Sendable (inout Status) -> Void) {
    apply(change)
    siblings?.tellOthers { $0.apply(change) }
  }

  private func apply(_ change: (inout Status) -> Void) {
    change(&status)
    guard isScheduled, !status.isRunning else { return }
    // Later, so that all reactors see the end of one save before the start of the next.
    cluster.reactor.schedule(after: .zero) { [weak self] in
      guard let self, isScheduled, !status.isRunning else { return }
      isScheduled = false
      save { _ in }
    }
  }

  private func dropIdleDownloads() {
    for shard in cluster.localShards { shard.dropIdleDownload() }
    cluster.reactor.schedule(after: Self.idleInterval) { [weak self] in self?.dropIdleDownloads() }
  }
}
