import CycladesActorTesting
import CycladesActors
import CycladesPlanted
import Foundation
import Testing

@testable import CycladesActorsTests

/// Remembers every transfer, and a mark that only rises.
distributed actor Pouch: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var balance = 0
    var mark = 0
    var sent = DurableArray<Int>()
    var received = DurableDictionary<String, [Int]>()
    var fired: [Int] = []
  }
  var state = State()

  distributed func read() -> State { state }
  distributed func fire(_ id: Int) { state.fired.append(id) }

  distributed func transfer(_ id: Int, to payee: String) async throws {
    state.balance -= id
    state.sent.append(id)
    try await send(to: Pouch.self, payee) { try await $0.deposit(id, from: key) }
    try await schedule("\(id)", after: .milliseconds(id * 97 % 900)) { try await $0.fire(id) }
  }

  distributed func deposit(_ id: Int, from payer: String) {
    state.balance += id
    state.received[payer, default: []].append(id)
  }

  distributed func raise(to mark: Int, after other: String?) async throws {
    if let other { try await actorSystem.actor(Pouch.self, other).raise(to: mark, after: nil) }
    state.mark = max(state.mark, mark)
  }
}

/// Takes backups under faults, and restores each into a cluster that has faults too. Unchecked: a
/// simulation has one thread.
private final class BackupRun: @unchecked Sendable {
  struct Violation: Error { let reason: String }

  private struct Backup {
    let path: String
    /// The transfers that had completed before it, and the last that had begun after it.
    let required: Set<Int>
    let lastID: Int
  }

  private let folder = NSTemporaryDirectory() + "cyclades-backups-\(UUID())"
  private let keys = (0..<6).map { "pouch \($0)" }
  private var backups: [Backup] = []
  private var acknowledged = Set<Int>()
  private var lastID = 0
  private var isLoaded = false
  private var isOver = false

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  func run(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 3
    try ActorSimulation.run([Pouch.self], seed: seed, options: options) { [self] simulation in
      await withDiscardingTaskGroup { group in
        for _ in 0..<2 { group.addTask { await self.transfer(simulation) } }
        group.addTask { await self.raiseMarks(simulation) }
        await takeBackups(simulation)
      }
    }
    for (index, backup) in backups.enumerated() {
      options.shards = 1 + (Int(seed) + index) % 5
      try ActorSimulation.run(
        [Pouch.self], seed: seed + UInt64(index), options: options, restoringFrom: backup.path
      ) { try await self.audit(backup, $0) }
    }
  }

  private func takeBackups(_ simulation: ActorSimulation) async {
    while backups.count < 2 {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<1000)))
      isLoaded = true
      await simulation.sleep(for: .milliseconds(20))
      let path = "\(folder)/\(backups.count)"
      let required = acknowledged
      await withDiscardingTaskGroup { group in
        group.addTask {
          await simulation.sleep(for: .milliseconds(120))
          self.isLoaded = false
        }
        // It fails if its node crashes or is cut off.
        if (try? await simulation.backUp(to: path)) != nil {
          backups.append(Backup(path: path, required: required, lastID: lastID))
        }
      }
    }
    isOver = true
  }

  /// The load is heavy only around the start of a backup, which keeps a run short.
  private func pause(_ simulation: ActorSimulation) async -> Bool {
    await simulation.sleep(for: .milliseconds(2))
    for _ in 0..<20 where !isLoaded { await simulation.sleep(for: .milliseconds(10)) }
    return !isOver
  }

  private func transfer(_ simulation: ActorSimulation) async {
    while await pause(simulation) {
      lastID += 1
      let id = lastID
      let payer = simulation.cluster.actor(Pouch.self, keys[simulation.random(in: keys.indices)])
      let payee = keys[simulation.random(in: keys.indices)]
      if (try? await payer.transfer(id, to: payee)) != nil { acknowledged.insert(id) }
    }
  }

  /// Raises the marks in the order of the keys, by calls of the client and between actors in turn.
  private func raiseMarks(_ simulation: ActorSimulation) async {
    var step = keys.count
    while await pause(simulation) {
      let (mark, index) = step.quotientAndRemainder(dividingBy: keys.count)
      let pouch = simulation.cluster.actor(Pouch.self, keys[index + 1])
      if (try? await pouch.raise(to: mark, after: keys[index])) != nil { step += 2 }
    }
  }

  private func audit(_ backup: Backup, _ simulation: ActorSimulation) async throws {
    func require(_ holds: Bool, _ reason: String) throws {
      if !holds { throw Violation(reason: reason) }
    }
    await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<1500)))
    await simulation.endFaults()
    var states: [Pouch.State] = []
    var sent: [Int] { states.flatMap(\.sent).sorted() }
    var received: [Int] { states.flatMap { $0.received.values.joined() }.sorted() }
    var fired: [Int] { states.flatMap(\.fired).sorted() }
    for _ in 0..<30 where states.isEmpty || min(received.count, fired.count) < sent.count {
      await simulation.sleep(for: .seconds(2))
      states = []
      for key in keys { states.append(try await simulation.cluster.actor(Pouch.self, key).read()) }
    }
    let marks = states.map(\.mark)
    try require(
      marks == marks.sorted(by: >) && marks[0] - marks.last! <= 1, "no instant had \(marks)")
    try require(states.map(\.balance).reduce(0, +) == 0, "the total has changed")
    try require(received == sent && fired == sent, "a message or timer did not run once")
    try require(backup.required.isSubset(of: sent), "an acknowledged transfer is missing")
    try require(sent.last ?? 0 <= backup.lastID, "it has a later transfer")
    for (payer, state) in zip(keys, states) {
      for case let ids? in states.map({ $0.received[payer] }) {
        try require(ids == state.sent.filter(ids.contains), "messages are out of order")
      }
    }
  }
}

@Suite struct BackupSimulationTests {
  /// `CYCLADES_BACKUP_SEEDS` is the number of seeds, or as `FIRST-LAST` selects some.
  private static let bounds = (ProcessInfo.processInfo.environment["CYCLADES_BACKUP_SEEDS"] ?? "1")
    .split(separator: "-").compactMap { UInt64($0) }

  @Test func backupsUnderFaultsRestoreExactly() {
    for seed in (Self.bounds.count > 1 ? Self.bounds[0] : 1)...(Self.bounds.last ?? 1) {
      do { try BackupRun().run(seed: seed) } catch {
        Issue.record(error, "the backups of seed \(seed)")
      }
    }
  }

  #if PLANTED_BUGS
    @Test func plantedBugIsFound() {
      for seed in UInt64(1)...100 {
        do { try PlantedBug.unconfirmedCut.plant { try BackupRun().run(seed: seed) } } catch {
          #expect("\(error)".contains("Violation"))
          return PlantedBug.unconfirmedCut.reportFound(seed: seed, error)
        }
      }
      Issue.record("no seed found it")
    }
  #endif
}
