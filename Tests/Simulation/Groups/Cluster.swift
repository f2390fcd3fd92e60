import CycladesPlanted
import CycladesTesting
import CycladesPaxos

/// A whole group in one thread: nodes, disks, links and clients under virtual time.
///
/// Everything that happens is an event in one queue, and all randomness comes from one generator,
/// so the seed determines the run.
package final class Cluster {
  let seed: UInt64
  var random: SplitMix
  let swarm: Swarm
  let options: SimulationOptions
  package private(set) var now: UInt64 = 0
  var queue = EventQueue()
  package let nodes: [SimulatedNode]
  var network: Network
  var clients: [Client]
  var history = History()
  var trace: Trace
  var statistics = SimulationReport.Statistics()
  package var failure: SimulationFailure?

  /// The payload decided in each slot, from slot 1.
  var decided: [Payload] = []
  /// The reference state machine, to which all decided slots are applied, and its hash after each
  /// slot.
  var model: Machine
  var hashes: [UInt64] = []
  /// The reference membership schedule: the current one, the one after each decided slot, and the
  /// first slot of each membership.
  var schedule = MembershipSchedule(current: Membership(number: 0, members: []))
  var schedules: [MembershipSchedule] = []
  var eras: [(from: Slot, membership: Membership)] = []
  /// The leader of each ballot. Never iterated, because the order would not be deterministic.
  var leaders: [Ballot: NodeID] = [:]
  /// The highest membership number that any node has proposed.
  var newestProposed: UInt32 = 0
  /// The attempts that were reported as certainly not done.
  var refused: Set<UInt64> = []
  var attempts: UInt64 = 0
  var delayedRead = ForwardedRead()
  var noops: UInt64 = 0
  /// Faults go on until the cluster is healed.
  var isHealed = false
  var acceptsWork = true
  /// Set when clients never pause.
  var steady: SteadyLoad?
  /// Whether the history was checked, or is not to be because a state has diverged.
  var isHistoryClosed = false

  static let tick: UInt64 = 20_000_000

  package init(seed: UInt64, options: SimulationOptions) {
    self.seed = seed
    var random = SplitMix(seed: seed)
    var swarm = Swarm(options.scenario, nodes: options.nodes, random: &random)
    if options.isSteady { swarm.adaptToSteadyLoad(random: &random) }
    if options.spares > 0 { swarm.spares = options.spares }
    if let window = options.window { swarm.window = window }
    if let quiescence = options.quiescence { swarm.quiescence = quiescence }
    self.swarm = swarm
    self.options = options
    nodes = (0..<swarm.nodes + swarm.spares).map { index in
      SimulatedNode(
        id: NodeID(UInt32(index + 1)),
        machine: Machine(keys: swarm.keys, clients: swarm.clients),
        clockOffset: random.uniform(0...1_000_000_000_000),
        clockRate: 1000 - swarm.drift + random.uniform(0...2 * swarm.drift))
    }
    network = Network(swarm)
    model = Machine(keys: swarm.keys, clients: swarm.clients)
    clients = Array(repeating: Client(), count: swarm.clients)
    trace = Trace(isRecording: options.isTracing)
    self.random = random
    statistics.nodes = swarm.nodes
    let members = initialMembership()
    schedule = MembershipSchedule(current: members)
    schedules = [schedule]
    eras = [(1, members)]
    if swarm.variesElectionTimeout {
      let isSplit = options.scenario == .leases
      let isShort = options.scenario == .replacement
      for node in nodes {
        // Nodes with short timeouts elect a new leader while one with a long timeout still believes
        // that it leads.
        let isLong = self.random.chance(400)
        let range: ClosedRange<UInt64> =
          isSplit
          ? (isLong ? 900...1_500 : 120...250) : isShort ? 120...500 : 150...1_500
        node.electionTimeout = self.random.uniform(range) * 1_000_000
      }
    }
    for index in nodes.indices { start(index) }
    for client in clients.indices {
      schedule(.wake(client: client), after: self.random.uniform(0...200_000_000))
    }
    if options.isSteady {
      steady = SteadyLoad(interval: self.random.uniform(1_000_000...8_000_000))
      schedule(.load, after: 0)
    }
    if swarm.faultInterval > 0 { schedule(.nemesis, after: swarm.faultInterval) }
    if swarm.operatorInterval > 0 { schedule(.operate, after: swarm.operatorInterval) }
  }

  /// What happened so far, when tracing was asked for.
  package var traceLines: [String] { trace.lines }

  /// The node that leads, if there is just one.
  package var leader: Int? {
    let leaders = nodes.indices.filter { nodes[$0].core?.role == .leader }
    return leaders.count == 1 ? leaders[0] : nil
  }

  func schedule(_ event: SimulationEvent, after delay: UInt64) {
    queue.insert(event, at: now + delay)
  }

  /// Runs all events up to a time, stopping early on a failure or when `isDone` returns true.
  package func run(until end: UInt64, orWhen isDone: () -> Bool = { false }) {
    while failure == nil, !isDone(), let time = queue.nextTime, time <= end {
      let (time, event) = queue.removeFirst()!
      now = time
      statistics.events += 1
      trace.mix(time)
      handle(event)
    }
    if failure == nil, !isDone() { now = max(now, end) }
  }

  private func handle(_ event: SimulationEvent) {
    switch event {
    case .tick(let node, let generation):
      guard nodes[node].generation == generation, !postpone(event, for: node) else { return }
      discountOwnStall(node)
      tickDownload(node)
      tickFailureDetector(node)
      guard nodes[node].generation == generation else { return }
      if !nodes[node].core!.isQuiet { tick(node) }
      if nodes[node].generation == generation { rebuildIfOutvoted(node) }
      if nodes[node].generation == generation { schedule(event, after: Cluster.tick) }
    case .deliver(let message, let from, let incarnation, let to, let connection):
      guard nodes[to].isUp, network.isOpen(from: from, to: to, connection),
        !postpone(event, for: to)
      else { return }
      guard !nodes[to].isMuted || !message.asksForVote else { return }
      if case .quiesce = message {
        receiveNodeHeartbeat(from, on: to)
        guard nodes[to].isUp else { return }
      }
      unmute(to, message)
      trace.mix(message)
      trace.note(at: now, "\(nodes[from].id) -> \(nodes[to].id)  \(describe(message))")
      step(to, .received(message, from: nodes[from].id, incarnation: incarnation))
    case .nodeHeartbeat(let from, let to):
      guard nodes[to].isUp, network.isOpen(from: from, to: to), !postpone(event, for: to)
      else { return }
      receiveNodeHeartbeat(from, on: to)
    case .watchdog(let node, let end): runWatchdog(node, until: end)
    case .stallReport(let from, let to):
      guard nodes[to].isUp, network.isOpen(from: from, to: to), !postpone(event, for: to)
      else { return }
      receiveStallReport(from, on: to)
    case .connected(let node, let peer):
      guard nodes[node].isUp, !postpone(event, for: node) else { return }
      step(node, .connected(nodes[peer].id, incarnation: nodes[peer].incarnation))
    case .ended(let node, let peer):
      guard nodes[node].isUp, !postpone(event, for: node) else { return }
      step(node, .ended(nodes[peer].id, now: nodes[node].clock(now)))
    case .synced(let node, let generation, let sync):
      guard nodes[node].generation == generation, nodes[node].sync == sync,
        !postpone(event, for: node)
      else { return }
      synced(node)
    case .request(let attempt, let node):
      guard !postpone(event, for: node) else { return }
      request(attempt, to: node)
    case .reply(let attempt, let answer): reply(attempt, answer)
    case .wake(let client): wake(client)
    case .timeout(let attempt): timeout(attempt)
    case .restart(let node): if !nodes[node].isUp { start(node) }
    case .resume(let node): resume(node)
    case .load: addLoad()
    case .nemesis: draw(causeFault, again: event, interval: swarm.faultInterval)
    case .operate: draw(operate, again: event, interval: swarm.operatorInterval)
    case .transfer(let transfer, let from, let to):
      guard nodes[to].isUp, network.isOpen(from: from, to: to), !postpone(event, for: to)
      else { return }
      receive(transfer, from: from, on: to)
    case .snapshotWritten(let node, let generation, let snapshot):
      guard isCurrent(node, generation), !postpone(event, for: node) else { return }
      snapshotWritten(snapshot, on: node)
    case .compact(let node, let generation):
      guard isCurrent(node, generation), !postpone(event, for: node) else { return }
      compact(node)
    case .snapshotStored(let node, let generation, let snapshot):
      guard isCurrent(node, generation), !postpone(event, for: node) else { return }
      snapshotStored(snapshot, on: node)
    case .install(let node, let generation, let snapshot):
      guard isCurrent(node, generation), !postpone(event, for: node) else { return }
      install(snapshot, on: node)
    }
  }

  private func isCurrent(_ node: Int, _ generation: Int) -> Bool {
    nodes[node].generation == generation
  }

  /// Holds an event for a paused process until it resumes.
  private func postpone(_ event: SimulationEvent, for node: Int) -> Bool {
    guard nodes[node].isUp, nodes[node].pausedUntil > now else { return false }
    nodes[node].postponed.append(event)
    return true
  }

  /// Stops a process without its knowledge, as SIGSTOP does.
  func pause(_ index: Int, for time: UInt64) {
    nodes[index].pausedUntil = max(nodes[index].pausedUntil, now + time)
    trace.note(at: now, "\(nodes[index].id) pauses")
    schedule(.resume(node: index), after: time)
    if seed % 4 == 2 { reportExit(of: index) }
  }

  /// Reports to the other nodes that a process has exited, which may be outdated or false.
  private func reportExit(of index: Int) {
    for other in nodes.indices where other != index {
      let isOpen = network.isOpen(from: index, to: other) && network.isOpen(from: other, to: index)
      guard isOpen else { continue }
      // The delay is not random, so that it consumes no numbers of the generator.
      let delay = swarm.delayMinimum + UInt64(other) * 3_000_000
      schedule(.ended(node: other, peer: index), after: delay)
    }
  }

  /// Resumes a paused process, which gets all its postponed events at once.
  private func resume(_ index: Int) {
    let node = nodes[index]
    guard node.pausedUntil <= now else { return }
    for event in node.postponed { queue.insert(event, at: now) }
    node.postponed = []
  }

  func endPause(_ index: Int) {
    nodes[index].pausedUntil = 0
    resume(index)
  }

  // MARK: Processes

  /// Every fourth seed limits the window to 1 to 16 bytes, where an entry has one byte. The limit
  /// is derived from the seed, so that it consumes no numbers of the generator.
  private var windowBytes: Int {
    // A learner fetches one window per round trip, which must exceed what a steady load adds.
    seed % 4 == 3 ? max(options.isSteady ? 8 : 1, 1 + Int(seed / 4 % 16)) : 64 << 20
  }

  /// Another fourth of the seeds limits how far a catch-up runs ahead of the disk.
  private var fetchedBytesMax: Int {
    seed % 4 == 2 ? (options.isSteady ? 16 : 0) + Int(seed / 4 % 8) : .max
  }

  /// Starts a process from its disk. The shell restores the snapshot, and the core replays the log.
  package func start(_ index: Int) {
    let node = nodes[index]
    let configuration = Configuration(
      node: node.id, incarnation: node.incarnation, membership: eras[0].membership,
      timing: Timing(
        electionTimeout: node.electionTimeout, returnDelay: swarm.returnDelay,
        quiescence: swarm.quiescence),
      window: swarm.window, windowBytes: windowBytes, lease: swarm.lease)
    node.failureDetector = Presence(configuration.timing)
    node.generation += 1
    node.machine = Machine(keys: swarm.keys, clients: swarm.clients)
    node.applied = 0
    node.promisedAtStart = node.disk.promised
    node.isCorrupt = false
    node.disk.recover()
    if let snapshot = node.disk.snapshot { restore(snapshot, on: index) }
    let base = node.applied
    guard node.disk.base <= base else {
      fail(
        .durability,
        "node \(node.id) has a gap between its snapshot of slot \(base) "
          + "and its log from slot \(node.disk.base + 1)"
      )
      return
    }
    guard failure == nil else { return }
    let recovered = node.disk.recovered(after: base, schedule: node.disk.snapshot?.schedule)
    do {
      var core = try Paxos(
        configuration, recovered: recovered, seed: random.next(),
        makeMembership: { [unowned self] membership in
          noops += 1
          newestProposed = max(newestProposed, membership.number)
          return Command(membership, number: noops)
        },
        makeNoop: { [unowned self] in
          noops += 1
          return Command(noop: noops)
        })
      core.forgotten = node.forgotten
      core.fetchedBytesMax = fetchedBytesMax
      node.core = core
    } catch {
      fail(.order, "node \(node.id) cannot start: \(error)")
      return
    }
    trace.note(
      at: now, "\(node.id) starts, commit \(node.disk.commit) of \(node.disk.last)")
    node.core!.start(now: node.clock(now), into: &node.effects)
    if node.outvotedAt != nil { node.core!.restoreOutvoted(into: &node.effects) }
    perform(index)
    let generation = node.generation
    if node.isUp, node.applied > 0 { noteState(of: index) }
    if node.isUp, node.disk.base > 0 { step(index, .compacted(through: node.disk.base)) }
    guard node.generation == generation else { return }
    schedule(.tick(node: index, generation: generation), after: random.uniform(0...Cluster.tick))
    for peer in nodes.indices where peer != index && nodes[peer].isUp { reconnect(index, peer) }
  }

  /// Kills a process. Its disk loses some of the writes that it had not reported durable.
  package func crash(_ index: Int) {
    let node = nodes[index]
    guard node.isUp else { return }
    trace.note(at: now, "\(node.id) crashes")
    statistics.crashes += 1
    for other in nodes.indices { network.renew(index, other) }
    node.core = nil
    node.generation += 1
    node.disk.crash(random: &random)
    node.effects = []
    node.held = []
    node.isWritingSnapshot = false
    node.download = nil
    node.replacement = nil
    node.crashCountdown = nil
    node.pausedUntil = 0
    node.stalledFor = 0
    node.postponed = []
    for (_, command) in node.proposals { answer(command.attempt!, .unknown) }
    for attempt in node.readers { answer(attempt, .unknown) }
    node.proposals = []
    node.readers = []
    // With odd seeds the whole machine fails, so its peers get no notification.
    if seed % 2 == 0 { reportExit(of: index) }
  }

  /// Tells both ends of a pair of links that they are connected, if they are.
  func reconnect(_ a: Int, _ b: Int) {
    guard network.isOpen(from: a, to: b), network.isOpen(from: b, to: a) else { return }
    network.renew(a, b)
    schedule(.connected(node: a, peer: b), after: swarm.delayMinimum)
    schedule(.connected(node: b, peer: a), after: swarm.delayMinimum)
  }

  func step(_ index: Int, _ event: Event) {
    let node = nodes[index]
    if event.needsTick {
      wakeCore(index)
      guard node.isUp else { return }
    }
    node.core!.step(event, into: &node.effects)
    perform(index)
    saturate(index)
  }

  // MARK: Effects

  /// Carries out the effects of a node in order; it may crash between any two.
  func perform(_ index: Int) {
    let node = nodes[index]
    var effects: [Effect] = []
    swap(&effects, &node.effects)
    let generation = node.generation
    for effect in effects {
      if let countdown = node.crashCountdown {
        if countdown == 0 { crash(index) } else { node.crashCountdown = countdown - 1 }
      }
      guard node.generation == generation, failure == nil else { return }
      perform(effect, of: index)
    }
    // Reporting a state digest to the core may have produced more effects.
    guard node.effects.isEmpty else {
      perform(index)
      return
    }
    if node.disk.needsSync { startSync(index) }
    effects.removeAll(keepingCapacity: true)
    swap(&effects, &node.effects)
  }

  private func perform(_ effect: Effect, of index: Int) {
    let node = nodes[index]
    switch effect {
    case .persistPromise(let ballot, let token): node.disk.write(ballot, token: token)
    case .persistEntry(let entry, let token): node.disk.write(entry, token: token)
    case .send(let message, let peer, let token):
      let to = Int(peer.rawValue) - 1
      checkPromise(of: message, from: index)
      if let token {
        node.held.append(SimulatedNode.Held(message: message, to: to, token: token))
      } else {
        send(message, from: index, to: to)
      }
      if case .stand = message, !isHealed, swarm.deafensAtTransfer > 0,
        random.chance(swarm.deafensAtTransfer)
      {
        isolate(index, isHeard: true)
      }
    case .apply(let entry): apply(entry, on: index)
    case .membershipChanged(let membership, let from):
      trace.note(at: now, "\(node.id) knows members \(membership) from \(from) on")
      if !isHealed, node.core?.role == .leader, random.chance(swarm.cutsAtChange) {
        cutLinks(around: index)
      }
      if !isHealed, swarm.splitsAtChange > 0, random.chance(swarm.splitsAtChange) {
        split(leaving: membership)
      }
    case .provide(let peer, let from, let through):
      let end = min(through, from + Slot(swarm.learnChunk) - 1)
      let entries = Array(node.disk.entries(from: from, through: end))
      guard !entries.isEmpty else { return }
      statistics.learned += entries.count
      send(.learn(entries), from: index, to: Int(peer.rawValue) - 1)
    case .provideSnapshot(let peer):
      provideSnapshot(to: Int(peer.rawValue) - 1, from: index)
    case .stateDiffers(let slot, let isOutvoted):
      stateDiffers(after: slot, isOutvoted: isOutvoted, on: index)
    case .readReady(let id):
      // As the real shell does: the verdict may have come after the core confirmed the read.
      if node.core!.isOutvoted { readRefused(id, on: index) } else { readReady(id, on: index) }
    case .readRefused(let id): readRefused(id, on: index)
    case .roleChanged(let role, let leader, let ballot):
      trace.note(
        at: now,
        "\(node.id) is \(role) in \(ballot), leader \(leader.map(\.description) ?? "unknown")")
      if role == .leader { checkSingleLeader(ballot, of: index) }
      if planted("refuseWhenDeposed"), role != .leader { refuseProposals(of: index) }
    }
  }

  func send(_ message: Message, from: Int, to: Int) {
    if nodes[from].isMuted {
      switch message {
      case .fetch, .reject: break
      default: return
      }
    }
    checkDurability(of: message, from: from)
    statistics.messages += 1
    let (first, second) = network.arrivals(
      of: message.byteCount, from: from, to: to, now: now, random: &random)
    let delivery = SimulationEvent.deliver(
      message, from: from, incarnation: nodes[from].incarnation, to: to,
      connection: network.connection(from: from, to: to))
    for arrival in [first, second] {
      if let arrival { queue.insert(delivery, at: arrival) }
    }
  }

  private func startSync(_ index: Int) {
    let node = nodes[index]
    node.disk.startSync()
    scheduleSync(index)
  }

  /// Schedules the completion of the current sync, at the disk's present speed.
  func scheduleSync(_ index: Int) {
    let node = nodes[index]
    node.sync += 1
    schedule(
      .synced(node: index, generation: node.generation, sync: node.sync),
      after: diskDelay(of: index))
  }

  /// The latency of a disk operation that starts now.
  func diskDelay(of index: Int) -> UInt64 {
    let begin = max(now, nodes[index].disk.stalledUntil)
    let spread = isHealed ? min(swarm.diskSpread, 10_000_000) : swarm.diskSpread
    return begin - now + 100_000 + random.next() % spread
  }

  private func synced(_ index: Int) {
    let node = nodes[index]
    let token = node.disk.finishSync()
    trace.mix(token)
    let released = node.held.filter { $0.token <= token }
    node.held.removeAll { $0.token <= token }
    for held in released { send(held.message, from: index, to: held.to) }
    step(index, .persisted(token: token))
    if node.isUp, node.disk.needsSync { startSync(index) }
  }
}
