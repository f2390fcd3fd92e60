internal import CycladesStateMachine
internal import CycladesTransport

/// One transaction at its coordinator, through all its attempts; see ``TransactionCoordinator``.
final class Transaction {
  var late: (([UInt8]) -> Void)?
  /// Whether its commit may wait for the next step; the completion must see to `sendHeldCommits`.
  var holdsCommit = false
  /// Runs between the votes and the decision.
  var whileLocked: ((@escaping () -> Void) -> Void)?

  private let program: TransactionProgram
  private let retries: Retries
  private let coordinator: TransactionCoordinator
  private let done: TransactionCoordinator.Completion
  private var hints = TransactionPlan.Hints()
  private var turn: LocalContention.Turn?
  /// For how many milliseconds participants wait for this coordinator.
  private var lockTimeout: Int
  /// Whether the shard with the largest values has been tried as the home.
  private var hasMetLargeValues = false

  /// Larger loans are first reported, because their shard may be the better home.
  private static let smallLoanBytes = 32 << 10
  /// After so many retries a key may expire during the transaction, which might never end otherwise.
  static let expiryRetriesMax = 3

  /// Bounds the wait of a pipeline that holds locks, which also ends any deadlock.
  private static let repeatsMax = 3

  /// The lock timeout of a merge whose decision is uploaded in pieces, in milliseconds.
  private static let uploadLockTimeout = 5000
  private static let claimInterval = Duration.milliseconds(250)

  /// One attempt.
  private final class Round {
    let plan: TransactionPlan
    let attempt: Attempt
    /// By part; `nil` for the home, and for a participant that has not answered.
    var votes: [StepResult?]
    var failure: Outcome?
    /// How often steps were repeated after a conflict.
    var repeatCount = 0
    var isDeciding = false

    init(_ plan: TransactionPlan, _ attempt: Attempt) {
      (self.plan, self.attempt) = (plan, attempt)
      votes = Array(repeating: nil, count: plan.parts.count)
    }

    var participants: Range<Int> { 1..<plan.parts.count }
  }

  init(
    _ program: TransactionProgram, _ retries: Retries,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    (self.program, self.retries, self.done) = (program, retries, done)
    coordinator = retries.coordinator
    lockTimeout = program.lockTimeout
  }

  func start() {
    guard var plan = makePlan() else { return }
    if let shard = coordinator.contention.busiestShard(of: plan), shard != plan.home {
      hints.contended = shard
      plan = makePlan() ?? plan
    }
    turn = coordinator.contention.enter(plan, coordinator) { [self] in
      if retries.isOverdue { return finish(.timedOut) }
      retries.resetAge()
      if let plan = makePlan() { begin(plan) }
    }
    if turn?.isWaiting != true { begin(plan) }
  }

  /// Makes the first attempt, which for hot keys awaits its turn.
  private func begin(_ plan: TransactionPlan) {
    guard let host = coordinator.host else { return }
    let isInteractive = host.hasInteractiveTransactions && isInteractive(plan, host.table)
    let isHot = coordinator.hotKeys.containsAny(of: plan.hotKeyCandidates)
    guard isHot || isInteractive else { return prepare(plan) }
    retries.hotKeyCandidates = plan.hotKeyCandidates
    retries.wait(for: isHot ? plan.lockNeeds(locksHome: isInteractive, coordinator.list) : [:]) {
      [self] in
      isInteractive ? runInteractively() : prepare(plan)
    } timedOut: { [self] in
      finish(.timedOut)
    }
  }

  private func makePlan() -> TransactionPlan? {
    coordinator.host.map { TransactionPlan(program, $0.table, hints, coordinator.list) }
  }

  private func attempt() {
    guard let host = coordinator.host, let plan = makePlan() else { return }
    host.hasInteractiveTransactions && isInteractive(plan, host.table)
      ? runInteractively() : prepare(plan)
  }

