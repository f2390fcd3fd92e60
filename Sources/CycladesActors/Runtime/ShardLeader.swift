import CycladesReplicated
import CycladesState
import CycladesTransport
import DequeModule
import Logging

/// Runs the actors of a shard during one term of this node's leadership.
///
/// It first claims an epoch through the log. From then on its replica has every commit that can
/// ever succeed but its own, so it loads states from there. Whenever it cannot tell whether a commit
/// has succeeded, it resigns, and a successor claims the next epoch.
final class ShardLeader {
  let shard: UInt32
  let term: UInt64
  private(set) var hasResigned = false
  private unowned let runtime: ActorRuntime
  private let relay: MessageRelay
  private var epoch: UInt64?
  private var isClaiming = false, isUpgrading = false
  private var activations: Activations
  private var calls: [IdempotencyKey: IncomingCall] = [:]
  /// Those with work, by its number, and those with a message that waits to be retried.
  private var working: [UInt64: Activation] = [:]
  private var backingOff: [Activation] = []
  /// The last event that was searched for arrivals.
  private var arrivalsThrough: UInt64 = 0
  private var hasNewEvents = false

  private static let coder = CommandCoder<ActorShard>()
  private static let probeInterval = Duration.milliseconds(200)
  /// A message that was only near a crash is set aside after this many.
  private static let suspicionsMax = 2

  init(_ shard: UInt32, term: UInt64, _ runtime: ActorRuntime) {
    self.shard = shard
    self.term = term
    self.runtime = runtime
    relay = MessageRelay(shard, runtime)
    activations = Activations(at: runtime.reactor.now)
  }

  private var machine: TypedMachine<ActorShard>? { runtime.access.machine(of: shard) }
  private var now: Instant { runtime.reactor.now }
  private var bug: ActorBug? { runtime.options.plantedBug }

  var activeCount: Int { activations.count }
  var allWork: [Activation.Work] { working.values.compactMap(\.work) }

  func work(of actor: ActorAddress) -> Activation.Work? { activations[actor]?.work }

  var isIdle: Bool {
    epoch == nil ? !needsEpoch : working.isEmpty && !hasNewEvents && relay.isIdle
  }

  // MARK: The epoch

  private var needsEpoch: Bool {
    !calls.isEmpty || machine?.state.hasMessages == true || relay.hasBacklog || canUpgrade
  }

  private var canUpgrade: Bool {
    machine?.state.isUpgraded == false && runtime.access.allRunCurrentRelease(shard: shard)
  }

  private func claimIfNeeded() {
    guard !isClaiming, needsEpoch else { return }
    isClaiming = true
    relay.register { [self] isRegistered in
      guard isRegistered, !hasResigned else { return resign() }
      upgradeIfPossible()
      runtime.propose(.claim, to: shard) { [self] output in
        guard !hasResigned, let machine, let output,
          machine.state.epoch == output.withBytes({ $0.littleEndianInteger(as: UInt64.self) })
        else { return resign() }
        epoch = machine.state.epoch
        for call in sortedCalls { advance(activations.use(call.request.actor)) }
        wakeAllRecipients(machine)
        relay.start(machine)
      }
    }
  }

  private func upgradeIfPossible() {
    guard !isUpgrading, canUpgrade else { return }
    isUpgrading = true
    runtime.propose(.upgrade, to: shard) { [self] _ in
      isUpgrading = false
      // Timers that waited for a failed message can run now.
      if epoch != nil { backingOff.forEach(advance) }
    }
  }

  private var sortedCalls: [IncomingCall] {
    calls.values.sorted {
      ($0.origin, $0.request.key.sequence) < ($1.origin, $1.request.key.sequence)
    }
  }

  /// Sends all callers elsewhere, and discards what methods still produce.
  func resign() {
    if exchange(&hasResigned, with: true) { return }
    relay.stop()
    for call in sortedCalls {
      let redirect = NodeMessage.redirect(call.request.key, leader: nil, isVoid: !call.isCommitting)
      let work = work(of: call.request.actor).flatMap { $0.call === call ? $0 : nil }
      runtime.send(work?.replyAfterCrash ?? redirect, about: shard, to: call.origin)
    }
    cancelMethods()
  }

  func cancelMethods() {
    hasResigned = true
    for (_, activation) in working.sorted(by: { $0.key < $1.key }) {
      guard let work = activation.work.take(), let task = work.task else { continue }
      _ = work.turn.end()
      runtime.crashes?.watch(work)
      task.cancel()
    }
    calls = [:]
    working = [:]
    backingOff = []
  }

