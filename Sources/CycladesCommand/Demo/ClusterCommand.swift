import CycladesMapReduce
import ArgumentParser
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport
import FoundationEssentials
import Glibc
import Synchronization

/// `cyclades cluster`: a whole cluster on this machine, one process a node, in the foreground.
struct ClusterCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cluster",
    abstract: "Run a development cluster on this machine.",
    discussion: """
      Node i, counted from 1, listens on PORT+i for cluster clients, on PORT+100+i for any client, \
      and on PORT+200+i for the other nodes, all on 127.0.0.1. Its data is in DIR/node-i and its log \
      messages in DIR/node-i.log. Ctrl-C stops all nodes; starting again with the same DIR and options \
      goes on with the data.
      """)

  @Option(help: "How many nodes, 1 to \(ClusterMap.nodesMax).")
  var nodes = 3

  @Option(help: "The port that the nodes' ports are counted from.")
  var port = 7000

  @Option(help: "The folder for data and log messages; made when missing.")
  var data: String

  @Option(help: "Shards that the cluster begins with; see 'serve'. (default: 1)")
  var shards: Int?

  @Option(
    help:
      "How many more it may get by 'cyclades nodes split'; see 'serve'. (default: 7 with one shard, else 0)"
  )
  var spareShards: Int?

  @Option(help: "The longest value that clients may send, such as 64MB; see 'serve'.")
  var maxValue: String?

  @Option(help: "Threads of each node; fixed when its data folder is made.")
  var reactors = 1

  @Option(help: "The cluster's name.")
  var cluster = "cyclades"

  @Option(help: "How the nodes reach the kernel: auto, uring or epoll.")
  var io = "auto"

  @Option(help: "Milliseconds for which leaders answer reads by their clocks; 0 for never.")
  var lease: UInt64 = 0

  @Option(help: "Who leads a shard: 'spread' evenly, or near its 'clients'; see 'serve'.")
  var leaders = "spread"

  @OptionGroup var tls: TLSSettings

  func validate() throws {
    try tls.checkClientRoots()
    guard ReactorConfiguration.IO(rawValue: io.lowercased()) != nil else {
      throw ValidationError("--io: '\(io)' is none of auto, uring, epoll")
    }
    guard (1...ClusterMap.nodesMax).contains(nodes) else {
      throw ValidationError("--nodes must be from 1 to \(ClusterMap.nodesMax)")
    }
    guard (1...65_535 - 200 - nodes).contains(port) else {
      throw ValidationError("--port must leave room for PORT+200+\(nodes) up to 65535")
    }
  }

  func run() async throws {
    do {
      try Files.makeFolder(data, mode: 0o777)
    } catch {
      throw CommandFailure("cannot make the folder \(data): choose a writable one with --data")
    }
    let tls = try ownTLS()
    try await rejectOtherClusters(tls)
    let processes = NodeProcesses()
    onInterruption { _ in processes.isStopping.store(true, ordering: .releasing) }
    defer { processes.end() }
    for node in 1...nodes {
      try processes.start(node, arguments(for: node), output: "\(data)/node-\(node).log")
    }
    let shards = try await waitForLeaders(processes, tls)
    guard !processes.isStopping.load(ordering: .acquiring) else { return }
    writeAll(welcome(shards), to: STDOUT_FILENO)
    while !processes.isStopping.load(ordering: .acquiring) {
      for (node, termination) in processes.reap() {
        let rest = arguments(for: node).joined(separator: " ")
        let log = "\(data)/node-\(node).log"
        writeAll(
          "node \(node) \(termination.text); the last line of \(log): \(lastLine(ofFile: log))\n"
            + "  to start it again: cyclades \(rest)\n", to: STDOUT_FILENO)
      }
      if processes.isEmpty { throw CommandFailure("all nodes have ended") }
      try await Task.sleep(for: .milliseconds(100))
    }
    writeAll("\nstopping \(nodes) nodes\n", to: STDOUT_FILENO)
  }

  /// The TLS settings with which this command connects to the nodes.
  private func ownTLS() throws -> TLS? {
    if tls.tlsClientRoots == nil { return try tls.forPeers() }
    guard var own = try environmentFrameTLS() else {
      throw ValidationError(
        "with --tls-client-roots this command has to show a client's certificate, too: name it in "
          + "CYCLADES_TLS_CERTIFICATE, its key in _KEY, and the nodes' roots in _ROOTS")
    }
    // The nodes are this command's own children.
    own.verifiesHostNames = false
    return own
  }

  private func arguments(for node: Int) -> [String] {
    let peers = (1...nodes).map { "\($0)=127.0.0.1:\(port + 200 + $0)" }
    var arguments = [
      "serve", "--id", "\(node)", "--cluster", cluster, "--listen", "127.0.0.1:\(port + node)",
      "--plain", "127.0.0.1:\(port + 100 + node)", "--peers", peers.joined(separator: ","),
      "--reactors", "\(reactors)", "--data", "\(data)/node-\(node)", "--io", io,
      "--lease", "\(lease)", "--leaders", leaders,
    ]
    if let shards { arguments += ["--shards", "\(shards)"] }
    if let spareShards { arguments += ["--spare-shards", "\(spareShards)"] }
    if let maxValue { arguments += ["--max-value", maxValue] }
    return arguments + tls.arguments
  }

  /// Throws if nodes of another cluster listen on these ports: they would be mistaken for ours.
  private func rejectOtherClusters(_ tls: TLS?) async throws {
    for node in 1...nodes {
      let address = SocketAddress.loopback(port: UInt16(port + 100 + node))
      guard let other = try? await StatusReport.fetch(from: address, tls: tls) else { continue }
      throw CommandFailure(
        "node \(other.node) of cluster \(other.cluster) runs at \(address) already: stop it, or choose "
          + "another --port")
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
    var shards = shards ?? 1
    for node in 1...nodes {
      let address = SocketAddress.loopback(port: UInt16(port + 100 + node))
      var most = -1
      var deadline = start
      while !processes.isStopping.load(ordering: .acquiring) {
        for (node, termination) in processes.reap() {
          let log = "\(data)/node-\(node).log"
          throw CommandFailure(
            "node \(node) \(termination.text) at its start: \(lastLine(ofFile: log))")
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
            "node \(node) knows the leaders of \(led) of \(shards) shards, and of no more for 30 s; "
              + "see \(data)/node-\(node).log")
        }
        if clock.now > start + .seconds(1) {
          terminal.progress(
            Double(led) / Double(shards),
            "node \(node) knows \(led) of \(shards) leaders"
              + (joined.isEmpty ? "" : "; start also what joined: node \(joined)"))
        }
        // A report of many shards is expensive for a busy node, so back off, but stay responsive to
        // Ctrl-C.
        let pause = asked.duration(to: clock.now) * 10
        try await Task.sleep(for: min(.milliseconds(500), max(.milliseconds(50), pause)))
      }
    }
    return shards
  }

  private func welcome(_ shards: Int) -> String {
    var table = TextTable(["NODE", "ANY CLIENT", "CLUSTER CLIENTS", "DATA"])
    for node in 1...nodes {
      table.append([
        "\(node)", "127.0.0.1:\(port + 100 + node)", "127.0.0.1:\(port + node)",
        "\(data)/node-\(node)",
      ])
    }
    let redis = "redis-cli" + (tls.tlsRoots.map { " --tls --cacert \($0)" } ?? "")
    let roots = tls.tlsRoots.map { "CYCLADES_TLS_ROOTS=\($0) " } ?? ""
    return """
      \(table.lines.joined(separator: "\n"))

      \(shards == 1 ? "The shard has a leader" : "All \(shards) shards have leaders"). Try, in another terminal:
        \(redis) -p \(port + 101) set island Paxos
        \(redis) -p \(port + 100 + nodes) get island
        \(redis) -c -p \(port + 1) get island
        \(roots)cyclades status --connect 127.0.0.1:\(port + 101)
      Ctrl-C stops the cluster and keeps its data.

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
