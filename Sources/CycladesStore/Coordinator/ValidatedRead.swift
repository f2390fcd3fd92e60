internal import CycladesStateMachine

/// Reads keys of several shards as of one moment, without locks or log entries.
///
/// It reads all shards, and then asks each whether one of the keys has changed or is locked. If not, all
/// values were current between the two rounds. Otherwise the caller reads again under shared locks.
///
/// DBSIZE and KEYS are valid if no shard has applied anything between the rounds. Otherwise they are
/// read again while all shards are locked against writes, but still outside the log.
final class ValidatedRead {
  /// Gets `nil` if it cannot answer, and otherwise whether the reply to each command may be stale;
  /// nothing if none is.
  typealias Completion = (TransactionResult?, _ stale: [Bool]) -> Void

  private let program: TransactionProgram
  private let retries: Retries
  private let done: Completion
  /// By shard, the log slot at which it first had locks.
  private var horizons: [Int: UInt64] = [:]
  private var isUnderCut = false

  init(_ program: TransactionProgram, _ retries: Retries, _ done: @escaping Completion) {
    (self.program, self.retries, self.done) = (program, retries, done)
  }

  func attempt() {
    let coordinator = retries.coordinator
    guard let host = coordinator.host else { return }
    let plan = TransactionPlan(program, host.table, .init(), coordinator.list)
    if plan.hasLoans {
      guard host.version.has(.unloggedLoans), program.form == .command,
        PackedCommand.command(of: program.commands[0])?.isValidatable == true
      else { return done(nil, []) }
      return CombinedRead(program, retries) { [done] in done($0, []) }.attempt()
    }
    guard plan.parts.allSatisfy({ host.isReachable($0.shard) }) else { return retry(after: nil) }
    let request = host.version.has(.identifiedReads) ? retries.ticket.id : nil
    let reads = plan.parts.map {
      ShareRead(share: $0.share, horizon: horizons[$0.shard] ?? .max, request: request)
    }
    ask(plan, reads) { [self] results in
      for (part, result) in zip(plan.parts, results) where result.status == .conflict {
        horizons[part.shard] = horizons[part.shard] ?? result.slot
      }
      if let other = results.first(where: { $0.status != .ok }) {
        return other.status == .failed
          ? done(.rejected(other.replies), []) : retry(after: other.status)
      }
      let reply = TransactionResult.executed(
        plan.layout.reply(program.form, results.map(\.replies), seed: coordinator.nextID().digest))
      if coordinator.plantedBug == .unvalidatedRead {
        return done(reply, [])
      }
      if program.form == .command, plan.uses.isEmpty {
        return validateKeyspace(plan, results, reply)
      }
      ask(
        plan, zip(plan.parts, results).map { ShareRead(share: $0.share, unchangedSince: $1.slot) }
      ) { [self] in
        done(reply, plan.layout.marked($0.map(\.values)))
      }
    }
  }

  private func validateKeyspace(
    _ plan: TransactionPlan, _ first: [StepResult], _ reply: TransactionResult
  ) {
    guard plan.parts.count > 1, !isUnderCut,
      PackedCommand.command(of: program.commands[0])?.name != "randomkey"
    else { return done(reply, [false]) }
    // A read with a horizon may have passed a transaction that is half applied.
    guard horizons.isEmpty else { return readUnderCut() }
    ask(plan, plan.parts.map { _ in ShareRead(unchangedSince: 0) }) { [self] second in
      first.map(\.slot) == second.map(\.slot) ? done(reply, [false]) : readUnderCut()
    }
  }

  private func readUnderCut() {
    var result: TransactionResult?
    retries.coordinator.withConsistentCut { [self] unlock in
      let read = ValidatedRead(program, retries) { found, _ in
        result = found
        unlock()
      }
      read.isUnderCut = true
      read.attempt()
    } done: { [self] hasLasted in
      // Locks time out during a long KEYS, which the caller then runs as a transaction.
      done(hasLasted ? result : result == nil ? .timedOut : nil, [false])
    }
  }

  private func retry(after status: StepResult.Status?) {
    if retries.schedule(after: status, attempt) { return }
    done(status == nil ? .failed(.notDone(.noLeader)) : .timedOut, [])
  }

  private func ask(
    _ plan: TransactionPlan, _ reads: [ShareRead], _ next: @escaping ([StepResult]) -> Void
  ) {
    retries.coordinator.read(
      .read, zip(plan.parts, reads).map { ($0.shard, $1) }, failed: { [done] in done($0, []) }, next
    )
  }
}