  func tick(activationsMax: Int) {
    guard epoch != nil else { return claimIfNeeded() }
    upgradeIfPossible()
    let (now, options) = (now, runtime.options)
    let slow = working.filter {
      $1.work?.task != nil && now - $1.work!.probedAt >= .milliseconds(25)
    }
    for (number, activation) in slow.sorted(by: { $0.key < $1.key }) {
      guard let work = activation.work, work.number == number else { continue }
      if now - work.startedAt >= options.methodTimeout {
        runtime.overdue.add(number, work.retryKey)
        abort(work, .failure(.timeout, "the method did not return within `methodTimeout`"))
      } else if now - work.probedAt >= Self.probeInterval {
        work.probedAt = now
        probe(from: [activation.actor], work, turn: number)
      }
    }
    for activation in backingOff {
      if activation.retries.dueAt ?? now <= now { advance(activation) }
      activation.isBackingOff = activation.retries.dueAt != nil
    }
    backingOff.removeAll { !$0.isBackingOff }
    activations.evictIfDue(
      at: now, after: options.idleTimeout, countMax: activationsMax)
    relay.tick()
  }

  // MARK: Calls and messages

  func accept(_ request: Request, from origin: NodeID) {
    if request.actor.isShard {
      return SetAsideRequest.serve(request, from: origin, in: shard, runtime)
    }
    if let known = calls[request.key] { return known.request.isRetry = true }
    let activation = activations.use(request.actor)
    let call = IncomingCall(request, from: origin, at: now)
    if CallKeys.isTooOld(madeAt: request.madeAt, now: runtime.reactor.wallClockMilliseconds) {
      let reason =
        "the caller's clock is far behind that of node \(runtime.node); correct the clocks"
      return answer(call, CallResult.failure(.timeout, reason).encoded, isFinal: false)
    }
    guard activation.queue.count < runtime.options.queuedCallsMax else {
      let reason = "`queuedCallsMax` calls are waiting for this actor; retry later"
      return answer(call, CallResult.failure(.overloaded, reason).encoded, isFinal: false)
    }
    calls[request.key] = call
    // Most actors never need the memory of a queue.
    if activation.isIdle, let machine, machine.state.epoch == epoch,
      machine.state.mailbox(of: request.actor) == nil, !runtime.isDying
    {
      if !isSettled(call, machine) { start(activation, call, nil, machine) }
      return
    }
    activation.queue.append(call)
    if epoch == nil { claimIfNeeded() } else { advance(activation) }
  }

  private func answer(_ call: IncomingCall, _ result: SmallBytes, isFinal: Bool) {
    calls[call.request.key] = nil
    runtime.send(.answer(call.request.key, result, isFinal: isFinal), about: shard, to: call.origin)
  }

  func eventsChanged() {
    guard epoch != nil, !exchange(&hasNewEvents, with: true) else { return }
    runtime.later { [self] in
      hasNewEvents = false
      guard !hasResigned, let machine else { return }
      relay.readEvents()
      if machine.effects.events.droppedByType[ActorShard.arrivalType] ?? 0 > arrivalsThrough {
        return wakeAllRecipients(machine)
      }
      while arrivalsThrough < machine.effects.events.last {
        let found = machine.effects.events.read(ActorShard.arrivalType, after: arrivalsThrough)
        arrivalsThrough = found.through
        for event in found.events {
          let path = ExactString(String(decoding: event.bytes, as: UTF8.self))
          advance(activations.use(ActorAddress(path: path)))
        }
      }
    }
  }

  private func wakeAllRecipients(_ machine: TypedMachine<ActorShard>) {
    arrivalsThrough = machine.effects.events.last
    for actor in machine.state.recipients { advance(activations.use(actor)) }
  }

  /// Starts an actor's next call or message, unless it is busy.
  private func advance(_ activation: Activation) {
    guard !hasResigned, activation.work == nil, !runtime.isDying else { return }
    // A replica that is being rebuilt may be behind.
    guard let machine, machine.state.epoch == epoch else { return resign() }
    let message = activation.retries.next(in: machine.state.mailbox(of: activation.actor), at: now)
    while message == nil || !activation.prefersMessage, let call = activation.queue.popFirst() {
      if !isSettled(call, machine) { return start(activation, call, nil, machine) }
    }
    if let message { start(activation, nil, message, machine) }
  }

  /// Whether a call need not run, because it has run before or its caller has given up.
  private func isSettled(_ call: IncomingCall, _ machine: TypedMachine<ActorShard>) -> Bool {
    let key = call.request.key
    let kept = bug == .retryRunsTwice ? nil : machine.effects.reply(for: key.name, at: 0)
    if let kept, kept.sequence == key.sequence,
      let result = try? kept.reply.withBytes({ try Self.coder.output(from: $0) })
    {
      answer(call, result, isFinal: true)
      return true
    }
    guard kept?.sequence ?? 0 > key.sequence || now - call.receivedAt > runtime.options.callTimeout
    else { return false }
    calls[key] = nil
    return true
  }

