import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesState
import CycladesTransport
import Foundation
import Logging

@testable import CycladesReplicated

/// The numbers of the commands that a shard has applied, in order.
struct Numbers: QueryableState, Codable {
  var entries: [Int] = []

  mutating func apply(_ number: Int, _ context: ApplyContext) -> Int {
    entries.append(number)
    return entries.count
  }

  func answer(_ number: Int) -> Bool { entries.contains(number) }
}

/// Nodes of a sharded `Numbers` in virtual time, with clients that check every outcome.
final class ShardWorld {
  struct Violation: Error, CustomStringConvertible {
    var description: String
  }

  let world: World
  let settings: ShardSettings
  var random: SplitMix
  /// Whether clients write and read, 20 times a second each.
  var isLoaded = true
  /// The cluster version of each node's release, if it is not this one's.
  var releases: [NodeID: UInt32] = [:]
  var paused: Set<NodeID> = []
  /// The running nodes.
  private(set) var nodes: [NodeID: ShardNode<Numbers>] = [:]
  /// The errors with which nodes stopped by themselves.
  private(set) var failures: [NodeID: ReplicationError] = [:]
  /// By shard, every node that a leader has had as a member.
  private(set) var everMembers: [Set<NodeID>]
  /// The most shards that had a learner at one time.
  private(set) var movesPeak = 0
  private(set) var reads = (local: 0, fetched: 0)
  /// By shard, the position at which each acknowledged or observed command was applied.
  private(set) var known: [[Int: Int]]

  private let folder = NSTemporaryDirectory() + "cyclades-sharded-\(UUID())"
  private let coder = CommandCoder<Numbers>()
  let evictionGrace: Duration?
  private let foundingWait: Duration?
  private var limits = HostLimits()
  private var reactors: [NodeID: Reactor] = [:]
  /// The launched nodes that still look for their cluster, and what they have found.
  private var searches: [NodeID: (reactor: Reactor, peers: [NodeID])] = [:]
  private var verdicts: [NodeID: FoundingStart] = [:]
  /// By shard, the longest journal that was read, and the least length that the next must have.
  private var observed: [[Int]]
  private var lengths: [Int]
  /// The commands that reads have shown, and those that failed as not done.
  private var applied: Set<Int> = []
  private var refused: Set<Int> = []
  private var nextNumber = 0
  private var violation: String?
  private var loadDue = Instant(nanoseconds: 0)

  static let nodesMax = 6

  init(
    seed: UInt64 = 1, shards: Int, replicationFactor: Int = 3, founders: [NodeID] = [1, 2, 3],
    commandBytesMax: Int = 1 << 20, evictionGrace: Duration? = nil,
    starting: [NodeID]? = nil, foundingWait: Duration? = nil
  ) throws {
    self.evictionGrace = evictionGrace
    self.foundingWait = foundingWait
    world = World(.init(seed: seed, hosts: Self.nodesMax))
    random = SplitMix(seed: seed)
    settings = ShardSettings(
      shards: shards, replicationFactor: replicationFactor, founders: founders)
    everMembers = Array(repeating: [], count: shards)
    known = Array(repeating: [:], count: shards)
    observed = Array(repeating: [], count: shards)
    lengths = Array(repeating: 0, count: shards)
    limits.commandBytesMax = commandBytesMax
    limits.timeout = .seconds(3)
    // Small enough that new replicas often start from a snapshot.
    limits.segmentBytes = 64 << 10
    limits.logBytesTarget = 128 << 10
    for node in starting ?? founders { try start(node) }
  }

  deinit {
    for node in running { crash(node) }
    for (node, search) in searches { end(search.reactor, of: node) }
    try? FileManager.default.removeItem(atPath: folder)
  }

  var running: [NodeID] { nodes.keys.sorted() }

  // MARK: Nodes

  static func address(_ node: NodeID) -> SocketAddress { World.address(of: node.host, port: 7200) }

