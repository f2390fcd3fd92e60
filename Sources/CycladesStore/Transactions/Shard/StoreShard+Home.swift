internal import CycladesReplication

// The home's steps. Its log has the decision: `decide` commits an attempt, or an earlier `resolve`
// has aborted it. The home's own keys are never locked.
extension StoreShard {
  func decide(_ decide: Decide, _ context: ApplyContext) -> StepResult {
    if !decide.participants.isEmpty, shard.transactions.isAborted(decide.attempt.id) {
      return StepResult(status: .aborted)
    }
    guard let call = decide.session else { return runHome(decide, context) }
    guard call.numbers.count == 3, call.numbers[2] > 0, call.numbers[1] >= call.numbers[2],
      call.layout.isValid(shareCount: decide.participants.count + 1)
    else { return .malformed }
    guard shard.ownership.serves(KeySlot(clamping: Int(call.slot))) else { return moved }
    // A merge has copied the sessions, and its lock does not stop a share without keys.
    if shard.transactions.prepared.values.contains(where: { $0.handover != nil }) {
      return StepResult(status: .stalled)
    }
    let number = CommandNumber(
      session: call.numbers[0], sequence: call.numbers[1], floor: call.numbers[2])
    switch sessions.admit(number, slot: context.slot) {
    case .replay(let earlier): return .failed(earlier)
    case .refuse(let error):
      var reply = Reply()
      reply.append(error, clusterVersion)
      return .failed(reply.bytes)
    case .perform:
      let result = call.failure.map(StepResult.failed) ?? runHome(decide, context)
      if result.status == .failed {
        sessions.record(number, reply: result.replies)
      } else if result.status == .ok || result.status == .undone, plantedBug != .unrecordedSession {
        let replies = [result.replies] + decide.participants.map(\.replies)
        sessions.record(number, reply: call.layout.reply(decide.share.form, replies))
      }
      return result
    }
  }

  private func runHome(_ decide: Decide, _ context: ApplyContext) -> StepResult {
    let (attempt, share) = (decide.attempt, decide.share)
    shard.scope.slots = share.slots
    shard.scope.borrowed = Set(decide.participants.lazy.flatMap(\.loans).map(\.key))
    guard let location = survey(share, mayWrite: true), let footprint = location.footprint else {
      return moved
    }
    // One of the transaction's keys may have expired here, and another not where it was read.
    if location.isLocked || decide.validUntil <= logTime {
      return StepResult(
        status: shard.transactions.claim(footprint, attempt.ticket, at: context.time))
    }
    shard.transactions.dropClaim(attempt.ticket)
    if let failure = watchFailure(of: share, at: context.time) { return .failed(failure) }
    shard.scope.footprint = footprint
    var result: StepResult
    if let handover = share.handover {
      result = adopt(handover, from: decide.participants, own: share.slots)
    } else {
      result = at(time(of: attempt), context) { runWithLoans(decide, $0) }
    }
    if result.status == .conflict, let footprint = shard.scope.footprint {
      result.status = shard.transactions.claim(footprint, attempt.ticket, at: context.time)
    }
    guard result.status == .ok else { return result }
    if footprint.whole == .write { shard.restartMigration() }
    for one in decide.participants
    where replay != nil && result.writeBacks.contains(where: { $0.shard == one.shard }) {
      replay?.note(context.slot, follows: LogEntryID(shard: one.shard, slot: one.slot))
    }
    if share.handover != nil { replay?.floor = context.slot }
    // For a participant without writes, commit and abort are the same.
    if !result.writeBacks.isEmpty, plantedBug != .forgetsEarly {
      shard.transactions.record(
        Decision(id: attempt.id, slot: context.slot, writeBacks: result.writeBacks))
    }
    return result
  }

  /// Runs the home's share with the borrowed keys in the table, and undoes it unless it succeeds.
  private func runWithLoans(_ decide: Decide, _ context: ApplyContext) -> StepResult {
    let (author, wrapper) = (decide.attempt.author, decide.context)
    if PackedCommand.decode(wrapper.rawSpan, into: wrapped) != nil {
      var error = Reply()
      guard enterContext(Arguments(wrapper.rawSpan, wrapped), &error) else {
        return .failed(error.bytes)
      }
    }
    defer { leaveContext() }
    shard.events.author = CommandAuthor(author.rawSpan)
    _ = shard.beginCheckpoint()
    var result = StepResult.malformed
    defer { result.status == .ok ? shard.endCheckpoint() : shard.rollBack() }
    guard let borrowed = shard.borrow(from: decide.participants) else { return result }
    defer { shard.stopBorrowing(removingKeys: plantedBug != .keepsBorrowedKeys) }
    let run = run(decide.share, context, mayWrite: true)
    if shard.scope.hasMetLock {
      result = StepResult(status: .conflict)
    } else if !shard.scope.missing.isEmpty, run.failure == nil || decide.mayRelocate {
      Coverage.mark(.scriptMissedKeys)
      result = StepResult(status: .needsKeys, keys: shard.scope.missing)
    } else if let failure = run.failure {
      result = .failed(failure)
    } else if decide.undo == .always || decide.undo == .onError && run.hasError {
      result = StepResult(status: .undone, replies: run.replies.bytes)
    } else if let writeBacks = shard.writeBacks(to: decide.participants, since: borrowed) {
      result = StepResult(replies: run.replies.bytes, writeBacks: writeBacks)
    } else {
      result = .failed(decide.share.failure(Loan.tooLarge))
    }
    return result
  }

  func resolve(_ id: TransactionID) -> StepResult {
    if let decision = shard.transactions.decisions[id] {
      Coverage.mark(.commitLearnedFromCoordinatorShard)
      return StepResult(writeBacks: decision.writeBacks)
    }
    Coverage.mark(.abortedByParticipant)
    shard.transactions.abort(id)
    return StepResult(status: .aborted)
  }

  func forget(_ forget: Forget, _ context: ApplyContext) -> StepResult {
    for commit in forget.commits { replay?.note(context.slot, follows: commit) }
    for id in forget.ids { shard.transactions.forget(id) }
    return StepResult()
  }
}
