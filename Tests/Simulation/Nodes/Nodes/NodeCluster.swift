import CycladesGroupSimulator
import CycladesTesting
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Glibc
import Logging

/// The cluster of one run: the simulated world, its nodes, the clients, and the loop that drives
/// them.
///
/// The hosts from 0 on are the nodes, founders first. The clients run on the last host.
final class NodeCluster {
  /// One node, across restarts.
  struct Node {
    /// Whether it has a machine: false before it joins and after it is decommissioned.
    var exists = false
    /// The seed nodes that it is given at each start; nil for a founder.
    var peers: [Int]?
    /// The cluster version that it supports from its next start.
    var version = ClusterVersion.latest
    var reactor: Reactor?
    var store: HostedStore?
    /// When a pause or an outage ends.
    var wakesAt: Instant?
    var isUp: Bool { store != nil }
    var isPaused: Bool { isUp && wakesAt != nil }
  }

  /// An action scheduled by the simulation itself, apart from the world's events.
  private struct ScheduledAction {
    var at: Instant
    var number: Int
    var body: () -> Void
  }

  let seed: UInt64
  let options: NodeSimulation.Options
  let swarm: NodeSwarm
  let world: World
  var random: SplitMix
  var nodes: [Node]
  var history = History()
  var statistics = NodeSimulationReport.Statistics()
  /// The first violated invariant.
  private(set) var failure: SimulationFailure?
  private(set) var isHealed = false
  /// Until this time clients start no operations, so that shards quiesce.
  var clientsIdleUntil: Instant
  /// Slows the clients while a healed cluster only finishes its moves, which can take long.
  private var extraPause = Duration.zero
  /// How much longer than usual a client waits before its next operation.
  var clientPause: Duration { max(extraPause, clientsIdleUntil - world.now) }
  /// The node whose clock jumps.
  var badClock: Int?
  /// The nodes whose disks have failed writes at some time.
  var brokenDisks: Set<Int> = []
  /// Splits that were cancelled when their slots were frozen.
  var frozenSplits: [SlotTable.Split] = []
  /// The rounds of the merges that were seen.
  var mergeRounds: Set<UInt32> = []
  /// The node on which a divergence was planted.
  var corrupted: Int?
  private var clients: [RegisterClient] = []
  let workload: TransactionWorkload
  var transactionClients: [PipelineClient] = []
  /// The clients of all data types, of exactly-once commands and of backups.
  private var otherWorkloads: OtherWorkloads?
  /// Replaces all those clients.
  private var cache: SimulatedCache?
  let admin: AdminClient
  /// Adds and removes nodes; `nil` in runs with a fixed set of nodes.
  private(set) var simulatedOperator: SimulatedOperator?
  let clientReactor: Reactor
  private let start: Instant
  private let folder: String
  private var actions: [ScheduledAction] = []
  private var actionCount = 0
  /// The trace. Lines about a client operation carry its key.
  private var trace: [(key: Int?, line: String)] = []
  private let lines = TraceLog.Lines()
  /// The key whose history is not linearizable.
  private var brokenKey: Int?

  private static let observeInterval = Duration.milliseconds(5)
  private static let turnsMax = 100_000
  private static let clusterPort: UInt16 = 7000
  private static let plainPort: UInt16 = 7100
  private static let peerPort: UInt16 = 7200

