import CycladesActorJobs
import Foundation

distributed actor Ledger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Posting: Codable { var cents: Int, bookedAt: Date }
  struct State: Codable { var isFrozen = false, postings = DurableArray<Posting>() }
  var state = State()

  distributed func post(_ posting: Posting) { state.postings.append(posting) }
}

struct Statement: MapJob {
  struct Line: Codable { var account: String, cents: Int }
  static let name = "statement"

  init(arguments: [String]) {}

  func map(_ line: Line, emit: (Line) throws -> Void) throws { try emit(line) }
}

func readClose(at endOfMonth: Date) async throws {
  let close = try await ActorBackup(
    archive: "/backups/archive", at: endOfMonth, actors: [Ledger.self])
  for try await (key, ledger) in close.states(of: Ledger.self) { print(key, ledger.postings.count) }
}

func runStatements() async {
  let lines = ActorRows.rows(of: Ledger.self) { key, state in
    state.postings.map { Statement.Line(account: key, cents: $0.cents) }
  }
  var jobs = JobRegistry()
  jobs.register(Statement.self, reading: lines)
  await JobProgram.run(jobs: jobs)
}

func look(at cluster: ActorCluster) async throws {
  if let seen = try await cluster.inspect(Ledger.self, "42") {
    print(seen.state.isFrozen, seen.timers.map(\.name), seen.mailbox.first?.lastError ?? "")
  }
  try await cluster.setAsideFirstMessage(of: Ledger.self, "42")
}

func migrate(_ cluster: ActorCluster) async throws {
  try await cluster.finishMigration(of: Ledger.self) { progress in
    print("\(progress.checkedCount) of \(progress.actorCount)")
  }
}
