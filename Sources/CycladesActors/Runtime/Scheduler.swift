import CycladesOperations
import CycladesPlanted
import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Decides what each actor of a shard runs next, and makes a job of it.
final class Scheduler {
  private let runtime: ActorRuntime
  private let shard: UInt32
  private let epoch: UInt64
  private var appVersion: Int32
  private var usesLatestFormats = false
  private var activations: Activations
  private var ready: [Activation] = []
  /// Those with a message that waits to be retried.
  private var backingOff: [Activation] = []
  /// Those whose work a drain holds back.
  private var held: [Activation] = []
  private(set) var runningCount = 0
  /// The actors whose states are being read from runs.
  private var readingCount = 0
  private var isStopped = false
  /// See `Activation.Rules`.
  var maintainsIndexes = false, isFillingIndexes = false, hasTrappedIndex = false
  /// The running jobs that began before `maintainsIndexes` was set.
  private(set) var unindexedJobCount = 0
  /// The last event that was searched for arrivals.
  private var arrivalsThrough: UInt64 = 0
  private var scratch = Reply()

  /// What one job takes from a mailbox.
  private static let jobMessagesMax = 256, jobBytesMax = 1 << 20

  init(_ shard: UInt32, _ machine: TypedMachine<ActorShard>, _ runtime: ActorRuntime) {
    self.shard = shard
    self.runtime = runtime
    epoch = machine.state.epoch
    appVersion = Int32(machine.appVersion)
    activations = Activations(seed: runtime.reactor.random(), at: runtime.reactor.now)
    wakeAllRecipients(machine)
  }

  var activeCount: Int { activations.count }
  var activeByteCount: Int { activations.byteCount }
  var estimatedByteCount: Int { activations.estimatedByteCount }
  var recentByteCount: Int { activations.recentByteCount }
  var isIdle: Bool { runningCount == 0 && readingCount == 0 && ready.isEmpty }

  func weigh(_ activation: Activation) {
    activations.weigh(activation, atMost: runtime.budget.actorBytesMax)
  }

  func use(_ name: RawSpan) -> Activation {
    activations.use(name) {
      Activation(name: name, kinds: runtime.kinds, shard: shard, epoch: epoch)
    }
  }

  private func name(of actor: ActorAddress) -> [UInt8] {
    scratch.removeAll()
    actor.append(to: &scratch)
    return scratch.bytes
  }

  func runningMethod(of actor: ActorAddress) -> RunningMethod? {
    let name = name(of: actor)
    return activations[name.rawSpan].flatMap { runtime.workers?.method(of: $0) }
  }

  // MARK: Waking

  /// Has the next `dispatch` look for the actor's work.
  func wake(_ activation: Activation) {
    guard !activation.isRunning, activation.callCount > 0 || activation.mayHaveMessages,
      !exchange(&activation.isReady, with: true)
    else { return }
    ready.append(activation)
    runtime.wake(shard)
  }

  func wake(recipient: ActorAddress) {
    let name = name(of: recipient)
    let activation = use(name.rawSpan)
    activation.mayHaveMessages = true
    wake(activation)
  }

  private func wakeAllRecipients(_ machine: TypedMachine<ActorShard>) {
    arrivalsThrough = machine.effects.events.last
    for actor in machine.state.recipients { wake(recipient: actor) }
  }

  func readArrivals(_ machine: TypedMachine<ActorShard>) {
    let events = machine.effects.events
    if events.droppedByType[ActorShard.arrivalType] ?? 0 > arrivalsThrough {
      return wakeAllRecipients(machine)
    }
    while arrivalsThrough < events.last {
      let found = events.read(ActorShard.arrivalType, after: arrivalsThrough)
      arrivalsThrough = found.through
      for event in found.events {
        wake(
          recipient: ActorAddress(path: ExactString(String(decoding: event.bytes, as: UTF8.self))))
      }
    }
  }

