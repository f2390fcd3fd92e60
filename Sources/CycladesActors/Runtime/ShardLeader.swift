import CycladesOperations
import CycladesPlanted
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule
import Logging

/// Accepts, commits and answers the calls of a shard during one epoch.
///
/// Its replica has every commit that can ever succeed but its own, so it loads states from there.
/// Whenever it cannot tell whether a commit has succeeded, it resigns, and a successor claims the
/// next epoch.
final class ShardLeader {
  let shard: UInt32
  let epoch: UInt64
  let gate: OutputGate
  let scheduler: Scheduler
  private(set) var hasResigned = false
  private let runtime: ActorRuntime
  private let relay: MessageRelay
  private var sealer: Sealer
  private let indexer: Indexer
  private let eraser: Eraser
  private let sweeper: IndexSweeper
  let watchers: WatchSessions
  private(set) var calls = IncomingCalls()
  private var hasNewEvents = false
  private var identified = IdentifiedCalls()
  /// See `MethodNames.aliases(remembering:)`.
  private let aliases: [String: [String: [String]]]
  private var hasLoggedRenames = false

  /// A message that was only near a crash is set aside after this many.
  private static let suspicionsMax = 2

  init(_ shard: UInt32, _ machine: TypedMachine<ActorShard>, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
    epoch = machine.state.epoch
    gate = OutputGate(shard, machine.state, runtime)
    sealer = Sealer(gate, machine.state)
    scheduler = Scheduler(shard, machine, runtime)
    relay = MessageRelay(shard, machine, gate, runtime)
    indexer = Indexer(shard, machine.state, gate, scheduler, runtime)
    eraser = Eraser(gate, runtime)
    sweeper = IndexSweeper(shard, runtime)
    watchers = runtime.watchSessions(of: shard)
    aliases = runtime.methodNames.aliases(remembering: machine.state.renames)
    logRenames(machine.state)
  }

  /// `nil` if the replica has left this epoch, or is being rebuilt.
  private var machine: TypedMachine<ActorShard>? {
    runtime.access.machine(of: shard).flatMap { $0.state.epoch == epoch ? $0 : nil }
  }

  var isIdle: Bool { scheduler.isIdle && gate.batches.isEmpty && !hasNewEvents && relay.isIdle }

  /// Whether every method that has started has also committed.
  var isDrained: Bool { scheduler.runningCount == 0 && gate.batches.allSatisfy(\.works.isEmpty) }

  /// Sends all callers elsewhere, and discards what methods still produce.
  func resign() {
    if exchange(&hasResigned, with: true) { return }
    scheduler.stop()
    relay.stop()
    indexer.stop()
    eraser.stop()
    sweeper.stop()
    watchers.stop()
    gate.close()
    for work in exchange(&calls, with: IncomingCalls()).all {
      let call = work.call!
      let redirect = NodeMessage.redirect(call.id, leader: nil, isVoid: !call.isCommitting)
      runtime.send(work.replyAfterCrash ?? redirect, about: shard, to: call.origin)
    }
  }

  func tick(activationsMax: Int) {
    guard let machine else { return resign() }
    if gate.isThrottled { runtime.wake(shard) }
    sealer.tick(machine, runtime.budget, at: runtime.reactor.now)
    calls.expire(at: runtime.reactor.now)
    scheduler.tick(activationsMax: activationsMax)
    relay.tick(machine)
    indexer.tick(machine.state)
    eraser.tick(machine)
    sweeper.tick(machine)
    logRenames(machine.state)
  }

  private func logRenames(_ state: ActorShard) {
    guard !hasLoggedRenames, runtime.hasNewRenames(for: state) else { return }
    hasLoggedRenames = true
    gate.append(measuring: .rename(runtime.methodNames.renamed))
  }

  func eventsChanged() {
    hasNewEvents = true
    runtime.wake(shard)
  }

