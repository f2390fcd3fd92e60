import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import Glibc
import Logging

/// The cluster of one run: the world, the nodes in it, the clients, and the loop that drives them.
///
/// Hosts 0 and on are the nodes, the founders first; the last one is where the clients are.
final class NodeCluster {
  /// One node, through all its lives.
  struct Node {
    /// Whether it has a machine: not before it joins, and not when that is gone for good.
    var exists = false
    /// The nodes that it is told of at each start, if it has joined the cluster.
    var peers: [Int]?
    var reactor: Reactor?
    var store: HostedStore?
    /// When a pause or an outage ends.
    var wakesAt: Instant?
    var isUp: Bool { store != nil }
    var isPaused: Bool { isUp && wakesAt != nil }
  }

  /// What is due at some time, besides what the world itself does.
  private struct Doing {
    var at: Instant
    var number: Int
    var body: () -> Void
  }

  let seed: UInt64
  let options: NodeSimulation.Options
  let world: World
  var random: SplitMix
  var nodes: [Node]
  var history = History()
  var statistics = NodeSimulationReport.Statistics()
  /// Set by the first promise that is broken.
  private(set) var failure: SimulationFailure?
  private(set) var isHealed = false
  /// Until then clients begin nothing new, so that shards fall quiet.
  var lullEnd: Instant
  /// The node whose clock jumps.
  var badClock: Int?
  /// Splits that were cancelled when their slots were frozen.
  var ambushed: [SlotTable.Split] = []
  /// The node on which a divergence was planted.
  var corrupted: Int?
  private var clients: [RegisterClient] = []
  let admin: AdminClient
  /// Who lets nodes come and go; `nil` in runs where none does.
  private(set) var steward: Steward?
  private let clientReactor: Reactor
  private let start: Instant
  private let folder: String
  private var doings: [Doing] = []
  private var doingCount = 0
  /// What happened; with a key where it is an operation on that.
  private var trace: [(key: Int?, line: String)] = []
  private let lines = TraceLog.Lines()
  /// The key whose answers fit no order.
  private var brokenKey: Int?

  static let logBytesTarget = 1 << 20
  private static let turnsMax = 100_000
  private static let clusterPort: UInt16 = 7000
  private static let plainPort: UInt16 = 7100
  private static let peerPort: UInt16 = 7200

  init(seed: UInt64, options: NodeSimulation.Options) throws {
    self.seed = seed
    self.options = options
    random = SplitMix(seed: seed)
    // Faults meet each other more often where there are only the founders: so it is in every third run.
    let nodeCount = options.nodes + (seed % 3 == 0 ? 0 : options.newcomers)
    var weather = World.Options(seed: seed, hosts: nodeCount + 1)
    if options.hasFaults {
      weather.latency.spread = .microseconds(Int64(random.uniform(50...5_000)))
      weather.disk.spread = .microseconds(Int64(random.uniform(50...10_000)))
      weather.shortSends = Double(random.uniform(0...200)) / 1000
    }
    weather.disksLie = options.disksLie
    weather.losesSectors = options.hasFaults
    world = World(weather)
    start = world.now
    lullEnd = start
    folder = "\(options.folder)/cyclades-simulation-\(getpid())-\(seed)"
    nodes = Array(repeating: Node(), count: nodeCount)
    clientReactor = try Reactor(Self.limits(world, host: nodeCount), logger: Self.silence)
    admin = AdminClient(clientReactor)
    try clientReactor.begin()
    for index in 0..<options.nodes { add(index) }
    if nodeCount > options.nodes { steward = Steward(self) }
    for index in 0..<options.clients { clients.append(RegisterClient(index, self, clientReactor)) }
  }

  private static let silence = Logger(label: "simulation") { _ in SwiftLogNoOpLogHandler() }

  /// What a node logs is part of the trace, where one was asked for.
  private func logger(of node: NodeID) -> Logger {
    guard options.isTracing else { return Self.silence }
    return Logger(label: "node \(node)") { [lines] in TraceLog(label: $0, lines: lines) }
  }

