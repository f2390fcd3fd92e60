internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// An attempt at a transaction with large values, or whose scripts find their keys as they run. The
/// program runs at the coordinator, and its calls go to the shards of their keys.
///
/// ```
///   coordinator    run the program ... again, on the replies ... until all are known            reply
///   each shard          prepare: lock, run, undo    fetch, stage: large values          commit: write, unlock
///   home                                                                 decide: record all writes
/// ```
///
/// Locks are taken as calls need them, and kept until the decision (two-phase locking). An attempt
/// waits only for younger ones; otherwise it gives up its locks and queues with the same age.
final class InteractiveExecution {
  private let transaction: Transaction
  private let attempt: OpenAttempt
  /// The program and those of its group, or the items of a pipeline.
  private let programs: [TransactionProgram]
  private let graph: CallGraph
  private let copies: KeyCopies
  private let clock = AttemptClock()
  private let sessionSlot: KeySlot
  private var transfers: [CommandSplitter.Transfer: CallResult] = [:]
  /// A transfer may take as long as it makes progress, so it moves this.
  private var deadline: Instant
  /// From the home's first vote: the attempt's time, and the memory that is left.
  private var agreedTime: UInt64?
  private var room = 0

  private static let renewalInterval = Duration.milliseconds(250)
  /// It covers the next run, which may make nine times the calls.
  private static let lockTimePerCall = Duration.microseconds(200)
  private static let probeRunsMax = 4
  private static let probeCallsMax = 256

  private var program: TransactionProgram { transaction.program }
  private var coordinator: TransactionCoordinator { transaction.coordinator }
  private var isProbing: Bool { transaction.mode == .probing }

  init(_ transaction: Transaction, _ plan: TransactionPlan, _ host: any TransactionHost) {
    self.transaction = transaction
    sessionSlot = plan.sessionSlot
    attempt = OpenAttempt(transaction, home: Self.home(of: transaction, plan, host.table), host)
    graph = CallGraph(retainsCalls: true)
    copies = KeyCopies(attempt, graph)
    let program = transaction.program
    programs =
      program.form == .pipeline
      ? program.pipeline.programs(transaction.coordinator.list)
      : [program] + (transaction.group?.members.map(\.program) ?? [])
    // If several take too long together, they need time to run one by one.
    deadline = host.now + transaction.coordinator.timeout / (programs.count == 1 ? 1 : 2)
    scheduleRenewal()
  }

  private static func home(of transaction: Transaction, _ plan: TransactionPlan, _ table: SlotTable)
    -> Int
  {
    if transaction.program.form == .pipeline { return plan.home }
    return (transaction.program.session == nil ? plan.uses.first?.shard : nil)
      ?? table.shard(of: plan.sessionSlot)
  }

  /// Runs the program, and takes the step that it needs next.
  func advance() {
    guard coordinator.host != nil else { return }
    let splitter = CommandSplitter(graph, attempt, finished: transfers)
    coordinator.counters.programRuns += 1
    copies.run(until: deadline) { [self] in
      ProgramRun(graph, splitter, attempt, copies, clock).run(
        programs, room: room, isProbe: isProbing)
    } then: { [self] ending in
      extendLockTimeout()
      let wasProbing = isProbing
      if graph.hasCalls(outside: attempt.home) { transaction.noteLeftShard() }
      if let transfer = splitter.transfer { return start(transfer) }
      switch ending {
      case .executed(let replies) where agreedTime != nil:
        transaction.group?.replies = Array(replies.dropFirst())
        clock.advanceIfBehind() ? advance() : decide(reply(from: replies), isRejected: false)
      // It may have reached only the lower limits of a probe.
      case .rejected where agreedTime != nil && wasProbing:
        isProbing ? moveToShard() : advance()
      case .rejected(let reply) where agreedTime != nil: decide(reply, isRejected: true)
      case _ where isProbing && isLongProbe: moveToShard()
      case _ where coordinator.host?.now ?? deadline >= deadline:
        let error =
          "-TRYAGAIN the calls across shards have taken longer than --request-timeout; not executed\r\n"
        fail(Array(error.utf8))
      default:
        var trials = graph.trials
        if agreedTime == nil { trials[attempt.home, default: []] += [] }
        prepare(trials)
      }
    }
  }

  private func reply(from replies: [[UInt8]]) -> [UInt8] {
    program.form == .pipeline ? replies.flatMap(\.encoded) : replies[0]
  }

  private var isLongProbe: Bool {
    graph.run > Self.probeRunsMax || graph.callCount > Self.probeCallsMax
  }

  private func moveToShard() {
    attempt.release()
    transaction.attemptInShard()
  }

  /// No renewal is sent during a run. The cap limits how long a dead coordinator's locks stay.
  private func extendLockTimeout() {
    let allowance = min(Self.lockTimePerCall * graph.callCount, coordinator.timeout / 2)
    transaction.lockTimeout = max(
      transaction.lockTimeout, program.lockTimeout + Int(allowance / .milliseconds(1)))
  }

  private func step(_ calls: [Call], in shard: Int) -> Prepare {
    var trial = Trial(isOpen: attempt.lastSlots[shard] != nil, calls: calls, agreedTime: agreedTime)
    if calls.contains(where: { $0.kind == .builtIn }) { trial.context = contextWithoutSources }
    if planted("trialOmitsWrites") { trial.calls.removeAll(where: \.isReplay) }
    return attempt.step(Share(slots: attempt.table.slots(of: shard)), trial)
  }

  /// Shards need only the clock and the subscriber counts.
  private var contextWithoutSources: [UInt8] {
    let contexts = programs.lazy.compactMap { $0.scriptContext(self.coordinator.list) }
    guard var context = contexts.first else { return [] }
    (context.sources, context.references, context.digest, context.permissions) = ([], [:], nil, nil)
    return context.wrap([])
  }