  /// Returns the time until the message is retried.
  func backOff(_ activation: Activation, from message: Message) -> Duration {
    let policy = runtime.retryPolicies[activation.actor.type]
    let known = activation.retries.failureCount(of: message)
    let count = 1 + max(known, policy == nil ? 0 : message.attemptCount)
    let delay = (policy ?? ActorRetryPolicy()).delay(afterFailures: count)
    activation.retries.usesLogTime = policy != nil
    backOff(activation, from: message, until: now(for: activation) + delay, failureCount: count)
    return delay
  }

  private func backOff(
    _ activation: Activation, from message: Message, until time: Instant, failureCount: Int
  ) {
    if !exchange(&activation.isBackingOff, with: true) { backingOff.append(activation) }
    activation.retries.backOff(from: message, until: time, failureCount: failureCount)
  }

  /// Continues the wait that a declared policy has begun under an earlier leader; false if there is none.
  private func resumeBackoff(_ activation: Activation, from message: Message) -> Bool {
    guard let failure = message.lastFailure, message.attemptCount > 0,
      !activation.retries.hasFailed(message),
      let policy = runtime.retryPolicies[activation.actor.type]
    else { return false }
    activation.retries.usesLogTime = true
    let time =
      Self.instant(ofLogTime: min(failure.time, runtime.logTime))
      + policy.delay(afterFailures: message.attemptCount)
    backOff(activation, from: message, until: time, failureCount: message.attemptCount)
    return true
  }

  private static func instant(ofLogTime time: UInt64) -> Instant {
    Instant(nanoseconds: 0) + .milliseconds(time)
  }

  private func now(for activation: Activation) -> Instant {
    activation.retries.usesLogTime ? Self.instant(ofLogTime: runtime.logTime) : runtime.reactor.now
  }

  /// The log time of the next retry under a declared policy that is not due yet.
  var nextRetryTime: UInt64? {
    backingOff.lazy.filter(\.retries.usesLogTime).compactMap(\.retries.dueAt)
      .map { ($0.nanoseconds + 999_999) / 1_000_000 }.filter { [runtime] in $0 > runtime.logTime }
      .min()
  }

  func wakeDueRetries() {
    for activation in backingOff {
      if activation.retries.dueAt.map({ $0 <= now(for: activation) }) ?? true { wake(activation) }
      activation.isBackingOff = activation.retries.dueAt != nil
    }
    backingOff.removeAll { !$0.isBackingOff }
  }

  func tick(activationsMax: Int) {
    if let machine = runtime.access.machine(of: shard) { appVersion = Int32(machine.appVersion) }
    let now = runtime.reactor.now
    wakeDueRetries()
    for activation in exchange(&held, with: []) {
      activation.isHeld = false
      wake(activation)
    }
    var evicted = activations.evictIfDue(
      at: now, after: runtime.options.idleTimeout, countMax: activationsMax,
      isOverBudget: runtime.budget.isOverBudget)
    runtime.workers?.discard(&evicted)
  }

  /// Cancels the methods that run, and evicts all actors.
  func stop() {
    isStopped = true
    runtime.cancelJobs(of: shard)
    runtime.limiter?.releaseAll(of: shard)
    var instances = activations.takeInstances()
    runtime.workers?.discard(&instances)
  }

  // MARK: Jobs