  private func prepare(_ node: NodeID, peers ids: Set<NodeID>) throws -> (
    HostConfiguration, Reactor, NameResolver, Logger
  ) {
    var logger = Logger(label: "node \(node)")
    logger.logLevel = .critical
    var options = ReactorConfiguration()
    options.poolBudgetBytes = 64 << 20
    options.receiveBlocks = 16
    options.residence = Residence(world, host: node.host)
    let reactor = try Reactor(options, logger: logger)
    try reactor.begin()
    let peers = Dictionary(uniqueKeysWithValues: ids.map { ($0, Self.address($0)) })
    var host = HostConfiguration(
      cluster: "test", node: node, peers: peers, peerListen: peers[node]!,
      directory: "\(folder)/\(node)", groups: [])
    host.limits = limits
    host.foundingWait = foundingWait
    if let version = releases[node] { host.supportedVersion = version }
    let resolver = NameResolver(reactor) { name, done in
      done(.success(try! SocketAddress(parsing: name)))
    }
    return (host, reactor, resolver, logger)
  }

  /// Starts a node that joins automatically, as `findingCluster` does.
  func launch(_ node: NodeID, peers: [NodeID]) throws {
    failures[node] = nil
    if try HostConfiguration.incarnation(ofBlank: "\(folder)/\(node)") == nil {
      let founders = try HostConfiguration.stored(in: "\(folder)/\(node)")!.founders!
      return try start(node, with: settings(founders), launchedWith: peers)
    }
    var (host, reactor, resolver, logger) = try prepare(node, peers: Set(peers))
    host.founders = peers
    searches[node] = (reactor, peers)
    try FoundingInquiry(automatic: host, names: [:])!.ask(
      on: reactor, resolver: resolver, logger: logger
    ) {
      [weak self] result in
      switch result {
      case .success(let start): self?.verdicts[node] = start
      case .failure(let error): self?.failures[node] = error
      }
    }
  }

  private func settings(_ founders: [NodeID]) -> ShardSettings {
    ShardSettings(
      shards: settings.shards, replicationFactor: settings.replicationFactor, founders: founders)
  }

  private func finishSearches() throws {
    for (node, verdict) in exchange(&verdicts, with: [:]).sorted(by: { $0.key < $1.key }) {
      let search = searches.removeValue(forKey: node)!
      end(search.reactor, of: node)
      try start(
        node, with: settings(verdict.founders), isJoining: verdict.isJoining,
        launchedWith: search.peers)
    }
  }

  private func end(_ search: Reactor, of node: NodeID) {
    world.crash(node.host, isSilent: false)
    for _ in 0..<100 where search.isDue { try? search.turn() }
    search.end()
    world.revive(node.host)
  }

  /// Starts a node that, by default, knows the founders and one node that runs now.
  func start(
    _ node: NodeID, with other: ShardSettings? = nil, isJoining: Bool = false,
    launchedWith peers: [NodeID]? = nil
  ) throws {
    let ids = Set(peers ?? settings.founders + running.prefix(1) + [node])
    var (host, reactor, resolver, logger) = try prepare(node, peers: ids)
    host.isJoining = isJoining
    host.refitsBlankFolder = peers != nil
    do {
      let settings = other ?? settings
      let started = try ShardNode(
        Numbers(), settings, settings.applied(to: host, appVersion: 1),
        addresses: host.peers.mapValues(\.description),
        registration: Registration(addsItself: peers != nil),
        evictionGrace: evictionGrace, reactor: reactor, resolver: resolver, logger: logger
      ) { [weak self] in self?.failures[node] = $0 }
      try started.start()
      (nodes[node], reactors[node]) = (started, reactor)
    } catch {
      reactor.end()
      throw error
    }
  }

  /// Kills a node's process or, with `isSilent`, its machine.
  func crash(_ node: NodeID, isSilent: Bool = false) {
    if let search = searches.removeValue(forKey: node) { end(search.reactor, of: node) }
    guard let dying = nodes.removeValue(forKey: node),
      let reactor = reactors.removeValue(forKey: node)
    else { return }
    world.crash(node.host, isSilent: isSilent)
    dying.host.abandon()
    for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
    reactor.end()
    world.revive(node.host)
  }

  func wipe(_ node: NodeID) throws {
    try FileManager.default.removeItem(atPath: "\(folder)/\(node)")
  }

