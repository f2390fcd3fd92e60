import CycladesActorTesting
import CycladesActors

/// Calls slow methods during deploys, joins and leaves. Nothing fails, so no method may run twice.
///
/// Unchecked: a simulation has one thread.
final class DrainSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private var simulation: ActorSimulation!
  private var startedAt: [String: Duration] = [:]
  private var violation: Violation?

  static func simulate(seed: UInt64, drainTimeout: Duration = .seconds(10))
    throws
  {
    let run = DrainSimulation()
    var options = ActorOptions()
    options.shards = 4
    options.drainTimeout = drainTimeout
    options.dependencies[DrainSimulation.self] = run
    try ActorSimulation.run(
      [Errand.self], seed: seed, options: options, restoringFrom: nil,
      next: .init([Errand.self], options: options), isPlanned: true
    ) { simulation in
      run.simulation = simulation
      defer { run.simulation = nil }
      await withDiscardingTaskGroup { callers in
        for caller in 0..<8 { callers.addTask { await run.call(as: caller) } }
      }
      if let violation = run.violation { throw violation }
    }
  }

  private func call(as caller: Int) async {
    for number in 0... {
      if violation != nil || simulation.now > .seconds(12) { return }
      await simulation.sleep(for: .milliseconds(simulation.random(in: 1..<20)))
      let key = "\(caller) \(number)"
      do {
        try await simulation.cluster.actor(Errand.self, key).run(delegates: number % 4 == 0)
      } catch let error as ActorError where error.code == .interrupted {
        // The caller's own node has stopped.
      } catch {
        violation = Violation(message: "at \(simulation.now): \(error)")
      }
    }
  }

  fileprivate func perform(_ key: String) async {
    guard let simulation else { return }
    if let first = startedAt.updateValue(simulation.now, forKey: key) {
      violation = Violation(message: "\(key) ran at \(first) and at \(simulation.now)")
    }
    await simulation.sleep(for: .milliseconds(simulation.random(in: 100..<600)))
  }
}

distributed actor Errand: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = false

  distributed func run(delegates: Bool) async throws {
    try await actorSystem.dependency(DrainSimulation.self).perform(key)
    if delegates { try await actorSystem.actor(Errand.self, "for " + key).run(delegates: false) }
    state = true
  }
}