  init(seed: UInt64, options: NodeSimulation.Options, swarm: NodeSwarm) throws {
    self.seed = seed
    self.swarm = swarm
    self.options = options
    random = SplitMix(seed: seed)
    workload = TransactionWorkload(keys: options.keys, seed: ~seed)
    // Every third run has only the founders, because faults overlap more often in a small cluster.
    let nodeCount = options.nodes + (seed % 3 == 0 ? 0 : options.newcomers)
    var worldOptions = World.Options(seed: seed, hosts: nodeCount + 1)
    if options.hasFaults {
      worldOptions.latency.spread = .microseconds(Int64(random.uniform(50...5_000)))
      worldOptions.disk.spread = .microseconds(Int64(random.uniform(50...10_000)))
      worldOptions.shortSends = Double(random.uniform(0...200)) / 1000
    }
    worldOptions.losesSectors = options.hasFaults
    world = World(worldOptions)
    start = world.now
    clientsIdleUntil = start
    folder = "\(options.folder)/cyclades-simulation-\(getpid())-\(seed)"
    nodes = Array(repeating: Node(), count: nodeCount)
    clientReactor = try Reactor(Self.limits(world, host: nodeCount), logger: Self.silentLogger)
    admin = AdminClient(clientReactor)
    try clientReactor.begin()
    if options.isCache {
      cache = SimulatedCache(seed: seed, nodeCount: nodeCount)
    }
    for index in 0..<options.nodes { add(index, version: swarm.firstVersion) }
    if nodeCount > options.nodes { simulatedOperator = SimulatedOperator(self) }
    for index in 0..<options.clients where cache == nil {
      clients.append(RegisterClient(index, self, clientReactor))
    }
  }

