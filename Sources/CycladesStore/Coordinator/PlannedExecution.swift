internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// An attempt at a transaction whose keys are known: each shard runs its share of a ``TransactionPlan``.
final class PlannedExecution {
  private let transaction: Transaction
  private let plan: TransactionPlan
  private let attempt: OpenAttempt
  /// By part.
  private var votes: [Vote]

  /// Larger loans are first reported, because their shard may be the better home.
  private static let smallLoanBytes = 32 << 10
  /// A batch has a fixed home, and the loans of many commands.
  private static let batchLoanBytes = 1 << 20
  /// The most commands of a batch that runs at its coordinator, where no other work goes on meanwhile.
  private static let interactiveCountMax = 256
  /// The lock timeout of a merge whose decision is uploaded in pieces, in milliseconds.
  private static let uploadLockTimeout = 5000
  private static let claimInterval = Duration.milliseconds(250)

  private var program: TransactionProgram { transaction.program }
  private var coordinator: TransactionCoordinator { transaction.coordinator }
  private var participants: [Int] { plan.parts.indices.filter { $0 != plan.homeIndex } }
  private var homeShare: Share { plan.parts[plan.homeIndex].share }

  init(_ transaction: Transaction, _ plan: TransactionPlan, _ host: any TransactionHost) {
    self.transaction = transaction
    self.plan = plan
    attempt = OpenAttempt(transaction, home: plan.home, host)
    votes = Array(repeating: Vote(), count: plan.parts.count)
  }

  func start() {
    guard let host = coordinator.host else { return }
    guard plan.parts.allSatisfy({ host.isReachable($0.shard) }) else {
      return retry(after: .unreachable)
    }
    // A home that is down would leave the keys of all clients of a batch locked.
    guard let abandons = transaction.retries.abandons, plan.parts.count > 1, !isHomeKnownToBeUp
    else { return prepare(participants) }
    let ping = Measure()
    coordinator.send([(plan.home, ping)], abandons: abandons) { [self] results in
      if let error = results[0].error { retry(after: error) } else { prepare(participants) }
    }
  }

  private var isHomeKnownToBeUp: Bool {
    transaction.retries.hasWaited || coordinator.hasJustDecided(plan.home)
  }

  private func prepare(_ voters: [Int]) {
    let hasFixedHome = program.reassignment != nil || program.session != nil
    let firstLimit = program.form == .pipeline ? Self.batchLoanBytes : Self.smallLoanBytes
    let steps = voters.map { index in
      let shard = plan.parts[index].shard
      let isLarge = hasFixedHome || transaction.hints.loanBytes[shard] != nil
      var step = attempt.step(plan.parts[index].share)
      step.loanBytesMax = UInt32(isLarge ? Loan.bytesMax : firstLimit)
      step.isOrdered = plan.isOrdered
      return (shard, step)
    }
    attempt.prepare(steps, abandons: transaction.retries.abandons) { [self] in count($0, of: voters)
    }
  }

  private func count(_ results: [Result<Vote, StepError>], of voters: [Int]) {
    let knewLargeValues = !transaction.hints.loanBytes.isEmpty
    var loanBytes = 0
    var locked: [Int] = []
    for (index, result) in zip(voters, results) {
      let shard = plan.parts[index].shard
      switch result {
      case .success(let vote):
        votes[index] = vote
        loanBytes += vote.values.count
      case .failure(.needsCalls(let size)), .failure(.oversized(let size)):
        if transaction.hints.loanBytes.updateValue(size, forKey: shard) != nil {
          loanBytes += Loan.bytesMax + 1
        }
      case .failure(.conflict):
        locked.append(index)
        transaction.hints.contended = transaction.hints.contended ?? shard
      case .failure: break
      }
    }
    // A script still needs fewer round trips if all its large keys are in the home.
    func mayChangeHome() -> Bool {
      program.hasScripts && program.session == nil && !knewLargeValues
        && transaction.hints.loanBytes.count == 1
    }
    switch StepError.gravest(in: results) {
    case .failed(let reply): reject(reply)
    case .needsCalls where !mayChangeHome(): switchToCalls()
    case _ where loanBytes > Loan.bytesMax:
      program.reassignment == nil
        ? switchToCalls() : reject(homeShare.failure(Loan.tooLarge))
    case .conflict: wait(in: locked)
    case let error?: retry(after: error)
    case nil where program.reassignment != nil && coordinator.needsUpload(loanBytes):
      decideByUpload()
    case nil: transaction.whileLocked.map { $0 { [self] in decide() } } ?? decide()
    }
  }

