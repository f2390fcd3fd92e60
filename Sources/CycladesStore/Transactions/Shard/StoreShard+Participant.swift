internal import CycladesReplication

// A participant's steps.
//
// At prepare it runs its commands on trial and undoes them, so the coordinator has all replies before
// the decision. At commit it runs the writes again. They have the same effect, because their keys
// were locked, and time and random numbers are those of the trial.
extension StoreShard {
  func prepare(_ prepare: Prepare, _ context: ApplyContext) -> StepResult {
    var attempt = prepare.attempt
    let share = prepare.share
    guard shard.transactions.prepared[attempt.id] == nil else { return .malformed }
    guard let location = survey(share, mayWrite: true), let footprint = location.footprint else {
      return moved
    }
    if location.isLocked || shard.transactions.isClaimed(footprint, before: attempt.ticket) {
      return StepResult(
        status: shard.transactions.claim(footprint, attempt.ticket, at: context.time))
    }
    shard.transactions.dropClaim(attempt.ticket)
    if let failure = watchFailure(of: share, at: context.time) { return .failed(failure) }
    let limit = Int(prepare.loanBytesMax)
    var vote =
      share.handover.map { offer($0, bytesMax: limit) } ?? shard.lend(share.loans, bytesMax: limit)
    guard vote.status == .ok else { return vote }
    attempt.time = time(of: attempt)
    let trial =
      blindRun(share)
      ?? at(attempt.time, context) { context in
        _ = shard.beginCheckpoint()
        defer { shard.rollBack() }
        // The home counts and lists the lent keys.
        for key in share.loans.map(\.key) where footprint.whole != .unused {
          _ = shard.table.remove(key.rawSpan)
        }
        return run(share, context, mayWrite: true, seed: attempt.id.digest)
      }
    if let failure = trial.failure { return .failed(failure) }
    (vote.replies, vote.number, vote.validUntil) = (
      trial.replies.bytes, logTime, location.validUntil ?? .max
    )
    shard.transactions.add(
      PreparedTransaction(
        attempt: attempt, home: prepare.home, timeout: prepare.timeout, slot: context.slot,
        preparedAt: context.time, validUntil: vote.validUntil, footprint: footprint,
        redo: trial.redo.bytes, handover: share.handover))
    return vote
  }

  /// The result of a share of small SETs and MSETs, which needs no trial; `nil` for any other.
  private func blindRun(_ share: Share) -> ShareRun? {
    var (run, isBlind) = (ShareRun(), !isFull)
    let (commands, limit) = (share.commands, min(Self.keyBytesMax, shard.valueBytesMax))
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard isBlind, bytes.byteCount <= limit,
        let code = PackedCommand.decode(bytes, into: inner)?.code,
        code == Self.setCode && inner.count == 2 || code == Self.setManyCode
      else { return isBlind = false }
      run.replies.append("\u{5}\0\0\0+OK\r\n")
    }
    guard isBlind else { return nil }
    run.redo.append(contentsOf: commands)
    return run
  }

  /// Idempotent, and cannot fail: memory limits were checked at prepare.
  func commit(_ commit: Commit, _ context: ApplyContext) -> StepResult {
    guard let prepared = shard.transactions.remove(commit.id) else { return StepResult() }
    if plantedBug == .fallibleCommit, context.slot % 64 == 0 { return StepResult() }
    replay?.note(context.slot, follows: LogEntryID(shard: prepared.home, slot: commit.decidedAt))
    let author = prepared.attempt.author
    shard.events.author = CommandAuthor(author.rawSpan)
    shard.scope.isCommitting = true
    shard.keyspaceStats.isCounting = false
    if prepared.footprint.whole == .write { shard.restartMigration() }
    var context = context
    context.stateBytesMax = 0
    at(prepared.attempt.time, context) { context in
      redo(prepared.redo, context, seed: commit.id.digest)
      // The home has announced the events of the lent keys.
      let wasAnnouncing = shard.isAnnouncing
      shard.isAnnouncing = false
      shard.takeBack(commit.writeBack)
      redo(commit.writeBack.commands, context, seed: 0)
      shard.isAnnouncing = wasAnnouncing
    }
    if let handover = prepared.handover { surrender(handover) }
    return StepResult()
  }

  func release(_ release: Release, _ context: ApplyContext) -> StepResult {
    let prepared = shard.transactions.remove(release.id)
    if !release.keepsClaim {
      shard.transactions.dropClaim(release.ticket)
    } else if let prepared {
      shard.transactions.claim(prepared.footprint, release.ticket, at: context.time)
    }
    return StepResult()
  }

  /// The number of transactions that hold locks here, and of decisions that others may still need.
  package var openTransactionCount: Int {
    shard.transactions.prepared.count + shard.transactions.decisions.count
  }
}