  static let silentLogger = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }

  /// A node's logger, which writes into the trace if tracing is on.
  private func logger(of node: NodeID) -> Logger {
    guard options.isTracing else { return Self.silentLogger }
    return Logger(label: "node \(node)") { [lines] in TraceLog(label: $0, lines: lines) }
  }

  static func limits(_ world: World, host: Int) -> ReactorConfiguration {
    var limits = ReactorConfiguration()
    limits.poolBudgetBytes = 256 << 20
    limits.receiveBlocks = 64
    limits.connectionsMax = 256
    limits.residence = Residence(world, host: host)
    return limits
  }

  // MARK: Nodes

  /// Where a node serves plain clients.
  func plainAddress(_ index: Int) -> SocketAddress {
    World.address(of: index, port: Self.plainPort)
  }

  /// The nodes that have a machine, whether they run or not.
  var existingNodes: [Int] { nodes.indices.filter { nodes[$0].exists } }

  func someNode() -> Int {
    let existing = existingNodes
    return existing[random.index(below: existing.count)]
  }

  /// Starts a node with an empty disk. A node without `peers` is a founder.
  func add(_ index: Int, peers: [Int]? = nil, version: ClusterVersion = .latest) {
    nodes[index] = Node(exists: true, peers: peers, version: version)
    boot(index)
  }

  /// Switches a node's machine off for good, and deletes its disk.
  func decommission(_ index: Int) {
    if nodes[index].isUp { world.crash(index, isSilent: true) }
    releaseCrashed(index)
    nodes[index] = Node()
    try? Files.removeTree("\(folder)/\(index + 1)")
  }

  /// Starts a node from the contents of its disk.
  func boot(_ index: Int) {
    let node = NodeID(UInt32(index + 1))
    var peers: [NodeID: SocketAddress] = [:]
    for peer in (nodes[index].peers ?? Array(0..<options.nodes)) + [index] {
      peers[NodeID(UInt32(peer + 1))] = World.address(of: peer, port: Self.peerPort)
    }
    var configuration = StoreServerConfiguration(
      node: node, peers: peers, directory: "\(folder)/\(index + 1)")
    configuration.founders = (1...options.nodes).map { NodeID(UInt32($0)) }
    configuration.isJoining = nodes[index].peers != nil
    // Shorter than many outages, so that nodes are evicted and then return.
    configuration.evictionGrace = .milliseconds(1500)
    configuration.foundingWait = swarm.foundingWait
    configuration.clusterListen = World.address(of: index, port: Self.clusterPort)
    configuration.plainListen = plainAddress(index)
    configuration.shards = shardCount
    configuration.spareShards = options.splitsShards ? shardCount : 0
    if mergesShards {
      configuration.hasAutomaticShards = true
      configuration.spareShards = 0
      configuration.scaling = swarm.scaling
    }
    // Nothing evicts by the rules of an old log.
    configuration.supportedVersion = max(nodes[index].version, cache == nil ? .v1 : .floor)
    configuration.maximumValueBytes = 1 << 20
    configuration.hostLimits = swarm.hostLimits
    cache?.configure(&configuration, ofNode: index)
    var limits = Self.limits(world, host: index)
    limits.receiveBlocks = swarm.receiveBlocks
    do {
      let reactor = try Reactor(limits, logger: Self.silentLogger)
      try reactor.begin()
      nodes[index].reactor = reactor
      nodes[index].store = try HostedStore(configuration, on: reactor, logger: logger(of: node))
    } catch {
      fail(.durability, "node \(node) does not start: \(error)")
      return
    }
    nodes[index].wakesAt = nil
    note("node \(node) starts")
  }

  /// Releases the store and the reactor of a crashed host.
  func releaseCrashed(_ index: Int) {
    guard let reactor = nodes[index].reactor else { return }
    nodes[index].store?.abandon()
    // Let its pending operations complete as cancelled, which closes their files.
    for _ in 0..<100 where reactor.isDue { runIteration(reactor) }
    reactor.end()
    nodes[index].store = nil
    nodes[index].reactor = nil
  }

  func tearDown() {
    for index in nodes.indices {
      world.crash(index, isSilent: true)
      releaseCrashed(index)
    }
    for client in clients { client.stop() }
    workload.trace = nil
    clientReactor.end()
    try? Files.removeTree(folder)
  }

  // MARK: Time

  /// Runs something later.
  func schedule(after delay: Duration, _ body: @escaping () -> Void) {
    actionCount += 1
    actions.append(ScheduledAction(at: world.now + delay, number: actionCount, body: body))
  }

  private func runIteration(_ reactor: Reactor) {
    statistics.turns += 1
    do {
      try reactor.turn()
    } catch {
      fail(.order, "a reactor failed: \(error)")
    }
    for line in lines.take() { note(line) }
  }

  /// Runs some reactors until none has work at the current instant.
  private func runUntilIdle(_ reactors: [Reactor]) {
    for _ in 0..<Self.turnsMax {
      let before = statistics.turns
      for reactor in reactors where reactor.isDue { runIteration(reactor) }
      if statistics.turns == before { return }
    }
    fail(.liveness, "livelock: nodes stay busy while virtual time stands still")
  }

  /// Runs the simulation until `end`, a violated invariant, or `isDone` returns true.
  func drive(until end: Instant, _ isDone: () -> Bool = { false }) {
    while failure == nil, world.now < end, !isDone() {
      // Only actions and `observe` start, pause or stop a node.
      let reactors = nodes.compactMap { $0.isPaused ? nil : $0.reactor } + [clientReactor]
      let next = actions.reduce(min(end, world.now + Self.observeInterval)) { min($0, $1.at) }
      repeat {
        runUntilIdle(reactors)
        if world.advance(until: reactors.reduce(next) { min($0, $1.nextTimer ?? next) }) {
          statistics.events += 1
        }
      } while world.now < next && failure == nil
      runDueActions()
      observe()
    }
  }

  private func runDueActions() {
    let due = actions.filter { $0.at <= world.now }
    guard !due.isEmpty else { return }
    actions.removeAll { $0.at <= world.now }
    let order = due.sorted { ($0.at, $0.number) < ($1.at, $1.number) }
    for action in order { action.body() }
  }

  /// Checks for unexpected divergence, and restarts nodes that stopped themselves, as they must
  /// when a disk fails.
  private func observe() {
    cache?.observe(self)
    if let message = otherWorkloads?.failure { return fail(.linearizability, message) }
    for index in nodes.indices where nodes[index].wakesAt == nil {
      guard let store = nodes[index].store else { continue }
      let audits = store.audits
      if audits.undecided > 0 || audits.begunAnew > (index == corrupted ? 1 : 0) {
        return fail(.agreement, "node \(index + 1) detected diverged states: \(audits)")
      }
      let skew = Int64(store.time) - Int64(clientReactor.wallClockMilliseconds)
      // A node that has just resumed has not read its monotonic clock yet.
      let isCurrent = nodes[index].reactor.map { world.now - $0.now < .milliseconds(100) } == true
      if badClock == nil, isCurrent, skew != 0 {
        return fail(.order, "all clocks are right, but node \(index + 1) is off by \(skew) ms")
      }
      guard let error = store.failure else { continue }
      if error.code == .ioFailed, !brokenDisks.contains(index) {
        return fail(.liveness, "node \(index + 1) stops although its disk works: \(error)")
      }
      statistics.stopped += 1
      note("node \(index + 1) stops: \(error)")
      crash(index, isSilent: false, outage: .milliseconds(500))
    }
  }

  // MARK: The run

  func run() -> NodeSimulationReport {
    if let cache { return run(cache) }
    for client in clients { client.start() }
    startTransactions()
    scheduleUpgrade { [unowned self] in
      startTransactions()
      otherWorkloads = OtherWorkloads(self)
      simulatedOperator?.start()
    }
    if mergesShards { watchMerges() }
    if options.hasFaults { scheduleFault() }
    if options.splitsShards { scheduleSplit() }
    drive(until: start + options.duration)
    if failure == nil { heal() }
    if failure == nil { check() }
    return report()
  }

  private func run(_ cache: SimulatedCache) -> NodeSimulationReport {
    cache.start(in: self)
    scheduleUpgrade()
    if options.hasFaults { scheduleFault() }
    drive(until: start + options.duration)
    endFaults()
    cache.end(in: self)
    expectEventually("the replicas do not converge") { isUpgraded() && hasConverged() }
    return report()
  }

  private func endFaults() {
    isHealed = true
    clientsIdleUntil = start
    for index in nodes.indices { upgrade(index) }
    actions = []
    healAll()
  }

  private func heal() {
    endFaults()
    note("all faults are healed")
    let healedAt = world.now
    simulatedOperator?.finish()
    let goals = clients.map { $0.answered + 5 }
    drive(until: world.now + options.timeout) {
      zip(clients, goals).allSatisfy { $0.answered >= $1 }
    }
    guard failure == nil else { return }
    for (index, goal) in goals.enumerated() where clients[index].answered < goal {
      return fail(.liveness, "client \(index) gets no replies: \(state())")
    }
    if !options.isSteady { extraPause = .milliseconds(100) }
    expectEventually("a node does not join or leave in time") { simulatedOperator?.isDone ?? true }
    expectEventually("the cluster version does not rise", isUpgraded)
    expectEventually("a shard is not split in time", areSplitsOver)
    if mergesShards, swarm.splitsTwice, !options.isSteady { splitTwice() }
    otherWorkloads?.endBackups()
    if swarm.breaksLink { checkBrokenLink(serving: clients) }
    if swarm.replacesDisks, !options.isSteady { replaceDisks() }
    if options.isSteady { checkUnderLoad() }
    for client in clients { client.stop() }
    extraPause = .zero
    otherWorkloads?.end()
    endTransactions()
    expectEventually("the replicas do not reach their planned nodes and converge", hasConverged)
    if failure == nil { compareSnapshots() }
    statistics.recovery = (world.now.nanoseconds - healedAt.nanoseconds)
  }

  /// Runs until a condition holds, and fails the run if the timeout expires first.
  func expectEventually(_ message: String, _ isDone: () -> Bool) {
    let deadline = world.now + options.timeout
    var interval = Duration.milliseconds(10)
    while failure == nil, !isDone() {
      if world.now >= deadline { return fail(.liveness, "\(message): \(state())") }
      drive(until: world.now + interval)
      interval = min(interval * 2, .milliseconds(options.isSteady ? 10 : 160))
    }
  }

  /// Whether every group is on the nodes that the plan wants it on and on no others.
  func isPlaced() -> Bool {
    let stores = nodes.compactMap(\.store)
    guard stores.count == nodes.count(where: \.exists) else { return false }
    let reports = stores.map(\.status)
    for (store, report) in zip(stores, reports) {
      guard report.voteless.isEmpty, report.nodes.map(\.id) == reports.map(\.node),
        store.groups[store.mapGroup].members.map(\.rawValue).sorted() == reports.map(\.node)
      else { return false }
      for shard in report.shards + (report.spares ?? []) {
        guard shard.planned == shard.members,
          shard.members.contains(report.node) == (shard.role != "none")
        else { return false }
      }
    }
    return true
  }

  /// Whether all groups are placed, and the replicas of each have the same applied slot and
  /// contents.
  func hasConverged() -> Bool {
    guard isPlaced() else { return false }
    let stores = nodes.compactMap(\.store)
    return stores[0].groups.indices.allSatisfy { group in
      let copies = stores.filter { $0.groups[group].role != nil }
      let groups = copies.map { $0.groups[group] }
      guard let first = groups.first, copies.count == first.members.count,
        groups.allSatisfy({ $0.applied == first.applied && $0.commit == first.applied })
      else { return false }
      if Set(copies.map { $0.digest(of: first.id) }).count > 1 {
        fail(.agreement, "shard \(first.id) differs at slot \(first.applied)")
      }
      return true
    }
  }

  /// The digests cover only keys and replies. Snapshots also have sessions, locks and blocked clients.
  private func compareSnapshots() {
    let stores = nodes.compactMap(\.store)
    for (index, group) in stores[0].groups.enumerated() {
      // A removed replica has no role, but keeps its outdated state until its drop is durable.
      let members = stores.filter { $0.groups[index].role != nil }
      let snapshots = members.compactMap { $0.snapshot(of: group.id) }
      guard let first = snapshots.first, let other = snapshots.first(where: { $0 != first }) else {
        continue
      }
      let offset = zip(first, other).prefix { $0 == $1 }.count
      fail(.agreement, "the snapshots of group \(group.id) differ from byte \(offset) on")
    }
  }

  private func state() -> String {
    existingNodes.map { index in
      guard let store = nodes[index].store else { return "\n  node \(index + 1) is down" }
      let report = store.status
      let plan = (report.shards + (report.spares ?? [])).map { "\($0.id) on \($0.planned ?? [])" }
      let groups = store.groups.filter { $0.role != nil }.map {
        "\n    group \($0.id), led by \($0.leader.map(String.init(describing:)) ?? "no node"), "
          + "at \($0.applied)/\($0.commit)/\($0.last): "
          + [$0.membership, $0.nextMembership].compactMap { $0.map { "\($0)" } }
          .joined(separator: " then ")
      }
      return "\n  node \(index + 1) knows of \(report.nodes.map(\.id)), and plans "
        + plan.joined(separator: ", ") + groups.joined()
    }.joined()
  }

  private func check() {
    guard let (key, verdict) = history.check(keys: options.keys) else { return }
    if verdict == .undecided {
      statistics.isUndecided = true
    } else {
      brokenKey = key
      fail(.linearizability, "the history of key \(key) is not linearizable")
    }
  }

  func fail(_ kind: SimulationFailure.Kind, _ message: String) {
    guard failure == nil else { return }
    failure = SimulationFailure(
      kind: kind, message: message, time: world.now.nanoseconds - start.nanoseconds)
  }

  /// Adds a line to the trace. A line about a key is shown only if that key fails.
  func note(_ line: String, about key: Int? = nil) {
    let time = (world.now.nanoseconds - start.nanoseconds) / 1000
    trace.append((key, "\(time) us  \(line)"))
  }

  func report() -> NodeSimulationReport {
    let counted = world.statistics
    statistics.acknowledged = history.acknowledged
    statistics.commands = otherWorkloads?.commandCount ?? 0
    statistics.tornWrites = Int(counted.tornWrites)
    statistics.lostSectors = Int(counted.lostSectors)
    // The data folder's path differs between runs, so it is removed from the trace.
    let lines = trace.filter { $0.key == nil || $0.key == brokenKey }.map {
      $0.line.replacing(folder, with: "")
    }
    return NodeSimulationReport(
      seed: seed, failure: failure, traceHash: world.digest,
      trace: failure != nil || options.isTracing ? lines : [],
      virtualTime: world.now.nanoseconds - start.nanoseconds, statistics: statistics)
  }
}
