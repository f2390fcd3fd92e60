import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Splits the shards that this node leads, as the cluster map wants it: has a `SlotMove` carried out for
/// each, one after the other, or taken back, and removes from the source what has moved.
///
/// Every node has one. A leader that is lost in the middle is followed by one that goes on.
final class ShardSplitter {
  /// A split on its way.
  private struct Run {
    let split: SlotTable.Split
    /// Where an earlier split cut the source's slots off, or behind the last of all.
    let end: Int
    let startedAt: Instant
    var move: SlotMove
    var frozenAt: Instant?
  }

  /// A step that was submitted, or whose answer is still to be taken in.
  private struct Step {
    /// The shard that this node has to lead for it.
    let source: Int
    let shard: Int
    let bytes: [UInt8]
    /// The move under way waits for the answer. Nobody does for that to the removal of keys.
    let isOfMove: Bool
  }

  private let cluster: ClusterView
  private let logger: Logger
  private var run: Run?
  private var isStepInFlight = false
  /// Where to look for keys that have moved, in the shard from which they are being removed; `nil` when
  /// all were found.
  private var clearing: (shard: Int, position: UInt64?)?
  /// True while `advance` is about to be called.
  private var isScheduled = false
  private var isStopped = false

  private static let interval = Duration.milliseconds(100)
  private static let pause = Duration.milliseconds(10)
  private static let oversizeRetryDelay = Duration.seconds(5)
  /// From the first step to the freeze. By then all nodes know that there will be two shards, and send no
  /// more commands whose keys would be in both.
  private static let noticePeriod = Duration.milliseconds(500)
  /// Keys that are looked at, to remove those that have moved, at a time.
  private static let keysPerLook = 1024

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

  /// Whether the shard is led here: by this node, and on this reactor where there are several.
  private func leads(_ shard: Int) -> Bool {
    cluster.host.leader(of: UInt32(shard)) == cluster.id && cluster.host.shard(UInt32(shard)) != nil
  }

  // MARK: What is to be done

  /// Takes the next step of what there is to do, when none is under way.
  private func advance() {
    guard !isStepInFlight else { return }
    if let run, !leads(run.split.source) || wanted(run.split) == nil { self.run = nil }
    // What an earlier split left behind would go along with the next one.
    if run?.move.isBeginning ?? true, clear() { return }
    if run == nil { begin() }
    guard let split = run?.split, let shard = cluster.host.shard(UInt32(split.source)) else {
      return
    }
    if wanted(split)?.isCancelled == true { run!.move.cancel(end: run!.end) }
    let mayFreeze = cluster.reactor.now - run!.startedAt >= Self.noticePeriod
    switch run!.move.next(shard, mayFreeze: mayFreeze) {
    case .source(let bytes): submit(bytes, to: split.source, from: split.source, isOfMove: true)
    case .target(let bytes): submit(bytes, to: split.target, from: split.source, isOfMove: true)
    case .goOn: advance(after: .zero)
    case .wait: advance(after: Self.pause)
    case .done: finish()
    case .undone: giveUp(split)
    }
    if run?.frozenAt == nil, run?.move.isFreezing == true { run?.frozenAt = cluster.reactor.now }
  }

  /// What the map says of a split by now; `nil` when it is over.
  private func wanted(_ split: SlotTable.Split) -> SlotTable.Split? {
    cluster.map?.splits.first { !$0.isDone && $0.isSame(as: split) }
  }

  /// Begins with the next split that the map wants.
  private func begin() {
    cluster.refreshSplits()
    for split in cluster.map?.splits ?? [] where !split.isDone && leads(split.source) {
      if cluster.isDone(split) {
        // Decided, and the map is still to say so.
        cluster.rebalancer?.submit("moved \(split.target)")
        continue
      }
      run = Run(
        split: split, end: cluster.table.cut(of: split.source) ?? KeySlot.count,
        startedAt: cluster.reactor.now,
        move: SlotMove(from: split.slot, round: split.round))
      logger.info(
        split.isCancelled ? "taking a split back" : "splitting a shard",
        metadata: ["shard": "\(split.source)", "into": "\(split.target)", "slot": "\(split.slot)"])
      return
    }
  }

  /// The target has its slots.
  private func finish() {
    guard let run else { return }
    self.run = nil
    cluster.announce(run.split)
    cluster.rebalancer?.submit("moved \(run.split.target)")
    let frozen = run.frozenAt.map { "\(cluster.reactor.now - $0)" } ?? "by another leader"
    logger.info(
      "a shard was split",
      metadata: [
        "shard": "\(run.split.source)", "into": "\(run.split.target)", "frozen": "\(frozen)",
      ])
    advance(after: .zero)
  }

  /// The source has kept its slots. Should the map not hear of it, all is found out anew.
  private func giveUp(_ split: SlotTable.Split) {
    run = nil
    cluster.rebalancer?.submit("kept \(split.target) \(split.round)")
    logger.info("a split was cancelled", metadata: ["shard": "\(split.source)"])
  }

  /// Removes keys that have moved; false when there are none.
  private func clear() -> Bool {
    for shard in cluster.table.shards where cluster.table.isCut(shard) && leads(shard) {
      // Where the shard's slots end before those that the table gives it, another split is on its way.
      guard let store = cluster.host.shard(UInt32(shard)), let end = store.endWithLeftoverKeys,
        end == cluster.table.cut(of: shard)
      else { continue }
      if clearing?.shard != shard { clearing = (shard, 0) }
      var keys: [[UInt8]] = []
      if let position = clearing?.position {
        let found = store.leftoverKeys(from: position, count: Self.keysPerLook)
        clearing?.position = found.next == 0 ? nil : found.next
        keys = found.keys
        if keys.isEmpty {
          advance(after: .zero)
          return true
        }
      }
      submit(PackedCommand.move(.forget(end: end, keys)), to: shard, from: shard, isOfMove: false)
      return true
    }
    clearing = nil
    return false
  }

  // MARK: Steps under way

  private func submit(_ bytes: [UInt8], to shard: Int, from source: Int, isOfMove: Bool) {
    submit(Step(source: source, shard: shard, bytes: bytes, isOfMove: isOfMove))
  }

  private func submit(_ step: Step) {
    isStepInFlight = true
    cluster.write(step.bytes, to: UInt32(step.shard)) { [weak self] outcome, reply in
      self?.complete(step, outcome, reply.rawSpan)
    }
  }

  private func complete(_ step: Step, _ outcome: Outcome, _ reply: RawSpan) {
    let numbers = RESPReader.integers(reply)
    // An element that is longer than the log takes, from a version that allowed it. It may be gone when the move
    // has begun anew.
    let isTooLarge = step.isOfMove && outcome == .notDone(.tooLarge)
    if isTooLarge {
      logger.error(
        "a shard cannot be split while a key of it has an element of more than 32 MiB: remove it, or cancel the split",
        metadata: ["shard": "\(step.source)"])
    }
    // The host may be in the middle of a shard's changes, so none is looked at now.
    let delay = outcome == .done ? .zero : isTooLarge ? Self.oversizeRetryDelay : Self.pause
    later(after: delay) { splitter in
      splitter.isStepInFlight = false
      if outcome == .done || isTooLarge {
        if step.isOfMove { splitter.run?.move.answered(isTooLarge ? nil : numbers) }
      } else if splitter.leads(step.source) {
        // Whatever became of it, it may be submitted again.
        return splitter.submit(step)
      } else {
        splitter.clearing = nil
      }
      splitter.advance()
    }
  }
}