  /// Runs `body` while some stopped nodes have empty folders in place of theirs, and stops them again.
  func withoutVolumes(of ids: [NodeID], _ body: () throws -> Void) throws {
    let files = FileManager.default
    for id in ids { try files.moveItem(atPath: "\(folder)/\(id)", toPath: "\(folder)/\(id).kept") }
    try body()
    for id in ids {
      crash(id)
      if files.fileExists(atPath: "\(folder)/\(id)") { try wipe(id) }
      try files.moveItem(atPath: "\(folder)/\(id).kept", toPath: "\(folder)/\(id)")
    }
  }

  func block(_ a: NodeID, _ b: NodeID, _ isBlocked: Bool) {
    world.block(from: a.host, to: b.host, isBlocked)
    world.block(from: b.host, to: a.host, isBlocked)
  }

  /// Runs `body` in an iteration of a node's event loop.
  func on(_ node: NodeID, _ body: @escaping (ShardNode<Numbers>) -> Void) {
    reactors[node]!.schedule(after: .zero) { [weak self] in self?.nodes[node].map(body) }
  }

  // MARK: Time

  func run(for duration: Duration) throws {
    let end = world.now + duration
    let reactors =
      running.filter { !paused.contains($0) }.map { self.reactors[$0]! }
      + searches.sorted { $0.key < $1.key }.map(\.value.reactor)
    while world.now < end {
      if world.now >= loadDue {
        loadDue = world.now + .milliseconds(50)
        if isLoaded { submitLoad() }
      }
      while let reactor = reactors.first(where: \.isDue) { try reactor.turn() }
      _ = world.advance(until: min(end, loadDue, reactors.compactMap(\.nextTimer).min() ?? end))
    }
    try finishSearches()
    noteMembers()
    if let violation { throw Violation(description: violation) }
  }

  func run(until what: String, _ isDone: () -> Bool) throws {
    let end = world.now + .seconds(120)
    while !isDone() {
      if world.now > end { throw Violation(description: "never: \(what); \(holders)") }
      try run(for: .milliseconds(100))
    }
  }

  /// Makes a call at a node, and runs until it has completed.
  func call<Value>(
    at node: NodeID, _ body: @escaping (ShardNode<Numbers>, @escaping (Value) -> Void) -> Void
  ) throws -> Value {
    var result: Value?
    on(node) { body($0) { result = .some($0) } }
    try run(until: "the call completes") { result != nil }
    return result!
  }

  func change(_ kind: NodeChange.Kind, of node: NodeID, at caller: NodeID) throws
    -> ReplicationError?
  {
    try call(at: caller) { $0.change(kind, of: node, timeout: .seconds(60), $1) }
  }

  // MARK: Clients

  private func submitLoad() {
    guard let node = running.randomElement(using: &random) else { return }
    let shard = Int.random(in: known.indices, using: &random)
    let reader = running.randomElement(using: &random)!
    nextNumber += 1
    // Now and then, a read begins right after the write, while an older one is in flight.
    let isRace = nextNumber % 8 == 0
    on(node) { [unowned self, number = nextNumber] in
      $0.client.write(try! coder.encode(number), to: UInt32(shard)) { [weak self] result in
        guard let self else { return }
        switch result {
        case .success(let reply): note(number, at: try! coder.output(from: reply) - 1, in: shard)
        case .failure(let error): if error.code == .notDone { refused.insert(number) }
        }
        if isRace { read(shard, at: reader, times: 1) }
      }
    }
    read(shard, at: reader, times: isRace ? 3 : 1)
  }

  private func read(_ shard: Int, at node: NodeID, times: Int) {
    guard times > 0, nodes[node] != nil else { return }
    on(node) { [unowned self] in
      read(shard, at: $0) { [weak self] _ in self?.read(shard, at: node, times: times - 1) }
    }
  }

  private func note(_ number: Int, at position: Int, in shard: Int) {
    lengths[shard] = max(lengths[shard], position + 1)
    let other = known[shard].updateValue(number, forKey: position) ?? number
    if other != number { violation = "shard \(shard) has \(other) and \(number) at \(position)" }
  }