  /// Starts the jobs of the actors that were woken. False if the replica is not at this epoch, as
  /// while it is being rebuilt.
  ///
  /// - Parameter expired: Takes a call whose caller has timed out.
  func dispatch(refusals: Refusals?, expired: (Work, Activation) -> Void) -> Bool {
    if ready.isEmpty { return true }
    let now = runtime.reactor.now
    var replica: ActorShard?
    if !usesLatestFormats { usesLatestFormats = runtime.access.usesLatestFormats }
    let room = runtime.budget.isDiskFull ? 0 : runtime.memory?.room ?? .max
    let (limiter, drainAdmits) = (runtime.limiter, runtime.drains.admission(in: shard, runtime))
    // A permit that is passed on makes another actor ready.
    var position = 0
    while position < ready.count {
      let activation = ready[position]
      position += 1
      activation.isReady = false
      defer { if !activation.isRunning { limiter?.release(activation) } }
      if activation.heldByteCount >= Activation.heldBytesMax { continue }
      let runsAhead = activation.kind?.pipelinesCalls == true
      if activation.uncommittedCount > 0 {
        // The replica's state and mailbox are behind the actor.
        guard runsAhead, activation.instance != nil,
          !activation.mayHaveMessages || !activation.prefersMessage
        else { continue }
      } else if activation.instance == nil || activation.mayHaveMessages {
        if replica == nil { replica = runtime.access.machine(of: shard)?.state }
        guard replica?.epoch == epoch else { return false }
      }
      while let call = activation.queue.first?.call,
        now.nanoseconds - call.receivedAt.nanoseconds > runtime.callNanosecondsMax
      {
        activation.callCount -= 1
        expired(activation.queue.popFirst()!, activation)
      }
      if activation.instance == nil, !load(activation, from: replica!) { continue }
      var admits = drainAdmits
      if admits != nil {
        if !exchange(&activation.isHeld, with: true) { held.append(activation) }
      } else if let limiter, !limiter.acquire(for: activation) {
        // A method that holds a permit may await such a call, which could otherwise deadlock.
        admits = { $0.isBuiltIn || $0.callers.contains { $0.type == activation.actor.type } }
      } else if activation.mayHaveMessages, activation.uncommittedCount == 0,
        activation.prefersMessage || activation.queue.isEmpty
      {
        takeMessages(of: activation, replica!.mailbox(of: activation.actor), runsAhead: runsAhead)
      }
      let runsCalls = activation.job.isEmpty
      if let admits {
        activation.job = activation.queue.extract(where: admits)
      } else if runsCalls {
        swap(&activation.job, &activation.queue)
      }
      if activation.job.isEmpty { continue }
      if activation.instance == nil { runtime.counts.activations += 1 }
      activation.load = .none
      activation.rules = .init(
        runsCalls: runsCalls, runsAhead: runsAhead, refusals: refusals,
        maintainsIndexes: maintainsIndexes,
        isFillingIndexes: isFillingIndexes, hasTrappedIndex: hasTrappedIndex,
        appVersion: appVersion, usesLatestFormats: usesLatestFormats,
        commitBytesMax: runtime.commandBytesMax - Commit.overheadMax - activation.name.count,
        room: room, mustFreeSpace: runtime.budget.diskLevel == .exhausted)
      activation.prefersMessage = runsCalls
      activation.isRunning = true
      runningCount += 1
      if !maintainsIndexes { unindexedJobCount += 1 }
      runtime.start(activation)
    }
    ready.removeAll(keepingCapacity: true)
    return true
  }

  // MARK: Loading

  /// Gets the stored state of an actor without uncommitted changes. False while it is being read, and
  /// nothing can change it meanwhile.
  private func load(_ activation: Activation, from replica: ActorShard) -> Bool {
    guard activation.load == .none else { return activation.load == .done }
    if activation.indexEntries == nil, !loadEntries(of: activation, from: replica) {
      return activation.load == .done
    }
    if let known = activation.footprint.state {
      activation.storedState = .success(known)
      activation.load = .done
      return true
    }
    switch activation.name.withBytes(replica.locate) {
    case .memory(let state):
      loaded(state, into: activation)
      activation.footprint.bufferedAt = replica.runs.sealCount
    case .runs(var lookup):
      guard lookup.finishWithoutReading(), lookup.value == nil, lookup.deltas.isEmpty else {
        readState(lookup, into: activation)
        break
      }
      loaded(nil, into: activation)
    }
    return activation.load == .done
  }

