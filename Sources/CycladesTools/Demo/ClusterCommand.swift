import CycladesMonitor
import CycladesSupport
import CycladesMapReduce
import ArgumentParser
import CycladesReplication
import CycladesStatus
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Glibc
import Synchronization

/// `cyclades cluster`: a whole cluster on this machine, one process a node, in the foreground.
package struct ClusterCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cluster",
    abstract: "Run a development cluster on this machine.",
    discussion: """
      Each node is a process that listens on 127.0.0.1. Node i (from 1) uses PORT+i for cluster \
      clients, PORT+100+i for any client, PORT+200+i for other nodes and, if they are free, \
      PORT+300+i for its page and metrics and PORT+400+i for Sentinel clients. \
      Its data is in DIR/node-i and its log in DIR/node-i.log.

      Ctrl-C stops all nodes and keeps the data. Start again with the same options to continue.
      """)

  @Option(
    help: ArgumentHelp("The number of nodes, from 1 to \(Self.nodesMax).", valueName: "count")
  )
  var nodes = 3

  @Option(help: "The base port for all nodes' ports.")
  var port = 7000

  @Option(help: ArgumentHelp("The folder for data and logs. Created if missing.", valueName: "dir"))
  var data: String

  @Option(
    help: ArgumentHelp(
      "The initial number of shards, or 'auto'; see 'cyclades serve --help'. (default: 1)",
      valueName: "count")
  )
  var shards: ShardCount?

  @Option(
    help: ArgumentHelp("Keep the keys that match in one shard. Repeatable.", valueName: "pattern"))
  var keepTogether: [String] = []

  @Option(
    help: ArgumentHelp(
      "Keep the order of a pipeline per 'connection' or per 'shard'.", valueName: "scope"))
  var pipelineOrder: String?

  @Option(
    help:
      ArgumentHelp(
        "How many shards 'cyclades nodes split' can add. (default: 7 with one shard, otherwise 0)",
        valueName: "count")
  )
  var spareShards: Int?

  @Option(
    help: ArgumentHelp(
      "The largest value a client may send, such as 64MB. (default: 512MB)", valueName: "size"))
  var maxValue: String?

  @Option(
    help: ArgumentHelp(
      "Event loop threads per node. Fixed when the data folder is created.", valueName: "count"))
  var reactors = 1

  @Option(help: ArgumentHelp("The cluster name.", valueName: "name"))
  var cluster = "cyclades"

  @Option(help: ArgumentHelp("The I/O backend: auto, uring or epoll.", valueName: "backend"))
  var io = "auto"

  @Option(
    help: ArgumentHelp(
      "The leader lease for local reads, in milliseconds; 0 disables it.", valueName: "ms"))
  var lease: UInt64 = 0

  @Option(
    help: ArgumentHelp(
      "Leader placement: 'spread' evenly, or near the 'clients'.", valueName: "policy"))
  var leaders = "spread"

  @Option(
    help: ArgumentHelp(
      "With 'standalone', plain ports answer neither CLUSTER nor SENTINEL. (default: full)",
      valueName: "mode"))
  var plainMode: String?

  /// Each kind of port has a range of a hundred.
  private static let nodesMax = 99

  @OptionGroup(title: "Security") var secret: SecretOptions
  @OptionGroup(title: "Security") var tls: TLSSettings

  func validate() throws {
    try tls.checkClientRoots()
    guard ReactorConfiguration.IO(rawValue: io.lowercased()) != nil else {
      throw ValidationError("--io: '\(io)' is not valid. Use auto, uring or epoll")
    }
    guard (1...Self.nodesMax).contains(nodes) else {
      throw ValidationError("--nodes must be from 1 to \(Self.nodesMax)")
    }
    guard (1...65_535 - 200 - nodes).contains(port) else {
      throw ValidationError(
        "--port must be from 1 to \(65_535 - 200 - nodes), because ports up to "
          + "PORT+\(200 + nodes) are used")
    }
  }

  func run() async throws {
    do {
      try Files.makeFolder(data, mode: 0o777)
    } catch {
      throw CommandFailure(
        "cannot create the folder \(data). Choose a writable location with --data")
    }
    var credentials = ReactorConfiguration()
    try secret.apply(to: &credentials)
    let tls = credentials.securing(try ownTLS())
    try await rejectOtherClusters(tls)
    let processes = NodeProcesses()
    onInterruption { _ in processes.isStopping.store(true, ordering: .releasing) }
    defer { processes.end() }
    let sentinels = optionalAddresses(from: port + 400, for: "sentinel")
    let pages = HTTPServer.isAvailable ? optionalAddresses(from: port + 300, for: "HTTP") : [:]
    for node in 1...nodes {
      try processes.start(
        node, arguments(for: node, sentinels[node], pages[node]), output: "\(data)/node-\(node).log"
      )
    }
    let shards = try await waitForLeaders(processes, tls)
    guard !processes.isStopping.load(ordering: .acquiring) else { return }
    writeAll(
      welcome(shards, sentinels, page: pages.min { $0.key < $1.key }?.value), to: STDOUT_FILENO)
    while !processes.isStopping.load(ordering: .acquiring) {
      for (node, termination) in processes.reap() {
        let rest = arguments(for: node, sentinels[node], pages[node]).joined(separator: " ")
        let log = "\(data)/node-\(node).log"
        writeAll(
          "node \(node) \(termination.text). Last line of \(log): \(lastLine(ofFile: log))\n  "
            + "To restart it: cyclades \(rest)\n", to: STDOUT_FILENO)
      }
      if processes.isEmpty {
        throw CommandFailure("all nodes have exited. See their logs in \(data)")
      }
      try await Task.sleep(for: .milliseconds(100))
    }
    writeAll("\nstopping \(nodes) nodes\n", to: STDOUT_FILENO)
  }

  /// The TLS settings with which this command connects to the nodes.
  private func ownTLS() throws -> TLS? {
    if tls.tlsClientRoots == nil { return try tls.forPeers() }
    guard var own = try environmentFrameTLS() else {
      throw ValidationError(
        "with --tls-client-roots, this command needs a client certificate too. Set "
          + "CYCLADES_TLS_CERTIFICATE and CYCLADES_TLS_KEY to it, and CYCLADES_TLS_ROOTS to the "
          + "nodes' CA certificates")
    }
    // The nodes are this command's own children.
    own.verifiesHostNames = false
    return own
  }

  /// The address of each node whose port is free. The cluster works without these ports, so one
  /// that is taken is only a warning.
  private func optionalAddresses(from base: Int, for purpose: String) -> [Int: String] {
    var addresses: [Int: String] = [:]
    for node in 1...nodes {
      let wanted = base + node
      if let number = UInt16(exactly: wanted), (try? freePort(preferring: number)) == number {
        addresses[node] = "127.0.0.1:\(number)"
      } else {
        writeAll(
          "warning: port \(wanted) is not available, so node \(node) has no \(purpose) port\n",
          to: STDERR_FILENO)
      }
    }
    return addresses
  }

  private func arguments(for node: Int, _ sentinel: String?, _ http: String?) -> [String] {
    let peers = (1...nodes).map { "\($0)=127.0.0.1:\(port + 200 + $0)" }
    var arguments = [
      "serve", "--id", "\(node)", "--cluster", cluster, "--listen", "127.0.0.1:\(port + node)",
      "--plain", "127.0.0.1:\(port + 100 + node)", "--peers", peers.joined(separator: ","),
      "--reactors", "\(reactors)", "--data", "\(data)/node-\(node)", "--io", io,
      "--lease", "\(lease)", "--leaders", leaders,
    ]
    if let sentinel { arguments += ["--sentinel", sentinel] }
    if let http { arguments += ["--http", http] }
    if let plainMode { arguments += ["--plain-mode", plainMode] }
    if let shards { arguments += ["--shards", "\(shards)"] }
    if let spareShards { arguments += ["--spare-shards", "\(spareShards)"] }
    arguments += keepTogether.map { "--keep-together=\($0)" }
    if let pipelineOrder { arguments += ["--pipeline-order", pipelineOrder] }
    if let maxValue { arguments += ["--max-value", maxValue] }
    return arguments + secret.arguments + tls.arguments
  }

  /// Throws if nodes of another cluster listen on these ports: they would be mistaken for ours.
  private func rejectOtherClusters(_ tls: TLS?) async throws {
    for node in 1...nodes {
      let address = SocketAddress.loopback(port: UInt16(port + 100 + node))
      guard let other = try? await StatusReport.fetch(from: address, tls: tls) else { continue }
      throw CommandFailure(
        "node \(other.node) of cluster \(other.cluster) is already running at \(address). "
          + "Stop it, or choose another --port")
    }
  }

  /// Waits until every started node is connected and knows a leader for every shard; returns the
  /// number of shards. Gives up after 30 s without a new leader, unless nodes that joined later are
  /// down, which the user has to start.
  private func waitForLeaders(_ processes: NodeProcesses, _ tls: TLS?) async throws -> Int {
    let clock = ContinuousClock()
    let terminal = Terminal(descriptor: STDERR_FILENO)
    let start = clock.now
    defer { terminal.clear() }
    var shards = 1
    for node in 1...nodes {
      let address = SocketAddress.loopback(port: UInt16(port + 100 + node))
      var most = -1
      var deadline = start
      while !processes.isStopping.load(ordering: .acquiring) {
        for (node, termination) in processes.reap() {
          let log = "\(data)/node-\(node).log"
          throw CommandFailure(
            "node \(node) \(termination.text) during startup: \(lastLine(ofFile: log))")
        }
        let asked = clock.now
        let report = try? await StatusReport.fetch(from: address, tls: tls, timeout: .seconds(1))
        let away = report?.nodes.filter { !$0.isConnected } ?? []
        shards = report?.shards.count ?? shards
        if let report, report.isEveryShardLed, away.allSatisfy({ $0.id > nodes }) { break }
        let joined = away.filter { $0.id > nodes }.map { "\($0.id)" }.joined(separator: ", ")
        let led = report?.shards.count { $0.leader != nil } ?? 0
        if led > most { (most, deadline) = (led, clock.now + .seconds(30)) }
        guard clock.now < deadline || !joined.isEmpty else {
          throw CommandFailure(
            "node \(node) knows leaders for only \(led) of \(shards) shards, with no progress "
              + "for 30 s. See \(data)/node-\(node).log")
        }
        if clock.now > start + .seconds(1) {
          terminal.progress(
            Double(led) / Double(shards),
            "node \(node) knows \(led) of \(shards) leaders"
              + (joined.isEmpty ? "" : "; also start the nodes that joined later: \(joined)"))
        }
        // A report of many shards is expensive for a busy node, so back off, but stay responsive to
        // Ctrl-C.
        let pause = asked.duration(to: clock.now) * 10
        try await Task.sleep(for: min(.milliseconds(500), max(.milliseconds(50), pause)))
      }
    }
    return shards
  }

  private func welcome(_ shards: Int, _ sentinels: [Int: String], page: String?) -> String {
    var table = TextTable(["NODE", "ANY CLIENT", "CLUSTER CLIENTS", "SENTINEL", "DATA"])
    for node in 1...nodes {
      table.append([
        "\(node)", "127.0.0.1:\(port + 100 + node)", "127.0.0.1:\(port + node)",
        sentinels[node] ?? "-", "\(data)/node-\(node)",
      ])
    }
    let redis = "redis-cli" + (tls.tlsRoots.map { " --tls --cacert \($0)" } ?? "")
    let roots = tls.tlsRoots.map { "CYCLADES_TLS_ROOTS=\($0) " } ?? ""
    let scheme = tls.tlsCertificate == nil ? "http" : "https"
    let watch = page.map { "Watch the cluster at \(scheme)://\($0)/\n" } ?? ""
    return """
      \(table.lines.joined(separator: "\n"))

      \(shards == 1 ? "The shard has a leader" : "All \(shards) shards have leaders"). Try, in another terminal:
        \(redis) -p \(port + 101) set island Paxos
        \(redis) -p \(port + 100 + nodes) get island
        \(redis) -c -p \(port + 1) get island
        \(roots)cyclades status --connect 127.0.0.1:\(port + 101)
      \(watch)Ctrl-C stops the cluster and keeps its data.

      """
  }
}