  private func prepare(_ plan: TransactionPlan) {
    guard let host = coordinator.host else { return }
    guard plan.parts.allSatisfy({ host.isReachable($0.shard) }) else {
      leaveQueue()
      if !retries.schedule(after: nil, attempt) { finish(.failed(.notDone(.noLeader))) }
      return
    }
    let round = Round(
      plan,
      Attempt(
        id: coordinator.nextID(), ticket: retries.ticket, time: host.time, author: program.author))
    collectVotes(round, from: Array(round.participants))
  }

  private func collectVotes(_ round: Round, from voters: [Int]) {
    let plan = round.plan
    var left = voters.count
    if left == 0 { return count(round) }
    for index in voters {
      let part = plan.parts[index]
      let isLarge =
        hints.loanBytes[part.shard] != nil || program.reassignment != nil || program.session != nil
      let prepare = Prepare(
        attempt: round.attempt, home: UInt32(plan.home), timeout: UInt32(clamping: lockTimeout),
        loanBytesMax: UInt32(isLarge ? Loan.bytesMax : Self.smallLoanBytes), share: part.share)
      coordinator.send(.prepare, prepare, to: part.shard) { [self] outcome, vote in
        round.votes[index] = vote
        if case .notDone = outcome { round.failure = outcome }
        left -= 1
        if left == 0 { count(round) }
      }
    }
  }

  /// Whether loans are known not to serve it, or expected not to.
  private func isInteractive(_ plan: TransactionPlan, _ table: SlotTable) -> Bool {
    table.shards.count > 1
      && (program.reassignment?.isMerge == false || hasLargeScriptArgument
        || program.form == .multi
          && program.commands.contains { PackedCommand.command(of: $0)?.scope == .scan }
        || retries.count == 0 && (plan.hasLoans || program.hasScripts)
          && coordinator.predictions.expectsInteractive(program, coordinator.list))
  }

  /// Each attempt with loans would log such an argument again.
  private var hasLargeScriptArgument: Bool {
    guard program.hasScripts, coordinator.host?.version.has(.retainedCalls) == true else {
      return false
    }
    let limit = Knobs.current.transferPieceBytes
    return program.commands.contains { packed in
      packed.count > limit
        && UnpackedCommand(packed, coordinator.list)?.words.dropFirst().contains {
          $0.count > limit
        } == true
    }
  }

  private func runInteractively(after round: Round? = nil) {
    if let round {
      release(round, keepingClaims: false)
      coordinator.predictions.noteInteractive(program, coordinator.list)
      retries.hotKeyCandidates = round.plan.hotKeyCandidates
    }
    let transaction = InteractiveTransaction(program, retries, finish)
    transaction.late = late
    transaction.start()
  }

  /// Goes on once all participants have voted.
  private func count(_ round: Round) {
    var (obstacle, loanBytes) = (StepResult.Status?.none, 0)
    for index in round.participants {
      guard let vote = round.votes[index] else { return retry(round, after: nil) }
      let part = round.plan.parts[index]
      loanBytes += vote.values.count
      switch vote.status {
      case .ok: continue
      case .failed: return reject(round, vote.replies)
      case .needsCalls:
        // A script still needs fewer round trips if all its large keys are in the home.
        guard program.hasScripts, program.session == nil, !exchange(&hasMetLargeValues, with: true)
        else { return runInteractively(after: round) }
        hints.loanBytes[part.shard] = vote.number
      case .oversized:
        if hints.loanBytes.updateValue(vote.number, forKey: part.shard) != nil {
          loanBytes += Loan.bytesMax + 1
        }
      case .conflict: hints.contended = hints.contended ?? part.shard
      default: break
      }
      if obstacle == nil || obstacle == .conflict { obstacle = vote.status }
    }
    if loanBytes > Loan.bytesMax {
      if coordinator.host?.hasInteractiveTransactions == true, program.reassignment == nil {
        return runInteractively(after: round)
      }
      return reject(round, round.plan.parts[0].share.failure(Loan.tooLarge))
    }
    if obstacle == .conflict {
      let locked = round.participants.filter { round.votes[$0]?.status != .ok }
      if mayRepeat(round, inShards: locked.count) {
        if coordinator.plantedBug == .repeatsWithoutLocks { release(round, keepingClaims: false) }
        return collectVotes(round, from: locked)
      }

    }
    if let obstacle { return retry(round, after: obstacle) }
    if program.reassignment != nil, coordinator.needsUpload(loanBytes),
      lockTimeout < Self.uploadLockTimeout
    {
      lockTimeout = Self.uploadLockTimeout
      return retry(round, after: .conflict)
    }
    guard let whileLocked else { return decide(round) }
    whileLocked { [self] in decide(round) }
  }

