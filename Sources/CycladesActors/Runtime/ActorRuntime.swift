import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import DequeModule
import FoundationEssentials
import Logging

/// What happened on a reactor, for metrics.
struct ActorCounts: Sendable {
  var calls = 0, messages = 0, commits = 0, failures = 0, activations = 0, retries = 0
  var active = 0, stored = 0, setAside = 0
}

/// The actors of one reactor's shards: their callers, their leaders, and the messages between nodes.
///
/// It is confined to its reactor, and takes time and randomness only from it, so simulations run it
/// unchanged. Only methods run elsewhere.
///
/// Its parts refer to it strongly until `abandon`, because one weak reference would slow down every
/// retain and release of it.
final class ActorRuntime {
  let access: any ShardAccess<ActorShard>
  let layout: KnownLayout
  let reactor: Reactor
  let node: NodeID
  let options: ActorOptions
  let commandBytesMax: Int
  let logger: Logger
  let callNanosecondsMax: UInt64
  var counts = ActorCounts()
  var slots = WorkPool()
  /// Set before the start, if there is a limit.
  var memory: MemoryLimit?
  /// Set before the start.
  var budget: StorageBudget!
  private(set) lazy var reader = RunReader(reactor)
  /// By shard, the blocks that activations and idempotency keys have read from runs.
  var coldReadCounts: [Int]
  /// The log time of actors in memory, which their test controls.
  var manualTime: UInt64?
  /// What log time 0 stands for.
  var logEpoch = Date(timeIntervalSince1970: 0)
  /// By type, those that differ from the default. Set before the start.
  var retryPolicies: [String: ActorRetryPolicy] = [:]
  /// `nil` without a release check. Set before the start.
  var outdatedStates: OutdatedStates?
  let reads = ShardReads()
  private(set) var kinds: [String: ActorKind] = [:]
  /// Set before the start.
  var methodNames = MethodNames()
  /// Those of this release. Set before the start.
  var indexes: IndexCatalog.Declared = [:]
  var fills = FillBudget()
  var batchWindow = BatchWindow()
  var groupCommit: GroupCommit
  private var upkeepAt: Instant?
  /// The next tick, while that is far off.
  private var calmTick: CycladesTransport.Timer?
  var load: LoadGauge
  private let reactorClock = ThreadClock()
  /// By group.
  private var watchSessions: [UInt32: WatchSessions] = [:]
  var drains = ShardDrains()
  /// `nil` if no type limits its concurrency, and after the end.
  private(set) var limiter: MethodLimiter?
  /// Read once for each batch of calls.
  private(set) var wallClockMilliseconds: UInt64 = 0
  private(set) var calls: OutgoingCalls!
  private(set) var backpressure: Backpressure!
  private(set) var router: RecordRouter!
  /// `nil` in a simulation, and after the end.
  private var crashes: CrashResponder?
  /// `nil` before the start and after the end.
  private(set) var workers: MethodWorkers?
  private(set) var siblings: [RuntimeHandle] = []
  private(set) var index = 0
  /// By shard; `nil` where this node does not lead.
  private var terms: [ShardTerm?]

  // What the next flush does. The host's callbacks only add to these.
  private var deferred = Deque<() -> Void>()
  private var woken = Deque<UInt32>()
  private var isWoken: [Bool]
  private var jobs: [Activation] = []
  private var frames = Frames { _, _ in }
  private var isFlushScheduled = false
  private var isWatchScheduled = false

  // Empty, and kept for their capacity.
  private var spareInbox = RuntimeHandle.Inbox()
  private var spareOutcomes = MethodWorkers.Outcomes()
  // Made once, because a closure is an allocation.
  private var onFlush = {}
  private var onWatch = {}

