import CycladesTools
import CycladesSimulator
import CycladesTransport
import Dispatch
import Logging
import Synchronization

/// Runs the simulator's transactions, pipelines and scans against real plain ports, on a thread of
/// its own.
final class TransactionHistory: Sendable {
  /// The operations that have succeeded so far.
  let doneCount = Atomic(0)
  private let isEnding = Atomic(false)
  private let result = Mutex<Result<String, any Error>?>(nil)

  init(ports: [UInt16], connections: Int, keys: Int, seed: UInt64, logger: Logger) {
    DispatchQueue.global().async { [self] in
      let outcome = Result {
        try run(ports, connections, TransactionWorkload(keys: keys, seed: seed), logger)
      }
      result.withLock { $0 = outcome }
    }
  }

  /// Whether it has stopped early, because of a wrong reply.
  var hasEnded: Bool { result.withLock { $0 != nil } }

  /// Reads the final values and checks the history; returns a summary.
  func end() async throws -> String {
    isEnding.store(true, ordering: .relaxed)
    try await eventually(.seconds(600), "the final values") { hasEnded }
    return try result.withLock { $0! }.get()
  }

  private func run(
    _ ports: [UInt16], _ connections: Int, _ workload: TransactionWorkload, _ logger: Logger
  ) throws -> String {
    let reactor = try Reactor(ReactorConfiguration(), logger: logger)
    let clients = (0..<connections).map { _ in
      PipelineClient(workload, on: reactor) {
        .loopback(port: ports.randomElement()!)
      } pause: {
        .microseconds(100)
      }
    }
    func poll() {
      guard workload.failure == nil, !workload.isOver || !clients.allSatisfy(\.isIdle) else {
        return reactor.stop()
      }
      // A scan takes longer as keys accumulate, so scans become rarer.
      workload.scanRate = workload.doneCount / 1000 % (1 + workload.doneCount / 20_000) == 0 ? 2 : 0
      doneCount.store(workload.doneCount, ordering: .relaxed)
      if isEnding.load(ordering: .relaxed) { workload.end() }
      reactor.schedule(after: .milliseconds(10), poll)
    }
    reactor.schedule(after: .zero) {
      for client in clients { client.start() }
      poll()
    }
    try reactor.run()
    if let anomaly = workload.failure ?? workload.history.check() {
      throw CommandFailure("the transactions are not strictly serializable: \(anomaly)")
    }
    let unknown = workload.history.count(of: .unknown)
    return
      "\(workload.doneCount.grouped) transactions and pipelined commands, and \(unknown.grouped) of unknown outcome, are strictly serializable"
  }
}