  /// Whether a pipeline keeps its locks and asks some shards again. Large batches often share a key by
  /// chance, and beginning anew would repeat the work of all shards. With many conflicts, the other
  /// transaction probably waits for this one too.
  private func mayRepeat(_ round: Round, inShards count: Int) -> Bool {
    guard program.form == .pipeline, retries.count == 0, round.repeatCount < Self.repeatsMax,
      2 * count <= round.plan.parts.count
    else { return false }
    round.repeatCount += 1
    coordinator.counters.conflicts += 1
    return true
  }

  /// A numbered transaction may have been executed before, which only its home knows.
  private func reject(_ round: Round, _ reply: [UInt8]) {
    if program.session != nil { return decide(round, failure: reply) }
    release(round, keepingClaims: false)
    finish(.rejected(reply))
  }

  private func decide(_ round: Round, failure: [UInt8]? = nil) {
    let plan = round.plan
    var decide = Decide(
      attempt: round.attempt, share: plan.parts[0].share, context: program.context,
      mayRelocate: plan.mayRelocate)
    let votes = round.participants.map { failure == nil ? round.votes[$0]! : StepResult() }
    decide.participants = zip(plan.parts.dropFirst(), votes).map { part, vote in
      Participant(
        shard: UInt32(part.shard), slot: vote.slot, loans: part.share.loans, values: vote.values,
        hasWrites: part.hasWrites,
        replacesAll: part.replacesAll, replies: program.session == nil ? [] : vote.replies)
    }
    if plan.hasLoans, program.hasScripts, coordinator.host?.version.has(.sharedScriptTime) == true {
      decide.clock = votes.map(\.clock).max()
    }
    decide.session = program.session.map {
      SessionCall(
        numbers: $0, slot: UInt32(plan.sessionSlot.rawValue), layout: plan.layout, failure: failure)
    }
    if program.form != .pipeline || plan.isDivided, retries.count < Self.expiryRetriesMax,
      let end = votes.map(\.validUntil).min()
    {
      decide.validUntil = votes.allSatisfy { $0.number < end } ? end : 0
    }
    if program.form == .command, plan.isDivided {
      decide.undo = votes.contains(where: \.hasError) ? .always : .onError
    }
    let late = { [self] (result: StepResult?) in
      // Without a reply it may still have committed, so the participants must ask the home.
      if let result { conclude(round, result) }
      self.late?(result?.status == .ok ? reply(round, result!) : [])
    }
    round.isDeciding = true
    if lockTimeout >= Self.uploadLockTimeout, program.reassignment != nil { keepHomeClaimed(round) }
    coordinator.send(.decide, decide, to: plan.home, late: late) { [self] outcome, result in
      round.isDeciding = false
      guard let result else {
        if outcome != .unknown { release(round, keepingClaims: false) }
        return finish(.failed(outcome))
      }
      decided(round, result)
    }
  }

  /// A merge needs a moment at which its home has no locks, and an upload may outlast a claim. A
  /// decision that has already expired only renews the claim.
  private func keepHomeClaimed(_ round: Round) {
    guard round.isDeciding else { return }
    coordinator.send(
      .decide, Decide(attempt: round.attempt, share: round.plan.parts[0].share, validUntil: 0),
      to: round.plan.home)
    coordinator.host?.schedule(after: Self.claimInterval) { [self] in keepHomeClaimed(round) }
  }