  private func scheduleRenewal() {
    coordinator.host?.schedule(after: Self.renewalInterval) { [weak self] in
      guard let self, !attempt.isEnded else { return }
      for shard in attempt.lastSlots.keys.sorted() {
        coordinator.send(step([], in: shard), to: shard)
      }
      scheduleRenewal()
    }
  }

  private func prepare(_ trials: [Int: [Call]]) {
    guard let host = coordinator.host else { return }
    let shards = trials.keys.sorted()
    guard shards.allSatisfy(host.isReachable) else {
      return retry(after: .unreachable, in: shards.filter { !host.isReachable($0) })
    }
    let steps = shards.map { (shard: $0, step: step(trials[$0]!, in: $0)) }
    let abandons = transaction.group == nil ? transaction.retries.abandons : hasBystanders
    attempt.prepare(steps, abandons: abandons) { [self] results in
      var left = trials
      for case (let shard, .success(let vote)) in zip(shards, results) {
        graph.record(vote.trial?.results ?? [], of: left.removeValue(forKey: shard)!)
        clock.follow(vote.clock)
        guard shard == attempt.home, agreedTime == nil else { continue }
        agreedTime = attempt.header.plausibleTime(at: vote.logTime)
        room = Int(clamping: vote.trial?.room ?? 0)
      }
      switch StepError.gravest(in: results) {
      case nil: copies.extend(then: advance)
      case .waiting: prepareWhenUnlocked(left)
      case let error?:
        retry(after: error, in: zip(shards, results).filter { $1.error == error }.map(\.0))
      }
    }
  }

  private func prepareWhenUnlocked(_ trials: [Int: [Call]]) {
    Coverage.mark(.trialWaited)
    coordinator.scheduler.retry(
      transaction.retries, after: .conflict,
      waitingFor: { trials.mapValues { _ in LockNeed(mode: .extend) } },
      { [self] in prepare(trials) }, timedOut: { [self] in attempt.abort(.timedOut) })
  }

  private func start(_ transfer: CommandSplitter.Transfer) {
    let done = { [self] (result: Result<CallResult, StepError>) in
      if let error = result.error { return retry(after: error) }
      transfers[transfer] = try? result.get()
      if let now = coordinator.host?.now { deadline = now + coordinator.timeout }
      advance()
    }
    switch transfer.work {
    case .read(let request): OperandRead(request, attempt).start(room: room, done)
    case .stage(let route):
      // Calls are numbered from the other end.
      let number = UInt32.max - UInt32(transfers.count + 1)
      ValueTransfer(route, number: number, attempt) {
        done(
          $0.map { .failure($0) } ?? .success(CallResult(value: TransferredValue(number: number))))
      }.advance()
    }
  }

  private func decide(_ reply: [UInt8], isRejected: Bool) {
    // A numbered transaction may have been executed before, which only its home knows.
    if isRejected, program.session == nil { return fail(reply) }
    if program.hasScripts, program.byteCount > coordinator.largeArgumentBytes {
      coordinator.predictions.note(
        shardCount: attempt.lastSlots.count, ofLarge: program, coordinator.list)
    }
    let writes = isRejected ? [] : graph.writes(followedBy: clock.commitCalls)
    let conclusion = Conclusion(
      writes: writes,
      follows: writes.map {
        LogEntryID(shard: $0.shard, slot: attempt.lastSlots[Int($0.shard)] ?? 0)
      },
      reply: program.session == nil ? [] : reply)
    let session = program.session.map {
      SessionCall(
        numbers: $0, slot: UInt32(sessionSlot.rawValue), failure: isRejected ? reply : nil)
    }
    attempt.decide(
      Decide(
        attempt: attempt.header, session: session, validUntil: attempt.validUntil,
        conclusion: conclusion),
      reply: { _ in reply }, refused: { [self] in retry(after: $0) })
  }

  private func fail(_ reply: [UInt8]) {
    if transaction.group == nil { return attempt.abort(.rejected(reply)) }
    attempt.release()
    coordinator.scheduler.dissolveGroup(of: transaction)
  }

  /// - Parameter shards: those in which the last trials have met the error.
  private func retry(after error: StepError, in shards: [Int] = []) {
    if case .failed(let reply) = error {
      return decide(Share(form: program.form).failure(reply), isRejected: true)
    }
    let needs = graph.lockNeeds
    transaction.place.membership.contendedKeys = Array(
      shards.flatMap { needs[$0]?.footprint.writes ?? [] }.prefix(HotKeys.keysMax))
    if error.isLasting {
      for (one, hash) in stalledKeys(in: shards, areSilent: error != .stalled) {
        one.place.membership.stalledKeysHash = shards.isEmpty ? one.retries.ticket.id.digest : hash
      }
    }
    attempt.retry(after: error) { needs }
  }

  /// For each transaction of the attempt, a hash of what it needs of some shards; 0 if nothing.
  private func stalledKeys(in shards: [Int], areSilent: Bool) -> [(Transaction, hash: UInt64)] {
    ([transaction] + (transaction.group?.members ?? [])).enumerated().map { index, one in
      let home = one.makePlan().map { Self.home(of: one, $0, attempt.table) }
      let needsHome = areSilent && home.map(shards.contains) == true
      return (one, graph.missedKeys(of: index, in: shards) &+ (needsHome ? 1 : 0))
    }
  }

  /// Whether some members of the group need these shards, and others do not.
  private func hasBystanders(_ silent: Set<Int>) -> Bool {
    Set(stalledKeys(in: Array(silent), areSilent: true).map { $0.hash == 0 }).count > 1
  }
}