  /// Reads a shard, which must have everything that was known before, and nothing twice.
  private func read(_ shard: Int, at node: ShardNode<Numbers>, _ done: @escaping (Bool) -> Void) {
    let least = lengths[shard]
    node.reader.read(UInt32(shard)) { [weak self] result in
      guard let self, case .success(let view) = result else { return done(false) }
      let (fetched, local) = (view as? FetchedState<Numbers>, view as? StateView<Numbers>)
      if fetched == nil { reads.local += 1 } else { reads.fetched += 1 }
      let entries = try! (fetched?.state() ?? local!.state).entries
      if entries.count < least { violation = "shard \(shard) has \(entries.count) of \(least)" }
      // Comparing arrays is much faster than looking up each entry.
      let common = min(entries.count, observed[shard].count)
      if entries[..<common] != observed[shard][..<common] { violation = "shard \(shard) changed" }
      for position in common..<entries.count {
        note(entries[position], at: position, in: shard)
        if !applied.insert(entries[position]).inserted { violation = "\(entries) has a double" }
      }
      observed[shard] += entries[common...]
      done(true)
    }
  }

  /// Stops the load, and reads every shard at every node.
  func checkAllShards() throws {
    isLoaded = false
    for node in running {
      var results: [Bool] = []
      on(node) { [unowned self] in
        for shard in known.indices { read(shard, at: $0) { results.append($0) } }
      }
      try run(until: "the reads complete") { results.count == known.count }
      if results.contains(false) { throw Violation(description: "node \(node) cannot read") }
    }
    guard applied.isDisjoint(with: refused) else {
      throw Violation(description: "\(applied.intersection(refused)) failed but were applied")
    }
  }

  // MARK: Placement

  private var ledShards: [GroupStatus] {
    nodes.values.flatMap { $0.host.groups.dropLast().filter { $0.role == .leader } }
  }

  private func noteMembers() {
    let led = ledShards
    for status in led { everMembers[Int(status.id)].formUnion(status.members) }
    let moves = led.count { $0.membership?.members.contains { !$0.kind.votes } == true }
    movesPeak = max(movesPeak, moves)
  }

  /// By shard, the running nodes that have a replica.
  var holders: [Set<NodeID>] {
    known.indices.map { shard in
      Set(running.filter { nodes[$0]!.host.machine(of: UInt32(shard)) != nil })
    }
  }

  /// Whether a shard's newest leader counts a node among its members.
  func isMember(_ node: NodeID) -> Bool {
    let all = nodes.values.flatMap(\.host.groups)
    return ledShards.contains { shard in
      shard.members.contains(node) && shard.applied == shard.last
        && !all.contains { $0.id == shard.id && $0.ballot > shard.ballot }
    }
  }

  /// Whether every shard has a leader, and all its members vote.
  var isHealthy: Bool {
    ledShards.count { status in
      status.forgetful.isEmpty && status.nextMembership == nil
        && status.membership?.members.allSatisfy(\.kind.votes) == true
    } == known.count
  }

  /// By node, the number of shards that it leads.
  var leaderships: [NodeID: Int] {
    Dictionary(ledShards.map { ($0.leader!, 1) }, uniquingKeysWith: +)
  }

  /// By shard, the ring's preference list, computed as the documentation describes it.
  func placement(on nodes: [NodeID]) -> [Set<NodeID>] {
    var builder = try! RingBuilder()
    for node in nodes { try! builder.add(.init(id: "\(node)")) }
    let ring = try! builder.build()
    return known.indices.map { shard in
      let list = ring.preferenceList(of: "shard-\(shard)", count: settings.replicationFactor)
      return Set(list.map { NodeID(UInt32($0.id)!) })
    }
  }
}

extension NodeID {
  fileprivate var host: Int { Int(rawValue) - 1 }
}

extension NodeChange.Kind {
  static func add(_ node: NodeID) -> Self {
    let address = ShardWorld.address(node)
    return .add(address: "\(address)", resolved: address, zone: nil, weight: nil)
  }
}