  private func decided(_ round: Round, _ result: StepResult) {
    if result.status == .needsCalls { return runInteractively(after: round) }
    if result.status == .conflict, mayRepeat(round, inShards: 1) { return decide(round) }
    guard [.ok, .undone, .failed].contains(result.status) || whileLocked != nil else {
      if result.status == .needsKeys { hints.discovered += result.keys }
      if result.status == .aborted { lockTimeout *= 2 }
      return retry(round, after: result.status)
    }
    coordinator.predictions.noteServedByLoans(program, coordinator.list)
    conclude(round, result)
    finish(
      result.status == .ok || result.status == .undone
        ? .executed(reply(round, result)) : .rejected(result.replies))
  }

  private func reply(_ round: Round, _ result: StepResult) -> [UInt8] {
    round.plan.layout.reply(
      program.form, round.votes.map { ($0 ?? result).replies }, seed: round.attempt.id.digest)
  }

  /// Tells the participants the home's decision.
  private func conclude(_ round: Round, _ result: StepResult) {
    guard result.status == .ok else { return release(round, keepingClaims: false) }
    if !round.participants.isEmpty { coordinator.counters.committed += 1 }
    coordinator.heldCommits.append(
      (
        Decision(id: round.attempt.id, slot: result.slot, writeBacks: result.writeBacks),
        round.plan.home
      ))
    if !holdsCommit { coordinator.sendHeldCommits() }
    // Both lists have the same order.
    var writers = result.writeBacks[...]
    for part in round.plan.parts.dropFirst() {
      if writers.first?.shard == UInt32(part.shard) {
        writers.removeFirst()
      } else {
        coordinator.send(
          .release, Release(id: round.attempt.id, ticket: retries.ticket), to: part.shard)
      }
    }
  }

  private func retry(_ round: Round, after status: StepResult.Status?) {
    // The shard of a hint may have been merged away.
    if status == .moved { hints = TransactionPlan.Hints(discovered: hints.discovered) }
    retries.hotKeyCandidates = round.plan.hotKeyCandidates
    let isScheduled =
      round.failure == nil
      && retries.schedule(
        after: status,
        waitingFor: { [self] in makePlan()?.lockNeeds(locksHome: false, coordinator.list) ?? [:] },
        attempt,
        timedOut: { [self] in
          release(round, keepingClaims: false)
          finish(.timedOut)
        })
    release(round, keepingClaims: isScheduled && status == .conflict)
    if status == nil || status == .stalled { leaveQueue() }
    if isScheduled { return }
    finish(status == nil ? .failed(round.failure ?? .notDone(.noLeader)) : .timedOut)
  }

  private func release(_ round: Round, keepingClaims: Bool) {
    let release = Release(id: round.attempt.id, ticket: retries.ticket, keepsClaim: keepingClaims)
    for (index, part) in round.plan.parts.enumerated() {
      let mayHaveClaim = index > 0 || retries.count + round.repeatCount > 0
      if round.votes[index]?.status == .ok || !keepingClaims && mayHaveClaim {
        coordinator.send(.release, release, to: part.shard)
      }
    }
  }

  private func leaveQueue() {
    if let turn = turn.take() { coordinator.contention.leave(turn, coordinator) }
  }

  private func finish(_ result: TransactionResult) {
    leaveQueue()
    retries.leaveQueues()
    holdsCommit = false
    done(result)
  }
}

extension StepResult {
  fileprivate var hasError: Bool {
    var hasError = false
    let replies = replies
    _ = SizedItems.forEach(replies.rawSpan) {
      if !$0.isEmpty, $0.byte(0) == UInt8(ascii: "-") { hasError = true }
    }
    return hasError
  }
}