  private func loaded(_ state: StoredState?, into activation: Activation) {
    activation.storedState = .success(state)
    activation.footprint = Footprint(state)
    activation.load = .done
    weigh(activation)
  }

  private func readState(_ lookup: RunLookup, into activation: Activation) {
    read(lookup, for: activation) { found in
      (state: StoredState(found: found), deltaByteCount: found.deltas.count)
    } use: { [self] found in
      loaded(found.state, into: activation)
      activation.footprint.deltaByteCount = found.deltaByteCount
    }
  }

  /// False if they are not known yet, or are lost.
  private func loadEntries(of activation: Activation, from replica: ActorShard) -> Bool {
    let (entries, lookup) = activation.name.withBytes {
      replica.locateEntries(of: activation.actor, name: $0)
    }
    guard let lookup else {
      activation.indexEntries = entries
      return true
    }
    read(lookup, for: activation, decode: { $0.value }) { found in
      activation.indexEntries = IndexEntries(bytes: found ?? .empty)
      activation.load = .none
    }
    return activation.indexEntries != nil
  }

  /// Reads a row from the runs, and wakes the activation if that had to wait for the disk.
  private func read<Row: Sendable>(
    _ lookup: RunLookup, for activation: Activation,
    decode: @escaping @Sendable (RunLookup) -> Row, use: @escaping (Row) -> Void
  ) {
    activation.load = .reading
    readingCount += 1
    var isInline = true
    runtime.reader.finish(lookup) {
      (row: decode($0), readCount: $0.readCount)
    } done: { [self] result in
      if isStopped { return }
      switch result {
      case .success(let found):
        use(found.row)
        runtime.coldReadCounts[Int(shard)] += found.readCount
      case .failure where planted("damageIsAbsence"): loaded(nil, into: activation)
      case .failure(let error) where error.isPermanent:
        activation.storedState = .failure(error)
        activation.load = .done
      case .failure: return awaitRepair(activation)
      }
      readingCount -= 1
      if !isInline { wake(activation) }
    }
    isInline = false
  }

  private func awaitRepair(_ activation: Activation) {
    runtime.reactor.schedule(after: RunError.retryInterval) { [self] in
      if isStopped { return }
      readingCount -= 1
      activation.load = .none
      wake(activation)
    }
  }

  private func takeMessages(of activation: Activation, _ mailbox: ActorMailbox?, runsAhead: Bool) {
    func add(_ message: Message, _ permit: SuspectPermit? = nil) {
      let work = runtime.slots.take()
      work.begin(message, permit)
      activation.job.append(work)
    }
    activation.mayHaveMessages = mailbox != nil
    while let first = activation.retries.next(in: mailbox, at: now(for: activation)) {
      if resumeBackoff(activation, from: first) { continue }
      let permit = first.crashes == nil ? nil : SuspectPermit.take()
      if first.crashes != nil, permit == nil {
        _ = backOff(activation, from: first)
        continue
      }
      activation.retries.started(first)
      add(first, permit)
      guard runsAhead, first.timer == nil, first.failures == nil, permit == nil, let mailbox,
        mailbox.count > 1
      else { return }
      var room = Self.jobBytesMax
      for message in mailbox.followers.prefix(Self.jobMessagesMax) {
        room -= message.invocation.byteCount
        if room < 0 { break }
        add(message)
      }
      return
    }
  }

  /// Takes back what the job has not run.
  func jobEnded(_ activation: Activation) {
    runningCount -= 1
    if !activation.rules.maintainsIndexes { unindexedJobCount -= 1 }
    activation.isRunning = false
    runtime.limiter?.release(activation)
    if activation.rules.runsCalls {
      activation.queue.prepend(exchange(&activation.job, with: WorkQueue()))
    } else {
      while let work = activation.job.popFirst() { runtime.slots.release(work) }
    }
    wake(activation)
  }
}
