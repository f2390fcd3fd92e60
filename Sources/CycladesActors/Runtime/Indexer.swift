import CycladesPlanted
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// Logs the indexes of a leader's release, and fills them by visiting the shard's actors in their turns.
final class Indexer {
  /// One pass over the keys of a type.
  private final class Pass {
    /// What the log has. It stays before the first actor that has failed.
    var fill: IndexCatalog.Fill
    var keys: StateCursor?
    /// The indexes that the pass is to complete, and those of them that an actor keeps incomplete.
    var incomplete: Set<IndexID>
    var stuck = Set<IndexID>()
    var firstFailure: String?
    var failureCount = 0
    /// The actors that have failed, unless they are more than a page. A retry visits only them.
    var failed: [ActorAddress]? = []
    var retries: [ActorAddress]?
    var isBusy = false
    /// Set when a visit has trapped, and so the process is about to end.
    var isOver = false
    var resumesAt: Instant
    var startedAt: Instant
    /// Whether unique values are claimed even if their actor has their entries.
    let reclaims: Bool

    init(_ entry: IndexCatalog.Entry, _ fill: IndexCatalog.Fill, at now: Instant) {
      self.fill = fill
      incomplete = Set(entry.incomplete.map(\.id))
      reclaims = entry.incomplete.contains(where: \.id.isUnique)
      startedAt = now
      resumesAt = entry.incomplete.isEmpty ? now + Indexer.cleanupDelay : now
    }
  }

  private enum Phase {
    /// Until a release declares an index.
    case undeclared
    /// For the commits of methods that began earlier, and so have no entries.
    case awaitingJobs, awaitingCommit
    case declared
    case stopped
  }

  private let shard: UInt32
  private let gate: OutputGate
  private let scheduler: Scheduler
  private let runtime: ActorRuntime
  private var phase = Phase.undeclared
  private var passes: [ExactString: Pass] = [:]
  /// The actors that halt a fill, with the fill that follows their change.
  private var trapped: [ActorAddress: IndexCatalog.Fill] = [:]

  private static let pageCount = FillBudget.visitsMax
  /// The entries of a dropped index stay this long, because a rollout may bring it back.
  private static let cleanupDelay = Duration.seconds(600)
  /// The pause after a pass with failures, as a multiple of its duration.
  private static let retryFactor = 10
  private static let retryDelays = Duration.seconds(1)...Duration.seconds(30)

  init(
    _ shard: UInt32, _ state: ActorShard, _ gate: OutputGate, _ scheduler: Scheduler,
    _ runtime: ActorRuntime
  ) {
    self.shard = shard
    self.gate = gate
    self.scheduler = scheduler
    self.runtime = runtime
    declare(state)
  }

  /// Whether a shard needs a leader for its indexes.
  static func hasWork(_ state: ActorShard, _ runtime: ActorRuntime) -> Bool {
    guard let catalog = state.indexes?.catalog else { return !runtime.indexes.isEmpty }
    return catalog.hasFills || !catalog.matches(runtime.indexes)
  }

  func stop() {
    phase = .stopped
    passes = [:]
  }

  private func declare(_ state: ActorShard) {
    guard state.indexes != nil || !runtime.indexes.isEmpty else { return }
    let catalog = state.indexes?.catalog ?? IndexCatalog()
    let isCurrent = catalog.matches(runtime.indexes)
    if planted("staleIndexRow"), runtime.indexes.isEmpty { return }
    if !isCurrent { log(.declare(runtime.indexes)) }
    scheduler.maintainsIndexes = true
    scheduler.isFillingIndexes = !isCurrent || catalog.hasFills
    phase = scheduler.isFillingIndexes ? .awaitingJobs : .declared
    for (type, entry) in catalog.types where entry.indexes == runtime.indexes[type] {
      guard let fill = entry.fill, let key = fill.trapped else { continue }
      trapped[ActorAddress(type: type.text, key: key.text)] = .init(
        after: fill.after, visitedCount: fill.visitedCount)
    }
    scheduler.hasTrappedIndex = !trapped.isEmpty
  }

  /// Call it before a run is committed.
  @inline(__always) func note(_ work: Work, of activation: Activation) {
    guard scheduler.isFillingIndexes else { return }
    if work.blame == .trapped, work.method == IndexCall.method { halt(at: activation.actor) }
    if work.changesState, !trapped.isEmpty { resume(after: activation.actor) }
  }

  /// The next leader would otherwise repeat the visit, and crash too.
  private func halt(at actor: ActorAddress) {
    let type = ExactString(actor.type)
    guard let pass = passes[type], !exchange(&pass.isOver, with: true) else { return }
    var fill = pass.fill
    fill.trapped = ExactString(actor.key)
    fill.problem = "\(actor): the closure of an index traps on its state, and has crashed a node"
    log(.advance(type: type, fill))
  }

  private func resume(after actor: ActorAddress) {
    guard let fill = trapped.removeValue(forKey: actor) else { return }
    scheduler.hasTrappedIndex = !trapped.isEmpty
    log(.advance(type: ExactString(actor.type), fill))
  }

  private func log(_ change: IndexCatalog.Change) { gate.append(measuring: .catalog(change)) }

