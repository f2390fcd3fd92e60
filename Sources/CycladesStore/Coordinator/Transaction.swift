internal import CycladesStateMachine
internal import CycladesTransport

/// One transaction at its coordinator, through all its attempts; see ``TransactionCoordinator``.
///
/// It decides how an attempt runs. The ``TransactionScheduler`` decides when.
final class Transaction {
  /// How its next attempt runs.
  ///
  /// ```
  ///   untried --> planned --> interactive
  ///      |                      ^     ^
  ///      +------> probing ------+     |
  ///      |           v                |
  ///      +------> inShard ------------+
  /// ```
  enum Mode {
    /// No shard has tried it, and `start` chooses among the others.
    case untried
    /// Each shard runs its share of a ``TransactionPlan``.
    case planned
    /// The same for a script with a large argument that is expected to stay in its shard.
    case inShard
    /// Such a script that may leave its shard. It is interactive until it proves to be long.
    case probing
    /// Its program runs at the coordinator; see ``InteractiveExecution``.
    case interactive

    var usesCalls: Bool { self == .probing || self == .interactive }
  }

  let program: TransactionProgram
  let retries: Retries
  let coordinator: TransactionCoordinator
  private(set) var mode: Mode
  var late: (([UInt8]) -> Void)?
  /// Runs between the votes and the decision.
  var whileLocked: ((@escaping () -> Void) -> Void)?
  var place = TransactionScheduler.Place()

  // What each attempt leaves to the next.
  var hints = TransactionPlan.Hints()
  /// For how many milliseconds participants wait for this coordinator.
  var lockTimeout: Int
  /// The shards that may have a lock or a claim of this transaction.
  var visited: Set<Int> = []
  var refusedDecisionCount = 0

  private let done: TransactionCoordinator.Completion

  private var scheduler: TransactionScheduler { coordinator.scheduler }
  /// The transactions that share its attempts.
  var group: TransactionGroup? { place.membership.group }

  init(
    _ program: TransactionProgram, _ retries: Retries, mode: Mode = .planned,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    self.program = program
    self.retries = retries
    self.mode = mode
    self.done = done
    coordinator = retries.coordinator
    lockTimeout = program.lockTimeout
  }

  /// Chooses a mode, and asks the scheduler for an attempt.
  func start() {
    guard let plan = makePlan() else { return }
    if mode == .untried { mode = predictedMode(plan) }
    if !mode.usesCalls, needsCalls(plan) || isExpectedToNeedCalls(plan) { mode = .interactive }
    scheduler.schedule(self, plan)
  }

  func makePlan() -> TransactionPlan? {
    coordinator.host.map {
      TransactionPlan(
        program, $0.table, hints, coordinator.list)
    }
  }

  func attempt(_ plan: TransactionPlan? = nil) {
    guard let host = coordinator.host, let plan = plan ?? makePlan() else { return }
    scheduler.attemptBegins(self)
    mode.usesCalls || group != nil || needsCalls(plan)
      ? InteractiveExecution(self, plan, host).advance()
      : PlannedExecution(self, plan, host).start()
  }

  // MARK: - Changes of mode

  /// Goes on after an attempt that loans could not serve.
  func attemptWithCalls() {
    mode = .interactive
    coordinator.predictions.noteInteractive(program, coordinator.list)
    scheduler.leaveQueues(retries)
    start()
  }

  /// Its calls have gone to a shard other than its home.
  func noteLeftShard() {
    if mode == .probing { mode = .interactive }
  }

  /// Goes on after a probe that has not left its shard, where a long script runs much faster.
  func attemptInShard() {
    coordinator.predictions.note(shardCount: 1, ofLarge: program, coordinator.list)
    mode = .inShard
    attempt()
  }

  /// Whether others have found out meanwhile that loans will not serve it.
  var isNowExpectedToNeedCalls: Bool {
    !mode.usesCalls && makePlan().map(isExpectedToNeedCalls) == true
  }

  /// A pipeline becomes interactive only after its loans have failed.
  var mayBeginWithCalls: Bool {
    guard program.form != .pipeline, let host = coordinator.host else { return false }
    return host.table.shards.count > 1
  }

  private func predictedMode(_ plan: TransactionPlan) -> Mode {
    guard plan.parts.count == 1, !plan.uses.isEmpty, program.session == nil,
      hasLargeScriptArgument, let digest = Predictions.digest(of: program, coordinator.list)
    else { return .planned }
    switch coordinator.predictions.leavesShard[digest] {
    case false?: return .inShard
    case nil where needsCalls(plan): return .probing
    default: return .planned
    }
  }

  private func isExpectedToNeedCalls(_ plan: TransactionPlan) -> Bool {
    guard mayBeginWithCalls, plan.hasLoans || program.hasScripts else { return false }
    return scheduler.hasContendedScript(self)
      || coordinator.predictions.expectsInteractive(program, coordinator.list)
  }

  /// Whether loans cannot serve it, or would log a read's values or a large argument.
  private func needsCalls(_ plan: TransactionPlan) -> Bool {
    guard mayBeginWithCalls else { return false }
    return program.reassignment?.isMerge == false
      || program.form == .multi
        && program.commands.contains { PackedCommand.command(of: $0)?.scope == .scan }
      || plan.hasLoans && plan.combinesForRead
      || mode != .inShard && hasLargeScriptArgument
  }

  private var hasLargeScriptArgument: Bool {
    let limit = coordinator.largeArgumentBytes
    return program.commands.contains { packed in
      packed.count > limit && PackedCommand.command(of: packed)?.flags.contains(.script) == true
        && UnpackedCommand(packed, coordinator.list)?.words.dropFirst().contains {
          $0.count > limit
        } == true
    }
  }

  // MARK: - Ending

  /// Ends it after a wait within its coordinator.
  func timeOut() {
    coordinator.counters.timeouts += 1
    finish(.timedOut)
  }

  func finish(_ result: TransactionResult, hasCommitted: Bool = false) {
    scheduler.remove(self, hasCommitted: hasCommitted)
    done(result)
    group?.finish(result)
  }

  /// Reports what has become of an unknown outcome; `nil` if it was not executed.
  func finishLate(_ reply: [UInt8]?) {
    late?(reply ?? [])
    group?.finishLate(isExecuted: reply != nil)
  }
}