  static let coder = CommandCoder<ActorShard>()
  /// How long a method that blocks or computes may hold up the rest of its batch.
  private static let watchInterval = Duration.milliseconds(2)
  private static let tickInterval = Duration.milliseconds(25)
  /// While nothing happens.
  private static let calmTickInterval = Duration.milliseconds(100)
  private static let upkeepInterval = Duration.milliseconds(200)
  /// The pause after a long tick, as a multiple of its duration.
  private static let tickPauseFactor = 3
  private static let tickPauseMax = Duration.milliseconds(500)

  init(
    _ access: any ShardAccess<ActorShard>, _ options: ActorOptions, commandBytesMax: Int,
    logger: Logger
  ) {
    self.access = access
    layout = access.layout
    groupCommit = GroupCommit(shardCount: options.shards)
    load = LoadGauge(shardCount: options.shards, node: access.node)
    self.options = options
    self.commandBytesMax = commandBytesMax
    self.logger = logger
    (reactor, node) = (access.reactor, access.node)
    callNanosecondsMax = (Instant(nanoseconds: 0) + options.callTimeout).nanoseconds
    terms = Array(repeating: nil, count: options.shards)
    isWoken = Array(repeating: false, count: options.shards)
    coldReadCounts = Array(repeating: 0, count: options.shards)
  }

  /// - Parameter siblings: All runtimes of the node, of which this has that `index`.
  func start(
    _ index: Int, of siblings: [RuntimeHandle], _ kinds: [String: ActorKind],
    on executor: any TaskExecutor, perform: @escaping MethodWorkers.Perform
  ) {
    self.index = index
    self.siblings = siblings
    self.kinds = kinds
    workers = MethodWorkers(
      on: executor, node: node, perform: perform, notify: siblings[index].notifyOfOutcomes)
    if !reactor.isSimulated { crashes = CrashResponder(self) }
    limiter = MethodLimiter(self)
    calls = OutgoingCalls(self)
    backpressure = Backpressure(self)
    router = RecordRouter(self)
    frames = Frames { [self] bytes, target in
      if target == node {
        router.received(bytes.rawSpan, from: node)
      } else {
        access.send(bytes, to: target)
      }
    }
    onFlush = flush
    onWatch = watch
    access.observer = router
    tick()
  }

  /// The reactor has ended, so nothing may be scheduled or sent.
  func abandon() {
    isFlushScheduled = true
    frames = Frames { _, _ in }
    limiter = nil
    reader.stop()
    reads.tick(at: Instant(nanoseconds: .max))
    for term in terms { term?.end() }
    calls.take()?.abandon()
    workers.take()?.stop()
    siblings = []
    watchSessions = [:]
    deferred = []
    crashes = nil
    backpressure = nil
    router = nil
    onFlush = {}
    onWatch = {}
    terms = Array(repeating: nil, count: options.shards)
  }

  private func tick() {
    calmTick = nil
    guard let workers else { return }
    let start = reactor.clock
    crashes?.tick(workers, terms.compactMap { $0?.leader })
    tickBudget()
    if upkeepAt.map({ reactor.now >= $0 }) ?? true {
      upkeepAt = reactor.now + Self.upkeepInterval
      adaptWindowAndTails()
    }
    batchWindow.next.map(wake)
    let ledCount = max(1, terms.count { $0 != nil }) * siblings.count
    for shard in 0..<UInt32(terms.count) {
      term(of: shard)?.tick(activationsMax: options.activationsMax / ledCount)
    }
    for (_, sessions) in watchSessions.sorted(by: { $0.key < $1.key }) { sessions.tick() }
    if load.isDue(at: reactor.now) { reportLoad(workers) }
    reads.tick(at: reactor.now)
    backpressure.tick()
    memory?.tick(self)
    calls.tick()
    for method in workers.tick(
      at: reactor.now, timeout: options.methodTimeout, probeInterval: DeadlockProbe.interval)
    {
      DeadlockProbe(path: [method.activation.actor], run: method.number).forward(from: method, self)
    }
    if !isWatchScheduled { watch() }
    if access.isCalm, isIdle {
      calmTick = reactor.schedule(
        after: reactor.delay(untilMultipleOf: Self.calmTickInterval), tick)
      return
    }
    // A tick's cost grows with the open calls. Long ticks in every iteration would count as a stall,
    // and so delay the failover that those calls wait for.
    let end = reactor.clock
    let next = end + min((end - start) * Self.tickPauseFactor, Self.tickPauseMax)
    reactor.schedule(after: max(Self.tickInterval, next - reactor.now), tick)
  }