  private static func limits(_ world: World, host: Int) -> ReactorConfiguration {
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

  /// One of the nodes that have a machine, whether it runs or not.
  func someNode() -> Int {
    let existing = nodes.indices.filter { nodes[$0].exists }
    return existing[random.index(below: existing.count)]
  }

  /// Starts a node with an empty disk; one that is told of no peers founds the cluster.
  func add(_ index: Int, peers: [Int]? = nil) {
    nodes[index] = Node(exists: true, peers: peers)
    boot(index)
  }

  /// Switches a node's machine off; its disk is never seen again.
  func scrap(_ index: Int) {
    if nodes[index].isUp { world.crash(index, isSilent: true) }
    bury(index)
    nodes[index] = Node()
    FolderRemoval.remove("\(folder)/\(index + 1)")
  }

  /// Starts a node on what its disk holds.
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
    // Shorter than many outages, so that nodes are given up, and come back.
    configuration.evictionGrace = .milliseconds(1500)
    configuration.clusterListen = World.address(of: index, port: Self.clusterPort)
    configuration.plainListen = plainAddress(index)
    configuration.shards = shardCount
    configuration.spareShards = options.splitsShards ? shardCount : 0
    configuration.maximumValueBytes = 1 << 20
    configuration.hostLimits.segmentBytes = 512 << 10
    configuration.hostLimits.logBytesTarget = Self.logBytesTarget
    do {
      let reactor = try Reactor(Self.limits(world, host: index), logger: Self.silence)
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

  /// Takes down what ran on a host that has crashed.
  func bury(_ index: Int) {
    guard let reactor = nodes[index].reactor else { return }
    nodes[index].store?.abandon()
    // What it waited for ends as cancelled, and lets go of files.
    for _ in 0..<100 where reactor.isDue { take(reactor) }
    reactor.end()
    nodes[index].store = nil
    nodes[index].reactor = nil
  }

  func tearDown() {
    for index in nodes.indices {
      world.crash(index, isSilent: true)
      bury(index)
    }
    for client in clients { client.stop() }
    clientReactor.end()
    FolderRemoval.remove(folder)
  }

  // MARK: Time

  /// Runs something later.
  func schedule(after delay: Duration, _ body: @escaping () -> Void) {
    doingCount += 1
    doings.append(Doing(at: world.now + delay, number: doingCount, body: body))
  }

  private func take(_ reactor: Reactor) {
    statistics.turns += 1
    do {
      try reactor.turn()
    } catch {
      fail(.order, "a reactor failed: \(error)")
    }
    for line in lines.take() { note(line) }
  }

  /// Lets everybody do what is due at this instant.
  private func settle() {
    var turns = 0
    var isIdle = false
    while !isIdle {
      isIdle = true
      for node in nodes where !node.isPaused {
        guard let reactor = node.reactor, reactor.isDue else { continue }
        take(reactor)
        isIdle = false
      }
      if clientReactor.isDue {
        take(clientReactor)
        isIdle = false
      }
      turns += 1
      if turns == Self.turnsMax { return fail(.liveness, "nodes are busy without time going by") }
    }
  }

  /// Drives everything until `end`, a broken promise, or when `isDone` says so.
  func drive(until end: Instant, _ isDone: () -> Bool = { false }) {
    while failure == nil, world.now < end, !isDone() {
      settle()
      var next = end
      for node in nodes where !node.isPaused {
        if let timer = node.reactor?.nextTimer { next = min(next, timer) }
      }
      if let timer = clientReactor.nextTimer { next = min(next, timer) }
      for doing in doings { next = min(next, doing.at) }
      if world.advance(until: next) { statistics.events += 1 }
      runDoings()
      observe()
    }
  }

  private func runDoings() {
    let due = doings.filter { $0.at <= world.now }
    guard !due.isEmpty else { return }
    doings.removeAll { $0.at <= world.now }
    let order = due.sorted { ($0.at, $0.number) < ($1.at, $1.number) }
    for doing in order { doing.body() }
  }

  /// Nodes that stopped by themselves, as they must when a disk fails, are started anew later.
  private func observe() {
    for index in nodes.indices where nodes[index].wakesAt == nil {
      guard let store = nodes[index].store else { continue }
      if store.audits.undecided > 0 || store.audits.begunAnew > (index == corrupted ? 1 : 0) {
        return fail(.agreement, "node \(index + 1) found that states differ: \(store.audits)")
      }
      guard let error = store.failure else { continue }
      statistics.stopped += 1
      note("node \(index + 1) stops: \(error)")
      crash(index, isSilent: false, outage: .milliseconds(500))
    }
  }

  // MARK: The run

  func run() -> NodeSimulationReport {
    for client in clients { client.start() }
    if options.hasFaults { scheduleFault() }
    if options.splitsShards { scheduleSplit() }
    steward?.start()
    drive(until: start + options.duration)
    if failure == nil { heal() }
    if failure == nil { check() }
    return report()
  }

  private func heal() {
    isHealed = true
    lullEnd = start
    doings = []
    healAll()
    note("everything is healed")
    let healedAt = world.now
    steward?.finish()
    let goals = clients.map { $0.answered + 5 }
    drive(until: world.now + options.patience) {
      zip(clients, goals).allSatisfy { $0.answered >= $1 }
    }
    guard failure == nil else { return }
    for (index, goal) in goals.enumerated() where clients[index].answered < goal {
      return fail(.liveness, "client \(index) is not answered: \(state())")
    }
    demand("a node does not come or go in time") { steward?.isDone ?? true }
    demand("a shard is not split in time", areSplitsOver)
    if options.isSteady { checkUnderLoad() }
    for client in clients { client.stop() }
    demand("the nodes do not become what the plan says, and equal", isSettled)
    statistics.recovery = (world.now.nanoseconds - healedAt.nanoseconds)
  }

  /// Goes on until something holds; the run fails when that takes too long.
  func demand(_ complaint: String, _ isSo: () -> Bool) {
    let deadline = world.now + options.patience
    while failure == nil, !isSo() {
      if world.now >= deadline { return fail(.liveness, "\(complaint): \(state())") }
      drive(until: world.now + .milliseconds(10))
    }
  }

  /// Whether every group is on the nodes that the plan wants it on and on no others.
  func isPlaced() -> Bool {
    let stores = nodes.compactMap(\.store)
    guard stores.count == nodes.count(where: \.exists) else { return false }
    let reports = stores.map(\.status)
    for (store, report) in zip(stores, reports) {
      guard report.voteless.isEmpty, report.nodes.map(\.id) == reports.map(\.node),
        store.groups.last?.members.map(\.rawValue).sorted() == reports.map(\.node)
      else { return false }
      for shard in report.shards + (report.spares ?? []) {
        guard shard.planned == shard.members,
          shard.members.contains(report.node) == (shard.role != "none")
        else { return false }
      }
    }
    return true
  }

  /// Whether all groups are placed, and the copies of each stand at the same slot, with the same content.
  private func isSettled() -> Bool {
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

  private func state() -> String {
    nodes.indices.filter { nodes[$0].exists }.map { index in
      guard let store = nodes[index].store else { return "\n  node \(index + 1) is down" }
      let report = store.status
      let plan = (report.shards + (report.spares ?? [])).map { "\($0.id) on \($0.planned ?? [])" }
      let groups = store.groups.filter { $0.role != nil }.map {
        "\n    group \($0.id), led by \($0.leader.map(String.init(describing:)) ?? "nobody"), "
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
      fail(.linearizability, "the answers about key \(key) fit no order")
    }
  }

  func fail(_ kind: SimulationFailure.Kind, _ message: String) {
    guard failure == nil else { return }
    failure = SimulationFailure(
      kind: kind, message: message, time: world.now.nanoseconds - start.nanoseconds)
  }

  /// Adds to the trace; what is about a key is shown only if that one fails.
  func note(_ line: String, about key: Int? = nil) {
    let time = (world.now.nanoseconds - start.nanoseconds) / 1000
    trace.append((key, "\(time) us  \(line)"))
  }

  private func report() -> NodeSimulationReport {
    let counted = world.statistics
    statistics.acknowledged = history.acknowledged
    statistics.tornWrites = Int(counted.tornWrites)
    statistics.lostSectors = Int(counted.lostSectors)
    // Where the folders are differs from run to run, and is no part of the trace.
    let lines = trace.filter { $0.key == nil || $0.key == brokenKey }.map {
      $0.line.replacing(folder, with: "")
    }
    return NodeSimulationReport(
      seed: seed, failure: failure, traceHash: world.digest,
      trace: failure != nil || options.isTracing ? lines : [],
      virtualTime: world.now.nanoseconds - start.nanoseconds, statistics: statistics)
  }
}
