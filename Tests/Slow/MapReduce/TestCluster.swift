import CycladesReplication
import CycladesSupport
import CycladesTransport
import Glibc

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// Nodes and workers, processes of the `cyclades` executable; all killed with its last reference.
final class TestCluster {
  private let folder: TemporaryFolder
  private(set) var nodes: [pid_t] = []
  private(set) var workers: [pid_t] = []
  private let peers: String
  /// Where each node takes jobs.
  private let ports: [UInt16]
  /// The nodes, as `--cluster` takes them.
  let addresses: String

  init(
    nodes nodeCount: Int = 3, workers count: Int = 2, nodeArguments: String = "",
    workerArguments: String = "--no-local-files"
  ) throws {
    folder = try TemporaryFolder()
    let ports = try freePorts(2 * nodeCount)
    peers = (0..<nodeCount).map { "\($0 + 1)=127.0.0.1:\(ports[$0])" }.joined(separator: ",")
    self.ports = Array(ports[nodeCount...])
    addresses = self.ports.map { "127.0.0.1:\($0)" }.joined(separator: ",")
    for node in 1...nodeCount {
      nodes.append(
        try start(
          "node --ledger '\(folder.file("ledger\(node)"))' --node \(node) --peers \(peers) "
            + "--listen 127.0.0.1:\(self.ports[node - 1]) \(nodeArguments)", log: "node\(node)"))
      // The preferred leader is up first. Otherwise it would take over in the middle of a test.
      while node == 1, (try? log("node1"))?.contains("takes jobs") != true, isRunning(nodes[0]) {
        usleep(10_000)
      }
    }
    for _ in 0..<count { try addWorker(workerArguments) }
  }

  deinit {
    for process in nodes + workers {
      kill(process, SIGKILL)
      var status: Int32 = 0
      unsafe waitpid(process, &status, 0)
    }
  }

  @discardableResult func addWorker(_ arguments: String = "--no-local-files") throws -> pid_t {
    workers.append(
      try start("worker --cluster \(addresses) \(arguments)", log: "worker\(workers.count)"))
    return workers[workers.count - 1]
  }

  private func start(_ arguments: String, log: String) throws -> pid_t {
    try background("exec '\(program)' mapreduce \(arguments) > '\(folder.file(log))' 2>&1")
  }

  func log(_ name: String) throws -> String {
    String(decoding: try Files.contents(folder.file(name)), as: UTF8.self)
  }

  private func isRunning(_ process: pid_t) -> Bool {
    var status: Int32 = 0
    return unsafe waitpid(process, &status, WNOHANG) == 0
  }

  private var runningNodes: Int { nodes.count(where: isRunning) }

  /// Whether one node has ended. That of a process with much memory takes a while, also when it is killed.
  func hasLostNode() -> Bool {
    for _ in 0..<200 where runningNodes == nodes.count { usleep(50_000) }
    return runningNodes == nodes.count - 1
  }

  /// The node that leads, once so many are connected to it: workers and drivers stay connected to no other.
  @discardableResult func leader(of connections: Int = 2) throws -> pid_t {
    for _ in 0..<200 {
      for (node, port) in zip(nodes, ports) {
        // In hexadecimal; state 1 is an established connection.
        let isItsOwn = "$2 ~ /:0*\(String(port, radix: 16, uppercase: true))$/ && $4 == \"01\""
        let program = "\(isItsOwn) { count++ } END { if (count >= \(connections)) print }"
        if try !shell("awk '\(program)' /proc/net/tcp").isEmpty { return node }
      }
      usleep(20_000)
    }
    throw TestFailure("no node of the cluster leads \(connections)")
  }

  /// What every node and worker has printed, and whether it still runs, to find out why a job failed.
  var logs: String {
    let names = nodes.indices.map { "node\($0 + 1)" } + workers.indices.map { "worker\($0)" }
    return zip(names, nodes + workers).map { name, process in
      "\n--- \(name), \(isRunning(process) ? "running" : "gone"):\n\((try? log(name)) ?? "")"
    }.joined()
  }

  /// Polls the list of jobs until it satisfies `condition`. It asks from this process, because
  /// under a sanitizer a job may end sooner than another process starts.
  @discardableResult func waitForJobs(_ condition: ([JobStatus]) -> Bool) throws -> [JobStatus] {
    let cluster = JobCluster(nodes: ports.map { .loopback(port: $0) })
    let deadline = ContinuousClock.now + .seconds(150)
    while ContinuousClock.now < deadline {
      // It throws while there is no leader.
      if let jobs = try? cluster.jobs(logger: quiet), condition(jobs) { return jobs }
      usleep(20_000)
    }
    throw TestFailure("the jobs did not reach the expected state: \(try run("list"))\(logs)")
  }

  /// Runs a command of the cluster and returns what it printed, with its exit code behind.
  func run(_ arguments: String) throws -> String {
    let output = try shell(
      "timeout 150 '\(program)' mapreduce \(arguments) --cluster \(addresses) 2>&1; echo $?")
    return String(decoding: output, as: UTF8.self)
  }
}
