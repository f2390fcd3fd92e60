import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Glibc

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// A node in this process, and workers that are this very test program: for jobs that only it has.
final class CustomCluster {
  /// For those who ask for jobs.
  let address: JobCluster
  private let folder: TemporaryFolder
  private var workers: [pid_t] = []

  private init(_ node: JobNode, _ folder: TemporaryFolder) {
    address = JobCluster(nodes: [node.address])
    self.folder = folder
  }

  deinit { for worker in workers { _ = end(worker, by: SIGKILL) } }

  /// Starts a node; it and all workers are gone after `body`.
  static func with(_ body: (CustomCluster) async throws -> Void) async throws {
    let folder = try TemporaryFolder()
    let replica = ReplicaConfiguration(
      cluster: "tests", node: NodeID(1), peers: [NodeID(1): .loopback()],
      directory: folder.file("ledger"))
    let node = try await JobNode.start(
      replica, listen: .loopback(), jobs: customJobs, logger: quiet)
    do { try await body(CustomCluster(node, folder)) } catch {
      await node.stop()
      throw error
    }
    await node.stop()
  }

  /// Starts a worker, whose program has some version of the job "versioned".
  @discardableResult func addWorker(version: Int = 1) throws -> pid_t {
    // A trap need not print its stack, which takes seconds.
    let worker = try background(
      "SWIFT_BACKTRACE=enable=no CYCLADES_TEST_NODE=\(address.nodes[0]) "
        + "CYCLADES_TEST_VERSION=\(version) exec /proc/\(getpid())/exe "
        + testLaunch.arguments.joined(separator: " ") + " >> '\(folder.file("log"))' 2>&1")
    workers.append(worker)
    return worker
  }

  /// Waits for the end of a worker, which a signal may bring about; how it ended.
  func end(_ worker: pid_t, by signal: Int32 = 0) -> Int32 {
    var status: Int32 = 0
    kill(worker, signal)
    unsafe waitpid(worker, &status, 0)
    workers.removeAll { $0 == worker }
    return status
  }

  /// What the workers have said.
  var log: String {
    get throws { String(decoding: try Files.contents(folder.file("log")), as: UTF8.self) }
  }
}
