import CycladesGroupSimulator
import CycladesPaxos
import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// The clients that run transactions across shards.
extension NodeCluster {
  private static let clientCount = 3

  /// Starts them, unless the cluster writes a log of a version without transactions.
  func startTransactions() {
    let version = writesOldLog ? swarm.firstVersion : .floor
    workload.usesUndeclaredKeys = version.has(.interactiveTransactions)
    guard transactionClients.isEmpty, version.has(.transactions) else { return }
    workload.checksHolds = shardCount > 1 && !mergesShards
    if options.isTracing { workload.trace = { [unowned self] in note($0) } }
    transactionClients = (0..<Self.clientCount).map { _ in
      PipelineClient(workload, on: clientReactor) { [unowned self] in
        plainAddress(someNode())
      } pause: { [unowned self] in
        .microseconds(Int64(random.uniform(100...20_000)))
          + clientPause
      }
    }
    for client in transactionClients { client.start() }
  }

  /// After healing, transactions must succeed again, and leave no lock behind.
  func endTransactions() {
    let goal = workload.doneCount + 10
    expectEventually("transactions do not succeed") { workload.doneCount >= goal }
    workload.end()
    expectEventually("the final values cannot be read") {
      workload.isOver && transactionClients.allSatisfy(\.isIdle)
    }
    expectEventually("a lock or a decision is left") {
      nodes.allSatisfy { $0.store?.openTransactionCount ?? 0 == 0 }
    }
    statistics.transactions = workload.doneCount
    if failure == nil, let anomaly = workload.failure ?? workload.history.check() {
      fail(.linearizability, anomaly)
    }
  }
}
