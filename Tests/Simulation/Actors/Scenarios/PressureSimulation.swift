import CycladesActorTesting
import CycladesActors

distributed actor Sheet: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var version = 0, text = "" }
  static let readOnlyMethods = ["version()"]
  var state = State()

  distributed func save(_ text: String, version: Int) {
    state = State(version: version, text: text)
  }
  distributed func version() -> Int { state.version }
}

/// Checks that actors make progress on full disks, on slow links, and beside a run that no replica has.
///
/// Unchecked: a simulation has one thread.
final class PressureSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private let simulation: ActorSimulation
  /// By key, the versions that it may have.
  private var model: [Int: Set<Int>] = [:]
  /// All have the same size.
  private var nextVersion = 1 << 16

  private init(_ simulation: ActorSimulation) { self.simulation = simulation }

  private static func run(
    seed: UInt64, sealBytes: Int,
    _ body: @escaping @Sendable (PressureSimulation) async throws -> Void
  ) throws {
    var options = ActorOptions()
    options.shards = 4
    options.sealBytes = sealBytes
    options.memoryBytesMax = 1 << 20
    try ActorSimulation.run([Sheet.self], seed: seed, options: options) {
      try await body(PressureSimulation($0))
    }
  }

  private func require(_ holds: Bool, _ message: @autoclosure () -> String) throws {
    if !holds { throw Violation(message: message()) }
  }

  /// `nil` if it is done.
  @discardableResult private func save(_ key: Int, byteCount: Int) async -> ActorError? {
    nextVersion += 1
    let (version, text) = (nextVersion, String(repeating: "x", count: byteCount))
    do {
      try await simulation.cluster.actor(Sheet.self, "\(key)").save(text, version: version)
      model[key] = [version]
      return nil
    } catch {
      let error = error as! ActorError
      if error.outcome != .notDone { model[key, default: [0]].insert(version) }
      return error
    }
  }

  /// No two callers have the same key.
  private func forEach(
    _ keys: Range<Int>, callerCount: Int = 4, _ body: @escaping @Sendable (Int) async throws -> Void
  ) async throws {
    try await withThrowingDiscardingTaskGroup { callers in
      for first in keys.prefix(callerCount) {
        callers.addTask {
          for key in stride(from: first, to: keys.upperBound, by: callerCount) {
            try await body(key)
          }
        }
      }
    }
  }

  private func audit(_ keys: Range<Int>) async throws {
    try await forEach(keys) { [self] key in
      let found: Int
      do { found = try await simulation.cluster.actor(Sheet.self, "\(key)").version() } catch {
        throw Violation(message: "no progress: \(error)")
      }
      try require(
        model[key, default: [0]].contains(found), "\(key) has \(found), not \(model[key] ?? [])")
    }
  }

  /// Ends the faults, and waits until the moves have ended and the shards have their preferred leaders.
  private func settle() async {
    await simulation.endFaults()
    var terms: [UInt64?] = []
    while exchange(&terms, with: simulation.terms) != terms {
      await simulation.sleep(for: .seconds(12))
    }
  }

  // MARK: Full disks

  /// Fills the disks and goes on rewriting. For every third seed, another program then fills one of them.
  /// For every fifth, the write buffers are as large as a disk.
  static func simulateFullDisks(seed: UInt64) throws {
    try run(seed: seed, sealBytes: seed % 5 == 0 ? 1 << 20 : 24 << 10) {
      try await $0.fillDisks(hasIntruder: seed % 3 == 0)
    }
  }

  private func fillDisks(hasIntruder: Bool) async throws {
    let (size, diskBytes) = (16 << 10, 4 << 20)
    for node: NodeID in [1, 2, 3, 4, 5] {
      simulation.limitDisk(ofNode: node, to: diskBytes + simulation.random(in: 0..<256 << 10))
    }
    var (count, refusals) = (0, 0)
    // A node that has been away may take the cluster by surprise, so the filling ends without faults.
    while refusals < 3 {
      if count == 120 { await settle() }
      let error = await save(count, byteCount: size)
      if error == nil { count += 1 }
      refusals = error?.code == .memoryLimit && count > 120 ? refusals + 1 : 0
      await simulation.sleep(for: .milliseconds(error == nil ? 30 : 1000))
      try require(count * size < diskBytes, "the disks have taken more than they hold")
      try require(simulation.now < .seconds(300), "no progress: \(count) actors, \(error as Any)")
    }
    for round in 0..<2 {
      try await forEach(0..<count) { [self, count] key in
        let error = await save(key, byteCount: size)
        try require(error == nil || error?.code == .memoryLimit, "no progress: \(error!)")
        guard key % 16 == round else { return }
        let growth = await save(count + 1 + key, byteCount: size)
        try require(growth?.code == .memoryLimit, "the refusal has flapped: \(growth as Any)")
      }
    }
    if hasIntruder { simulation.limitDisk(ofNode: 3, to: 0) }
    try await audit(0..<count)
    try await forEach(0..<count) { [self] key in
      do { try await simulation.cluster.delete(Sheet.self, "\(key)") } catch {
        throw Violation(message: "no progress: \(error)")
      }
      model[key] = nil
    }
    let end = simulation.now + .seconds(20)
    while let error = await save(0, byteCount: size) {
      try require(simulation.now < end, "growth has not resumed: \(error)")
      await simulation.sleep(for: .milliseconds(250))
    }
    try await audit(0..<count)
  }

  // MARK: Slow links

  /// Odd seeds have the other faults at first.
  static func simulateSlowLinks(seed: UInt64) throws {
    try run(seed: seed, sealBytes: 1 << 20) {
      try await $0.crowdLinks(hasFaults: seed % 2 == 1)
    }
  }

  private func crowdLinks(hasFaults: Bool) async throws {
    let (size, callerCount) = (simulation.random(in: 100_000..<300_000), 12)
    let speed = size * simulation.random(in: 6..<12) / 10
    if hasFaults {
      simulation.limitLinks(bytesPerSecond: 8 * speed)
      try await forEach(0..<callerCount) { [self] key in await save(key, byteCount: size) }
    }
    await settle()
    let terms = simulation.terms
    simulation.limitLinks(bytesPerSecond: speed)
    let (start, rounds) = (simulation.now, 3)
    try await forEach(0..<callerCount, callerCount: callerCount) { [self] key in
      for _ in 0..<rounds {
        let error = await save(key, byteCount: size)
        try require(error == nil, "no progress: \(error!)")
      }
    }
    // No link carries a call more than twice: to its leader, and as an entry.
    let limit = Duration.seconds(2 * callerCount * rounds * size / speed)
    try require(
      simulation.now - start < limit, "the calls took \(simulation.now - start), not \(limit)")
    try require(simulation.terms == terms, "large calls have caused an election")
    simulation.limitLinks(bytesPerSecond: nil)
    try await audit(0..<callerCount)
  }

  // MARK: Lost runs

  static func simulateLostRun(seed: UInt64) throws {
    // The seeds that damage runs by themselves are left out, because only one node may have that.
    try run(seed: seed * 2, sealBytes: 2 << 10) { try await $0.loseRun() }
  }

  private func loseRun() async throws {
    let (hot, cold) = (0..<16, 16..<64)
    try await forEach(cold) { [self] key in
      await save(key, byteCount: 4 << 10)
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<300)))
    }
    await settle()
    try await forEach(hot) { [self] in await save($0, byteCount: 8) }
    try simulation.spoilLargestRun(of: simulation.random(in: 0..<4))
    _ = simulation.canReadAllRuns
    // The repair gives up after 30 seconds, and one clock may run at 0.3 of the true speed. An actor that
    // is used stays in memory.
    let began = simulation.now
    while simulation.now - began < .seconds(simulation.runCountMax < 32 ? 35 : 120) {
      let start = simulation.now
      try await forEach(hot, callerCount: hot.count) { [self] key in
        let error = await save(key, byteCount: 1 << 10)
        try require(error == nil, "no progress: \(error!)")
      }
      try require(simulation.now - start < .seconds(2), "writes took \(simulation.now - start)")
      await simulation.sleep(for: .milliseconds(600))
    }
    try require(simulation.runCountMax < 32, "a shard has \(simulation.runCountMax) runs")
    try await audit(hot)
  }
}
