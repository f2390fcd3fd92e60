import CycladesActorJobs
import Foundation
import Logging

/// Counts the stored accounts, their balances and the money that is under way.
struct Totals: CombiningTypedJob {
  static let name = "totals"

  static var jobs: JobRegistry {
    var jobs = JobRegistry()
    jobs.register(
      Self.self, reading: .states(of: Account.self), second: .messages(to: Account.self))
    return jobs
  }

  init(arguments: [String]) {}

  func map(_ account: Account.State, emit: (String, Int) throws -> Void) throws {
    try emit("accounts", 1)
    try emit("balances", account.balance)
  }

  func map(second message: ActorMessage, emit: (String, Int) throws -> Void) throws {
    if message.method == "deposit(_:amount:)" { try emit("transfers", message.argument(at: 1)) }
  }

  static func combine(_ total: inout Int, _ value: Int) { total += value }
}

/// Reports the totals of a cluster or a backup as JSON.
///
/// - Parameter output: If given, two worker processes write the results there, and one of them is killed.
func reportTotals(of source: any ActorSource, onWorkersInto output: String? = nil) async throws {
  let rows: [(key: String, value: Int)]
  if let output {
    let snapshot = try await source.snapshot(of: [Account.self])
    _ = try await MapReduce.onThread { _ in
      var job = JobConfiguration(
        job: Totals.name, inputs: [snapshot.folder], output: output)

      job.workers = 2
      job.splitBytes = 64 << 10
      job.faultInjections = [FaultInjection(worker: 0, mapsDone: 1, signal: SIGKILL)]
      defer { withExtendedLifetime(snapshot) {} }
      return try MapReduce.run(job, jobs: Totals.jobs, logger: Logger(label: "totals"))
    }
    rows = try MapReduce.results(of: Totals.self, in: output)
  } else {
    rows = try await MapReduce.run(
      Totals.self, on: source, reading: .states(of: Account.self),
      second: .messages(to: Account.self)
    ).rows
  }
  let totals = Dictionary(uniqueKeysWithValues: rows.map { ($0.key, $0.value) })
  report("totals " + String(decoding: try JSONEncoder().encode(totals), as: UTF8.self))
}