  /// Releases what has committed, starts what can run, and proposes the next batch.
  func step() {
    gate.release(ended)
    runtime.memory?.measure(shard, runtime)
    if hasResigned { return }
    if exchange(&hasNewEvents, with: false) || relay.isDue {
      guard let machine else { return resign() }
      scheduler.readArrivals(machine)
      relay.step(machine)
    }
    let refusals = runtime.backpressure.refusals(andShards: relay.backedUp)
    let isCurrent = scheduler.dispatch(refusals: refusals) { work, activation in
      if let identity = work.identity {
        runtime.later { [self] in admitDuplicates(of: identity, activation) }
      }
      calls.remove(work.call!.id)
      runtime.slots.release(work)
    }
    if isCurrent { gate.proposeNext(expectsWork: !scheduler.isIdle) } else { resign() }
  }

  // MARK: Arrivals

  func accept(_ record: borrowing CallRecord, from origin: NodeID) {
    let (id, now) = (record.id, runtime.reactor.now)
    func refuse(_ code: ActorError.Code, _ reason: String) {
      runtime.send(
        .answer(id, CallResult.failure(code, reason).encoded, isFinal: false), about: shard,
        to: origin)
    }
    switch calls.admit(id, at: now) {
    case .new: break
    case .ignored: return
    case .uncertain: if isSettled(id, from: origin) { return }
    }
    if CallKeys.isTooOld(madeAt: record.madeAt, now: runtime.wallClockMilliseconds) {
      return refuse(
        .timeout,
        "the caller's clock is far behind that of node \(runtime.node); correct the clocks")
    }
    let activation = scheduler.use(record.name)
    // One of them is running.
    guard activation.callCount <= runtime.options.queuedCallsMax else {
      return refuse(.overloaded, "`queuedCallsMax` calls are waiting for this actor; retry later")
    }
    runtime.load.noteCall(from: origin)
    let work = runtime.slots.take()
    work.begin(record, from: origin, at: now)
    calls.insert(work, id)
    activation.callCount += 1
    if CallIdentity.mayWrap(record.invocation),
      let identity = work.unwrapIdentity(
        renames: planted("keyHasOneName") ? nil : aliases[activation.actor.type])
    {
      let isFirst =
        planted("concurrentKeyRunsTwice")
        || identified.begin(work, identity, of: activation.actor)
      if isFirst, !admit(work, activation) { admitDuplicates(of: identity, activation) }
      return
    }
    activation.queue.append(work)
    scheduler.wake(activation)
  }

  /// Queues a call with a `CallIdentity`, or looks for its key in the runs; false if it was answered.
  private func admit(_ work: Work, _ activation: Activation) -> Bool {
    if let key = work.key, let machine, machine.state.format == .runs,
      machine.keptResult(work.identity!, of: activation.actor, at: runtime.logTime) == nil,
      case let lookups = machine.state.lookups(of: key, of: activation.actor), !lookups.isEmpty
    {
      // An erasure may end before the search does.
      let erasures = machine.state.erasures
      runtime.later { [self] in search(lookups[...], erasures, for: work, activation) }
      return true
    }
    return admit(work, activation, sealedReply: nil)
  }

  /// No other call with this key runs meanwhile, so what the runs lack stays absent.
  private func search(
    _ lookups: ArraySlice<(name: String, lookup: RunLookup)>, _ erasures: Erasures?, for work: Work,
    _ activation: Activation
  ) {
    let (identity, id) = (work.identity!, work.call!.id)
    func end(with reply: NodeMessage?) {
      if !admit(work, activation, sealedReply: reply) { admitDuplicates(of: identity, activation) }
    }
    if hasResigned { return }
    guard let (name, lookup) = lookups.first else { return end(with: nil) }
    runtime.reader.finish(lookup, decode: { $0 }) { [self] result in
      if hasResigned { return }
      switch result {
      case .success(let found):
        runtime.coldReadCounts[Int(shard)] += found.readCount
        guard let kept = found.value, found.deadline > runtime.logTime else {
          return search(lookups.dropFirst(), erasures, for: work, activation)
        }
        let stored = erasures?.covers(name, kept) == true ? KeyedResult.erased : kept
        end(with: .answer(id, KeyedResult(stored).answer(to: identity.key!), isFinal: true))
      case .failure(let error) where error.isPermanent:
        // An earlier attempt may have committed.
        end(with: .answer(id, error.result(.unknown).encoded, isFinal: false))
      case .failure:
        runtime.reactor.schedule(after: RunError.retryInterval) { [self] in
          if !hasResigned, !admit(work, activation) { admitDuplicates(of: identity, activation) }
        }
      }
    }
  }

