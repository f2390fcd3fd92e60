import CycladesActorTesting
import CycladesActors

distributed actor Bookcase: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable, Equatable {
    var label = ""
    var books = DurableArray<Int>()
    var loans = DurableDictionary<Int, Int>()

    mutating func apply(_ step: Int, _ number: Int) {
      switch step {
      case 0..<3: books.append(number)
      case 3: books.insert(number, at: number % (books.count + 1))
      case 4 where !books.isEmpty: books.remove(at: number % books.count)
      case 5..<7: loans[number % 3] = number
      case 7: loans[number % 3] = nil
      case 8: self = State(label: "\(number)")
      default: label = String(repeating: "x", count: number % 90)
      }
    }

    var summary: String { "\(label) \(books) \(loans.sorted { $0.key < $1.key })" }
  }
  static let readOnlyMethods = ["summary()"]
  var state = State()

  /// Returns the state before the step.
  distributed func change(_ step: Int, _ number: Int) async throws -> String {
    let before = state.summary
    if step < 0 { try await deleteAndReset() } else { state.apply(step, number) }
    return before
  }

  distributed func summary() -> String { state.summary }
}

/// Changes and deletes actors whose buffers hold only a few rows, and compares each reply with a model.
///
/// Unchecked: a simulation has one thread.
final class StorageSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private var model: [String: Bookcase.State] = [:]
  private var violation: Violation?

  private static let (callerCount, keysPerCaller) = (4, 10)

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 2
    options.sealBytes = 200 << (seed / 4 % 4)
    options.memoryBytesMax = 16 << 10
    let run = StorageSimulation()
    try ActorSimulation.run([Bookcase.self], seed: seed, options: options) { simulation in
      await withDiscardingTaskGroup { callers in
        for caller in 0..<callerCount { callers.addTask { await run.call(as: caller, simulation) } }
      }
      if let violation = run.violation { throw violation }
      await simulation.endFaults()
      try await run.audit(simulation)
    }
  }

  private func call(as caller: Int, _ simulation: ActorSimulation) async {
    var past: [(id: String, key: String, step: Int, number: Int, reply: String)] = []
    for number in 0... {
      if violation != nil || simulation.now > .seconds(10) { return }
      await simulation.sleep(for: .milliseconds(simulation.random(in: 1..<60)))
      if !past.isEmpty, simulation.random(in: 0..<5) == 0 {
        let old = past[simulation.random(in: past.indices)]
        let isSame = old.reply == "erased" || simulation.random(in: 0..<4) > 0
        let reply = await change(
          old.key, old.step, isSame ? old.number : -1, id: old.id, simulation)
        expect(reply, isSame ? old.reply : "keyReused", "\(old.id) again")
        continue
      }
      let key = "\(caller)/\(simulation.random(in: 0..<Self.keysPerCaller))"
      let (id, step) = ("\(caller) \(number)", simulation.random(in: -2..<10))
      let reply = await change(key, step, number, id: id, simulation)
      // A deletion that had to be repeated has erased its own result.
      if step >= 0 || reply != "erased" {
        expect(reply, (model[key] ?? .init()).summary, "\(id) on \(key)")
      }
      if step < 0 { model[key] = nil } else { model[key, default: .init()].apply(step, number) }
      past.append((id, key, step, number, reply))
      for index in past.indices where step < 0 && past[index].key == key {
        past[index].reply = "erased"
      }
    }
  }

  private func expect(_ found: String, _ expected: String, _ what: String) {
    guard found != expected else { return }
    violation = violation ?? Violation(message: "\(what) gave \(found), not \(expected)")
  }

  private func change(
    _ key: String, _ step: Int, _ number: Int, id: String, _ simulation: ActorSimulation
  ) async -> String {
    while true {
      let cluster = simulation.cluster
      do {
        return try await cluster.withIdempotencyKey(id) {
          try await cluster.actor(Bookcase.self, key).change(step, number)
        }
      } catch let error as ActorError where error.code == .erased || error.code == .keyReused {
        return error.code.description
      } catch let error as ActorError where error.code != .coding && error.code != .damaged {
        await simulation.sleep(for: .milliseconds(50))
      } catch {
        return "\(error)"
      }
    }
  }

  private func audit(_ simulation: ActorSimulation) async throws {
    var keys: [String] = []
    for try await key in simulation.cluster.keys(of: Bookcase.self) { keys.append(key) }
    expect("\(keys.sorted())", "\(model.keys.sorted())", "the listing")
    for (key, state) in model.sorted(by: { $0.key < $1.key }) {
      expect(try await simulation.cluster.actor(Bookcase.self, key).summary(), state.summary, key)
    }
    if let violation { throw violation }
    try await simulation.checkStoredSizes()
  }
}
