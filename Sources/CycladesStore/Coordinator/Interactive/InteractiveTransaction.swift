internal import CycladesStateMachine
internal import CycladesTransport

/// A transaction whose calls go to the shards of their keys, from cluster version 6. It serves those
/// that loans cannot: with large values, or with scripts that find their keys as they run.
///
/// ```
///   coordinator    run the program ... again, on the replies ... until all are known            reply
///   each shard          trial: lock, run, undo      fetch, stage: large values          commit: write, unlock
///   home                                                               conclude: record all writes
/// ```
///
/// Locks are taken as calls need them, and kept until the decision (two-phase locking). An attempt
/// waits only for younger ones; otherwise it gives up its locks and begins anew with the same age.
/// Decisions, commits and recovery are those of any transaction; see ``TransactionCoordinator``.
final class InteractiveTransaction {
  var late: (([UInt8]) -> Void)?

  private let program: TransactionProgram
  private let retries: Retries
  private let coordinator: TransactionCoordinator
  private let done: TransactionCoordinator.Completion
  private var graph = CallGraph()
  private var transferCount = 0
  /// The shards that may have a lock or a claim of this transaction.
  private var visited: Set<Int> = []
  private var lockTimeout: Int
  private var expiryRetryCount = 0
  /// A transfer may take as long as it makes progress, so it moves this.
  private var deadline = Instant(nanoseconds: 0)
  private let firstKey: [UInt8]?

  init(
    _ program: TransactionProgram, _ retries: Retries,
    _ done: @escaping TransactionCoordinator.Completion
  ) {
    (self.program, self.retries, self.done, coordinator) = (
      program, retries, done, retries.coordinator
    )
    lockTimeout = program.lockTimeout
    firstKey =
      program.commands.lazy.compactMap { UnpackedCommand($0, retries.coordinator.list)?.keys.first }
      .first ?? program.watched.first
  }

  private var sessionSlot: KeySlot {
    SessionID.anchor(of: program.session?.first ?? 0) ?? firstKey.map { KeySlot($0.rawSpan) }
      ?? KeySlot(clamping: 0)
  }

  func start() {
    guard let host = coordinator.host else { return }
    let table = host.table
    let home =
      program.session != nil
      ? table.shard(of: sessionSlot)
      : firstKey.map { table.shard(of: $0.rawSpan) } ?? table.shards[0]
    let trial = Trial(
      attempt: Attempt(
        id: coordinator.nextID(), ticket: retries.ticket, time: host.time, author: program.author),
      home: UInt32(home), timeout: UInt32(clamping: lockTimeout), context: contextWithoutSources)
    graph = CallGraph(retainsCalls: host.version.has(.retainedCalls))
    transferCount = 0
    deadline = host.now + coordinator.timeout
    advance(OpenAttempt(trial, table, programBytes: program.byteCount, coordinator))
  }

  /// Shards need only the clock and the subscriber counts.
  private var contextWithoutSources: [UInt8] {
    let (packed, list) = (program.context, coordinator.list)
    guard PackedCommand.decode(packed.rawSpan, into: list) != nil,
      var context = try? ScriptContext(Arguments(packed.rawSpan, list))
    else { return [] }
    (context.sources, context.references, context.digest, context.permissions) = ([], [:], nil, nil)
    return context.wrap([])
  }

  /// Runs the program, and takes the step that it needs next.
  private func advance(_ attempt: OpenAttempt) {
    guard let host = coordinator.host else { return }
    let splitter = CommandSplitter(
      graph, attempt.table, coordinator.list, seed: attempt.id.digest,
      finishedTransferCount: transferCount)
    coordinator.counters.programRuns += 1
    let ending = attempt.copies.withRun { ProgramRun(graph, splitter, attempt).run(program) }
    if let route = splitter.transfer { return transfer(route, attempt) }
    switch ending {
    case .executed(let reply) where attempt.isOpenAtHome:
      if attempt.clock.advanceIfBehind() { return advance(attempt) }
      conclude(attempt, reply, isRejected: false)
    case .rejected(let reply) where attempt.isOpenAtHome: conclude(attempt, reply, isRejected: true)
    case _ where host.now >= deadline:
      let error =
        "-TRYAGAIN the calls across shards have taken longer than --request-timeout; not executed\r\n"
      finish(attempt, .rejected(Array(error.utf8)))
    default:
      var trials = graph.trials
      if !attempt.isOpenAtHome { trials[attempt.home, default: []] += [] }
      send(trials, attempt)
    }
  }

