import CycladesActors
import Foundation
import Testing

/// Draws and compares its shape itself, so that only its state passes through the codec.
distributed actor ShapeKeeper: DurableActor {
  typealias ActorSystem = ActorCluster
  var state: [Shape] = []

  distributed func keep(seed: Int) { state = [ShapeTests.shapes[seed]] }
  distributed func holds(seed: Int?) -> Bool { state == seed.map { [ShapeTests.shapes[$0]] } ?? [] }
}

@Suite struct ShapeTests {
  private static let seedCount =
    ProcessInfo.processInfo.environment["CYCLADES_ACTOR_SEEDS"].flatMap { Int($0) } ?? 0

  static let shapes = (0..<max(30, seedCount)).map { seed in
    var samples = ShapeSamples(seed: seed)
    return samples.shape(depth: seed < 30 ? 2 : 3)
  }

  /// Returns the seeds that were acknowledged, which must include all that JSON can keep.
  private func store(in cluster: ActorCluster) async throws -> Set<Int> {
    var acknowledged: Set<Int> = []
    for (seed, shape) in Self.shapes.enumerated() {
      do {
        try await cluster.actor(ShapeKeeper.self, "\(seed)").keep(seed: seed)
        acknowledged.insert(seed)
      } catch let error as ActorError where error.code == .coding {
        let fitsJSON =
          (try? JSONDecoder().decode(Shape.self, from: JSONEncoder().encode(shape))) == shape
        #expect(!fitsJSON, "seed \(seed): \(error)")
      }
    }
    #expect((Self.shapes.count / 2..<Self.shapes.count).contains(acknowledged.count))
    return acknowledged
  }

  private func expect(_ acknowledged: Set<Int>, in cluster: ActorCluster) async throws {
    for seed in Self.shapes.indices {
      let keeper = cluster.actor(ShapeKeeper.self, "\(seed)")
      #expect(
        try await keeper.holds(seed: acknowledged.contains(seed) ? seed : nil), "seed \(seed)")
    }
  }

  @Test func whatWasAcknowledgedSurvivesAnEviction() async throws {
    let actors = try await InMemoryActors([ShapeKeeper.self])
    let acknowledged = try await store(in: actors.cluster)
    await actors.evictAll()
    try await expect(acknowledged, in: actors.cluster)
    await actors.cluster.stop()
  }

  @Test func whatWasAcknowledgedSurvivesARestart() async throws {
    let folder = NSTemporaryDirectory() + "cyclades-shapes-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var configuration = ReplicatedConfiguration(
      cluster: "shapes", node: 1, peers: [1: "127.0.0.1:0"], directory: folder)
    configuration.logger.logLevel = .critical
    var options = ActorOptions()
    options.shards = 2
    options.callTimeout = .seconds(120)
    var cluster = try await ActorCluster.start(
      configuration, actors: [ShapeKeeper.self], options: options)
    let acknowledged = try await store(in: cluster)
    await cluster.stop()
    cluster = try await ActorCluster.start(
      configuration, actors: [ShapeKeeper.self], options: options)
    try await expect(acknowledged, in: cluster)
    await cluster.stop()
  }
}