  private func admit(_ work: Work, _ activation: Activation, sealedReply: NodeMessage?) -> Bool {
    let call = work.call!
    guard
      let reply = sealedReply
        ?? reply(insteadOfRunning: work.identity!, call.id, of: activation.actor)
    else {
      activation.queue.append(work)
      scheduler.wake(activation)
      return true
    }
    activation.callCount -= 1
    defer { runtime.slots.release(work) }
    guard calls.remove(call.id) else { return false }
    guard work.key != nil, !hasResigned, case .answer = reply else {
      runtime.send(reply, about: shard, to: call.origin)
      return false
    }
    // A successor may have erased the result.
    gate.hold { [runtime, shard] isDone in
      let redirect = NodeMessage.redirect(call.id, leader: nil, isVoid: true)
      runtime.send(isDone ? reply : redirect, about: shard, to: call.origin)
    }
    return false
  }

  private func admitDuplicates(of identity: CallIdentity, _ activation: Activation) {
    while !hasResigned, let next = identified.next(after: identity, of: activation.actor),
      !admit(next, activation)
    {}
  }

  private func reply(insteadOfRunning identity: CallIdentity, _ id: CallID, of actor: ActorAddress)
    -> NodeMessage?
  {
    guard let machine else { return .redirect(id, leader: nil, isVoid: true) }
    if let result = machine.keptResult(identity, of: actor, at: runtime.logTime) {
      return .answer(id, result, isFinal: true)
    }
    guard let madeAt = identity.client?.madeAt,
      CallKeys.isTooOld(madeAt: madeAt, now: runtime.wallClockMilliseconds)
    else { return nil }
    let refusal = CallResult.failure(
      .timeout, "the client's clock is far behind that of node \(runtime.node); correct the clocks")
    return .answer(id, refusal.encoded, isFinal: false)
  }

  /// Whether a call need not run, because it has run before or its caller has given up.
  private func isSettled(_ id: CallID, from origin: NodeID) -> Bool {
    guard let machine else {
      resign()
      runtime.send(.redirect(id, leader: nil, isVoid: true), about: shard, to: origin)
      return true
    }
    guard let kept = machine.keptResult(id), !planted("retryRunsTwice") else { return false }
    if kept.sequence == id.sequence {
      runtime.send(.answer(id, kept.result, isFinal: true), about: shard, to: origin)
    }
    return kept.sequence >= id.sequence
  }

  /// Commits messages from another shard, and answers with the mailboxes that are then full.
  func accept(_ delivery: Delivery, byteCount: Int, _ answer: @escaping (SmallBytes?) -> Void) {
    if !delivery.messages.isEmpty { gate.append(.deliver(delivery), byteCount: byteCount) }
    gate.hold { [self] isDone in
      guard isDone, let state = runtime.access.machine(of: shard)?.state else { return answer(nil) }
      for message in delivery.messages { scheduler.wake(recipient: message.envelope.actor) }
      answer(state.fullMailboxes(after: delivery).encoded)
    }
  }

  // MARK: Commits

