import CycladesOperations
import CycladesPaxos
import CycladesState
import CycladesTransport
import FoundationEssentials
import Logging

@testable import CycladesReplicated
@testable import CycladesReplication

/// Counts orders. Each sets a timer, which emits an event.
struct Orders: QueryableState, Codable {
  struct Shipped: Codable { var order: Int }

  var count = 0

  /// A negative number is the timer of an order.
  mutating func apply(_ order: Int, _ context: ApplyContext) -> Int {
    guard order > 0 else {
      context.emit(Shipped(order: -order))
      return count
    }
    count += 1
    context.schedule(-order, after: .milliseconds(order % 4 * 100), name: "\(count)")
    return count
  }

  func answer(_ query: Bool) -> Int { count }
}

/// The nodes of a `Replicated` or a `Sharded` with a client, in virtual time. Tasks call them as an
/// app does.
///
/// Unchecked: the tasks run on the client's reactor, and one thread steps all reactors.
final class AppWorld: @unchecked Sendable {
  typealias Violation = ShardWorld.Violation

  struct Options {
    /// `nil` for a `Replicated`.
    var shards: Int?
    var replicationFactor = 3
    var electionTimeout = Duration.milliseconds(500)
    var requestTimeout = Duration.seconds(10)
    var foundingWait: Duration?
  }

  struct Node {
    let host: ReplicaHost
    let calls: CallQueue
    let add: (NodeID, @escaping (ReplicationError?) -> Void) -> Void
  }

  private final class Client: CallSink, @unchecked Sendable {
    let dialer: ClientDialer

    init(_ dialer: ClientDialer) { self.dialer = dialer }

