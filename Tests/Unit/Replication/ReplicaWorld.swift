import CycladesPaxos
import CycladesTransport
import Logging

@testable import CycladesReplication

/// Up to five `Replica`s without their threads, in a simulated world with a name service.
///
/// Node *n* is "node-*n*:7200". Nodes 1 to 3 are the founders; 4 and 5 know only those.
final class ReplicaWorld {
  struct Node {
    let reactor: Reactor
    let feed = LeadershipFeed()
    var core: ReplicaCore?
    var subscription: AsyncStream<Leadership>?
  }

  /// The result of a call; `nil` while it is pending.
  final class Outcome {
    var result: Result<Void, ReplicationError>?
    var error: ReplicationError? { if case .failure(let error) = result { error } else { nil } }
    var isDone: Bool { result != nil && error == nil }
  }

  static let ids: [NodeID] = [1, 2, 3, 4, 5]
  let world: World
  var configurations: [NodeID: ReplicaConfiguration] = [:]
  /// What the names resolve to.
  var addresses: [String: SocketAddress] = [:]
  private(set) var nodes: [NodeID: Node] = [:]
  var paused: Set<NodeID> = []
  /// Called after every event loop iteration.
  var observer: (NodeID) -> Void = { _ in }
  private let folder = TemporaryFolder()
  private var lastCall: UInt64 = 0

  static func name(_ id: NodeID) -> String { "node-\(id):7200" }
  static func host(_ id: NodeID) -> Int { Int(id.rawValue) - 1 }

  /// Starts the founders, and runs until one of them has a token.
  init(seed: UInt64 = 1) throws {
    world = World(World.Options(seed: seed, hosts: 5))
    for id in Self.ids {
      var configuration = ReplicaConfiguration(
        cluster: "test", node: id, peers: [:], directory: "\(folder.path)/\(id)")
      for peer in [1, 2, 3, id] { configuration.peerNames[peer] = Self.name(peer) }
      configuration.isJoining = id > 3
      configuration.limits.segmentBytes = 64 << 10
      configuration.limits.logBytesTarget = 64 << 10
      configurations[id] = configuration
      move(id, toPort: 7200)
    }
    for id in Self.ids[..<3] { try start(id) }
    try run(for: .seconds(5)) { self.leader != nil }
  }

  deinit { for id in Self.ids { crash(id) } }

  subscript(id: NodeID) -> ReplicaHost { nodes[id]!.core!.host }
  var running: [NodeID] { Self.ids.filter { nodes[$0]?.core != nil } }
  func token(_ id: NodeID) -> UInt64? { nodes[id]?.feed.current.token }
  /// The node with the greatest token.
  var leader: NodeID? { running.filter { token($0) != nil }.max { token($0)! < token($1)! } }
  var follower: NodeID { running.first { $0 != leader }! }

  /// The newest membership that any running node knows.
  var membership: Membership? {
    running.compactMap { self[$0].member(0)?.core.schedule.newest }.max { $0.number < $1.number }
  }

  /// Gives a stopped node, and its name, another address.
  func move(_ id: NodeID, toPort port: UInt16) {
    let address = World.address(of: Self.host(id), port: port)
    addresses[Self.name(id)] = address
    configurations[id]!.peers[id] = address
  }

  /// Starts a node as `Replica.start` does.
  func start(_ id: NodeID) throws {
    var limits = ReactorConfiguration()
    limits.poolBudgetBytes = 16 << 20
    limits.receiveBlocks = 8
    limits.residence = Residence(world, host: Self.host(id))
    let reactor = try Reactor(limits, logger: quietLogger())
    try reactor.begin()
    nodes[id] = Node(reactor: reactor)
    let resolver = NameResolver(reactor) { [unowned self] name, done in
      let result = Result { () throws(TransportError) in
        if let address = addresses[name] { return address }
        return try SocketAddress(parsing: "unknown host")
      }
      reactor.schedule(after: .milliseconds(3)) { done(result) }
    }
    do {
      let configuration = configurations[id]!
      let founders = try founders(configuration, resolver, reactor)
      let node = nodes[id]!
      nodes[id]!.subscription = node.feed.subscribe()
      nodes[id]!.core = try ReplicaCore(
        configuration, founders: founders, reactor: reactor, resolver: resolver, feed: node.feed,
        logger: quietLogger(), machine: { Counter() })
    } catch {
      crash(id)
      throw error
    }
  }