  private func reportLoad(_ workers: MethodWorkers) {
    // The threads of methods serve all reactors.
    let usage = LoadGauge.Usage(
      reactor: reactor.isSimulated ? 0 : reactorClock.nanoseconds,
      methods: workers.cpuNanoseconds / UInt64(siblings.count))
    load.sample(usage, at: reactor.now).map(access.request)
  }

  private func tickBudget() {
    let notices = budget.tick(
      access.runStatus, reactor: index, of: node,
      nodeCount: { [access] in access.reachableNodes.count },
      at: reactor.now)
    for notice in notices {
      for peer in access.reachableNodes where peer != node { send(notice, about: 0, to: peer) }
    }
    var (all, recent) = (0, 0)
    for case let scheduler? in terms.lazy.map({ $0?.leader?.scheduler }) {
      all += scheduler.activeByteCount
      recent += scheduler.recentByteCount
    }
    budget.noteActive(byteCount: all, recentByteCount: recent)
  }

  private func adaptWindowAndTails() {
    batchWindow.adapt(to: access.reachableNodes.filter { $0 != node }.map(access.sendWindow))
    let tails = shards.compactMap { access.machine(of: $0)?.state.tail }
    CommandTail.trim(tails, to: budget.tailBytesMax, at: logTime)
  }

  /// About the time that the next log entry would have.
  var logTime: UInt64 { manualTime ?? reactor.wallClockMilliseconds }

  /// Whether a shard has yet to learn of this release's renamed methods.
  func hasNewRenames(for state: ActorShard) -> Bool {
    !(state.renames ?? RenamedMethods()).covers(methodNames.renamed) && access.usesLatestFormats
  }

  func shard(of actor: ActorAddress) -> UInt32 { UInt32(actor.key.shard(among: options.shards)) }

  /// The index of the reactor that has a shard now. A fork may give it to another.
  @inline(__always) func owner(of shard: UInt32) -> Int {
    siblings.count <= 1 ? 0 : Int(layout.group(of: shard)) % siblings.count
  }

  /// Those of this reactor, with or without a replica here.
  var shards: [UInt32] { (0..<UInt32(terms.count)).filter { owner(of: $0) == index } }

  /// The watches of all shards in the group of one.
  func watchSessions(of shard: UInt32) -> WatchSessions {
    let group = layout.group(of: shard)
    if watchSessions[group] == nil { watchSessions[group] = WatchSessions(of: group, self) }
    return watchSessions[group]!
  }

  /// `nil` if this node does not lead the shard.
  func term(of shard: UInt32) -> ShardTerm? {
    let number = workers == nil ? nil : access.term(of: shard)
    if let term = terms[Int(shard)], term.number == number, !term.hasEnded { return term }
    terms[Int(shard)].take()?.end()
    terms[Int(shard)] = number.map { ShardTerm($0, of: shard, self) }
    return terms[Int(shard)]
  }

  /// Its term may have ended, which its next step notices.
  func leader(of shard: UInt32) -> ShardLeader? {
    guard let leader = terms[Int(shard)]?.leader, !leader.hasResigned else { return nil }
    return leader
  }

  /// Whether no method runs, and no call or message waits other than to be retried.
  var isIdle: Bool {
    calls.count == watchSessions.values.reduce(0) { $0 + $1.pollCount }
      && !isFlushScheduled
      && terms.indices.allSatisfy { term(of: UInt32($0))?.isIdle ?? true }
  }

