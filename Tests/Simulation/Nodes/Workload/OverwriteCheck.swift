import CycladesClient
import CycladesPaxos

/// All clients overwrite the same keys with MSET. A read must find one write in all of them, and
/// none that a later one had replaced before the read began.
final class OverwriteCheck {
  /// A write's value is the number at its start. This has the number at its reply, or -1 if it was refused.
  private var ends = [0: 0]
  /// The latest start of an acknowledged write.
  private var floor = 0

  private static let keys = (0..<4).map { "register:\($0)" }

  func write(_ count: Int, _ client: PipelineClient, _ workload: TransactionWorkload) {
    guard count > 0 else { return read(client, workload) }
    let value = workload.nextNumber()
    client.send([["MSET"] + Self.keys.flatMap { [$0, "\(value)"] }]) { [self] replies in
      switch workload.outcome(of: replies?[0]) {
      case .done:
        ends[value] = workload.nextNumber()
        floor = max(floor, value)
        write(count - 1, client, workload)
      case .notDone: ends[value] = -1
      case .unknown: break
      }
    }
  }

  private func read(_ client: PipelineClient, _ workload: TransactionWorkload) {
    client.send([["MGET"] + Self.keys]) { [self, floor] replies in
      guard workload.outcome(of: replies?[0]) == .done, let found = replies?[0].array else {
        return
      }
      let values = found.map { $0.string.flatMap { Int($0) } ?? 0 }
      if Set(values).count > 1 {
        workload.fail("shards have applied MSETs in different orders: \(values)")
      }
      if ends[values[0]] ?? .max < floor {
        workload.fail("MGET has found a replaced or refused value")
      }
    }
  }
}
