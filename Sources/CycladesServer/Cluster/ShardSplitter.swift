import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Splits the shards that this node leads, as the cluster map requests: runs or rolls back one
/// `SlotMove` at a time, and deletes the moved keys from the source.
///
/// Every node has one. After a failover the new leader continues the split.
final class ShardSplitter {
  /// A split in progress.
  private struct Run {
    let split: SlotTable.Split
    /// The end of the source's slots: where an earlier split cut them, or the slot count.
    let end: Int
    let startedAt: Instant
    var move: SlotMove
    var frozenAt: Instant?
  }

  /// A step that was submitted, or whose reply has not been processed yet.
  private struct Step {
    /// The shard that this node must lead to take the step.
    let source: Int
    let shard: Int
    let bytes: [UInt8]
    /// Whether the `SlotMove` awaits the reply. Nothing awaits the deletion of moved keys.
    let isMoveStep: Bool
  }

  private let cluster: ClusterView
  private let logger: Logger
  private var run: Run?
  private var isStepInFlight = false
  /// The shard from which moved keys are being deleted, and its scan cursor; the cursor is `nil`
  /// once all were found.
  private var cleanup: (shard: Int, end: Int, round: UInt32, position: UInt64?)?
  /// Whether a call of `advance` is scheduled.
  private var isScheduled = false
  private var isStopped = false

  private static let interval = Duration.milliseconds(100)
  private static let pause = Duration.milliseconds(10)
  private static let oversizeRetryDelay = Duration.seconds(5)
  /// The minimum time from the first step to the freeze. By then all nodes know of the split, and
  /// no longer send commands with keys on both sides.
  private static let noticePeriod = Duration.milliseconds(500)
  /// How many keys one scan for moved keys visits.
  private static let keysPerScan = 1024

  init(_ cluster: ClusterView) {
    self.cluster = cluster
    logger = cluster.logger
  }

  func start() { tick() }

  func stop() { isStopped = true }

  private func tick() {
    if isStopped { return }
    cluster.refreshSplits()
    if !isScheduled { advance() }
    _ = cluster.reactor.schedule(after: Self.interval) { [weak self] in self?.tick() }
  }

  private func later(after delay: Duration = .zero, _ body: @escaping (ShardSplitter) -> Void) {
    _ = cluster.reactor.schedule(after: delay) { [weak self] in
      if let self, !isStopped { body(self) }
    }
  }

  private func advance(after delay: Duration) {
    guard !isScheduled else { return }
    isScheduled = true
    later(after: delay) { splitter in
      splitter.isScheduled = false
      splitter.advance()
    }
  }

  /// Whether this node leads the shard and this reactor has it.
  private func leads(_ shard: Int) -> Bool {
    cluster.host.leader(of: UInt32(shard)) == cluster.id && cluster.host.shard(UInt32(shard)) != nil
  }

  // MARK: - Choosing the next step

  /// Takes the next step, unless one is in flight.
  private func advance() {
    guard !isStepInFlight else { return }
    cluster.refreshSplits()
    if let run, !leads(run.split.source) || wanted(run.split) == nil { self.run = nil }
    // Delete the leftovers of an earlier split first, or they would move with this one.
    if run?.move.isBeginning ?? true, deleteMovedKeys() { return }
    if run == nil { begin() }
    guard let split = run?.split, let shard = cluster.host.shard(UInt32(split.source)) else {
      return
    }
    if wanted(split)?.isCancelled == true { run!.move.cancel(end: run!.end) }
    let mayFreeze = cluster.reactor.now - run!.startedAt >= Self.noticePeriod
    switch run!.move.next(shard, mayFreeze: mayFreeze) {
    case .source(let bytes): submit(bytes, to: split.source, from: split.source, isMoveStep: true)
    case .target(let bytes): submit(bytes, to: split.target, from: split.source, isMoveStep: true)
    case .goOn: advance(after: .zero)
    case .wait: advance(after: Self.pause)
    case .done: finish()
    case .undone: finishRollback(split)
    }
    if run?.frozenAt == nil, run?.move.isFreezing == true { run?.frozenAt = cluster.reactor.now }
  }

  /// The current state of a split in the map; `nil` once it is over.
  private func wanted(_ split: SlotTable.Split) -> SlotTable.Split? {
    cluster.map?.splits.first { !$0.isDone && $0.isSame(as: split) }
  }

