internal import CycladesStateMachine
internal import CycladesTransport

/// One transaction at its coordinator, through all its attempts; see ``TransactionCoordinator``.
final class Transaction {
  let program: TransactionProgram
  let retries: Retries
  let coordinator: TransactionCoordinator
  var late: (([UInt8]) -> Void)?
  /// Whether its commit may wait for the next step; the completion must see to `sendHeldCommits`.
  var holdsCommit = false
  /// Runs between the votes and the decision.
  var whileLocked: ((@escaping () -> Void) -> Void)?
  /// False if its shard has already tried it.
  var mayProbe = false
  /// Whether it is a script with a large argument that is interactive only in case it leaves its shard.
  var isProbing = false

  // What each attempt leaves to the next.
  var hints = TransactionPlan.Hints()
  /// For how many milliseconds participants wait for this coordinator.
  var lockTimeout: Int
  /// The shards that may have a lock or a claim of this transaction.
  var visited: Set<Int> = []
  var refusedDecisionCount = 0
  var hasWatched = false
  /// The keys that its calls were to write in the shards where they have met a lock.
  var contendedKeys: [UInt64] = []
  /// A hash of its keys that have met a stalled lock or a silent shard, or 0. Only transactions with the
  /// same hash stay in one group.
  var stalledKeysHash: UInt64 = 0
  private(set) var group: TransactionGroup?
  private(set) var hasCommitted = false

  private let done: TransactionCoordinator.Completion
  private var turn: LocalContention.Turn?
  private var isInteractive = false
  private var mayGroup = true
  private var spansShards = false
  private var staysInShard = false
  /// The signatures under which others can join it.
  private var openSignatures: [UInt64] = []

  init(
    _ program: TransactionProgram, _ retries: Retries,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    self.program = program
    self.retries = retries
    self.done = done
    coordinator = retries.coordinator
    lockTimeout = program.lockTimeout
  }

  func start() {
    guard var plan = makePlan() else { return }
    if let shard = coordinator.contention.busiestShard(of: plan), shard != plan.home {
      hints.contended = shard
      plan = makePlan() ?? plan
    }
    if exchange(&mayProbe, with: false) { predictShards(plan) }
    isInteractive = isInteractive || needsCalls(plan) || isExpectedToNeedCalls(plan)
    retries.hotKeyCandidates = plan.hotKeyCandidates
    spansShards = plan.parts.count > 1
    if joinGroup() { return }
    var uses = spansShards || isInteractive ? plan.uses : []
    // The calls of a script may all use keys that they do not declare.
    if isInteractive, isGroupable, let signature = scriptSignature {
      retries.hotKeyCandidates.append(signature)
      if uses.isEmpty || coordinator.hotKeys.containsAny(of: [signature]) {
        uses.append((signature, plan.home, true))
      }
    }
    turn = coordinator.contention.enter(uses, home: isInteractive ? nil : plan.home, coordinator) {
      [self] in
      if retries.isOverdue { return timeOut() }
      guard let plan = makePlan() else { return }
      isInteractive = isInteractive || isExpectedToNeedCalls(plan)
      retries.resetAge()
      begin(plan)
    }
    guard turn?.isWaiting == true else { return begin(plan) }
    openGroup()
    coordinator.admission.leave(self)
  }

  func makePlan() -> TransactionPlan? {
    coordinator.host.map { TransactionPlan(program, $0.table, hints, coordinator.list) }
  }

  /// Makes the first attempt, which for hot keys awaits its turn.
  private func begin(_ plan: TransactionPlan) {
    guard coordinator.hotKeys.containsAny(of: retries.hotKeyCandidates) else {
      return attempt(plan)
    }
    openGroup()
    retries.wait(for: plan.lockNeeds(locksHome: isInteractive || group != nil, coordinator.list)) {
      [self] in
      attempt(plan)
    } timedOut: { [self] in
      finish(.timedOut)
    }
  }

  func attempt(_ plan: TransactionPlan? = nil) {
    guard let host = coordinator.host, let plan = plan ?? makePlan() else { return }
    closeGroup()
    isInteractive || group != nil || needsCalls(plan)
      ? InteractiveExecution(self, plan, host).advance()
      : PlannedExecution(self, plan, host).start()
  }

  /// Goes on after an attempt that loans could not serve.
  func attemptWithCalls() {
    isInteractive = true
    isProbing = false
    coordinator.predictions.noteInteractive(program, coordinator.list)
    guard turn == nil else { return attempt() }
    retries.leaveQueues()
    start()
  }

  /// Goes on after a probe that has not left its shard, where a long script runs much faster.
  func attemptInShard() {
    coordinator.predictions.note(shardCount: 1, ofLarge: program, coordinator.list)
    isProbing = false
    isInteractive = false
    staysInShard = true
    attempt()
  }

  private func predictShards(_ plan: TransactionPlan) {
    guard plan.parts.count == 1, !plan.uses.isEmpty, program.session == nil,
      program.commands.contains(where: hasLargeScriptArgument),
      let digest = Predictions.digest(of: program, coordinator.list)
    else { return }
    let leavesShard = coordinator.predictions.leavesShard[digest]
    isProbing = leavesShard == nil
    staysInShard = leavesShard == false
  }

