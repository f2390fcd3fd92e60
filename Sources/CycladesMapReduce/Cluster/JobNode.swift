internal import CycladesPaxos
public import CycladesReplication
public import CycladesTransport
public import Logging
import Synchronization

/// A node of a job cluster: a replica of the job log that also coordinates jobs while it is the
/// leader.
///
/// A cluster of three survives the loss of one node. Another becomes leader within a second,
/// drivers and workers find it, and it resumes from the job log and the workers' results. No
/// finished task is repeated.
///
/// ```swift
/// var replica = ReplicaConfiguration(
///   cluster: "jobs", node: NodeID(1), peers: peers, directory: "/var/lib/jobs")
/// let node = try await JobNode.start(replica, listen: address, jobs: jobs, logger: logger)
/// await node.stop()
/// ```
///
/// Nodes, workers and drivers must be the same build of one program; other builds are rejected.
/// Beyond loopback they need the same secret, or certificates: the configuration's `secret` and `tls`
/// cover both ports of a node.
public final class JobNode: Sendable {
  /// The address to which drivers and workers connect.
  public let address: SocketAddress
  private let node: NodeID
  private let replica: Replica
  private let thread: ReactorThread
  private let host: Host
  private let registering: Task<Void, Never>
  private let watching: Task<Void, Never>

  /// The host, touched on its reactor's thread alone.
  private struct Host: @unchecked Sendable { let host: NodeHost }

  private init(
    _ replica: Replica, _ thread: ReactorThread, _ host: Host, _ address: SocketAddress,
    node: NodeID
  ) {
    self.node = node
    self.replica = replica
    self.thread = thread
    self.host = host
    self.address = address
    let mailbox = thread.mailbox
    let known = KnownNodes()
    registering = Task { await known.learn(from: replica, node, address) }
    watching = Task {
      while !Task.isCancelled, let status = await replica.status() {
        let nodes = known.addresses(leader: status.leader)
        let isLeading = status.leader == node && status.role == .leader
        mailbox.post {
          host.host.learn(
            nodes: nodes.all, isLeaderKnown: nodes.isLeaderKnown, isLeading: isLeading)
        }
        try? await Task.sleep(for: .milliseconds(50))
      }
    }
  }

  /// Starts the replica, and accepts jobs and workers at `listen`.
  ///
  /// - Parameters:
  ///   - configuration: The peers and data folder of the job log's replica.
  ///   - listen: An address that all drivers and workers can reach. Port 0 picks a free port.
  ///   - jobs: The jobs of this program.
  ///   - logger: Receives the node's log messages.
  ///   - diesAtDecision: Fault injection for tests. Kills this process when a job has logged this
  ///     many decisions, before the last one takes effect.
  /// - Returns: The running node.
  /// - Throws: `ReplicationError` or `TransportError` if the folder or address is unusable, or if a port
  ///   would be open to other machines. Nothing is left running.
  public static func start(
    _ configuration: ReplicaConfiguration, listen: SocketAddress, jobs: JobRegistry,
    logger: Logger, diesAtDecision: Int? = nil
  ) async throws -> JobNode {
    let build = try WorkerProcess.buildDigest(of: "/proc/self/exe")
    var configuration = configuration
    let reactors = try ReactorConfiguration.ofJobCluster(
      secret: configuration.secret, isInsecure: configuration.isInsecure, tls: configuration.tls)
    try reactors.requireCredentials(toListenOn: listen, as: "the job port")
    configuration.tls = reactors.frameTLS
    configuration.secret = reactors.secret
    let replica = try await Replica.start(configuration, logger: logger) { JobLedger() }
    do {
      let box = StartedBox()
      let thread = try ReactorThread.start(
        name: "jobs-\(configuration.node)", configuration: reactors, logger: logger
      ) { reactor in
        let host = NodeHost(
          on: reactor, jobs: jobs, build: build, jobLog: replica, diesAtDecision: diesAtDecision)
        box.set(Host(host: host), try host.listen(on: listen))
      }
      let (host, address) = box.value
      return JobNode(replica, thread, host, address, node: configuration.node)
    } catch {
      await replica.stop()
      throw error
    }
  }

  /// `nil` when the node has stopped.
  package func sample() async -> JobNodeSample? {
    guard let ledger = await replica.metrics() else { return nil }
    return try? await thread.executor.withReactor { [host] _ in
      JobNodeSample(ledger: ledger, activity: host.host.activity)
    }
  }

  /// `nil` when the node has stopped.
  package func overview() async -> JobOverview? {
    guard let sample = await sample() else { return nil }
    let logged = sample.hasQuorum ? try? await MapReduce.jobs(in: replica) : nil
    return JobOverview(
      node: node, leader: await replica.status()?.leader, sample, logged: logged ?? [])
  }

  /// Stops the node. Jobs continue on the other nodes.
  public func stop() async {
    registering.cancel()
    watching.cancel()
    let host = host
    thread.mailbox.post { host.host.close() }
    thread.stop()
    await thread.finished()
    await replica.stop()
  }

  /// Passes the host and its address out of the reactor's thread.
  private final class StartedBox: Sendable {
    private let content = Mutex<(Host, SocketAddress)?>(nil)
    func set(_ host: Host, _ address: SocketAddress) { content.withLock { $0 = (host, address) } }
    var value: (Host, SocketAddress) {
      content.withLock {
        guard let content = $0 else {
          preconditionFailure("the reactor thread started without a host")
        }
        return content
      }
    }
  }
}

/// The addresses of the cluster's nodes, as registered in the job log.
private final class KnownNodes: Sendable {
  private let nodes = Mutex<[NodeID: SocketAddress]>([:])

  /// Registers this node, then polls for the others until cancelled.
  func learn(from replica: Replica, _ node: NodeID, _ address: SocketAddress) async {
    nodes.withLock { $0[node] = address }
    var writer = PayloadWriter()
    writer.put(JobLedger.Verb.register.rawValue)
    writer.put(UInt64(node.rawValue))
    writer.put(address)
    var isRegistered = false
    while !Task.isCancelled {
      if !isRegistered { isRegistered = (try? await replica.propose(writer.bytes)) != nil }
      if let answer = try? await replica.read([]),
        let told = try? JobLedger.contents(answer).nodes
      {
        for (other, text) in told where other != UInt64(node.rawValue) {
          guard let address = try? SocketAddress(parsing: text) else { continue }
          nodes.withLock { $0[NodeID(UInt32(clamping: other))] = address }
        }
      }
      try? await Task.sleep(for: .milliseconds(isRegistered ? 1000 : 100))
    }
  }

  /// All nodes, the leader first when it is known.
  func addresses(leader: NodeID?) -> (all: [SocketAddress], isLeaderKnown: Bool) {
    nodes.withLock { nodes in
      let first = leader.flatMap { nodes[$0] }
      let rest = nodes.sorted { $0.key < $1.key }.map(\.value).filter { $0 != first }
      return ((first.map { [$0] } ?? []) + rest, first != nil)
    }
  }
}