  /// A batch waits where it has met a lock. Any other transaction gives up its locks, and queues.
  private func wait(in parts: [Int]) {
    guard program.form == .pipeline, !attempt.lastSlots.isEmpty
    else { return retry(after: .conflict) }
    coordinator.counters.conflicts += 1
    if planted("repeatsWithoutLocks") { attempt.release() }
    let locked = Set(parts.map { plan.parts[$0].shard })
    coordinator.scheduler.wait(transaction, attempt, in: locked, of: plan.parts.count) {
      [self] shards in
      guard let shards else {
        coordinator.counters.batchRestarts += 1
        return retry(after: .conflict)
      }
      prepare(participants.filter { shards.contains(plan.parts[$0].shard) })
    }
  }

  private func switchToCalls() {
    if program.form == .pipeline {
      // The clients whose commands need no loans go on in a batch of their own.
      if transaction.retries.splits?(plan.isLent) == true { return attempt.abort(.timedOut) }
      if program.pipeline.count > Self.interactiveCountMax { return attempt.abort(.rejected([])) }
    }
    attempt.release()
    transaction.attemptWithCalls()
  }

  private func retry(after error: StepError) {
    if error == .conflict, program.hasScripts, transaction.isNowExpectedToNeedCalls {
      return switchToCalls()
    }
    if error.isLasting {
      transaction.place.membership.stalledKeysHash = OpenGroups.Membership.anyStalledKeys
    }
    attempt.retry(after: error) { [self] in
      transaction.makePlan()?.lockNeeds(coordinator.list) ?? [:]
    }
  }

  /// A numbered transaction may have been executed before, which only its home knows.
  private func reject(_ reply: [UInt8]) {
    program.session == nil ? attempt.abort(.rejected(reply)) : decide(failure: reply)
  }

  private func decide(failure: [UInt8]? = nil) {
    var step = Decide(
      attempt: attempt.header, share: homeShare, context: program.context,
      mayRelocate: plan.mayRelocate, isOrdered: plan.isOrdered)
    step.participants = participants.map { index in
      let part = plan.parts[index]
      let vote = failure == nil ? votes[index] : Vote()
      return Participant(
        shard: UInt32(part.shard), slot: vote.slot, loans: part.share.loans, values: vote.values,
        hasWrites: part.hasWrites, replacesAll: part.replacesAll,
        replies: program.session == nil ? [] : vote.replies)
    }
    if plan.hasLoans, program.hasScripts || program.form == .pipeline {
      step.clock = votes.map(\.clock).max()
    }
    step.session = program.session.map {
      SessionCall(
        numbers: $0, slot: UInt32(plan.sessionSlot.rawValue), layout: plan.layout, failure: failure)
    }
    if program.form != .pipeline || plan.isDivided || plan.hasLoans {
      step.validUntil = attempt.validUntil
    }
    if program.form == .command, plan.isDivided {
      step.undo = votes.contains(where: \.hasError) ? .always : .onError
    }
    attempt.decide(step) { [self] replies in
      coordinator.predictions.noteServedByLoans(program, coordinator.list)
      votes[plan.homeIndex].replies = replies
      return plan.layout.reply(program.form, votes.map(\.replies), seed: attempt.id.digest)
    } refused: { [self, validUntil = step.validUntil] error in
      switch error {
      case _ where transaction.whileLocked != nil: attempt.abort(.rejected([]))
      case .needsCalls: switchToCalls()
      // Waiting does not help if a key has expired.
      case .conflict where validUntil == .max: wait(in: [plan.homeIndex])
      // This node places a key wrongly, which only the reply to a call on it would tell it.
      case .needsKeys(let keys) where Set(keys).isSubset(of: transaction.hints.discovered):
        switchToCalls()
      case .needsKeys(let keys):
        transaction.hints.discovered += keys
        fallthrough
      default: retry(after: error)
      }
    }
  }

  // MARK: - Merges

  private func decideByUpload() {
    guard transaction.lockTimeout >= Self.uploadLockTimeout else {
      transaction.lockTimeout = Self.uploadLockTimeout
      return retry(after: .conflict)
    }
    keepHomeClaimed()
    decide()
  }

  /// A merge needs a moment at which its home has no locks, and an upload may outlast a claim. A
  /// decision that has already expired only renews the claim.
  private func keepHomeClaimed() {
    if attempt.isEnded { return }
    coordinator.send(
      Decide(attempt: attempt.header, share: homeShare, validUntil: 0), to: plan.home)
    coordinator.host?.schedule(after: Self.claimInterval) { [self] in keepHomeClaimed() }
  }
}

extension Vote {
  fileprivate var hasError: Bool {
    var hasError = false
    let replies = replies
    _ = SizedItems.forEach(replies.rawSpan) {
      if !$0.isEmpty, $0.byte(0) == UInt8(ascii: "-") { hasError = true }
    }
    return hasError
  }
}
