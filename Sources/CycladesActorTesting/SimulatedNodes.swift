import CycladesActors
import CycladesOperations
import CycladesPaxos
import CycladesReplicated
import CycladesReplication
import CycladesTransport
import Logging

/// The nodes of a simulation, their faults, and the virtual clock.
final class SimulatedNodes {
  private typealias Node = (shards: SimulatedShardNode<ActorShard>, cluster: ActorCluster)

  /// A cluster may outlive its simulation.
  private final class Weak {
    weak var nodes: SimulatedNodes?

    init(_ nodes: SimulatedNodes) { self.nodes = nodes }
  }

  let executor = SteppedExecutor()
  var injectsFaults = true
  /// While it is set, no node leads actors, so the shards stay in format 1.
  var isWritingOldLog = false
  /// There is one at a time, so that every shard can keep a quorum.
  private(set) var hasFault = false
  /// Whether deploys, joins and leaves are the only faults.
  private let isPlanned: Bool
  /// False in one seed of eight, whose cluster is as release 0.5.0 founded it.
  private let sharesGroups: Bool
  let world: World
  private let start: Instant
  let types: ActorTypes
  private let options: ActorOptions
  /// `nil` if there is one release.
  private var rollout: Rollout?
  /// All that have run the new release, also those that have ended.
  private(set) var upgradedClusters: [ActorCluster] = []
  let folder: String
  private let restore: AppRestore?
  private var random: SplitMix
  private var nodes: [NodeID: Node] = [:] { didSet { listNodes() } }
  private(set) var ids: [NodeID] = []
  private var paused: NodeID? { didSet { listNodes() } }
  /// Of the nodes that are not paused. Listing them in each step would take a quarter of a run.
  private var reactors: [Reactor] = []
  /// Overlaps the faults of nodes.
  private var downShard: UInt32?
  /// When the last fault of each node ends.
  private(set) var healthyFrom: [NodeID: Duration] = [:]
  /// Whether each of the nodes that join and leave should be a member.
  private var guests: [NodeID: Bool] = [:]
  /// Sorted by time, the latest first.
  private var timers: [(at: Instant, body: () throws -> Void)] = []
  private var failure: ReplicationError?
  private var damagedNode: NodeID?
  /// Of the nodes whose disks can fill up.
  var disks: [NodeID: SmallDisk] = [:]
  /// The wall clock at the start, in milliseconds.
  private(set) var epoch: UInt64 = 0

  static let founders: [NodeID] = [1, 2, 3]
  private static let hostCount = 5

  init(
    _ types: ActorTypes, _ options: ActorOptions, _ seed: UInt64, folder: String, backup: String?,
    next: Rollout.Release?, isPlanned: Bool
  ) throws {
    self.isPlanned = isPlanned
    sharesGroups = seed % 16 < 14
    rollout = next.map { Rollout(from: (types, options), to: $0) }
    restore = backup.map {
      AppRestore(actorsFrom: $0, types: types.names, options)
    }
    (self.types, self.options, self.folder) = (types, options, folder)
    world = World(.init(seed: seed, hosts: Self.hostCount))
    (start, random) = (world.now, SplitMix(seed: seed))
    // With a slow clock, a leader that is cut off outlasts the election of its successor.
    if !isPlanned, Bool.random(using: &random) {
      world.setClock(of: 0, offset: .zero, drift: -700_000)
    }
    for id in Self.founders { try boot(id) }
    epoch = nodes[2]!.shards.access.reactor.wallClockMilliseconds
    schedule(after: .seconds(1), injectFault)
    changeLayout()
    if !isPlanned, options.sealBytes != nil, seed % 4 == 1 {
      damagedNode = Self.founders.randomElement(using: &random)
      damageRuns(of: damagedNode!)
    }
    if !isPlanned, Bool.random(using: &random) {
      let shard = UInt32.random(in: 0..<UInt32(options.shards), using: &random)
      schedule(after: duration(0..<4000)) { [unowned self] in
        downShard = shard
        schedule(after: duration(1000..<4000)) { [unowned self] in downShard = nil }
      }
    }
  }

  func end() {
    for id in ids { crash(id, isSilent: false) }
    timers = []
    // Lets the tasks that waited for the nodes end.
    for _ in 0..<1000 where !executor.step() { break }
  }

  /// Without faults only the founders, because a node that has left may be cut off for good.
  var clusters: [ActorCluster] {
    ids.filter { injectsFaults || Self.founders.contains($0) }.map { nodes[$0]!.cluster }
  }

  func coordinator(at id: NodeID, _ runtime: any BackupRuntime) -> BackupCoordinator {
    BackupCoordinator([nodes[id]!.shards.calls], shardCount: options.shards, runtime: runtime)
  }

