import CycladesActorTesting
import CycladesActors

/// Posts lines under faults and a rollout. Watchers must get each once, and be current soon after the last.
/// Some seeds go on in a restored cluster.
///
/// Unchecked: a simulation has one thread.
final class WatchSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private let rooms = ["a", "b", "c"]
  /// By room: the lines whose posts have begun, and what each watcher has.
  private var posted: [String: [String]] = [:]
  private var feeds: [String: [String]] = [:]
  private var counts: [String: Int] = [:]
  private var violation: Violation?

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 2
    let (run, release) = (WatchSimulation(), ActorSimulation.Release([Room.self], options: options))
    try withScratchFolder { backup in
      let restores = seed % 5 == 0
      try ActorSimulation.run(from: release, to: release, seed: seed) {
        try await run.run($0)
        while restores, (try? await $0.backUp(to: backup)) == nil {}
      }
      guard restores else { return }
      options.shards = 3
      try ActorSimulation.run([Room.self], seed: seed, options: options, restoringFrom: backup) {
        try await run.run($0)
      }
    }
  }

  private func run(_ simulation: ActorSimulation) async throws {
    await withDiscardingTaskGroup { watchers in
      for room in rooms {
        watchers.addTask { await self.follow(room, simulation) }
        watchers.addTask { await self.count(room, simulation) }
      }
      await withDiscardingTaskGroup { writers in
        for room in rooms { writers.addTask { await self.post(in: room, simulation) } }
      }
      await simulation.endFaults()
      for _ in 0..<200 where !isCurrent { await simulation.sleep(for: .milliseconds(100)) }
      watchers.cancelAll()
    }
    if let violation { throw violation }
    if !isCurrent { throw Violation(message: "a watcher is stale: \(counts), \(feeds)") }
  }

  private var isCurrent: Bool {
    rooms.allSatisfy { feeds[$0] == posted[$0] && counts[$0] == posted[$0]?.count }
  }

  private func post(in room: String, _ simulation: ActorSimulation) async {
    repeat {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<900)))
      for _ in 0..<simulation.random(in: 1..<4) {
        let line = "\(posted[room]?.count ?? 0)"
        posted[room, default: []].append(line)
        while case let cluster = simulation.cluster,
          (try? await cluster.withIdempotencyKey(line) { try await cluster.room(room).post(line) })
            == nil
        {
          await simulation.sleep(for: .milliseconds(50))
        }
      }
    } while simulation.now < .seconds(8)
  }

  /// Moves to another node when its own has stopped or left.
  private func watch(
    _ simulation: ActorSimulation, _ body: @escaping @Sendable (ActorCluster) async throws -> Void
  ) async {
    while !Task.isCancelled {
      let cluster = simulation.cluster
      do { if simulation.isFounder(cluster) { try await body(cluster) } } catch let error
        as ActorError
        where error.code == .interrupted
      {} catch {
        violation = Violation(message: "\(error)")
      }
      await simulation.sleep(for: .milliseconds(20))
    }
  }

  private func follow(_ room: String, _ simulation: ActorSimulation) async {
    await watch(simulation) { [self] cluster in
      for try await lines in cluster.feed(of: room, from: feeds[room]?.count ?? 0) {
        feeds[room, default: []] += lines
        guard posted[room]!.starts(with: feeds[room]!) else {
          throw Violation(message: "\(room) gave \(feeds[room]!)")
        }
      }
    }
  }

  private func count(_ room: String, _ simulation: ActorSimulation) async {
    await watch(simulation) { [self] cluster in
      for try await count in cluster.watch(Room.self, room, { try await $0.count() }) {
        guard count >= counts.updateValue(count, forKey: room) ?? 0 else {
          throw Violation(message: "\(room) went back to \(count)")
        }
      }
    }
  }
}
