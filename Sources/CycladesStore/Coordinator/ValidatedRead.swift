internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// By shard, a log slot that a recent read has found applied.
final class ReadSlots {
  private var slots: [Int: (slot: LogSlot, until: Instant)] = [:]

  private static let lifetime = Duration.milliseconds(250)

  func slot(of shard: Int, at now: Instant) -> LogSlot? {
    slots[shard].flatMap { now < $0.until ? $0.slot : nil }
  }

  func note(_ slot: LogSlot, of shard: Int, at now: Instant) {
    slots[shard] = (slot, now + Self.lifetime)
  }
}

/// Reads keys of several shards as of one moment, without locks or log entries.
///
/// It reads all shards, and then asks each whether one of the keys has changed or is locked. If not, all
/// values were current between the two rounds. Otherwise the caller reads again under shared locks.
/// The first round suffices if no key has changed since an earlier read, and so since this one began.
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
      guard program.form == .command,
        PackedCommand.command(of: program.commands[0])?.isValidatable == true
      else { return done(nil, []) }
      return CombinedRead(program, retries) { [done] in done($0, []) }.attempt()
    }
    guard plan.parts.allSatisfy({ host.isReachable($0.shard) }) else {
      return retry(after: .unreachable)
    }
    let isWhole = program.form == .command && plan.uses.isEmpty
    let startedAt = host.now
    let reads = plan.parts.map {
      ShareRead(
        share: $0.share, horizon: horizons[$0.shard] ?? .max,
        unchangedSince: isWhole ? nil : coordinator.readSlots.slot(of: $0.shard, at: startedAt),
        request: retries.ticket.id)
    }
    ask(plan, reads) { [self] results in
      for (part, result) in zip(plan.parts, results) {
        coordinator.readSlots.note(result.slot, of: part.shard, at: startedAt)
      }
      let reply = TransactionResult.executed(
        plan.layout.reply(program.form, results.map(\.replies), seed: coordinator.nextID().digest))
      let isValid = results.allSatisfy {
        !$0.marks.isEmpty && (!$0.marks.contains(1) || planted("ignoresMarks"))
      }
      if isValid || planted("unvalidatedRead") { return done(reply, []) }
      if isWhole { return validateKeyspace(plan, results, reply) }
      let checks = zip(plan.parts, results).map {
        ShareRead(share: $0.share, unchangedSince: $1.slot, onlyValidates: true)
      }
      ask(plan, checks) { [self] in done(reply, plan.layout.marked($0.map(\.marks))) }
    }
  }

  private func validateKeyspace(
    _ plan: TransactionPlan, _ first: [ShareRead.Answer], _ reply: TransactionResult
  ) {
    guard plan.parts.count > 1, !isUnderCut,
      PackedCommand.command(of: program.commands[0])?.name != "randomkey"
    else { return done(reply, [false]) }
    // A read with a horizon may have passed a transaction that is half applied.
    guard horizons.isEmpty else { return readUnderCut() }
    ask(plan, plan.parts.map { _ in ShareRead(unchangedSince: 0, onlyValidates: true) }) {
      [self] second in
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

  private func retry(after error: StepError) {
    if retries.coordinator.scheduler.retry(retries, after: error, attempt) { return }
    done(error == .unreachable ? .failed(.notDone(.noLeader)) : .timedOut, [])
  }

  private func ask(
    _ plan: TransactionPlan, _ reads: [ShareRead], _ next: @escaping ([ShareRead.Answer]) -> Void
  ) {
    let steps = zip(plan.parts, reads).map { (shard: $0.shard, step: $1) }
    retries.coordinator.send(steps, abandons: retries.abandons) { [self] results in
      for case (let part, .failure(.pendingWrites(let slot))) in zip(plan.parts, results) {
        horizons[part.shard] = horizons[part.shard] ?? slot
      }
      switch StepError.gravest(in: results) {
      case nil: next(results.compactMap { try? $0.get() })
      case .unanswered(let outcome): done(.failed(outcome), [])
      case .failed(let reply): done(.rejected(reply), [])
      case .pendingWrites: retry(after: .conflict)
      case let error?: retry(after: error)
      }
    }
  }
}
