import CycladesSupport
import CycladesMapReduce
package import CycladesStatus
import CycladesTransport
import FoundationEssentials
import Glibc

/// Three nodes on this machine, each a process of its own with its own data folder.
package final class LocalCluster {
  package struct Node {
    package var id: UInt32
    package var clusterPort: UInt16
    package var plainPort: UInt16
    package var peerPort: UInt16
    var folder: String
    var process: ChildProcess?
  }

  package static let shardCount = 16
  /// The longest that writes may stall after a node is killed.
  package static let failoverLimit: Duration = .seconds(3)
  /// The number of spare shards; set it before starting nodes.
  package var spareShards = 0

  package private(set) var nodes: [Node]
  /// The port of a proxy from one node to another, for injecting network faults.
  package var proxyPort: (_ from: UInt32, _ to: UInt32) -> UInt16? = { _, _ in nil }
  /// The number of founding nodes; the others joined later.
  private let founderCount: Int
  private let sandbox: Sandbox

  package init(on sandbox: Sandbox, nodeCount: Int = 3) throws {
    self.sandbox = sandbox
    founderCount = nodeCount
    let ports = try freePorts(nodeCount * 3)
    nodes = (0..<nodeCount).map { index -> Node in
      Self.node(UInt32(index + 1), Array(ports[(index * 3)...].prefix(3)), sandbox)
    }
  }

  private static func node(_ id: UInt32, _ ports: [UInt16], _ sandbox: Sandbox) -> Node {
    Node(
      id: id, clusterPort: ports[0], plainPort: ports[1], peerPort: ports[2],
      folder: "\(sandbox.folder)/node-\(id)")
  }

  /// Reserves ports and a folder for a node that joins when started; returns its new ID.
  package func prepareNode() throws -> UInt32 {
    let id = UInt32(nodes.count + 1)
    nodes.append(Self.node(id, try freePorts(3), sandbox))
    return id
  }

  /// Stops a node that has left the cluster.
  package func leave(_ id: UInt32) {
    let index = position(of: id)
    guard let process = nodes[index].process else { return }
    nodes[index].process = nil
    process.signal(SIGTERM)
    sandbox.reap(process, within: .seconds(5))
  }

  /// Submits a membership or shard change, which takes effect unless that node dies immediately.
  package func change(_ words: [String], by id: UInt32 = 1) throws {
    let port = nodes[position(of: id)].plainPort
    guard sendCommand(["CYCLADES", "NODES"] + words, port: port, timeout: .seconds(2)) != nil else {
      throw CommandFailure(
        "node \(id) refused or did not answer CYCLADES NODES \(words.joined(separator: " "))")
    }
  }

  /// Sends a signal to the process of a node.
  package func signal(_ id: UInt32, _ number: Int32) {
    nodes[position(of: id)].process?.signal(number)
  }

  /// The plain ports of the running nodes.
  package var plainPorts: [UInt16] { nodes.filter { $0.process != nil }.map(\.plainPort) }

  package func start(_ id: UInt32) throws {
    let index = position(of: id)
    let node = nodes[index]
    let peers = nodes.prefix(founderCount).map {
      "\($0.id)=127.0.0.1:\(proxyPort(id, $0.id) ?? $0.peerPort)"
    }
    let isFounder = index < founderCount
    nodes[index].process = try sandbox.start(
      [
        "serve", "--id", "\(id)", "--listen", "127.0.0.1:\(node.clusterPort)",
        "--plain", "127.0.0.1:\(node.plainPort)", "--peer-listen", "127.0.0.1:\(node.peerPort)",
        "--data", node.folder, "--reactors", "\(sandbox.reactors)",
      ]
        + (isFounder
          ? [
            "--peers", peers.joined(separator: ","), "--shards", "\(Self.shardCount)",
            "--spare-shards", "\(spareShards)",
          ]
          : ["--join", "127.0.0.1:\(nodes[0].plainPort)"]),
      output: logFile(of: node))
  }

  /// Kills a node with SIGKILL.
  package func kill(_ id: UInt32) {
    let index = position(of: id)
    guard let process = nodes[index].process else { return }
    nodes[index].process = nil
    process.signal(SIGKILL)
    sandbox.reap(process, within: .seconds(5))
  }

  /// Stops every node; returns those that did not exit with code 0.
  package func stop() -> [UInt32] {
    let running = nodes.compactMap { node in node.process.map { (node.id, $0) } }
    for index in nodes.indices { nodes[index].process = nil }
    for (_, process) in running { process.signal(SIGTERM) }
    // A node may wait five seconds for its clients, and as long for its peers.
    return running.filter { sandbox.reap($0.1, within: .seconds(15)) != .exited(0) }.map(\.0)
  }

  /// A node's status report; `nil` if it does not answer.
  package func status(of id: UInt32) -> StatusReport? {
    let node = nodes[position(of: id)]
    guard node.process != nil,
      let answer = sendCommand(["CYCLADES", "STATUS"], port: node.plainPort, timeout: .seconds(1))
    else { return nil }
    return try? StatusReport(json: answer)
  }

  /// The status reports of all running nodes; `nil` if one does not answer.
  package func reports() throws -> [StatusReport]? {
    try checkProcesses()
    let running = nodes.filter { $0.process != nil }
    let reports = running.compactMap { status(of: $0.id) }
    return reports.count == running.count ? reports : nil
  }

  /// True when all nodes that run see each other, the same shards and a leader for each of them.
  package func isServing() throws -> Bool {
    guard let reports = try reports(), let count = reports.first?.shards.count else { return false }
    let running = Set(reports.map(\.node))
    guard count >= Self.shardCount else { return false }
    return reports.allSatisfy { report in
      report.isEveryShardLed && report.shards.count == count
        && report.nodes.allSatisfy { $0.isConnected || !running.contains($0.id) }
    }
  }

  /// Whether every shard is placed as planned, according to its members, and some shard satisfies
  /// `isExpected`.
  package func isInPlace(_ isExpected: (StatusReport.Shard) -> Bool) throws -> Bool {
    guard let reports = try reports() else { return false }
    return reports.allSatisfy { report in
      let held = report.shards.filter { $0.members.contains(report.node) }
      return held.allSatisfy { $0.planned == $0.members && $0.leader != nil }
    } && reports.contains { $0.shards.contains(where: isExpected) }
  }

  /// The highest log slot of each shard that a running node knows to be chosen.
  package func commitMarks() throws -> [UInt32: UInt64] {
    guard let reports = try reports() else {
      throw CommandFailure("a node did not answer CYCLADES STATUS")
    }
    return reports.flatMap(\.shards).reduce(into: [:]) { marks, shard in
      marks[shard.id] = max(marks[shard.id, default: 0], shard.commit)
    }
  }

  /// How many log slots up to the given marks a node has yet to apply; `nil` if it does not answer.
  package func slotsBehind(_ id: UInt32, _ marks: [UInt32: UInt64]) throws -> UInt64? {
    try checkProcesses()
    return status(of: id)?.shards.reduce(0) { sum, shard in
      let mark = marks[shard.id, default: 0]
      return sum + (mark > shard.applied ? mark - shard.applied : 0)
    }
  }

  /// How many shards each node leads, according to the first running node.
  package func leadCounts() throws -> [UInt32: Int] {
    guard let report = try reports()?.first else {
      throw CommandFailure("a node did not answer CYCLADES STATUS")
    }
    return report.shards.reduce(into: [:]) { counts, shard in
      if let leader = shard.leader { counts[leader, default: 0] += 1 }
    }
  }

  /// The node that leads most shards, and how many those are.
  package func busiestNode() throws -> (id: UInt32, ledCount: Int) {
    let counts = try leadCounts()
    let id = nodes.map(\.id).max { counts[$0, default: 0] < counts[$1, default: 0] } ?? 1
    return (id, counts[id, default: 0])
  }

  /// Throws if a node exited unexpectedly, with the last line of its log.
  func checkProcesses() throws {
    for (index, node) in nodes.enumerated() {
      guard let process = node.process, let termination = sandbox.poll(process) else { continue }
      nodes[index].process = nil
      throw CommandFailure(
        "node \(node.id) \(termination.text): \(lastLine(ofFile: logFile(of: node)))")
    }
  }

  private func logFile(of node: Node) -> String { "\(sandbox.folder)/node-\(node.id).log" }

  private func position(of id: UInt32) -> Int { Int(id) - 1 }
}
