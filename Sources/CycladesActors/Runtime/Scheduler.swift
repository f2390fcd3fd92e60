import CycladesReplicated
import CycladesState
import CycladesTransport

/// Decides what each actor of a shard runs next, and makes a job of it.
final class Scheduler {
  private let runtime: ActorRuntime
  private let shard: UInt32
  private let epoch: UInt64
  private var appVersion: Int32
  private var activations: Activations
  private var ready: [Activation] = []
  /// Those with a message that waits to be retried.
  private var backingOff: [Activation] = []
  /// Those whose work a drain holds back.
  private var held: [Activation] = []
  private(set) var runningCount = 0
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
  var isIdle: Bool { runningCount == 0 && ready.isEmpty }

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

  func wakeAllRecipients(_ machine: TypedMachine<ActorShard>) {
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
    if !exchange(&activation.isBackingOff, with: true) { backingOff.append(activation) }
    return activation.retries.failed(message, at: runtime.reactor.now)
  }

  func tick(activationsMax: Int) {
    if let machine = runtime.access.machine(of: shard) { appVersion = Int32(machine.appVersion) }
    let now = runtime.reactor.now
    for activation in backingOff {
      if activation.retries.dueAt ?? now <= now { wake(activation) }
      activation.isBackingOff = activation.retries.dueAt != nil
    }
    backingOff.removeAll { !$0.isBackingOff }
    for activation in exchange(&held, with: []) {
      activation.isHeld = false
      wake(activation)
    }
    var evicted = activations.evictIfDue(
      at: now, after: runtime.options.idleTimeout, countMax: activationsMax)
    runtime.workers?.discard(&evicted)
  }

  /// Cancels the methods that run, and evicts all actors.
  func stop() {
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
  func dispatch(isUpgraded: Bool, refusals: Refusals?, expired: (Work, Activation) -> Void) -> Bool
  {
    if ready.isEmpty { return true }
    let now = runtime.reactor.now
    var replica: ActorShard?
    let room = runtime.memory?.room ?? .max
    let (limiter, drainAdmits) = (runtime.limiter, runtime.drains.admission(in: shard, runtime))
    // A permit that is passed on makes another actor ready.
    var position = 0
    while position < ready.count {
      let activation = ready[position]
      position += 1
      activation.isReady = false
      defer { if !activation.isRunning { limiter?.release(activation) } }
      if activation.heldByteCount >= Activation.heldBytesMax { continue }
      let runsAhead = isUpgraded && activation.kind?.pipelinesCalls == true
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
      var admits = drainAdmits
      if admits != nil {
        if !exchange(&activation.isHeld, with: true) { held.append(activation) }
      } else if let limiter, !limiter.acquire(for: activation) {
        // A method that holds a permit awaits such a call, which could otherwise deadlock.
        admits = { $0.callers.contains { $0.type == activation.actor.type } }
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
      if activation.instance == nil {
        runtime.counts.activations += 1
        activation.storedState = activation.name.withBytes { replica!.states.state(of: $0) }
      }
      activation.rules = .init(
        runsCalls: runsCalls, runsAhead: runsAhead, refusals: refusals,
        allowsDeltas: isUpgraded, appVersion: appVersion,
        commitBytesMax: runtime.commandBytesMax - Commit.overheadMax - activation.name.count,
        room: room)
      activation.prefersMessage = runsCalls
      activation.isRunning = true
      runningCount += 1
      runtime.start(activation)
    }
    ready.removeAll(keepingCapacity: true)
    return true
  }

  private func takeMessages(of activation: Activation, _ mailbox: ActorMailbox?, runsAhead: Bool) {
    func add(_ message: Message, _ permit: SuspectPermit? = nil) {
      let work = runtime.slots.take()
      work.begin(message, permit)
      activation.job.append(work)
    }
    activation.mayHaveMessages = mailbox != nil
    while let first = activation.retries.next(in: mailbox, at: runtime.reactor.now) {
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
