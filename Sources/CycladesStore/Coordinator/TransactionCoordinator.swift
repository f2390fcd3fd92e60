package import CycladesStateMachine
package import CycladesTransport

/// The way from a coordinator to the shards.
package protocol TransactionHost: AnyObject {
  var table: SlotTable { get }
  /// The cluster time, in milliseconds since 1970.
  var time: UInt64 { get }
  var now: Instant { get }

  /// Whether the cluster has version 6.
  var hasInteractiveTransactions: Bool { get }
  /// The highest version that the cluster is known to have.
  var version: ClusterVersion { get }
  /// The ID of this node, to which leaders send a ``LockGrant``.
  var node: UInt32 { get }
  /// Whether a shard has a leader, and the cluster has version 5.
  func isReachable(_ shard: Int) -> Bool

  /// Submits a step at most once. A node's writes to one shard are applied in their order.
  ///
  /// - Parameter late: gets the reply, or nothing if there is none, after an unknown outcome.
  func submit(
    _ step: [UInt8], to shard: Int, isWrite: Bool, late: (([UInt8]) -> Void)?,
    _ done: @escaping (Outcome, [UInt8]) -> Void)

  func schedule(after delay: Duration, _ body: @escaping () -> Void)

  /// A shard with these patterns of `--keep-together` does not own a key that `table` gives it.
  func refreshTable(keeping patterns: [[UInt8]])
}

/// How a transaction has ended.
package enum TransactionResult {
  /// It was executed. A pipeline has one sized reply for each command.
  case executed([UInt8])
  /// It was not executed now, and this is the reply.
  case rejected([UInt8])
  /// It was not executed, because its keys stayed locked.
  case timedOut
  case failed(Outcome)

  /// The completion of a command.
  package var completion: (outcome: Outcome, reply: [UInt8]) {
    switch self {
    case .executed(let reply), .rejected(let reply): (.done, reply)
    case .timedOut:
      (
        .done,
        Array(
          "-TRYAGAIN a key is locked by a transaction, or is moving to another shard; not executed\r\n"
            .utf8)
      )
    case .failed(let outcome): (outcome, [])
    }
  }
}