  /// Begins the next split that the map requests.
  private func begin() {
    cluster.refreshSplits()
    for split in cluster.map?.splits ?? [] where !split.isDone && leads(split.source) {
      if cluster.isDone(split) {
        // The split is committed, but the map does not record that yet.
        recordInMap(split)
        continue
      }
      run = Run(
        split: split, end: cluster.table.cut(of: split.source) ?? KeySlot.count,
        startedAt: cluster.reactor.now,
        move: SlotMove(
          from: split.slot, to: cluster.table.slots(of: split.source).upperBound, round: split.round
        ))
      logger.info(
        split.isCancelled ? "rolling back a shard split" : "splitting a shard",
        metadata: ["shard": "\(split.source)", "into": "\(split.target)", "slot": "\(split.slot)"])
      return
    }
  }

  /// Ends a split whose target now owns its slots.
  private func finish() {
    guard let run else { return }
    self.run = nil
    cluster.announce(run.split)
    recordInMap(run.split)
    let frozen = run.frozenAt.map { "\(cluster.reactor.now - $0)" } ?? "by another leader"
    logger.info(
      "a shard was split",
      metadata: [
        "shard": "\(run.split.source)", "into": "\(run.split.target)", "frozen": "\(frozen)",
      ])
    advance(after: .zero)
  }

  private func recordInMap(_ split: SlotTable.Split) {
    cluster.rebalancer?.submit(
      "moved \(split.target)" + (cluster.map?.layout == nil ? "" : " \(split.round)"))
  }

  /// Ends a cancelled split. If the map misses this change, the rollback is repeated.
  private func finishRollback(_ split: SlotTable.Split) {
    run = nil
    cluster.rebalancer?.submit("kept \(split.target) \(split.round)")
    logger.info("a split was cancelled", metadata: ["shard": "\(split.source)"])
  }

  /// Takes one step of deleting moved keys; false if there are none.
  private func deleteMovedKeys() -> Bool {
    for shard in cluster.host.held where cluster.table.isCut(shard) && leads(shard) {
      // If the shard's slots end earlier than the table says, another split is in progress.
      guard let store = cluster.host.shard(UInt32(shard)), let end = store.endWithLeftoverKeys,
        end == cluster.table.cut(of: shard)
      else { continue }
      // So is one if the map lags behind a merge and a split at the same slot.
      let round = store.departureRound
      guard let map = cluster.map, round <= map.round,
        map.layout?.merge(of: shard)?.round ?? round >= round
      else { continue }
      if cleanup?.shard != shard || cleanup?.end != end || cleanup?.round != round {
        cleanup = (shard, end, round, 0)
      }
      var keys: [[UInt8]] = []
      if let position = cleanup?.position {
        let found = store.leftoverKeys(from: position, count: Self.keysPerScan)
        cleanup?.position = found.next == 0 ? nil : found.next
        keys = found.keys
        if keys.isEmpty {
          advance(after: .zero)
          return true
        }
      }
      submit(
        PackedCommand.move(.forget(end: end, keys), round: round), to: shard, from: shard,
        isMoveStep: false)
      return true
    }
    cleanup = nil
    return false
  }

  // MARK: - Submitting steps

  private func submit(_ bytes: [UInt8], to shard: Int, from source: Int, isMoveStep: Bool) {
    submit(Step(source: source, shard: shard, bytes: bytes, isMoveStep: isMoveStep))
  }

  private func submit(_ step: Step) {
    isStepInFlight = true
    cluster.coordinator.submit(step.bytes, to: step.shard, isWrite: true, late: nil) {
      [weak self] outcome, reply in
      self?.complete(step, outcome, reply.rawSpan)
    }
  }

  private func complete(_ step: Step, _ outcome: Outcome, _ reply: RawSpan) {
    let numbers = RESPReader.integers(reply)
    // An element too large for a log entry, written by a build that allowed it. It may be gone when
    // the move restarts.
    let isTooLarge = step.isMoveStep && outcome == .notDone(.tooLarge)
    if isTooLarge {
      logger.error(
        "cannot split the shard: a key has an element larger than 32 MiB. Remove the element, or cancel the split",
        metadata: ["shard": "\(step.source)"])
    }
    // The host may be applying entries, so shards are inspected only later.
    let delay = outcome == .done ? .zero : isTooLarge ? Self.oversizeRetryDelay : Self.pause
    later(after: delay) { splitter in
      splitter.isStepInFlight = false
      if outcome == .done || isTooLarge {
        if !step.isMoveStep, numbers == nil { splitter.cleanup = nil }
        if step.isMoveStep { splitter.run?.move.answered(isTooLarge ? nil : numbers) }
      } else if splitter.leads(step.source) {
        // Steps are idempotent, so this is safe whatever the outcome was.
        return splitter.submit(step)
      } else {
        splitter.cleanup = nil
      }
      splitter.advance()
    }
  }
}
