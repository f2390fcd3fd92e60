internal import CycladesPlanted
internal import CycladesStateMachine

/// Runs a script or a MULTI that only reads, without locks or log entries.
///
/// The program runs at the coordinator, as in an ``InteractiveExecution``, but its calls are plain reads.
/// The shards then confirm that none of the keys has changed or is locked, as for a ``ValidatedRead``.
/// Until then the program may have seen a torn state, so its runs have the step limit of a probe.
final class OptimisticRead {
  private let transaction: Transaction
  private let attempt: OpenAttempt
  private let takeLocks: () -> Void
  private let graph = CallGraph()
  /// By shard, commands with the keys that were read, and the log slot of the first read.
  private var checks: [Int: ShareRead] = [:]

  private static let runsMax = 16

  private var coordinator: TransactionCoordinator { attempt.coordinator }

  /// - Parameter takeLocks: runs the transaction if this cannot answer.
  static func run(_ transaction: Transaction, otherwise takeLocks: @escaping () -> Void) {
    guard let host = transaction.coordinator.host, admits(transaction) else { return takeLocks() }
    OptimisticRead(transaction, host, takeLocks).advance()
  }

  /// A script that may write is worth a try while there is no room for its log entries.
  static func admits(_ transaction: Transaction) -> Bool {
    guard let host = transaction.coordinator.host,
      host.table.shards.count > 1
    else { return false }
    let (program, list) = (transaction.program, transaction.coordinator.list)
    return program.session == nil && program.watched.isEmpty
      && program.commands.allSatisfy {
        PackedCommand.command(of: $0)?.isReadOnly == true
          || PackedCommand.decode($0.rawSpan, into: list)?.isShortOfMemory == true
      }
      && program.scriptContext(list)?.isClusterPort != true
  }

  private init(
    _ transaction: Transaction, _ host: any TransactionHost, _ takeLocks: @escaping () -> Void
  ) {
    self.transaction = transaction
    self.takeLocks = takeLocks
    attempt = OpenAttempt(transaction, home: host.table.shards[0], host)
  }

  private func advance() {
    let splitter = CommandSplitter(graph, attempt, finished: [:])
    let ending = ProgramRun(graph, splitter, attempt, KeyCopies(attempt, graph), AttemptClock())
      .run([transaction.program], room: 0, isProbe: true)
    guard splitter.transfer == nil, graph.writes(followedBy: []).isEmpty else { return takeLocks() }
    switch ending {
    case .executed(let replies): validate(replies[0])
    case .incomplete where graph.run < Self.runsMax: readCalls()
    case .incomplete, .rejected: takeLocks()
    }
  }

  private func readCalls() {
    let calls = graph.trials.sorted { $0.key < $1.key }.flatMap { shard, calls in
      calls.map { (shard: shard, call: $0) }
    }
    let reads = calls.compactMap { shard, call in read(for: call).map { (shard: shard, step: $0) } }
    guard reads.count == calls.count, let host = coordinator.host,
      reads.allSatisfy({ host.isReachable($0.shard) })
    else { return takeLocks() }
    send(reads) { [self] answers in
      for ((shard, call), answer) in zip(calls, answers) {
        let value = TransferredValue(records: answer.values, byteCount: UInt64(answer.values.count))
        let isLoan = call.kind == .lend
        graph.record(
          [CallResult(reply: Array(answer.replies.dropFirst(4)), value: isLoan ? value : nil)],
          of: [call])
        var check = checks.removeValue(forKey: shard) ?? ShareRead(onlyValidates: true)
        check.unchangedSince = min(check.unchangedSince ?? .max, answer.slot)
        check.share.commands += isLoan ? Loan.probe(of: call.loans) : call.bytes.encoded
        checks[shard] = check
      }
      advance()
    }
  }

  /// `nil` if no check would show that the call's result has changed.
  private func read(for call: Call) -> ShareRead? {
    if call.kind == .lend, call.bytes == call.loans[0].key {
      let limit = UInt32(Knobs.current.inlineValueBytesMax)
      return ShareRead(share: Share(loans: call.loans), loanBytesMax: limit)
    }
    guard call.kind == .command, PackedCommand.command(of: call.bytes)?.isValidatable == true else {
      return nil
    }
    return ShareRead(share: Share(commands: call.bytes.encoded), request: attempt.header.ticket.id)
  }

  private func validate(_ reply: [UInt8]) {
    send(checks.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }) { [self] answers in
      let isValid = answers.allSatisfy { !$0.marks.isEmpty && !$0.marks.contains(1) }
      isValid || planted("unvalidatedScript")
        ? transaction.finish(.executed(reply)) : takeLocks()
    }
  }

  private func send(
    _ reads: [(shard: Int, step: ShareRead)], _ next: @escaping ([ShareRead.Answer]) -> Void
  ) {
    coordinator.send(reads) { [self] results in
      switch StepError.gravest(in: results) {
      case nil: next(results.compactMap { try? $0.get() })
      case .unanswered(let outcome): transaction.finish(.failed(outcome))
      default: takeLocks()
      }
    }
  }
}
