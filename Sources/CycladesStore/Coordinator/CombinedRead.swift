internal import CycladesPlanted
internal import CycladesStateMachine

/// A read that must see keys of several shards at once, such as SINTER, without logging their values.
///
/// The shard with the largest values runs it on loans of the others, which then confirm that their keys
/// have not changed and are not locked. So all values were current when it ran. If they were not, it is
/// repeated as a transaction; see ``OperandRead``.
final class CombinedRead {
  /// Gets `nil` if the read needs a transaction.
  typealias Completion = (TransactionResult?) -> Void

  private let program: TransactionProgram
  private let retries: Retries
  private let coordinator: TransactionCoordinator
  private let done: Completion
  private var hints = TransactionPlan.Hints()

  init(_ program: TransactionProgram, _ retries: Retries, _ done: @escaping Completion) {
    self.program = program
    self.retries = retries
    self.done = done
    coordinator = retries.coordinator
  }

  func attempt() {
    guard let host = coordinator.host else { return }
    let plan = TransactionPlan(program, host.table, hints, coordinator.list)
    guard plan.hasLoans, plan.parts.allSatisfy({ host.isReachable($0.shard) }) else {
      return done(nil)
    }
    let lenders = plan.parts.dropFirst()
    let limit = Knobs.current.entryBytesMax
    guard lenders.reduce(0, { $0 + (hints.loanBytes[$1.shard] ?? 0) }) <= limit else {
      return done(nil)
    }
    let reads = lenders.map { part in
      let bytesMax = hints.loanBytes[part.shard] == nil ? Knobs.current.inlineValueBytesMax : limit
      return (part.shard, ShareRead(share: part.share, loanBytesMax: UInt32(bytesMax)))
    }
    coordinator.send(reads) { [self] results in
      let loans = results.compactMap { try? $0.get() }
      if loans.count == results.count { return combine(plan, loans) }
      for case (let part, .failure(let error)) in zip(lenders, results) {
        guard case .oversized(let size) = error,
          hints.loanBytes.updateValue(size, forKey: part.shard) == nil
        else { return giveUp(error) }
      }
      attempt()
    }
  }

  private func combine(_ plan: TransactionPlan, _ loans: [ShareRead.Answer]) {
    var operands = ShareRead.Operands(keys: plan.parts.flatMap(\.share.loans).map(\.key))
    for loan in loans { operands.values += loan.values }
    if coordinator.needsUpload(operands.values.count) { return done(nil) }
    let read = ShareRead(share: plan.parts[0].share, request: retries.ticket.id, operands: operands)
    coordinator.send(read, to: plan.home) { [self] result in
      guard let answer = try? result.get() else { return giveUp(result.error) }
      validate(plan, loans, reply: plan.layout.reply(.command, [answer.replies], seed: 0))
    }
  }

  private func validate(_ plan: TransactionPlan, _ loans: [ShareRead.Answer], reply: [UInt8]) {
    if planted("unvalidatedLoans") { return done(.executed(reply)) }
    let reads = zip(plan.parts.dropFirst(), loans).map { part, loan in
      let probe = Share(commands: Loan.probe(of: part.share.loans))
      return (part.shard, ShareRead(share: probe, unchangedSince: loan.slot, onlyValidates: true))
    }
    coordinator.send(reads) { [self] results in
      results.allSatisfy { (try? $0.get().marks) == [0] }
        ? done(.executed(reply)) : giveUp(.gravest(in: results))
    }
  }

  private func giveUp(_ error: StepError?) {
    switch error {
    case .unanswered(let outcome): done(.failed(outcome))
    case .failed(let reply): done(.rejected(reply))
    default: done(nil)
    }
  }
}