  /// Proposes a command past the actors. A node that crashes meanwhile never calls `done`.
  func write(_ command: [UInt8], to shard: UInt32, at id: NodeID, _ done: @escaping (Bool) -> Void)
  {
    nodes[id]?.shards.access.write(command, to: shard) { done((try? $0.get()) != nil) }
  }

  var elapsed: Duration { world.now - start }

  /// Of each node and shard, while it leads.
  var terms: [UInt64?] {
    ids.flatMap { id in (0..<UInt32(options.shards)).map { nodes[id]!.shards.access.term(of: $0) } }
  }

  func ballastByteCount(of id: NodeID) -> Int { nodes[id]?.shards.ballastByteCount ?? 0 }

  var runCountMax: Int {
    let accesses = ids.map { nodes[$0]!.shards.access }
    return (0..<UInt32(options.shards)).flatMap { shard in
      accesses.map { $0.machine(of: shard)?.state.runs.count ?? 0 }
    }.max() ?? 0
  }

  func checkStoredSizes() throws {
    for access in ids.map({ nodes[$0]!.shards.access }) {
      for shard in 0..<UInt32(options.shards) where access.term(of: shard) != nil {
        try access.machine(of: shard)?.state.checkSizes()
      }
    }
  }

  var canReadAllRuns: Bool {
    ids.allSatisfy { id in
      (0..<UInt32(options.shards)).allSatisfy { shard in
        (try? nodes[id]!.shards.access.machine(of: shard)?.state.checkSizes() ?? ()) != nil
      }
    }
  }

  // MARK: Time

  func schedule(after delay: Duration, _ body: @escaping () throws -> Void) {
    let time = world.now + max(delay, .zero)
    timers.insert((time, body), at: timers.firstIndex { $0.at <= time } ?? timers.count)
  }

  /// Does all that is due, and then advances the clock.
  func step() throws {
    while let timer = timers.last, timer.at <= world.now { try timers.removeLast().body() }
    if !disks.isEmpty { measureDisks() }
    var hasWorked = executor.step()
    for reactor in reactors where reactor.isDue {
      try reactor.turn()
      hasWorked = true
    }
    if let failure { throw failure }
    if hasWorked { return }
    var next = timers.last?.at ?? world.now + .seconds(1)
    for reactor in reactors { next = min(next, reactor.nextTimer ?? next) }
    _ = world.advance(until: next)
  }

  // MARK: Nodes

  private func listNodes() {
    ids = nodes.keys.sorted()
    reactors = ids.filter { $0 != paused }.map { nodes[$0]!.shards.access.reactor }
  }

  private func boot(_ id: NodeID) throws {
    var logger = Logger(label: "node \(id)")
    logger.logLevel = .critical
    let (types, options) = rollout?.release(of: id) ?? (self.types, self.options)
    let shards = try SimulatedShardNode(
      id, ActorShard(), shards: options.shards, founders: Self.founders, in: world,
      directory: "\(folder)/\(id)", restoring: restore, appVersion: options.appVersion,
      holdsAppVersion: rollout != nil, sharesGroups: sharesGroups, logger: logger
    ) { [weak self] in self?.failure = $0 }
    let access = FaultyShardAccess(shards.access) { [weak self] shard in
      guard let self, injectsFaults, !isPlanned else { return false }
      return downShard == shard || Int.random(in: 0..<200, using: &random) == 0
    } writeDelay: { [weak self] in
      guard let self, injectsFaults, isPlanned, Int.random(in: 0..<4, using: &random) == 0 else {
        return nil
      }
      return duration(0..<400)
    } mayLead: { [weak self] in
      self?.isWritingOldLog != true
    }
    let cluster = ActorCluster(
      simulating: access, types, options, executor: executor, logger: logger
    ) { [owner = Confined(Weak(self))] in await owner.value.nodes?.sleep(for: $0) }
    nodes[id] = (shards, cluster)
    // A repair would otherwise hide it.
    for shard in 0..<UInt32(options.shards)
    where id != damagedNode && access.machine(of: shard)?.state.runs.damagedCount ?? 0 > 0 {
      throw ReplicationError(.damagedLog, "node \(id) has lost a run of shard \(shard)")
    }
    guard let rollout else { return }
    if rollout.isUpgraded(id) { upgradedClusters.append(cluster) }
    checkRelease(of: cluster, isStarting: true)
  }

