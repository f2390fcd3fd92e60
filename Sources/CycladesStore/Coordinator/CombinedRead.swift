internal import CycladesStateMachine

/// A read that must see keys of several shards at once, such as SINTER, without logging their values.
///
/// The shard with the largest values runs it on loans of the others, which then confirm that their keys
/// have not changed and are not locked. So all values were current when it ran. If they were not, it is
/// repeated under shared locks, which log only the names of the keys.
final class CombinedRead {
  /// Gets `nil` if the read needs a transaction.
  typealias Completion = (TransactionResult?) -> Void

  private let program: TransactionProgram
  private let retries: Retries
  private let coordinator: TransactionCoordinator
  private let done: Completion
  private var hints = TransactionPlan.Hints()
  private var isUnderLocks = false

  private static let exists = Command.named(Array("exists".utf8).rawSpan)!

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
      return (part.shard, LoanRead(share: part.share, loanBytesMax: UInt32(bytesMax)))
    }
    coordinator.read(.lend, reads, failed: done) { [self] loans in
      if loans.allSatisfy({ $0.status == .ok }) { return combine(plan, loans) }
      for (part, loan) in zip(lenders, loans) where loan.status != .ok {
        guard loan.status == .oversized,
          hints.loanBytes.updateValue(loan.number, forKey: part.shard) == nil
        else { return done(nil) }
      }
      attempt()
    }
  }

  private func combine(_ plan: TransactionPlan, _ loans: [StepResult]) {
    var read = LoanRead(
      share: plan.parts[0].share, request: retries.ticket.id,
      borrowed: plan.parts.flatMap(\.share.loans).map(\.key))
    for loan in loans { read.values += loan.values }
    if coordinator.needsUpload(read.values.count) { return done(nil) }
    coordinator.read(.combine, [(plan.home, read)], failed: done) { [self] results in
      switch results[0].status {
      case .ok:
        validate(plan, loans, reply: plan.layout.reply(.command, [results[0].replies], seed: 0))
      case .failed: done(.rejected(results[0].replies))
      case .conflict where !isUnderLocks: repeatUnderLocks()
      default: done(nil)
      }
    }
  }

  private func validate(_ plan: TransactionPlan, _ loans: [StepResult], reply: [UInt8]) {
    if isUnderLocks || coordinator.plantedBug == .unvalidatedLoans { return done(.executed(reply)) }
    let reads = zip(plan.parts.dropFirst(), loans).map { part, loan in
      let probe = PackedCommand.pack(Self.exists, part.share.loans.map(\.key), .v2)
      return (
        part.shard, ShareRead(share: Share(commands: probe.encoded), unchangedSince: loan.slot)
      )
    }
    coordinator.read(.read, reads, failed: done) { [self] results in
      results.allSatisfy { $0.values == [0] } ? done(.executed(reply)) : repeatUnderLocks()
    }
  }

  private func repeatUnderLocks() {
    guard let keys = UnpackedCommand(program.commands[0], coordinator.list)?.keys else {
      return done(nil)
    }
    var result: TransactionResult?
    let probes = keys.map { PackedCommand.pack(Self.exists, [$0], .v2) }
    let cut = Transaction(TransactionProgram(form: .cut, commands: probes), retries) {
      [self] ending in
      switch ending {
      case .executed: done(result)
      // The locks have not lasted, or a key has expired.
      case .rejected: done(nil)
      case .failed(.unknown): done(.failed(.notDone(.noLeader)))
      case .failed, .timedOut: done(ending)
      }
    }
    cut.whileLocked = { [self] unlock in
      let read = CombinedRead(program, retries) {
        result = $0
        unlock()
      }
      read.hints = hints
      read.isUnderLocks = true
      read.attempt()
    }
    cut.start()
  }
}