/// The processes of a development cluster.
private final class NodeProcesses: Sendable {
  /// Set by Ctrl-C.
  let isStopping = Atomic(false)
  private let children = Mutex<[(node: Int, process: ChildProcess)]>([])

  var isEmpty: Bool { children.withLock { $0.isEmpty } }

  func start(_ node: Int, _ arguments: [String], output: String) throws {
    let process = try ChildProcess.start(arguments, output: output)
    children.withLock { $0.append((node, process)) }
  }

  /// Returns the nodes that exited since the last call.
  func reap() -> [(node: Int, termination: ChildProcess.Termination)] {
    children.withLock { children in
      var ended: [(node: Int, termination: ChildProcess.Termination)] = []
      children.removeAll { child in
        guard let termination = child.process.poll() else { return false }
        ended.append((child.node, termination))
        return true
      }
      return ended
    }
  }

  /// Stops all nodes and waits for them; one that does not stop within ten seconds is killed.
  func end() {
    children.withLock { children in
      for child in children { child.process.signal(SIGTERM) }
      let deadline = monotonicNanoseconds() + 10_000_000_000
      for child in children {
        while child.process.poll() == nil {
          if monotonicNanoseconds() > deadline { child.process.signal(SIGKILL) }
          pause(milliseconds: 10)
        }
      }
      children = []
    }
  }
}
