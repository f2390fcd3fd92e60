import CycladesOperations
import CycladesSupport
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Glibc
import Logging

@testable import CycladesServer

/// Runs a test against a fresh cluster and stops it whatever happens.
func withCluster(
  timeout: Duration = .seconds(10), reactors: [NodeID: Int] = [:], shards: Int = 16,
  leadsNearClients: Bool = false, logBytes: Int? = nil, versions: [ClusterVersion] = [],
  valueBytes: Int? = nil,
  _ body: (TestCluster) async throws -> Void
) async throws {
  let cluster = try TestCluster(
    timeout: timeout, reactors: reactors, leadsNearClients: leadsNearClients)
  cluster.shards = shards
  cluster.logBytes = logBytes
  for (node, version) in zip(TestCluster.nodes, versions) {
    cluster.adjust[node] = { $0.supportedVersion = version }
  }
  if let valueBytes {
    for node in TestCluster.nodes { cluster.adjust[node] = { $0.maximumValueBytes = valueBytes } }
  }
  do {
    try await cluster.start()
    try await body(cluster)
  } catch {
    await cluster.stop()
    throw error
  }
  await cluster.stop()
}

/// Whether a condition that asks a server becomes true within a minute.
func eventually(_ condition: () throws -> Bool) rethrows -> Bool {
  let deadline = ContinuousClock.now + .seconds(60)
  while ContinuousClock.now < deadline {
    if try condition() { return true }
    usleep(10_000)
  }
  return false
}

/// Three nodes in this process, and more that join, with data in a temporary folder that goes with `stop`.
final class TestCluster {
  let folder: String
  private let timeout: Duration
  private let evictionGrace: Duration?
  private let reactors: [NodeID: Int]
  /// Of nodes that are started from now on.
  var shards = 16
  var spareShards: Int
  /// What the log may have before snapshots are written, where that is not the usual.
  var logBytes: Int?
  private let leadsNearClients: Bool
  private let tls: [NodeID: TLS]
  private let founders: [NodeID]
  /// Nodes that lost their data, and join what they founded.
  private var rejoining: Set<NodeID> = []
  private var peers: [NodeID: SocketAddress]
  /// Where nodes are that have moved, which the others are not told.
  private var moved: [NodeID: SocketAddress] = [:]
  /// The cluster port and the plain port of the nodes that keep them across restarts.
  private var clientPorts: [NodeID: [UInt16]] = [:]
  /// Whether nodes are told names for each other, and not addresses.
  var hasNames = false
  /// Changes the configuration of nodes that are started from now on.
  var adjust: [NodeID: (inout StoreServerConfiguration) -> Void] = [:]
  private var servers: [NodeID: StoreServer] = [:]

  static let nodes = [NodeID(1), NodeID(2), NodeID(3)]