  private func start(
    _ activation: Activation, _ call: IncomingCall?, _ message: Message?,
    _ machine: TypedMachine<ActorShard>
  ) {
    let permit = message?.crashes == nil ? nil : SuspectPermit.take()
    if let message, message.crashes != nil, permit == nil {
      _ = backOff(activation, from: message)
      return advance(activation)
    }
    let (number, actor) = (runtime.nextNumber(), activation.actor)
    let invocation = call?.request.invocation ?? message!.invocation
    let turn = Turn(actor, method: invocation.method, callers: call?.request.callers ?? [])
    let run = MethodRun(
      shard: shard, number: number, turn: turn, invocation: invocation,
      trace: call?.request.trace ?? [:],
      instance: activation.instance,
      storedState: activation.instance == nil ? machine.state.state(of: actor) : nil,
      allowsDeltas: machine.state.isUpgraded)
    if activation.instance.take() == nil { runtime.counts.activations += 1 }
    if call == nil { runtime.counts.messages += 1 } else { runtime.counts.calls += 1 }
    activation.prefersMessage = call != nil
    if let message { activation.retries.started(message) }
    working[number] = activation
    let work = Activation.Work(run, call, message, at: now)
    work.permit = permit
    activation.work = work
    if runtime.overdue.isAtLimit(work.retryKey) {
      let reason =
        "\(run.invocation.method) has timed out and is still running; make it check for "
        + "cancellation, or restart node \(runtime.node)"
      return fail(activation, .failure(.overloaded, reason))
    }
    work.task = runtime.workers?.start(run)
  }

  /// The task of a run, unless that was given up.
  func worker(of number: UInt64) -> MethodWorkers.Worker? { working[number]?.work?.task }

  // MARK: Commits

  /// Gives up a method that is still running.
  func abort(_ work: Activation.Work, _ result: CallResult) {
    let task = work.task
    runtime.crashes?.watch(work)
    returned(work.number, MethodRun.Outcome(result: result))
    // Cancellation runs the app's handlers, which may need a lock of the thread that has trapped.
    if !runtime.isDying { task?.cancel() }
  }

  func returned(_ number: UInt64, _ outcome: MethodRun.Outcome) {
    guard let activation = working[number], let work = activation.work, var commit = work.turn.end()
    else { return }
    work.task = nil
    // Only a committed result keeps another node from running the call.
    if work.turn.blame != nil { work.call?.request.isRetry = true }
    guard outcome.result.isValue else { return fail(activation, outcome.result, outcome.instance) }
    if let refusal = runtime.backpressure.admit(commit.messages, of: work, relay) {
      work.bottleneck = nil
      return fail(activation, .failure(.overloaded, refusal))
    }
    commit.state = outcome.state
    commit.consumed = work.message?.number ?? 0
    commit.result = work.call == nil ? .empty : outcome.result.encoded
    activation.instance = commit.deletes ? nil : outcome.instance
    if bug == .sendsBeforeCommit { relay.deliverAtOnce(exchange(&commit.messages, with: [])) }
    finish(activation, commit)
  }

  private func finish(_ activation: Activation, _ changes: Commit) {
    let call = activation.work?.call
    if let call, changes.changesNothing, !call.request.isRetry, activation.work?.bottleneck == nil {
      return confirm(activation, call, changes.result)
    }
    var commit = changes
    commit.epoch = epoch!
    let key = bug == .retryRunsTwice ? nil : call?.request.key
    let command = ActorCommand(.commit(commit)).encoded(key: key)
    guard
      command.count <= runtime.commandBytesMax
        || commit.changesNothing && commit.result.count < 32 << 10
    else {
      let reason = "its changes have \(command.count) bytes, more than `commandBytesMax`"
      return fail(activation, .failure(.tooLarge, reason))
    }
    call?.isCommitting = true
    runtime.counts.commits += 1
    runtime.write(command, to: shard) { [self] in committed(activation, call, $0) }
    if bug == .staleCommit {
      commit.epoch += 1
      runtime.propose(.commit(commit), key: key, to: shard) { _ in }
    }
  }