  private func send(_ trials: [Int: [Call]], _ attempt: OpenAttempt) {
    guard let host = coordinator.host else { return }
    guard trials.keys.allSatisfy(host.isReachable) else { return restart(attempt, after: nil) }
    var (left, waiting, failures) = (trials.count, [Int: [Call]](), [StepResult?]())
    for (shard, calls) in trials.sorted(by: { $0.key < $1.key }) {
      visited.insert(shard)
      attempt.send(calls, to: shard) { [self] result, results in
        graph.record(results, of: calls)
        if result?.status == .waiting {
          waiting[shard] = calls
        } else if result?.status != .ok {
          failures.append(result)
        }
        left -= 1
        guard left == 0 else { return }
        if !failures.isEmpty {
          return restart(
            attempt, after: failures[failures.firstIndex { $0?.status != .conflict } ?? 0])
        }
        if waiting.isEmpty { return attempt.copies.extend(attempt) { [self] in advance(attempt) } }
        Coverage.mark(.trialWaited)
        repeatWhenUnlocked(waiting, attempt)
      }
    }
  }

  private func repeatWhenUnlocked(_ trials: [Int: [Call]], _ attempt: OpenAttempt) {
    let timedOut = { [self] in finish(attempt, .timedOut) }
    let isScheduled = retries.schedule(
      after: .conflict, waitingFor: { trials.mapValues { _ in LockNeed(mode: .extend) } },
      { [self] in send(trials, attempt) }, timedOut: timedOut)
    if !isScheduled { timedOut() }
  }

  private func transfer(_ route: ValueTransfer.Route, _ attempt: OpenAttempt) {
    ValueTransfer(route, attempt) { [self] result in
      guard result?.status == .ok, let now = coordinator.host?.now else {
        return restart(attempt, after: result)
      }
      transferCount += 1
      deadline = now + coordinator.timeout
      advance(attempt)
    }.advance()
  }

  private func conclude(_ attempt: OpenAttempt, _ reply: [UInt8], isRejected: Bool) {
    // A numbered transaction may have been executed before, which only its home knows.
    if isRejected, program.session == nil { return finish(attempt, .rejected(reply)) }
    let writes = isRejected ? [] : graph.writes(followedBy: attempt.clock.commitCalls)
    var step = Conclude(
      id: attempt.id, writes: writes, follows: writes.map { attempt.lastStep(in: $0.shard) })
    if expiryRetryCount < Transaction.expiryRetriesMax { step.validUntil = attempt.validUntil }
    if let numbers = program.session {
      step.session = SessionCall(
        numbers: numbers, slot: UInt32(sessionSlot.rawValue), failure: isRejected ? reply : nil)
      step.reply = reply
    }
    let late = { [self] (result: StepResult?) in
      if let result, result.status == .ok { commit(attempt, writes, result) }
      // Without a reply it may still have committed, so the participants must ask the home.
      if result != nil { release(attempt, keepingClaims: false) }
      self.late?(result?.status == .ok ? reply : [])
    }
    coordinator.send(.conclude, step, to: attempt.home, late: late) { [self] outcome, result in
      attempt.end()
      guard let result else {
        return outcome == .unknown ? done(.failed(outcome)) : finish(attempt, .failed(outcome))
      }
      switch result.status {
      case .ok:
        commit(attempt, writes, result)
        finish(attempt, .executed(reply))
      case .failed: finish(attempt, .rejected(result.replies))
      default:
        if result.status == .conflict { expiryRetryCount += 1 }
        restart(attempt, after: result)
      }
    }
  }

  private func commit(_ attempt: OpenAttempt, _ writes: [WriteBack], _ result: StepResult) {
    coordinator.counters.committed += 1
    let open = writes.filter { $0.shard != attempt.home || result.number > 0 }
    coordinator.commit(
      Decision(id: attempt.id, slot: result.slot, writeBacks: open), home: attempt.home)
    visited.subtract(writes.map { Int($0.shard) } + [attempt.home])
  }

  /// - Parameter failure: `nil` if a shard has not answered.
  private func restart(_ attempt: OpenAttempt, after failure: StepResult?) {
    if let failure, failure.status == .failed {
      return conclude(attempt, Share(form: program.form).failure(failure.replies), isRejected: true)
    }
    if failure?.status == .aborted { lockTimeout = min(2 * lockTimeout, 60_000) }
    let isScheduled = retries.schedule(
      after: failure?.status, waitingFor: { [self] in graph.lockNeeds }, start,
      timedOut: { [self] in finish(attempt, .timedOut) })
    guard isScheduled else {
      return finish(attempt, failure == nil ? .failed(.notDone(.noLeader)) : .timedOut)
    }
    release(attempt, keepingClaims: failure?.status == .conflict)
  }

  private func release(_ attempt: OpenAttempt, keepingClaims: Bool) {
    attempt.end()
    let release = Release(id: attempt.id, ticket: retries.ticket, keepsClaim: keepingClaims)
    for shard in visited.sorted() { coordinator.send(.release, release, to: shard) }
    if !keepingClaims { visited = [] }
  }

  private func finish(_ attempt: OpenAttempt, _ result: TransactionResult) {
    release(attempt, keepingClaims: false)
    done(result)
  }
}