/// Runs commands whose keys are in several shards, by two-phase commit. Each reactor has one.
///
/// ```
///   participants      prepare: lock, run on trial, lend values                 commit: write, unlock
///   home                                   decide: run, record the decision                 forget
///   client                                                              reply
/// ```
///
/// One of the shards is the *home*. The transaction commits with `decide` in the home's log, at which
/// moment all its other keys are locked. That moment lies between request and reply, which makes
/// transactions strictly serializable.
///
/// The coordinator stores nothing. If it dies, the participants ask the home
/// (``TransactionRecovery``). Nobody waits for long while holding a lock, so there is no deadlock: after a
/// conflict all locks are released, and a ``Claim`` lets the oldest transaction succeed next time.
/// From cluster version 7, a transaction awaits its turn in the ``LockQueue`` of each shard, outside the log.
///
/// A transaction with large values, or with keys that only its scripts know, becomes an
/// ``InteractiveTransaction``.
package final class TransactionCoordinator {
  package typealias Completion = (TransactionResult) -> Void

  /// Counts since the start.
  package struct Counters: Sendable {
    package var committed = 0, conflicts = 0, timeouts = 0, recovered = 0
    /// The runs of interactive programs, each of which may take a round trip.
    package var programRuns = 0

    package init() {}
  }

  package internal(set) var counters = Counters()
  /// `nil` once the node has stopped.
  private(set) var host: (any TransactionHost)?
  let timeout: Duration
  let plantedBug: TransactionBug?
  let list = ArgumentList()
  let contention = LocalContention()
  let predictions = Predictions()
  let hotKeys = HotKeys()
  var lockWaits: [TransactionID: LockWait] = [:]
  /// Decisions whose commits go with the next step, and so share its log entries.
  var heldCommits: [(decision: Decision, home: Int)] = []
  private let entryBytesMax = Knobs.current.entryBytesMax
  private let pipelines = PipelineBatcher()
  private var lastID: TransactionID
  /// By home, the decisions that all participants have applied.
  private var applied: [Int: Forget] = [:]

  /// How long `forget` waits for another step to its shard, whose log entry it would share.
  private static let forgetDelay = Duration.milliseconds(200)

  /// - Parameter id: random, so that no other coordinator ever has it.
  package init(
    _ host: any TransactionHost, id: UInt64, timeout: Duration, plantedBug: TransactionBug? = nil
  ) {
    (self.host, self.timeout, self.plantedBug) = (host, timeout, plantedBug)
    lastID = TransactionID(coordinator: id)
  }

  /// Abandons all transactions, and breaks the reference cycles through them.
  package func release() {
    host = nil
    contention.removeAll()
    lockWaits = [:]
    pipelines.removeAll()
  }

  /// Runs a packed command or transaction, wherever its keys are.
  ///
  /// - Parameters:
  ///   - shard: the shard that has deferred it, if one has.
  ///   - mayWait: whether to retry until the timeout.
  ///   - late: gets the reply, or nothing if it was not executed, after an unknown outcome.
  package func run(
    _ packed: [UInt8], deferredBy shard: Int? = nil, mayWait: Bool = true,
    late: (([UInt8]) -> Void)? = nil,
    _ done: @escaping Completion
  ) {
    guard let program = TransactionProgram(packed, list) else {
      return done(.rejected(StepResult.malformed.replies))
    }
    let retries = Retries(self, mayWait: mayWait)
    if let retry = ShardRetry(packed, program, deferredBy: shard, retries, late: late, done) {
      return retry.attempt()
    }
    if let scan = SpanningScan(program, retries, done) { return scan.start() }
    let transaction = Transaction(program, retries, done)
    transaction.late = late
    guard program.isPlainRead, shard == nil, !needsUpload(packed.count) else {
      return transaction.start()
    }
    ValidatedRead(program, retries) { result, stale in
      if let result, !stale.contains(true) { done(result) } else { transaction.start() }
    }.attempt()
  }

  /// Runs a pipeline's commands in their order, after `flush`. If they are rejected, fewer at a time may
  /// succeed.
  package func run(
    _ pipeline: borrowing Pipeline, isDeferred: Bool, mayWait: Bool,
    _ done: @escaping Pipeline.Completion
  ) {
    guard isDeferred || !mayWait else { return pipelines.add(pipeline, self, done) }
    PipelineBatcher.runAlone(pipeline.commands.bytes, Retries(self, mayWait: mayWait), done)
  }

  /// A blocking command with only one of its keys; `nil` if it needs two, as BLMOVE does.
  package func narrowing(_ packed: [UInt8], to key: [UInt8]) -> [UInt8]? {
    UnpackedCommand(packed, list)?.narrowed(to: key)
  }

  /// Starts the pipelines that were added since the last call.
  package func flush() { pipelines.flush(self) }

  /// Locks all shards against writes, at a moment when no transaction is half applied.
  ///
  /// - Parameters:
  ///   - body: runs while they are locked, and unlocks them by calling its argument within a second.
  ///   - done: says whether `body` ran, and the locks lasted.
  package func withConsistentCut(
    _ body: @escaping (@escaping () -> Void) -> Void, done: @escaping (Bool) -> Void
  ) {
    let transaction = Transaction(TransactionProgram(form: .cut), Retries(self)) {
      if case .executed = $0 { done(true) } else { done(false) }
    }
    transaction.whileLocked = body
    transaction.start()
  }

  /// Moves the keys that match some patterns to the first shard, now and in future.
  package func keepTogether(_ patterns: [[UInt8]], _ done: @escaping Completion) {
    Transaction(
      TransactionProgram(reassignment: Reassignment(patterns: patterns)), Retries(self), done
    )
    .start()
  }

  /// Merges the two shards that have some slots into the first.
  package func merge(_ slots: Range<Int>, round: UInt32, _ done: @escaping Completion) {
    Transaction(
      TransactionProgram(reassignment: Reassignment(slots: slots, round: round)), Retries(self),
      done
    ).start()
  }

  /// Asks a shard's leader for its size; `nil` unless the shard is cold.
  package func measure(_ shard: Int, _ done: @escaping (Int?) -> Void) {
    send(.measure, [UInt8](), to: shard, isWrite: false) { _, result in
      done(result.flatMap { $0.status == .ok ? Int(clamping: $0.number) : nil })
    }
  }

  /// Takes a leader's announcement, unless it is for another coordinator.
  package func receive(_ grant: LockGrant) { lockWaits[grant.wait]?.granted(in: Int(grant.shard)) }

  // MARK: - Steps

  func nextID() -> TransactionID {
    lastID.number += 1
    return lastID
  }

  /// Whether a write of this size is uploaded in pieces.
  package func needsUpload(_ byteCount: Int) -> Bool {
    byteCount > entryBytesMax && host?.hasInteractiveTransactions == true
  }

  /// Submits a request to one shard. Later ones may overtake a write that needs an upload.
  package func submit(
    _ bytes: [UInt8], to shard: Int, isWrite: Bool, late: (([UInt8]) -> Void)?,
    _ done: @escaping (Outcome, [UInt8]) -> Void
  ) {
    if isWrite, needsUpload(bytes.count) {
      return EntryUpload(bytes, to: shard, self, late: late, done).advance()
    }
    host?.submit(bytes, to: shard, isWrite: isWrite, late: late, done)
  }

  /// Submits a step. The result is `nil` unless the outcome is done.
  func send(
    _ step: TransactionStep, _ record: some BinaryRecord, to shard: Int, isWrite: Bool = true,
    late: ((StepResult?) -> Void)? = nil, _ done: @escaping (Outcome, StepResult?) -> Void
  ) {
    sendHeldCommits()
    if isWrite, !applied.isEmpty { sendForget(to: shard) }
    let late = late.map { late in { (reply: [UInt8]) in late(StepResult(decoding: reply.rawSpan)) }
    }
    submit(step.packed(record), to: shard, isWrite: isWrite, late: late) {
      [self] outcome, reply in
      let result = outcome == .done ? StepResult(decoding: reply.rawSpan) ?? .malformed : nil
      if let result, result.status == .moved { host?.refreshTable(keeping: result.keys) }
      done(outcome, result)
    }
  }

  /// Submits a read to each of some shards, and collects the results in the same order.
  func read(
    _ step: TransactionStep, _ reads: [(shard: Int, record: some BinaryRecord)],
    failed: @escaping Completion,
    _ next: @escaping ([StepResult]) -> Void
  ) {
    var results = [StepResult](repeating: StepResult(), count: reads.count)
    var left = reads.count
    var failure: Outcome?
    for (index, read) in reads.enumerated() {
      send(step, read.record, to: read.shard, isWrite: false) { outcome, result in
        if let result { results[index] = result } else { failure = outcome }
        left -= 1
        guard left == 0 else { return }
        if let failure { failed(.failed(failure)) } else { next(results) }
      }
    }
  }

  /// Submits a write whose loss ``TransactionRecovery`` would repair.
  func send(_ step: TransactionStep, _ record: some BinaryRecord, to shard: Int) {
    submit(step.packed(record), to: shard, isWrite: true, late: nil) { _, _ in }
  }

  /// The reply is `nil` if the shard has not answered.
  func send(
    _ request: LockRequest, to shard: Int, _ done: @escaping (LockReply?) -> Void = { _ in }
  ) {
    sendHeldCommits()
    submit(TransactionStep.queue.packed(request), to: shard, isWrite: false, late: nil) {
      outcome, reply in
      done(outcome == .done ? LockReply(decoding: reply.rawSpan) : nil)
    }
  }

  func sendHeldCommits() {
    if heldCommits.isEmpty { return }
    for (decision, home) in exchange(&heldCommits, with: []) { commit(decision, home: home) }
  }

  /// Sends a decision to its participants, and has the home forget it if all have applied it.
  func commit(_ decision: Decision, home: Int) {
    let (id, count) = (decision.id, decision.writeBacks.count)
    var commits: [LogEntryID] = []
    for writeBack in decision.writeBacks {
      let shard = writeBack.shard
      commit(Commit(id: id, decidedAt: decision.slot, writeBack: writeBack)) { [self] slot in
        commits.append(LogEntryID(shard: shard, slot: slot))
        if commits.count == count { forget(id, after: commits, home: home) }
      }
    }
  }

  /// Has a participant apply a decision. `done` gets the log slot by which it has.
  func commit(_ step: Commit, _ done: @escaping (UInt64) -> Void) {
    send(.commit, step, to: Int(step.writeBack.shard)) { [self] _, result in
      if result?.status == .unfinished { commit(step, done) }
      if let result, result.status == .ok { done(result.slot) }
    }
  }

  private func forget(_ id: TransactionID, after commits: [LogEntryID], home: Int) {
    applied[home, default: Forget()].ids.append(id)
    applied[home]?.commits += commits
    guard applied[home]?.ids.count == 1 else { return }
    host?.schedule(after: Self.forgetDelay) { [self] in
      if applied[home]?.ids.first == id { sendForget(to: home) }
    }
  }

  private func sendForget(to home: Int) {
    if let forget = applied.removeValue(forKey: home) { send(.forget, forget, to: home) }
  }
}