  private func committed(
    _ activation: Activation, _ call: IncomingCall?, _ reply: Result<[UInt8], ReplicationError>
  ) {
    guard !hasResigned, case .success(let reply) = reply else { return resign() }
    do {
      let result = try Self.coder.output(from: reply)
      if let call, let bottleneck = activation.work?.bottleneck {
        runtime.backpressure.delayReply(to: call, for: bottleneck) { [self] in
          answer(call, result, isFinal: true)
        }
      } else if let call {
        answer(call, result, isFinal: true)
      }
    } catch {
      // A caller that has timed out reuses its key, which voids only that call's commit.
      guard let key = call?.request.key, bug != .timeoutRestartsShard,
        machine?.effects.reply(for: key.name, at: 0)?.sequence ?? 0 > key.sequence
      else { return resign() }
      calls[key] = nil
      activation.instance = nil
    }
    endWork(activation)
  }

  /// Answers without a write, once it is certain that no other leader has committed meanwhile.
  private func confirm(_ activation: Activation, _ call: IncomingCall, _ result: SmallBytes) {
    func answerAndAdvance() {
      answer(call, result, isFinal: false)
      endWork(activation)
    }
    if bug == .staleRead { return answerAndAdvance() }
    runtime.confirmRead(of: shard) { [self] machine in
      guard !hasResigned, machine?.state.epoch == epoch else { return resign() }
      answerAndAdvance()
    }
  }

  private func endWork(_ activation: Activation) {
    if let work = activation.work.take() { working[work.number] = nil }
    advance(activation)
  }

  // MARK: Failures

  /// Discards the changes of a run. A message stays in its mailbox, or is set aside.
  private func fail(
    _ activation: Activation, _ result: CallResult, _ restored: (any AnyObject & Sendable)? = nil
  ) {
    activation.instance = restored
    runtime.counts.failures += 1
    guard let work = activation.work, let message = work.message else {
      return finish(activation, Commit(actor: activation.actor, result: result.encoded))
    }
    recordFailure(of: work, result) { [self] isSetAside in
      guard !hasResigned else { return }
      defer { endWork(activation) }
      var metadata: Logger.Metadata = [
        "actor": "\(activation.actor)", "method": "\(work.turn.method)",
        "error": "\(result.reason)",
      ]
      if isSetAside {
        return runtime.logger.error("a message to an actor was set aside", metadata: metadata)
      }
      metadata["retry_in"] = "\(backOff(activation, from: message))"
      if message.timer == nil { runtime.backpressure.headFailed(of: activation.actor) }
      runtime.logger.warning(
        "a message to an actor failed, and stays in its mailbox", metadata: metadata)
    }
  }

  private func backOff(_ activation: Activation, from message: Message) -> Duration {
    if !exchange(&activation.isBackingOff, with: true) { backingOff.append(activation) }
    return activation.retries.failed(message, at: now)
  }

  /// Counts a message's failure in the log, and tells `done` whether it was set aside. Without a
  /// limit only the first is counted, which tells senders that the mailbox is stuck.
  func recordFailure(
    of work: Activation.Work, _ result: CallResult, _ done: @escaping (Bool) -> Void
  ) {
    let blame = work.turn.blame
    let countMax =
      blame.map { $0 == .trapped ? 1 : Self.suspicionsMax } ?? runtime.options.messageAttemptsMax
    guard let epoch, let message = work.message, machine?.state.isUpgraded == true,
      countMax != nil || message.failures == nil
    else { return runtime.later { done(false) } }
    let failure = MessageFailure(
      actor: work.turn.actor, epoch: epoch, number: message.number,
      countMax: UInt64(countMax ?? .max), isCrash: blame != nil, reason: result.reason)
    runtime.propose(.fail(failure), to: shard) { [self] output in
      let isSetAside: Bool? = try? output?.decoded()
      if isSetAside == nil { resign() }
      done(isSetAside == true)
    }
  }

  // MARK: Deadlocks

  // A call carries its callers, which reveals a cycle within one chain of calls at once. Probes find
  // those between chains, by following what slow methods await.

  private func probe(from path: [ActorAddress], _ work: Activation.Work, turn: UInt64) {
    var seen = Set(path.dropFirst())
    for next in work.turn.awaited where seen.insert(next).inserted {
      runtime.send(
        .probe(path: path + [next], turn: turn), about: runtime.shard(of: next), to: runtime.node)
    }
  }

  func probed(_ path: [ActorAddress], turn: UInt64) {
    guard path.count > 1, let activation = activations[path[path.count - 1]],
      let work = activation.work, work.task != nil
    else { return }
    if activation.actor != path[0] {
      // Only the probe of a cycle's first actor goes round, so that only that one fails.
      if path[0].path < activation.actor.path { probe(from: path, work, turn: turn) }
    } else if work.number == turn, work.turn.awaited.contains(path[1]) {
      abort(work, .cycle(path))
    }
  }
}
