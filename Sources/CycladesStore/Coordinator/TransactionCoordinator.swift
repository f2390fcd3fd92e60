package import CycladesStateMachine
package import CycladesTransport

/// The way from a coordinator to the shards.
package protocol TransactionHost: AnyObject {
  var table: SlotTable { get }
  /// The cluster time, in milliseconds since 1970.
  var time: UInt64 { get }
  var now: Instant { get }

  /// The highest version that the cluster is known to have.
  var version: ClusterVersion { get }
  /// The ID of this node, to which leaders send a ``LockGrant``.
  var node: UInt32 { get }
  /// Whether a shard has a leader.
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
/// (``TransactionRecovery``). The ``TransactionScheduler`` decides when a transaction makes an attempt.
///
/// ``OpenAttempt`` takes these steps for every transaction. What they carry comes from a
/// ``PlannedExecution`` if the keys are known, and otherwise from an ``InteractiveExecution``.
package final class TransactionCoordinator {
  package typealias Completion = (TransactionResult) -> Void

  /// Counts since the start.
  package struct Counters: Sendable {
    package var committed = 0, conflicts = 0, timeouts = 0, recovered = 0
    /// The runs of interactive programs, each of which may take a round trip.
    package var programRuns = 0
    /// The batches that have given up all their locks after a wait.
    package var batchRestarts = 0

    package init() {}
  }

  package internal(set) var counters = Counters()
  /// `nil` once the node has stopped.
  private(set) var host: (any TransactionHost)?
  let timeout: Duration
  let list = ArgumentList()
  let scheduler = TransactionScheduler()
  let predictions = Predictions()
  let readSlots = ReadSlots()
  private let openCommits = OpenCommits()
  private let itemReader = PipelineItemReader()
  /// The scripts that wait for a read.
  var lookaheads: [TransactionID: KeyCopies] = [:]
  /// Decisions whose commits go with the next step, and so share its log entries.
  var heldCommits: [(id: TransactionID, verdict: Verdict, home: Int)] = []
  var lastDecision: (home: Int, at: Instant)?
  /// The shards that have left a shared attempt waiting, and have not answered since.
  private var silentShards: Set<Int> = []
  private let entryBytesMax = Knobs.current.entryBytesMax
  /// A script with a larger argument runs at its coordinator, so that only the call that writes it is logged.
  package let largeArgumentBytes = 2 * Knobs.current.inlineValueBytesMax
  private let pipelines = PipelineBatcher()
  private var lastID: TransactionID
  /// By home, the decisions that all participants have applied.
  private var applied: [Int: Forget] = [:]

  /// How long `forget` waits for another step to its shard, whose log entry it would share.
  private static let forgetDelay = Duration.milliseconds(200)
  /// After so long the other participants of an attempt begin to abort it anyway.
  static let silenceMax = Duration.seconds(1)
  /// Longer than the pause between the batches of busy clients.
  private static let recentDecisionAge = Duration.milliseconds(30)

  /// - Parameter id: random, so that no other coordinator ever has it.
  package init(
    _ host: any TransactionHost, id: UInt64, timeout: Duration
  ) {
    (self.host, self.timeout) = (host, timeout)
    lastID = TransactionID(coordinator: id)
  }

  /// Abandons all transactions, and breaks the reference cycles through them.
  package func release() {
    host = nil
    scheduler.removeAll()
    openCommits.removeAll()
    for copies in exchange(&lookaheads, with: [:]).values { copies.abandon() }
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
      return done(.rejected(StepError.malformedReply))
    }
    let retries = Retries(self, mayWait: mayWait)
    if let retry = ShardRetry(packed, program, deferredBy: shard, retries, late: late, done) {
      return retry.attempt()
    }
    if let scan = SpanningScan(program, retries, done) { return scan.start() }
    let transaction = Transaction(program, retries, mode: shard == nil ? .untried : .planned, done)
    transaction.late = late
    guard program.hasScripts || shard == nil && !needsUpload(packed.count),
      program.isPlainRead || OptimisticRead.admits(transaction)
    else { return scheduler.admit(transaction) }
    let takeLocks = { [self] in scheduler.admit(transaction) }
    guard let commits = commitsBeforeRead() else { return read(transaction, otherwise: takeLocks) }
    read(transaction) { [self] in commits { [self] in read(transaction, otherwise: takeLocks) } }
  }

  /// Runs a transaction that only reads without locks, unless one of its keys is being written.
  private func read(_ transaction: Transaction, otherwise giveUp: @escaping () -> Void) {
    guard transaction.program.isPlainRead else {
      return OptimisticRead.run(transaction, otherwise: giveUp)
    }
    ValidatedRead(transaction.program, transaction.retries) { result, stale in
      if let result, !stale.contains(true) { return transaction.finish(result) }
      result == nil && transaction.program.form == .multi
        ? OptimisticRead.run(transaction, otherwise: giveUp) : giveUp()
    }.attempt()
  }

  /// Runs a pipeline's commands in their order, after `flush`. If they are rejected, fewer at a time may
  /// succeed.
  package func run(
    _ pipeline: borrowing Pipeline, isDeferred: Bool, mayWait: Bool,
    _ done: @escaping Pipeline.Completion
  ) {
    guard isDeferred || !mayWait else { return pipelines.add(pipeline, self, done) }
    PipelineBatcher.runAlone(copy pipeline, Retries(self, mayWait: mayWait), done)
  }

  /// How a packed command or MULTI block would run in a pipeline; `nil` if it must run alone.
  package func traits(of packed: RawSpan) -> Pipeline.Traits? { itemReader.traits(of: packed) }

  /// Whether a script has used several shards in its calls with a large argument; `nil` if unknown.
  package func expectsSeveralShards(ofScript digest: UInt64) -> Bool? {
    predictions.leavesShard[digest]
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
    send(Measure(), to: shard) { done((try? $0.get()).map(Int.init(clamping:))) }
  }

  /// Takes a leader's announcement, unless it is for another coordinator.
  package func receive(_ grant: LockGrant) { scheduler.receive(grant) }

  // MARK: - Steps

  func nextID() -> TransactionID {
    lastID.number += 1
    return lastID
  }

  /// Whether a write of this size is uploaded in pieces.
  package func needsUpload(_ byteCount: Int) -> Bool { byteCount > entryBytesMax }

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

  /// - Parameter late: gets the result, or `nil` if there is none, after an unknown outcome.
  func send<Step: TransactionStep>(
    _ step: Step, to shard: Int, late: ((Result<Step.Answer, StepError>?) -> Void)? = nil,
    _ done: @escaping (Result<Step.Answer, StepError>) -> Void
  ) {
    sendHeldCommits()
    if step.isWrite, !applied.isEmpty { sendForget(to: shard) }
    let decode = { (reply: [UInt8]) in Result<Step.Answer, StepError>(decoding: reply.rawSpan) }
    submit(
      step.packed(as: Step.kind), to: shard, isWrite: step.isWrite,
      late: late.map { late in { late(decode($0)) } }
    ) { [self] outcome, reply in
      guard outcome == .done else { return done(.failure(.unanswered(outcome))) }
      if !silentShards.isEmpty { silentShards.remove(shard) }
      let result = decode(reply) ?? .failure(.malformed)
      if case .failure(.moved(let patterns)) = result { host?.refreshTable(keeping: patterns) }
      done(result)
    }
  }

  /// Submits a step whose loss a timeout would repair.
  func send<Step: TransactionStep>(_ step: Step, to shard: Int) {
    submit(step.packed(as: Step.kind), to: shard, isWrite: step.isWrite, late: nil) { _, _ in }
  }

  /// Submits a step to each of some shards, and collects the results in the same order.
  ///
  /// - Parameter abandons: whether to stop waiting for some silent shards, which then are `unreachable`.
  func send<Step: TransactionStep>(
    _ steps: [(shard: Int, step: Step)], abandons: ((Set<Int>) -> Bool)? = nil,
    each: ((Int, Step.Answer) -> Void)? = nil,
    _ done: @escaping ([Result<Step.Answer, StepError>]) -> Void
  ) {
    if steps.isEmpty { return done([]) }
    if !silentShards.isEmpty, let abandons {
      let silent = silentShards.intersection(steps.map(\.shard))
      if !silent.isEmpty, abandons(silent) {
        return done(steps.map { .failure(silent.contains($0.shard) ? .unreachable : .aborted) })
      }
    }
    var results = [Result<Step.Answer, StepError>](
      repeating: .failure(.unreachable), count: steps.count)
    var left = steps.count
    // The timer must not keep the steps of a finished round alive.
    var checkSilence: (() -> Void)?
    if let abandons {
      checkSilence = { [self] in
        let silent = Set(zip(steps, results).filter { $1.error == .unreachable }.map(\.0.shard))
        silentShards.formUnion(silent)
        guard abandons(silent) else { return }
        left = 0
        done(results)
      }
      host?.schedule(after: Self.silenceMax) { checkSilence.take()?() }
    }
    for (index, (shard, step)) in steps.enumerated() {
      send(step, to: shard) {
        guard left > 0 else { return }
        results[index] = $0
        if let each, case .success(let answer) = $0 { each(shard, answer) }
        left -= 1
        guard left == 0 else { return }
        checkSilence = nil
        done(results)
      }
    }
  }

  /// Whether a shard's last decision is so recent that it is probably still up.
  func hasJustDecided(_ home: Int) -> Bool {
    guard let lastDecision, let now = host?.now else { return false }
    return lastDecision.home == home && now - lastDecision.at < Self.recentDecisionAge
  }

  func sendHeldCommits() {
    if heldCommits.isEmpty { return }
    for (id, verdict, home) in exchange(&heldCommits, with: []) { commit(id, verdict, home: home) }
  }

  /// The commits that shards may not have applied when a read that begins now arrives; `nil` if there are
  /// none. Their clients may have their replies, so a read that meets their locks is soon repeated.
  func commitsBeforeRead() -> OpenCommits.Wait? {
    sendHeldCommits()
    return host.flatMap(openCommits.wait)
  }

  /// Sends a decision to its participants, and has the home forget it if all have applied it.
  func commit(_ id: TransactionID, _ verdict: Verdict, home: Int) {
    let count = verdict.writeBacks.count
    var commits: [LogEntryID] = []
    for writeBack in verdict.writeBacks {
      let shard = writeBack.shard
      let step = Commit(
        id: id, decidedAt: verdict.slot, writeBack: writeBack, predecessors: verdict.predecessors)
      openCommits.begin(in: Int(shard))
      commit(step) { [self] slot in
        defer { openCommits.end(in: Int(shard)) }
        guard let slot else { return }
        if let now = host?.now { readSlots.note(slot, of: Int(shard), at: now) }
        commits.append(LogEntryID(shard: shard, slot: slot))
        if commits.count == count { forget(id, after: commits, home: home) }
      }
    }
  }

  /// Has a participant apply a decision. `done` gets the log slot by which it has; `nil` if it
  /// will have to ask the home.
  func commit(_ step: Commit, _ done: @escaping (LogSlot?) -> Void = { _ in }) {
    send(step, to: Int(step.writeBack.shard)) { [self] result in
      result.error == .unfinished ? commit(step, done) : done(try? result.get())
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
    if let forget = applied.removeValue(forKey: home) { send(forget, to: home) }
  }
}