  var currentCounts: ActorCounts {
    var counts = counts
    for case let (shard, term?) in terms.enumerated() {
      counts.active += term.leader?.scheduler.activeCount ?? 0
      let state = access.machine(of: UInt32(shard))?.state
      counts.stored += (state?.actorCount ?? 0) - (state?.countByType[UniqueClaim.typeName] ?? 0)
      counts.setAside += state?.held?.setAside.entries.count ?? 0
    }
    return counts
  }

  // MARK: Callers

  func takeCalls(from inbox: Lock<RuntimeHandle.Inbox>) {
    var taken = inbox.withLock { exchange(&$0, with: exchange(&spareInbox, with: .init())) }
    guard workers != nil else { return taken.drop() }
    wallClockMilliseconds = reactor.wallClockMilliseconds
    do {
      let bytes = taken.requests.bytes
      var input = ByteReader(bytes.rawSpan)
      var large = exchange(&taken.largeRequests, with: []).makeIterator()
      for (shard, caller, isLarge) in taken.callers {
        let request = try! input.fields(isLarge ? 0 : 2)
        calls.submit(to: shard, .task(caller)) {
          if isLarge { $0 = large.next()! } else { $0.append(request) }
        }
      }
    }
    taken.callers.removeAll(keepingCapacity: true)
    taken.requests.removeAll()
    spareInbox = taken
  }

  /// Makes a call of the runtime's own. `done` gets `nil` if it times out.
  func call(_ request: Request, on shard: UInt32, _ done: @escaping (SmallBytes?) -> Void) {
    final class Completion {
      let run: (SmallBytes?) -> Void
      init(_ run: @escaping (SmallBytes?) -> Void) { self.run = run }
    }
    guard workers != nil else { return }
    let owner = owner(of: shard)
    guard owner == index else {
      let (own, done) = (siblings[index], Confined(Completion(done)))
      return siblings[owner].post {
        $0.call(request, on: shard) { result in own.post { _ in done.value.run(result) } }
      }
    }
    calls.submit(to: shard, .closure(done), request: request.append)
  }

  // MARK: Workers

  /// Hands an actor's job to the workers at the end of this flush.
  func start(_ activation: Activation) { jobs.append(activation) }

  func cancelJobs(of shard: UInt32) {
    jobs.removeAll { $0.shard == shard }
    workers?.cancel(shard: shard)
  }

  func collectOutcomes() {
    var outcomes = exchange(&spareOutcomes, with: .init())
    workers?.collect(into: &outcomes)
    outcomes.finished.prefetchAll()
    for work in outcomes.finished {
      guard let activation = work.activation, let leader = leader(of: activation.shard),
        leader.epoch == activation.epoch
      else { continue }
      leader.finished(work, of: activation)
    }
    for activation in outcomes.released {
      guard let leader = leader(of: activation.shard), leader.epoch == activation.epoch else {
        continue
      }
      leader.scheduler.jobEnded(activation)
    }
    outcomes.finished.removeAll(keepingCapacity: true)
    outcomes.released.removeAll(keepingCapacity: true)
    spareOutcomes = outcomes
  }

  private func scheduleWatch() {
    if reactor.isSimulated || exchange(&isWatchScheduled, with: true) { return }
    reactor.schedule(after: Self.watchInterval, onWatch)
  }

  private func watch() {
    isWatchScheduled = false
    guard workers?.supervise() == true else { return }
    collectOutcomes()
    scheduleWatch()
  }

  // MARK: The log

  /// Proposes a command, and passes the machine's reply to `completion` as `later` would.
  func write(
    _ command: [UInt8], to shard: UInt32,
    _ completion: @escaping (Result<[UInt8], ReplicationError>) -> Void
  ) {
    access.write(command, to: shard) { [weak router] reply in
      router?.runtime.later { completion(reply) }
    }
  }