  func tick(_ state: ActorShard) {
    switch phase {
    case .undeclared: declare(state)
    case .awaitingJobs where scheduler.unindexedJobCount == 0:
      phase = .awaitingCommit
      gate.hold { [self] in if $0, phase == .awaitingCommit { phase = .declared } }
    case .declared where scheduler.isFillingIndexes:
      guard let catalog = state.indexes?.catalog else { return }
      scheduler.isFillingIndexes = catalog.hasFills
      for (type, entry) in catalog.types.sorted(by: { $0.key < $1.key }) {
        guard let fill = entry.fill, fill.trapped == nil else { continue }
        let pass = passes[type] ?? Pass(entry, fill, at: runtime.reactor.now)
        passes[type] = pass
        advance(pass, of: type, state)
      }
    default: break
    }
  }

  private func advance(_ pass: Pass, of type: ExactString, _ state: ActorShard) {
    let now = runtime.reactor.now
    guard !pass.isBusy, !pass.isOver, now >= pass.resumesAt, !runtime.budget.isDiskFull else {
      return
    }
    guard let count = state.countByType[type.text] else { return finish(pass, of: type) }
    guard runtime.fills.admit(count, of: type, in: shard, at: now) else { return }
    pass.isBusy = true
    if pass.keys == nil { pass.startedAt = now }
    if let page = pass.retries.take() {
      return visit(page, pass) { [self] in visited(page, pass, of: type) }
    }
    // An actor that is stored after this copy of the shard has its entries from its own commit.
    runtime.reactor.offload("indexes") { [known = pass.keys, after = pass.fill.after] in
      Result {
        let keys =
          try known
          ?? state.stateCursor(
            prefix: RowKey.states(ofType: type.text), after: after?.text, withValues: false)
        var page: [ActorAddress] = []
        while page.count < Self.pageCount, let (actor, _) = try keys.next() { page.append(actor) }
        return (keys, page)
      }
    } done: { [self] result in
      guard phase == .declared else { return }
      guard case .success(let (keys, page)) = result else { return retry(pass) }
      pass.keys = keys
      visit(page, pass) { [self] in visited(page, pass, of: type) }
    }
  }

  private func visit(_ page: [ActorAddress], _ pass: Pass, then done: @escaping () -> Void) {
    if page.isEmpty { return done() }
    var pendingCount = page.count
    let invocation = IndexCall.visit(reclaims: pass.reclaims).invocation
    for actor in page {
      runtime.call(Request(actor: actor, invocation: invocation), on: shard) { [self] reply in
        let result = reply.map(CallResult.init(decoding:)) ?? .failure(.timeout, "it is busy")
        note(result, of: actor, in: pass)
        pendingCount -= 1
        if pendingCount == 0, phase == .declared, !pass.isOver { done() }
      }
    }
  }

  private func note(_ result: CallResult, of actor: ActorAddress, in pass: Pass) {
    var (reason, indexes) = (result.reason, pass.incomplete)
    if case .value(let bytes) = result {
      let all: [IndexFailure] = bytes.count == 0 ? [] : (try? bytes.decoded()) ?? []
      let failures = all.filter { pass.incomplete.contains($0.index) }
      guard let first = failures.first else { return }
      reason = first.reason
      indexes = Set(failures.map(\.index))
    }
    pass.stuck.formUnion(indexes)
    pass.failureCount += 1
    if pass.failureCount < Self.pageCount { pass.failed?.append(actor) } else { pass.failed = nil }
    // The least, so that the order of the replies does not change the problem.
    pass.firstFailure = [pass.firstFailure, "\(actor): \(reason)"].compactMap(\.self).min()
  }

  /// Completes the indexes that have all actors, although others are stuck. The catalog ends only whole
  /// fills, so the stuck ones are left out of it for a moment.
  private func completeOthers(_ pass: Pass, of type: ExactString) {
    guard pass.stuck != pass.incomplete else { return }
    pass.incomplete = pass.stuck
    var others = runtime.indexes
    others[type]?.removeAll { pass.stuck.contains($0.id) }
    gate.append(
      measuring: .catalog(.declare(others)), .catalog(.advance(type: type, nil)),
      .catalog(.declare(runtime.indexes)), .catalog(.advance(type: type, pass.fill)))
  }

  private func visited(_ page: [ActorAddress], _ pass: Pass, of type: ExactString) {
    runtime.fills.release(type, in: shard)
    pass.isBusy = false
    let isLast = page.count < Self.pageCount
    guard let failure = pass.firstFailure else {
      if isLast { return finish(pass, of: type) }
      pass.fill = .init(
        after: ExactString(page.last!.key), visitedCount: pass.fill.visitedCount + page.count)
      return log(.advance(type: type, pass.fill))
    }
    guard isLast else { return }
    let others = pass.failureCount > 1 ? " (and \(pass.failureCount - 1) more)" : ""
    if exchange(&pass.fill.problem, with: failure + others) != failure + others {
      runtime.logger.warning("an index cannot be filled", metadata: ["cause": "\(failure)"])
      log(.advance(type: type, pass.fill))
    }
    completeOthers(pass, of: type)
    pass.retries = pass.failed
    retry(pass)
  }

  private func retry(_ pass: Pass) {
    let (now, delays) = (runtime.reactor.now, Self.retryDelays)
    let duration = now - pass.startedAt
    pass.resumesAt =
      now + max(min(duration * Self.retryFactor, delays.upperBound), delays.lowerBound)
    pass.keys = nil
    pass.stuck = []
    pass.firstFailure = nil
    pass.failureCount = 0
    pass.failed = []
    pass.isBusy = false
  }

  private func finish(_ pass: Pass, of type: ExactString) {
    pass.isBusy = true
    pass.keys = nil
    log(.advance(type: type, nil))
  }
}