  /// - Parameters:
  ///   - timeout: how long commands wait for a leader.
  ///   - reactors: how many a node has, where it is not one or what `CYCLADES_TEST_REACTORS` says.
  ///   - founders: the nodes that begin the cluster; the others join it.
  ///   - tls: what a node shows to clients and other nodes, if it does.
  init(
    timeout: Duration = .seconds(10), evictionGrace: Duration? = nil,
    reactors: [NodeID: Int] = [:], spareShards: Int = 0, leadsNearClients: Bool = false,
    founders: [NodeID] = TestCluster.nodes, tls: [NodeID: TLS] = [:]
  ) throws {
    self.founders = founders
    self.tls = tls
    self.reactors = reactors
    self.spareShards = spareShards
    self.leadsNearClients = leadsNearClients
    self.timeout = timeout
    self.evictionGrace = evictionGrace
    folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID().uuidString)"
    let ports = try freePorts(3)
    peers = Dictionary(
      uniqueKeysWithValues: zip(Self.nodes, ports.map { .loopback(port: $0) }))
  }

  /// Stops the nodes of a test that has thrown, which would slow down the later tests.
  deinit {
    for server in servers.values { Task { await server.stop() } }
  }

  private func configuration(of node: NodeID) -> StoreServerConfiguration {
    var configuration = StoreServerConfiguration(
      node: node, peers: peers, directory: "\(folder)/node-\(node)")
    configuration.peers[node] = moved[node] ?? peers[node]
    if let ports = clientPorts[node] {
      configuration.clusterListen = .loopback(port: ports[0])
      configuration.plainListen = .loopback(port: ports[1])
    }
    if hasNames {
      configuration.peerNames = peers.filter { $0.key != node }.mapValues { "localhost:\($0.port)" }
    }
    configuration.founders = founders
    configuration.isJoining = rejoining.contains(node)
    configuration.timeout = timeout
    configuration.evictionGrace = evictionGrace
    let usual = ProcessInfo.processInfo.environment["CYCLADES_TEST_REACTORS"].flatMap { Int($0) }
    configuration.reactors = reactors[node] ?? usual ?? 1
    configuration.shards = shards
    configuration.spareShards = spareShards
    if let logBytes {
      configuration.hostLimits.logBytesTarget = logBytes
      configuration.hostLimits.segmentBytes = logBytes / 8
    }
    configuration.leadsNearClients = leadsNearClients
    configuration.tls = tls[node]
    configuration.reactor.frameTLS = tls[node]
    adjust[node]?(&configuration)
    return configuration
  }

  /// Keeps the client ports the same at every start. Otherwise each start picks new ones, and a
  /// client that outlives a restart of all nodes may be left with no valid address.
  func pinClientPorts() throws {
    for node in Self.nodes { clientPorts[node] = try freePorts(2) }
  }

  /// Starts a node, again with the data it had.
  func start(_ node: NodeID) throws {
    let server = StoreServer(
      configuration(of: node), logger: Logger(label: "test") { _ in Silent() })
    try FileManager.default.createDirectory(
      atPath: folder, withIntermediateDirectories: true, attributes: nil)
    try server.start()
    servers[node] = server
  }

  /// Starts a node that takes the nodes of another cluster for those of its own.
  func start(_ node: NodeID, among other: TestCluster) throws {
    let own = peers
    defer { peers = own }
    peers = other.peers
    peers[node] = own[node]
    try start(node)
  }

  /// Has a node that is stopped go on without the others, which will not come back.
  func recover(_ node: NodeID) throws {
    var loss = try StoreServer.quorumLoss(
      of: configuration(of: node), lost: Set(Self.nodes).subtracting([node]),
      logger: Logger(label: "test") { _ in Silent() })
    try QuorumLoss.recover(&loss)
  }

  /// Starts a node that is stopped with an empty data folder; by mistake, as one that founds a cluster.
  func startAnew(_ node: NodeID, isFounding: Bool = false) throws {
    try FileManager.default.removeItem(atPath: "\(folder)/node-\(node)")
    if !isFounding { rejoining.insert(node) }
    try start(node)
  }

  /// Gives the founders of another cluster, which has not started, copies of the folders of this one's. These are
  /// stopped for it.
  func copyFolders(to other: TestCluster) async throws {
    try FileManager.default.createDirectory(
      atPath: other.folder, withIntermediateDirectories: true, attributes: nil)
    for node in Self.nodes { await stop(node) }
    for node in Self.nodes {
      let name = "/node-\(node)"
      try FileManager.default.copyItem(atPath: folder + name, toPath: other.folder + name)
    }
    for node in Self.nodes { try start(node) }
    try await settle()
  }

  /// Gives a node another address for the others to find it, from its next start on.
  func move(_ node: NodeID) throws { moved[node] = try unusedPeerAddress() }

  /// Starts a node that the founders do not know.
  func join(_ node: NodeID) throws {
    peers[node] = try unusedPeerAddress()
    try start(node)
  }

  /// Starts all nodes and waits until each knows all the others and every leader.
  func start() async throws {
    for node in Self.nodes { try start(node) }
    try await settle()
    if founders == Self.nodes { try await restorePreferredLeaders() }
  }

  /// Waits until the nodes that run know a leader of every shard, and each other.
  func settle(_ limit: Duration = .seconds(20)) async throws {
    let deadline = ContinuousClock.now + limit
    for node in Self.nodes where servers[node] != nil {
      while true {
        // A test may cut connections, this one too.
        let report = try? await status(of: node)
        let connected = report?.nodes.filter(\.isConnected).count
        if let report, report.isEveryShardLed, connected == servers.count { break }
        guard ContinuousClock.now < deadline else {
          throw TestClient.Failure("no leaders in time: \(String(describing: report))")
        }
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }

  /// Hands every shard to its preferred leader, and waits until all nodes see that.
  ///
  /// The first two nodes elect leaders before the third is up. They would hand its shards over
  /// seconds later, in the middle of a test, and each is leaderless for a moment then.
  func restorePreferredLeaders() async throws {
    let deadline = ContinuousClock.now + .seconds(60)
    for node in Self.nodes {
      while true {
        let shards = try? await status(of: node).shards
        let misled = shards?.filter { $0.leader != ($0.planned ?? $0.members).first }
        if misled?.isEmpty == true { break }
        guard ContinuousClock.now < deadline else {
          throw TestClient.Failure("no preferred leaders in time: \(String(describing: misled))")
        }
        for shard in misled ?? [] {
          guard let leader = shard.leader, let preferred = (shard.planned ?? shard.members).first
          else { continue }
          servers[NodeID(leader)]?.transfer(shard.id, to: NodeID(preferred))
        }
        try await Task.sleep(for: .milliseconds(50))
      }
    }
  }

  func status(of node: NodeID) async throws -> StatusReport {
    try await StatusReport.fetch(
      from: .loopback(port: plainPort(of: node)), tls: tls[node], timeout: .seconds(5))
  }

  func plainPort(of node: NodeID) -> UInt16 { servers[node]?.addresses?.plain.port ?? 0 }

  func clusterPort(of node: NodeID) -> UInt16 { servers[node]?.addresses?.cluster.port ?? 0 }

  /// An address for other nodes that nobody uses.
  func unusedPeerAddress() throws -> SocketAddress { .loopback(port: try freePorts(1)[0]) }

  func client(of node: NodeID) throws -> TestClient { try TestClient(port: plainPort(of: node)) }

  /// Waits until a node stops by itself, and throws why.
  func awaitEnd(of node: NodeID) async throws { try await servers.removeValue(forKey: node)?.run() }

  func stop(_ node: NodeID) async {
    await servers.removeValue(forKey: node)?.stop()
  }

  func stop() async {
    for node in Array(servers.keys) { await stop(node) }
    try? FileManager.default.removeItem(atPath: folder)
  }
}

extension StoreServer {
  /// Begins a leadership transfer on the reactor that leads the shard; the others refuse.
  fileprivate func transfer(_ shard: UInt32, to node: NodeID) {
    for (thread, reactor) in zip(threads, reactors) {
      thread.mailbox.post { _ in
        let host = reactor.node?.cluster.host as? any RebalancerHost
        try? host?.transferLeadership(of: shard, to: node)
      }
    }
  }
}

/// Logs nothing but what would fail a test anyway.
struct Silent: LogHandler {
  var metadata: Logger.Metadata = [:]
  var logLevel = Logger.Level.critical

  subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  func log(event: LogEvent) { print(event.message) }
}