  /// Like `write`, with the command's output; `nil` if it has failed or its outcome is unknown.
  func propose(
    _ command: ActorCommand.Kind, key: IdempotencyKey? = nil, to shard: UInt32,
    _ completion: @escaping (SmallBytes?) -> Void
  ) {
    write(ActorCommand(command).encoded(key: key), to: shard) {
      completion(try? Self.coder.output(from: $0.get()))
    }
  }

  /// Passes this node's replica, as `later` would, if it may be read linearizably.
  func confirmRead(of shard: UInt32, _ completion: @escaping (TypedMachine<ActorShard>?) -> Void) {
    access.confirmRead(of: shard) { [weak router] confirmation in
      guard let runtime = router?.runtime else { return }
      runtime.later {
        completion((try? confirmation.get()) == nil ? nil : runtime.access.machine(of: shard))
      }
    }
  }

  /// Passes the replicas of `first`, and of those `others` that this reactor leads, once they may be read
  /// linearizably. That takes one read of each group. It passes none if `first` cannot be read.
  func confirmReads(
    of first: UInt32, and others: ShardSet?,
    _ completion: @escaping ([(shard: UInt32, machine: TypedMachine<ActorShard>)]) -> Void
  ) {
    let before = layout.current
    let shards =
      [first]
      + (others?.shards ?? []).filter {
        $0 != first && $0 < terms.count && access.term(of: $0) != nil
      }
    var asked: [UInt32] = []
    var confirmed: [UInt32] = []
    for shard in shards where !asked.contains(before.group(of: shard)) {
      asked.append(before.group(of: shard))
    }
    var waiting = asked.count
    for group in asked {
      confirmRead(of: group == asked[0] ? first : group) { [self] machine in
        if machine != nil { confirmed.append(group) }
        waiting -= 1
        guard waiting == 0 else { return }
        // After a fork, a shard's replica is not the one that was confirmed.
        let read =
          shards.compactMap { shard in
            guard layout.current == before, confirmed.contains(before.group(of: shard)) else {
              return nil
            }
            return access.machine(of: shard).map { (shard, $0) }
          } as [(shard: UInt32, machine: TypedMachine<ActorShard>)]
        completion(read.first?.shard == first ? read : [])
      }
    }
  }

  // MARK: Flushes

  /// Runs `body` in this iteration or the next, outside the host's callbacks.
  func later(_ body: @escaping () -> Void) {
    guard workers != nil else { return }
    deferred.append(body)
    scheduleFlush()
  }

  /// Has the next flush step the leader of a shard.
  func wake(_ shard: UInt32) {
    if exchange(&isWoken[Int(shard)], with: true) { return }
    woken.append(shard)
    scheduleFlush()
  }

  func scheduleFlush() {
    if exchange(&isFlushScheduled, with: true) { return }
    reactor.schedule(after: .zero, onFlush)
  }

  private func flush() {
    if let timer = calmTick.take() {
      reactor.cancel(timer)
      reactor.schedule(after: Self.tickInterval, tick)
    }
    wallClockMilliseconds = reactor.wallClockMilliseconds
    frames.flush(to: node)
    while !deferred.isEmpty || router.hasFrames || !woken.isEmpty {
      while let body = deferred.popFirst() { body() }
      if router.hasFrames { router.receiveFrames() }
      while let shard = woken.popFirst() {
        isWoken[Int(shard)] = false
        term(of: shard)?.leader?.step()
      }
      frames.flush(to: node)
    }
    isFlushScheduled = false
    groupCommit.endFlush()
    frames.flushAll()
    if jobs.isEmpty { return }
    workers?.submit(jobs)
    jobs.removeAll(keepingCapacity: true)
    scheduleWatch()
  }

  // MARK: Records between nodes

  @inline(__always) func send(
    about shard: UInt32, to target: NodeID, _ record: (inout Reply) -> Void
  ) {
    frames.append(about: shard, to: target, record)
    scheduleFlush()
  }

  func send(_ message: NodeMessage, about shard: UInt32, to target: NodeID) {
    send(about: shard, to: target, message.append)
  }
}