  /// Runs a node's checks of its release, as long as the node does.
  private func checkRelease(of cluster: ActorCluster, isStarting: Bool) {
    guard nodes[cluster.node]?.cluster === cluster else { return }
    let (owner, directory) = (Confined(self), "\(folder)/\(cluster.node)")
    Task.detached(executorPreference: executor) {
      do {
        if isStarting { try await cluster.admitRelease(in: directory) }
      } catch {
        owner.value.failure = ReplicationError(
          .incompatibleVersion, "node \(cluster.node) refuses to start: \(error)")
      }
      await cluster.scanDueReplicas()
      owner.value.schedule(after: .milliseconds(200)) { [unowned nodes = owner.value] in
        nodes.checkRelease(of: cluster, isStarting: false)
      }
    }
  }

  /// Stops a founder, and starts it with the other release; false if the rollout is over.
  @discardableResult func deploy() -> Bool {
    guard let id = rollout?.advance(mayTurn: injectsFaults, using: &random) else { return false }
    hasFault = true
    nodes[id]!.shards.stop { [unowned self] in
      schedule(after: .zero) { [unowned self] in
        crash(id, isSilent: false)
        endFault(of: id, after: duration(10..<500)) { [unowned self] in try boot(id) }
      }
    }
    return true
  }

  private func crash(_ id: NodeID, isSilent: Bool) {
    guard let node = nodes.removeValue(forKey: id) else { return }
    node.shards.crash(isSilent: isSilent)
    node.cluster.abandon()
  }

  private func isolate(_ id: NodeID, _ isIsolated: Bool) {
    for other in 0..<Self.hostCount where other != id.host {
      world.block(from: id.host, to: other, isIsolated)
      world.block(from: other, to: id.host, isIsolated)
    }
  }

  // MARK: Faults

  private func duration(_ milliseconds: Range<Int>) -> Duration {
    .milliseconds(Int.random(in: milliseconds, using: &random))
  }

  /// Asks for what load and size would: another group, or leaders elsewhere.
  private func changeLayout() {
    schedule(after: duration(200..<6000)) { [unowned self] in
      guard injectsFaults else { return }
      let access = nodes[ids.randomElement(using: &random)!]!.shards.access
      switch Int.random(in: 0..<8, using: &random) {
      case 0: access.request(.spreadLeaders)
      case 1: access.request(.gatherLeaders(on: access.node))
      default: access.request(.groups(atLeast: access.layout.current.groupCount + 1))
      }
      changeLayout()
    }
  }

  /// The most groups that any node knows of.
  var groupCount: Int { nodes.values.map(\.shards.access.layout.current.groupCount).max() ?? 0 }

  private func damageRuns(of id: NodeID) {
    schedule(after: duration(500..<3000)) { [unowned self] in
      guard injectsFaults else { return }
      RunDamage.inject(in: "\(folder)/\(id)", using: &random)
      healthyFrom[id] = .seconds(1 << 30)
      damageRuns(of: id)
    }
  }

  private func injectFault() throws {
    guard injectsFaults else { return }
    if rollout != nil, Int.random(in: 0..<(isPlanned ? 8 : 2), using: &random) > 0, deploy() {
      return
    }
    let id = ids.randomElement(using: &random)!
    var heal: () throws -> Void = {}
    switch isPlanned ? nil : Int.random(in: 0..<9, using: &random) {
    case .some(0..<3):
      crash(id, isSilent: .random(using: &random))
      heal = { [unowned self] in try boot(id) }
    case .some(3..<5):
      paused = id
      heal = { [unowned self] in paused = nil }
    case .some(5..<7):
      isolate(id, true)
      heal = { [unowned self] in isolate(id, false) }
    case 7: for other in 0..<Self.hostCount where other != id.host { world.reset(id.host, other) }
    default: try changeMembers(at: id)
    }
    hasFault = true
    // A long one outlasts every timeout between nodes.
    let length = duration(Int.random(in: 0..<12, using: &random) == 0 ? 5000..<15_000 : 100..<2500)
    endFault(of: id, after: length, heal)
  }

  private func endFault(of id: NodeID, after length: Duration, _ heal: @escaping () throws -> Void)
  {
    healthyFrom[id] = max(healthyFrom[id] ?? .zero, elapsed + length)
    schedule(after: length) { [unowned self] in
      try heal()
      hasFault = false
      // An operator waits until a node is ready, and perhaps until its shards return to it.
      schedule(after: duration(isPlanned ? 500..<6000 : 50..<1000), injectFault)
    }
  }

  /// A node that has left keeps running.
  private func changeMembers(at id: NodeID) throws {
    let choices: [[NodeID]] = [[4], [5], [4, 5]]
    for guest in choices.randomElement(using: &random)! {
      if nodes[guest] == nil { try boot(guest) }
      guests[guest, default: false].toggle()
      nodes[id]?.shards.change(guest, isAdding: guests[guest]!) { _ in }
    }
  }
}

extension NodeID {
  var host: Int { Int(rawValue) - 1 }
}