  /// Adds a run that has ended to the next batch.
  func finished(_ work: Work, of activation: Activation) {
    if work.effects != nil || work.bottleneck != nil {
      runtime.backpressure.account(for: work, relay)
    }
    if planted("sendsBeforeCommit"), work.effects != nil {
      relay.deliverAtOnce(exchange(&work.effects!.messages, with: []))
    }
    if work.hasFailed { runtime.counts.failures += 1 }
    runtime.load.noteRun(in: shard)
    work.changesActor = work.hasChanges || work.call == nil
    work.changesState = work.state != nil || work.effects?.deletes == true
    if work.changesActor { activation.uncommittedCount += 1 }
    indexer.note(work, of: activation)
    if let call = work.call {
      runtime.counts.calls += 1
      activation.callCount -= 1
      // Only a committed result keeps another attempt from running, or from crashing another node.
      if work.changesActor || call.isRetry || work.blame != nil || work.bottleneck != nil
        || work.keptKey != nil
      {
        commit(work, activation)
      }
      if planted("repliesBeforeCommit") {
        runtime.send(.answer(call.id, work.result, isFinal: true), about: shard, to: call.origin)
      }
    } else {
      runtime.counts.messages += 1
      if work.hasFailed { recordFailure(of: work) } else { commit(work, activation) }
    }
    activation.heldByteCount += work.byteCount
    gate.hold(work)
  }

  private func commit(_ work: Work, _ activation: Activation) {
    let keyByteCount = work.key?.byteCount ?? 0
    if !work.changesActor, work.result.count + keyByteCount > activation.rules.commitBytesMax {
      work.fail(
        .failure(.tooLarge, "its result has \(work.result.count) bytes, above `commandBytesMax`"))
    }
    var state = work.state.take()
    let (isDelta, stateByteCount) = (state?.isDelta == true, state?.bytes.count ?? 0)
    let prefix = sealer.prefix(for: &state, work, of: activation, at: runtime.reactor.now)
    let stagedByteCount = prefix?.isStaged == true ? stateByteCount : 0
    var key = work.keptKey
    if key != nil, !activation.rules.usesLatestFormats || planted("keyIgnoresArguments") {
      key?.digest = nil
    }
    let erases = work.effects?.erases == true && activation.rules.usesLatestFormats
    let setAside = work.effects.flatMap { failure(byHand: $0.setsAside, of: activation.actor) }
    let nameByteCount =
      activation.name.count * (erases || setAside != nil ? 2 : 1)
      + (setAside?.reason.utf8.count ?? 0)
    gate.append(byteCount: nameByteCount + work.byteCount + keyByteCount - stagedByteCount) {
      prefix?.append(to: &$0)
      Commit.append(
        name: activation.name, call: work.clientCall ?? work.call?.id, result: work.result,
        consumed: work.message?.number ?? 0, state: state, effects: work.effects, key: key,
        to: &$0)
      work.indexChange.take()?.append(name: activation.name, to: &$0)
      if erases { ActorCommand(.erase(activation.actor)).append(to: &$0) }
      if let setAside { ActorCommand(.fail(setAside)).append(to: &$0) }
    }
    if isDelta { sealer.rebaseIfDue(activation, runtime.budget) }
    scheduler.weigh(activation)
    work.call?.isCommitting = true
    runtime.counts.commits += 1
  }

  private func ended(_ batch: OutputGate.Batch, isDone: Bool) {
    guard isDone || planted("survivesPredecessor") else { return resign() }
    batch.works.prefetchAll()
    for work in batch.works { prefetch(ObjectIdentifier(work.activation!), byteCount: 192) }
    for work in batch.works {
      let activation = work.activation!
      if work.changesActor { activation.uncommittedCount -= 1 }
      if work.changesState { watchers.noteChange(of: activation) }
      activation.heldByteCount -= work.byteCount
      scheduler.wake(activation)
      if let effects = work.effects {
        relay.committed(effects.messages)
        if effects.isEdit { activation.retries.expedite() }
        if effects.isEdit || effects.setsAside != 0 { logRepair(effects, work) }
      }
      guard let call = work.call else {
        if work.hasFailed { messageFailed(work, activation) }
        runtime.slots.release(work)
        continue
      }
      if let identity = work.identity { admitDuplicates(of: identity, activation) }
      if !isDone {
        if work.changesActor, !activation.isRunning { activation.instance = nil }
        calls.remove(call.id)
        runtime.send(.redirect(call.id, leader: nil, isVoid: false), about: shard, to: call.origin)
      } else if let bottleneck = work.bottleneck {
        runtime.backpressure.delayReply(to: work, for: bottleneck) { [self] in answer(work, call) }
      } else {
        answer(work, call)
      }
    }
    watchers.reportChanges()
  }