    func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
      let slow = SlowCall(isWrite: call.kind == .command)
      dialer.submit(
        isWrite: call.kind == .command, group: call.group, [UInt8](copying: bytes), slow)
      call.caller.resume(.slow(slow))
    }
  }

  let options: Options
  var paused: Set<NodeID> = []
  /// The nodes that have asked their peers, and started.
  private(set) var nodes: [NodeID: Node] = [:]
  /// Why nodes did not start, or stopped by themselves.
  private(set) var failures: [NodeID: ReplicationError] = [:]
  private(set) var taskCount = 0
  private let world: World
  private let folder = FileManager.default.temporaryDirectory.appending(path: "app-\(UUID())").path
  private let logger = Logger(label: "node") { _ in SwiftLogNoOpLogHandler() }
  private var reactors: [NodeID: Reactor] = [:]
  private var tasks: [Task<Void, Never>] = []
  private var clients: [Client] = []
  private var violation: Violation?

  /// The client's host. Node *n* is on host *n*.
  private static let outside: NodeID = 0
  private static let hostCount = 8

  init(seed: UInt64, _ options: Options) throws {
    self.options = options
    world = World(.init(seed: seed, hosts: Self.hostCount))
    _ = try boot(Self.outside)
  }

  func end() {
    for task in tasks { task.cancel() }
    for client in clients { client.dialer.close() }
    for node in reactors.keys.sorted(by: >) { crash(node) }
    try? FileManager.default.removeItem(atPath: folder)
  }

  // MARK: Nodes

  private static func address(_ node: NodeID) -> SocketAddress {
    World.address(of: Int(node.rawValue), port: 7200)
  }

  private func resolver(_ reactor: Reactor) -> NameResolver {
    NameResolver(reactor) { name, done in done(.success(try! SocketAddress(parsing: name))) }
  }

  private func boot(_ node: NodeID) throws -> Reactor {
    var configuration = ReactorConfiguration()
    configuration.poolBudgetBytes = 16 << 20
    configuration.receiveBlocks = 8
    configuration.residence = Residence(world, host: Int(node.rawValue))
    let reactor = try Reactor(configuration, logger: logger)
    try reactor.begin()
    reactors[node] = reactor
    return reactor
  }

  /// Begins to start a node, which joins if it is no founder.
  func start(_ node: NodeID, founders: [NodeID]) throws {
    let reactor = try boot(node)
    var replica = ReplicaConfiguration(
      cluster: "test", node: node, peers: [node: Self.address(node)], directory: "\(folder)/\(node)"
    )
    for peer in founders + [node] { replica.peerNames[peer] = "\(Self.address(peer))" }
    replica.founders = founders
    replica.isJoining = !founders.contains(node)
    replica.timing = Timing(heartbeat: .milliseconds(50), electionTimeout: options.electionTimeout)
    replica.limits.timeout = options.requestTimeout
    replica.limits.segmentBytes = 64 << 10
    replica.limits.logBytesTarget = 128 << 10
    replica.foundingWait = options.foundingWait
    let inquiry =
      try sharding(replica).map { try $0.foundingInquiry($1, names: replica.peerNames) }
      ?? replica.foundingInquiry(founders: founders)
    guard let inquiry else { return try open(replica, reactor) }
    inquiry.ask(on: reactor, resolver: resolver(reactor), logger: logger) {
      [self] verdict in
      guard reactors[node] === reactor else { return }
      do throws(ReplicationError) {
        replica.isJoining = try verdict.get().isJoining
        try open(replica, reactor)
      } catch {
        failures[node] = error
      }
    }
  }

  private func sharding(_ replica: ReplicaConfiguration) throws(ReplicationError)
    -> (ShardSettings, HostConfiguration)?
  {
    guard let shards = options.shards else { return nil }
    let settings = ShardSettings(
      shards: shards, replicationFactor: options.replicationFactor, founders: replica.founders)
    return (
      settings, try settings.applied(to: replica.host(founders: replica.founders), appVersion: 1)
    )
  }

  private func open(_ replica: ReplicaConfiguration, _ reactor: Reactor) throws(ReplicationError) {
    let onFailure: (ReplicationError) -> Void = { [weak self] in self?.failures[replica.node] = $0 }
    let node: Node
    if let (settings, host) = try sharding(replica) {
      let shards = try ShardNode(
        Orders(), settings, host, addresses: replica.peerNames, evictionGrace: nil,
        reactor: reactor,
        resolver: resolver(reactor), logger: logger, onFailure: onFailure)
      try shards.start()
      node = Node(host: shards.host, calls: CallQueue(shards.calls)) { new, done in
        let address = Self.address(new)
        shards.change(
          .add(address: "\(address)", resolved: address, zone: nil, weight: nil), of: new,
          timeout: .seconds(30), done)
      }
    } else {
      var replica = replica
      replica.app = AppSettings(version: 1, groupCount: 1)
      let core = try ReplicaCore(
        replica, founders: replica.founders, reactor: reactor, resolver: resolver(reactor),
        feed: LeadershipFeed(), logger: logger,
        machine: { QueryHandler(bytesMax: .max) { _ in nil }.serving(TypedMachine(Orders())) },
        onFailure: onFailure)
      node = Node(host: core.host, calls: CallQueue(core.calls)) { new, done in
        let change = MemberChange(action: .add, node: new, address: "\(Self.address(new))")
        core.changes.begin(change, id: UInt64(new.rawValue), timeout: .seconds(30)) { done($0) }
      }
    }
    node.host.serveClients(
      groupCount: options.shards ?? 1,
      ClientGateway.handler([node.calls], CommandCoder<Orders>(), NodeServices()))
    nodes[replica.node] = node
  }

  func connect(to nodes: [NodeID]) -> any CallSink {
    let reactor = reactors[Self.outside]!
    let addresses = nodes.map { "\(Self.address($0))" }
    let client = Client(
      ClientDialer("test", addresses, .seconds(10), reactor, resolver(reactor)) { _ in })
    clients.append(client)
    return client
  }

  // MARK: Faults

  /// Kills a node's process or, with `isSilent`, its machine.
  func crash(_ id: NodeID, isSilent: Bool = false) {
    guard let reactor = reactors.removeValue(forKey: id) else { return }
    let node = nodes.removeValue(forKey: id)
    world.crash(Int(id.rawValue), isSilent: isSilent)
    node?.host.abandon()
    for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
    reactor.end()
    node?.calls.close(.stopped(by: nil))
    world.revive(Int(id.rawValue))
  }

  func wipe(_ node: NodeID) throws {
    crash(node)
    try FileManager.default.removeItem(atPath: "\(folder)/\(node)")
  }

  /// Cuts a node off from the other nodes, but not from the client.
  func isolate(_ node: NodeID, _ isIsolated: Bool = true) {
    for other in 1..<Self.hostCount where other != node.rawValue {
      world.block(from: Int(node.rawValue), to: other, isIsolated)
      world.block(from: other, to: Int(node.rawValue), isIsolated)
    }
  }

  func breakLink(_ a: NodeID, _ b: NodeID) {
    world.block(from: Int(a.rawValue), to: Int(b.rawValue), true)
    world.block(from: Int(b.rawValue), to: Int(a.rawValue), true)
  }

  func limitLinks(to node: NodeID, bytesPerSecond: Int?) {
    for other in 1..<Self.hostCount {
      world.limit(from: other, to: Int(node.rawValue), bytesPerSecond: bytesPerSecond)
    }
  }

  /// Silently drops all present connections, also the client's.
  func forgetConnections() {
    for a in 0..<Self.hostCount {
      for b in 0..<a { world.forget(a, b) }
    }
  }

  // MARK: Time

  /// Runs a task in virtual time. An error of it is a violation.
  func spawn(_ what: String, _ body: @escaping @Sendable () async throws -> Void) {
    taskCount += 1
    let task = Task.detached(executorPreference: reactors[Self.outside]!.executor) { [self] in
      do { try await body() } catch {
        violation = violation ?? Violation(description: "\(what): \(error)")
      }
      taskCount -= 1
    }
    tasks.append(task)
  }

  func run(for duration: Duration) throws {
    let end = world.now + duration
    let active = reactors.filter { !paused.contains($0.key) }.sorted { $0.key < $1.key }.map(
      \.value)
    while world.now < end {
      var next = end
      var isIdle = true
      for reactor in active {
        if reactor.isDue {
          try reactor.turn()
          isIdle = false
        }
        next = min(next, reactor.nextTimer ?? end)
      }
      if isIdle { _ = world.advance(until: next) }
    }
    if let violation { throw violation }
  }

  func run(until what: String, _ isDone: () throws -> Bool) throws {
    let end = world.now + .seconds(45)
    while try !isDone() {
      if world.now > end { throw Violation(description: "never: \(what); \(failures)") }
      try run(for: .milliseconds(30))
    }
  }

  func awaitTasks() throws { try run(until: "all calls end") { taskCount == 0 } }

  func awaitStart(of ids: [NodeID]) throws {
    try run(until: "\(ids) start") { ids.allSatisfy { nodes[$0] != nil || failures[$0] != nil } }
  }
}