  private func founders(
    _ configuration: ReplicaConfiguration, _ resolver: NameResolver, _ reactor: Reactor
  ) throws -> [NodeID] {
    if let known = try configuration.knownFounders() { return known }
    guard configuration.isJoining else { return configuration.founders }
    var found: Result<FoundingStart, ReplicationError>?
    FoundingInquiry(
      joining: try configuration.host(founders: []), names: configuration.peerNames,
      timeout: .milliseconds(300)
    ).ask(on: reactor, resolver: resolver, logger: quietLogger()) { found = $0 }
    try run(for: .seconds(5)) { found != nil }
    return try found!.get().founders
  }

  /// Kills a node's process or, with `isSilent`, its machine.
  func crash(_ id: NodeID, isSilent: Bool = false) {
    guard let node = nodes.removeValue(forKey: id) else { return }
    paused.remove(id)
    world.crash(Self.host(id), isSilent: isSilent)
    node.core?.host.abandon()
    node.core?.changes.stop()
    for _ in 0..<100 where node.reactor.isDue { try? node.reactor.turn() }
    node.reactor.end()
    world.revive(Self.host(id))
  }

  func isolate(_ id: NodeID, _ isBlocked: Bool = true) {
    for other in Self.ids where other != id {
      world.block(from: Self.host(id), to: Self.host(other), isBlocked)
      world.block(from: Self.host(other), to: Self.host(id), isBlocked)
    }
  }

  /// Runs for `duration`, or until `isOver`; returns whether it is.
  @discardableResult
  func run(for duration: Duration, until isOver: () -> Bool = { false }) throws -> Bool {
    let end = world.now + duration
    let active = Self.ids.filter { !paused.contains($0) }.compactMap { id in
      nodes[id].map { (id, $0.reactor) }
    }
    while world.now < end {
      var next = end
      for (id, reactor) in active {
        while reactor.isDue {
          try reactor.turn()
          observer(id)
        }
        next = min(next, reactor.nextTimer ?? end)
      }
      if isOver() { return true }
      _ = world.advance(until: next)
    }
    return false
  }

  /// Begins a member change at a node.
  func begin(
    _ action: MemberChange.Action, _ node: NodeID, at id: NodeID, address: String? = nil,
    timeout: Duration = .seconds(10)
  ) -> Outcome {
    let outcome = Outcome()
    let change = MemberChange(
      action: action, node: node, address: action == .remove ? "" : address ?? Self.name(node))
    lastCall += 1
    nodes[id]!.core!.changes.begin(change, id: lastCall, timeout: timeout) {
      outcome.result = $0.map { .failure($0) } ?? .success(())
    }
    return outcome
  }

  /// Makes a member change, and returns its error.
  func change(
    _ action: MemberChange.Action, _ node: NodeID, at id: NodeID, address: String? = nil,
    timeout: Duration = .seconds(10)
  ) throws -> ReplicationError? {
    let outcome = begin(action, node, at: id, address: address, timeout: timeout)
    try run(for: timeout + .seconds(5)) { outcome.result != nil }
    return outcome.result == nil ? ReplicationError(.ioFailed, "the call hangs") : outcome.error
  }

  func count(at id: NodeID) -> UInt64 { (self[id].machine(of: 0) as? Counter)?.value ?? 0 }

  /// Adds 1 through a node, without waiting.
  func write(at id: NodeID) {
    let (calls, command) = (nodes[id]!.core!.calls, bytes(1))
    nodes[id]!.reactor.schedule(after: .zero) {
      calls.host.write(0, Self.unawaited, command.rawSpan)
    }
  }

  /// Whether a write through a node reaches its own machine.
  func canWrite(at id: NodeID) throws -> Bool {
    let before = running.map(count).max() ?? 0
    write(at: id)
    return try run(for: .seconds(10)) { count(at: id) > before }
  }

  private static let unawaited = RequestContext(a: 0, b: 1)
}