  private func answer(_ work: Work, _ call: Work.Call) {
    if calls.remove(call.id) {
      runtime.send(
        .answer(call.id, work.result, isFinal: call.isCommitting), about: shard, to: call.origin)
    } else if planted("timeoutRestartsShard") {
      runtime.later(resign)
    }
    runtime.slots.release(work)
  }

  // MARK: Repairs

  private func failure(byHand number: UInt64, of actor: ActorAddress) -> MessageFailure? {
    guard number != 0 else { return nil }
    let cause = machine?.state.mailbox(of: actor)?.runnable(number)?.lastFailure?.reason
    return MessageFailure(
      actor: actor, number: number, countMax: 1, flags: [],
      reason: "set aside by hand" + (cause.map { " after: \($0)" } ?? ""))
  }

  /// Without values, because a log has more readers than the data.
  private func logRepair(_ effects: TurnEffects, _ work: Work) {
    let caller =
      "\(work.clientCall == nil ? "node" : "a client of node") \(work.call?.origin ?? runtime.node)"
    runtime.logger.notice(
      effects.isEdit ? "an actor was edited" : "a message to an actor was set aside by hand",
      metadata: ["actor": "\(work.activation!.actor)", "by": "\(caller)"])
  }

  // MARK: Failed messages

  /// After how many failures of this kind the message is set aside. One that waits for a release never is.
  private func failuresMax(of work: Work) -> Int? {
    if let type = work.activation?.actor.type, runtime.options.retiredTypes.contains(type) {
      return 1
    }
    if let blame = work.blame { return blame == .trapped ? 1 : Self.suspicionsMax }
    if isExcused(work) { return nil }
    return work.activation.flatMap { runtime.retryPolicies[$0.actor.type]?.attemptsMax }
      ?? runtime.options.messageAttemptsMax
  }

  private func isExcused(_ work: Work) -> Bool {
    (work.isExcused || CallResult(decoding: work.result).needsAnotherRelease)
      && !planted("rolloutSetsAside")
  }

  /// Counts a message's failure in the log. Of those that are excused or find a full disk, only the first is
  /// recorded, which tells senders that the mailbox is stuck.
  func recordFailure(of work: Work) {
    // It only waits for room, or for a repair.
    if case .failure(let code, _, _) = CallResult(decoding: work.result), work.blame == nil,
      code == .memoryLimit || code == .damaged
    {
      return
    }
    let countMax = failuresMax(of: work)
    guard let message = work.message, let activation = work.activation,
      countMax != nil || message.failures == nil || !isExcused(work) && !runtime.budget.isDiskFull
    else { return }
    var flags: MessageFailure.Flags = work.blame == nil ? [] : .crash
    if runtime.access.usesLatestFormats {
      flags.formUnion(countMax == nil && isExcused(work) ? [.keepsCause, .excused] : .keepsCause)
    }
    let failure = MessageFailure(
      actor: activation.actor, number: message.number, countMax: UInt64(countMax ?? .max),
      flags: flags, reason: CallResult(decoding: work.result).reason)
    gate.append(.fail(failure), byteCount: activation.name.count + failure.reason.utf8.count)
  }

  private func messageFailed(_ work: Work, _ activation: Activation) {
    let (message, actor) = (work.message!, activation.actor)
    var metadata: Logger.Metadata = [
      "actor": "\(actor)", "method": "\(work.method)",
      "error": "\(CallResult(decoding: work.result).reason)",
    ]
    if failuresMax(of: work) != nil,
      machine?.state.mailbox(of: actor)?.runnable(message.number) == nil
    {
      return runtime.logger.error("a message to an actor was set aside", metadata: metadata)
    }
    metadata["retry_in"] = "\(scheduler.backOff(activation, from: message))"
    if message.timer == nil { runtime.backpressure.headFailed(of: actor) }
    runtime.logger.warning(
      "a message to an actor failed, and stays in its mailbox", metadata: metadata)
  }
}
