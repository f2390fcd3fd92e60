import CycladesActorTesting
import CycladesActors
import Foundation
import Testing

/// Remembers every transfer and timer. Its version counts the runs that have changed it.
distributed actor Ledger: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var balance = 20, version = 0
    var sent: [Int] = [], received: [Int] = [], fired: [Int] = []
  }
  struct Overdrawn: Error, Codable { var version: Int }
  var state = State()

  distributed func read() -> State { state }

  distributed func transfer(_ id: Int, amount: Int, to payee: String) async throws -> Int {
    guard amount <= state.balance else { throw Overdrawn(version: state.version) }
    state.balance -= amount
    state.sent.append(id)
    state.version += 1
    try await send(to: Ledger.self, payee) { try await $0.deposit(id, amount: amount) }
    try await schedule("\(id)", after: .milliseconds(id % 900)) { try await $0.fire(id) }
    return state.version
  }

  distributed func deposit(_ id: Int, amount: Int) {
    state.balance += amount
    state.received.append(id)
    state.version += 1
  }

  distributed func fire(_ id: Int) {
    state.fired.append(id)
    state.version += 1
  }
}

/// Clients that move money, and check every outcome. Unchecked: a simulation has one thread.
private final class Bank: @unchecked Sendable {
  struct Violation: Error { var message: String }

  let simulation: ActorSimulation
  let keys = (0..<6).map { "account \($0)" }
  /// By key, the highest version that a completed call has shown, and those of acknowledged writes.
  var floor: [String: Int] = [:]
  var written: [String: Set<Int>] = [:]
  var acknowledged: Set<Int> = [], refused: Set<Int> = []
  var nextID = 0

  init(_ simulation: ActorSimulation) { self.simulation = simulation }

  func require(_ holds: Bool, _ message: @autoclosure () -> String) throws {
    if !holds { throw Violation(message: message()) }
  }

  func run() async throws {
    try await withThrowingTaskGroup { group in
      for _ in 0..<8 {
        group.addTask { [self] in
          while simulation.now < .seconds(8), !Task.isCancelled {
            try await makeCall()
            await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<150)))
          }
        }
      }
      try await group.waitForAll()
    }
    await simulation.endFaults()
    try await audit()
  }

  /// Versions order the calls on an actor, so its history is linearizable if they respect real time.
  func makeCall() async throws {
    let key = keys[simulation.random(in: keys.indices)]
    let (actor, least) = (simulation.cluster.actor(Ledger.self, key), floor[key, default: 0])
    nextID += 1
    let (id, version): (Int, Int)
    id = nextID
    do {
      if simulation.random(in: 0..<2) == 0 {
        version = try await actor.read().version
      } else {
        let payee = keys[simulation.random(in: keys.indices)]
        version = try await actor.transfer(id, amount: simulation.random(in: 1..<15), to: payee)
        acknowledged.insert(id)
        let isNew = written[key, default: []].insert(version).inserted
        try require(isNew && version > least, "\(key) wrote version \(version) after \(least)")
      }
    } catch let error as Ledger.Overdrawn {
      refused.insert(id)
      return try note(error.version, of: key, after: least)
    } catch let error as ActorError {
      if error.outcome == .notDone { refused.insert(id) }
      return
    }
    try note(version, of: key, after: least)
  }

  func note(_ version: Int, of key: String, after least: Int) throws {
    try require(version >= least, "\(key) showed version \(version) after \(least)")
    floor[key] = max(floor[key, default: 0], version)
  }

  func audit() async throws {
    var states: [Ledger.State] = []
    var (sent, received, fired) = ([Int](), [Int](), [Int]())
    // The last messages and timers take a moment. Two equal readings are of one point in time.
    for _ in 0..<30 {
      await simulation.sleep(for: .milliseconds(500))
      let before = exchange(&states, with: []).map(\.version)
      for key in keys {
        // The shortest timeout ends before an election does.
        var state: Ledger.State?
        for _ in 0..<10 where state == nil {
          state = try? await simulation.cluster.actor(Ledger.self, key).read()
        }
        try require(state != nil, "\(key) does not answer")
        states.append(state!)
      }
      (sent, received, fired) = (
        states.flatMap(\.sent).sorted(), states.flatMap(\.received).sorted(),
        states.flatMap(\.fired).sorted()
      )
      if before == states.map(\.version), received.count >= sent.count, fired.count >= sent.count {
        break
      }
    }
    try require(Set(sent).count == sent.count, "a transfer was made twice")
    try require(acknowledged.isSubset(of: sent), "lost: \(acknowledged.subtracting(sent))")
    try require(refused.isDisjoint(with: sent), "refused but made: \(refused.intersection(sent))")
    try require(received == sent, "\(sent.count) sent and \(received.count) received")
    try require(fired == sent, "\(sent.count) timers set and \(fired.count) fired")
    try require(states.map(\.balance).reduce(0, +) == 20 * keys.count, "the total has changed")
    try require(!acknowledged.isEmpty, "no transfer has succeeded")
  }
}

private func simulate(seed: UInt64, bug: ActorBug? = nil) throws {
  var options = ActorOptions()
  (options.shards, options.plantedBug) = (3, bug)
  options.callTimeout = .seconds(seed % 3 == 0 ? 1 : 10)
  options.idleTimeout = seed % 2 == 0 ? .milliseconds(200) : .seconds(60)
  try ActorSimulation.run([Ledger.self], seed: seed, options: options) { try await Bank($0).run() }
}

@Suite struct ActorSimulationTests {
  private static let seeds = ProcessInfo.processInfo.environment["CYCLADES_ACTOR_SEEDS"].flatMap {
    UInt64($0)
  }

  @Test("money, messages and timers are exact under faults, and each actor is linearizable")
  func transfers() throws {
    for seed in 1...(Self.seeds ?? 2) { try simulate(seed: seed) }
  }

  @Test("planted bugs are found", arguments: ActorBug.allCases)
  func plantedBugs(bug: ActorBug) {
    let found = (UInt64(1)...200).lazy.compactMap { seed -> (any Error)? in
      do { try simulate(seed: seed, bug: bug) } catch { return error }
      return nil
    }.first { _ in true }
    #expect("\(found as Any)".contains("Violation"))
    print("\(bug): \(found as Any)")
  }
}