  /// Whether others have found out meanwhile that loans will not serve it.
  var isNowExpectedToNeedCalls: Bool {
    !isInteractive && turn == nil && makePlan().map(isExpectedToNeedCalls) == true
  }

  private var mayUseCalls: Bool {
    guard program.form != .pipeline, let host = coordinator.host else { return false }
    return host.hasInteractiveTransactions && host.table.shards.count > 1
  }

  private func isExpectedToNeedCalls(_ plan: TransactionPlan) -> Bool {
    guard mayUseCalls, plan.hasLoans || program.hasScripts else { return false }
    // Its calls with other declared keys are waiting for each other.
    let isContended =
      program.hasScripts && coordinator.hotKeys.containsAny(of: [scriptSignature].compactMap { $0 })
    return isContended || coordinator.predictions.expectsInteractive(program, coordinator.list)
  }

  /// Whether loans cannot serve it, or would log a read's values or a large argument.
  private func needsCalls(_ plan: TransactionPlan) -> Bool {
    guard mayUseCalls, let version = coordinator.host?.version else { return false }
    return program.reassignment?.isMerge == false
      || program.form == .multi
        && program.commands.contains { PackedCommand.command(of: $0)?.scope == .scan }
      || version.has(.unloggedLoans) && plan.hasLoans && plan.combinesForRead
      || version.has(.retainedCalls) && !staysInShard
        && program.commands.contains(where: hasLargeScriptArgument)
  }

  private func hasLargeScriptArgument(_ packed: [UInt8]) -> Bool {
    let limit = coordinator.largeArgumentBytes
    guard packed.count > limit, PackedCommand.command(of: packed)?.flags.contains(.script) == true
    else { return false }
    return UnpackedCommand(packed, coordinator.list)?.words.dropFirst().contains {
      $0.count > limit
    } == true
  }

  /// Lets the next transaction of this coordinator try its keys.
  func endTurn() {
    if let turn = turn.take() { coordinator.contention.leave(turn, coordinator) }
    coordinator.admission.leave(self)
  }

  /// Ends it after a wait within its coordinator.
  func timeOut() {
    coordinator.counters.timeouts += 1
    finish(.timedOut)
  }

  func finish(_ result: TransactionResult, hasCommitted: Bool = false) {
    self.hasCommitted = hasCommitted
    endTurn()
    closeGroup()
    retries.leaveQueues(hasCommitted: hasCommitted)
    holdsCommit = false
    done(result)
    group?.finish(result)
  }

  /// Reports what has become of an unknown outcome; `nil` if it was not executed.
  func finishLate(_ reply: [UInt8]?) {
    late?(reply ?? [])
    group?.finishLate(isExecuted: reply != nil)
  }

  // MARK: - Groups

  private var scriptSignature: UInt64? {
    Predictions.hash(program, coordinator.list, ignoresKey: true)
  }

  private var isGroupable: Bool {
    mayGroup && !isProbing && (isInteractive || spansShards) && mayUseCalls && retries.hasQueues
      && TransactionGroup.admits(program, coordinator.list)
  }

  /// Transactions that have one in common may share a group: a key, or an interactive script. A group
  /// locks all its keys, so it is only for those that would lock each other out anyway.
  private var signatures: [UInt64] {
    guard isGroupable else { return [] }
    let script = isInteractive ? [scriptSignature].compactMap { $0 } : []
    return (script + contendedKeys + retries.hotKeyCandidates).map { $0 ^ stalledKeysHash }
  }

  /// Leaves its further attempts to a waiting transaction, if there is one with room.
  func joinGroup() -> Bool {
    guard !coordinator.groupLeaders.isEmpty, group == nil,
      let leader = signatures.compactMap({ coordinator.groupLeaders[$0] }).first,
      retries.mayFollow(leader.retries)
    else { return false }
    leader.add(self)
    endTurn()
    retries.leaveQueues()
    return true
  }

  /// Lets others join until its next attempt.
  func openGroup() {
    closeGroup()
    guard group?.members.count ?? 0 < TransactionGroup.countMax else { return }
    openSignatures = signatures
    for signature in openSignatures { coordinator.groupLeaders[signature] = self }
  }

  private func closeGroup() {
    for signature in exchange(&openSignatures, with: [])
    where coordinator.groupLeaders[signature] === self {
      coordinator.groupLeaders[signature] = nil
    }
  }

  /// Forms a group for each set of stalled keys, which makes its next attempt.
  func splitGroup() {
    var leaders = [self]
    for member in group.take()?.members ?? [] {
      if let leader = leaders.first(where: { $0.stalledKeysHash == member.stalledKeysHash }) {
        leader.add(member)
      } else {
        leaders.append(member)
      }
    }
    for leader in leaders { leader.retries.isOverdue ? leader.timeOut() : leader.attempt() }
  }

  /// Has each transaction of its group go on alone.
  func dissolveGroup() {
    for one in [self] + (group.take()?.members ?? []) {
      one.mayGroup = false
      one.retries.isOverdue ? one.timeOut() : one === self ? attempt() : one.start()
    }
  }

  private func add(_ member: Transaction) {
    let group = group ?? TransactionGroup()
    self.group = group
    group.members.append(member)
    if group.members.count >= TransactionGroup.countMax { closeGroup() }
  }
}
