import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Logging

@testable import CycladesServer

/// Nodes and their clients in a simulated world. Time passes only in `run`, so tests of order,
/// timeouts and failovers do not depend on the machine. Nodes are numbered from 0.
final class VirtualCluster {
  /// A connection that sends inline commands.
  final class Client: Endpoint {
    fileprivate var connection: ConnectionID?
    private unowned let cluster: VirtualCluster
    private var input: [UInt8] = []

    fileprivate init(_ cluster: VirtualCluster) { self.cluster = cluster }

    /// Sends commands in one write, and lets a few milliseconds pass.
    func send(_ lines: String...) {
      write(lines)
      cluster.run(for: .milliseconds(10))
    }

    /// Sends commands when time next passes.
    func write(_ lines: [String]) {
      let reactor = cluster.clientReactor
      reactor.schedule(after: .zero) { [connection] in
        reactor.send(connection!, copying: lines.map { $0 + "\r\n" }.joined())
      }
    }

    /// The scalars that have arrived since the last call, separated by blanks.
    func take() -> String {
      defer { input = [] }
      return String(decoding: input, as: UTF8.self).split(separator: "\r\n").compactMap { line in
        if line == "_" || line == "*-1" || line == "$-1" { return "nil" }
        return "*$>%".contains(line.first!) ? nil : String(line)
      }.joined(separator: " ")
    }

    /// Sends a command, and takes what arrives within a few milliseconds.
    @discardableResult
    func ask(_ line: String) -> String {
      send(line)
      return take()
    }

    /// Sends commands that are separated by semicolons, and waits for all replies.
    @discardableResult
    func call(_ commands: String) -> String {
      write(commands.split(separator: "; ").map(String.init))
      return awaitReplies()
    }

    /// Waits for the replies to all that was sent.
    func awaitReplies() -> String {
      let mark = Array("+PONG\r\n".utf8)
      write(["PING"])
      guard cluster.run(until: { input.suffix(mark.count) == mark[...] }) else { return "timeout" }
      input.removeLast(mark.count)
      return take()
    }

    func close() {
      let reactor = cluster.clientReactor
      reactor.schedule(after: .zero) { [connection] in reactor.close(connection!, flush: false) }
      cluster.run(for: .milliseconds(10))
    }

    func opened(_ connection: ConnectionID) {}

    func received(_ connection: ConnectionID, _ bytes: RawSpan) -> CycladesTransport.Progress {
      input += [UInt8](copying: bytes)
      return .init(consumed: bytes.byteCount)
    }

    func closed(_ connection: ConnectionID, _ reason: CloseReason) {}
  }

  /// Nodes that do not run, like stopped processes.
  var paused: Set<Int> = []
  /// Changes the configuration of nodes that start from now on.
  var adjust: (inout StoreServerConfiguration) -> Void

  /// The version that those nodes support. Below the floor they only write an old log.
  var version: ClusterVersion

  let world: World
  private let folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID())"
  private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
  /// Those of the nodes, and that of the clients.
  private var reactors: [Reactor?]
  private(set) var stores: [HostedStore?]
  private var clientReactor: Reactor { reactors[stores.count]! }
  private var clients: [Client] = []

  /// Founds a cluster, by default with one shard and one spare.
  init(
    version: ClusterVersion = .latest, nodes: Int = 3, absent: Set<Int> = [],
    _ adjust: @escaping (inout StoreServerConfiguration) -> Void = { _ in }
  ) throws {
    (self.version, self.adjust) = (version, adjust)
    world = World(World.Options(seed: 1, hosts: nodes + 1))
    reactors = Array(repeating: nil, count: nodes + 1)
    stores = Array(repeating: nil, count: nodes)
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    reactors[nodes] = try makeReactor(nodes)
    for node in stores.indices where !absent.contains(node) { try start(node) }
    run(for: .seconds(2))
  }

  /// The node that leads the first shard.
  var leader: Int {
    stores.indices.first { !paused.contains($0) && stores[$0]?.groups[0].role == .leader } ?? -1
  }

  func client(of node: Int) -> Client {
    let (client, reactor) = (Client(self), clientReactor)
    clients.append(client)
    reactor.schedule(after: .zero) {
      client.connection = reactor.connect(
        to: World.address(of: node, port: 7100), timeout: .seconds(1), endpoint: client)
    }
    run(for: .milliseconds(2))
    return client
  }

  /// The number of entries in the log of the first shard.
  var entryCount: UInt64 { stores[leader]!.groups[0].last }

  /// The size of the leader's log.
  var loggedBytes: Int { stores[leader]!.logStatus!.byteCount }

  func run(for duration: Duration) {
    let end = world.now + duration
    while world.now < end {
      let running = reactors.indices.filter { !paused.contains($0) }.compactMap { reactors[$0] }
      while let reactor = running.first(where: \.isDue) { try? reactor.turn() }
      _ = world.advance(until: min(end, running.compactMap(\.nextTimer).min() ?? end))
    }
  }

  /// Runs until a condition holds; false if it does not within 30 seconds.
  func run(until isDone: () -> Bool) -> Bool {
    let end = world.now + .seconds(30)
    while world.now < end {
      if isDone() { return true }
      run(for: .milliseconds(5))
    }
    return false
  }

  /// The current virtual time.
  var now: CycladesTransport.Instant { world.now }

  /// Starts a node with the contents of its folder.
  func start(_ node: Int) throws {
    let peers = stores.indices.map { (NodeID(UInt32($0 + 1)), World.address(of: $0, port: 7200)) }
    var configuration = StoreServerConfiguration(
      node: peers[node].0, peers: .init(uniqueKeysWithValues: peers),
      directory: "\(folder)/\(node)")
    configuration.clusterListen = World.address(of: node, port: 7000)
    configuration.plainListen = World.address(of: node, port: 7100)
    (configuration.shards, configuration.spareShards) = (1, 1)
    configuration.supportedVersion = version
    configuration.maximumValueBytes = 1 << 20
    configuration.hostLimits.segmentBytes = 512 << 10
    adjust(&configuration)
    world.revive(node)
    let reactor = try makeReactor(node)
    reactors[node] = reactor
    stores[node] = try HostedStore(configuration, on: reactor, logger: logger)
  }

  /// Ends a node as `kill -9` does.
  func kill(_ node: Int) {
    guard let reactor = reactors[node] else { return }
    world.crash(node, isSilent: false)
    stores[node]?.abandon()
    for _ in 0..<100 where reactor.isDue { try? reactor.turn() }
    reactor.end()
    (stores[node], reactors[node]) = (nil, nil)
  }

  func stop() {
    for node in stores.indices { kill(node) }
    clientReactor.end()
    try? FileManager.default.removeItem(atPath: folder)
  }

  private func makeReactor(_ host: Int) throws -> Reactor {
    var limits = ReactorConfiguration()
    limits.poolBudgetBytes = 256 << 20
    limits.receiveBlocks = 64
    limits.connectionsMax = 256
    limits.residence = Residence(world, host: host)
    let reactor = try Reactor(limits, logger: logger)
    try reactor.begin()
    return reactor
  }
}
