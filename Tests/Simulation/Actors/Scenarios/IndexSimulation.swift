import CycladesActorTesting
import CycladesActors

/// Changes indexed values under faults, and compares queries with a model. An even seed has players contend
/// for a few emails. An odd one rolls the indexes out and back. Some restore a backup afterwards.
///
/// Unchecked: a simulation has one thread.
final class IndexSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private let isRollout: Bool
  private var model: [String: PlayerCard] = [:]
  /// The players with a call in progress, and how many calls each has begun.
  private var busy = Set<String>()
  private var callCounts: [String: Int] = [:]
  private var violation: Violation?

  private static let (callerCount, keysPerCaller, emailCount) = (4, 5, 6)

  private init(isRollout: Bool) { self.isRollout = isRollout }

  /// The backup has the idempotency keys, so the counts go on.
  private init(restoring earlier: IndexSimulation) {
    isRollout = false
    model = earlier.model
    callCounts = earlier.callCounts
  }

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 3
    options.sealBytes = seed % 3 == 0 ? 1 << 20 : 400 << (seed / 4 % 3)
    options.memoryBytesMax = 16 << 10
    let run = IndexSimulation(isRollout: seed % 2 == 1)
    let old = ActorSimulation.Release(
      [run.isRollout ? PlainPlayer.self : Player.self], options: options)
    try withScratchFolder { backup in
      let restores = seed % 5 == 0
      try Player.$isPipelined.withValue(seed % 4 == 2) {
        try ActorSimulation.run(from: old, to: .init([Player.self], options: options), seed: seed) {
          try await run.run($0)
          while restores, (try? await $0.backUp(to: backup)) == nil {}
        }
      }
      guard restores else { return }
      options.shards = 2
      try ActorSimulation.run([Player.self], seed: seed, options: options, restoringFrom: backup) {
        try await IndexSimulation(restoring: run).run($0)
      }
    }
  }

  private func run(_ simulation: ActorSimulation) async throws {
    await withDiscardingTaskGroup { group in
      for caller in 0..<Self.callerCount {
        group.addTask { await self.call(as: caller, simulation) }
      }
      while simulation.now < .seconds(8) {
        await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<400)))
        try? await compare(simulation)
      }
    }
    await simulation.endFaults()
    for _ in 0..<60 where violation == nil {
      guard (try? await compare(simulation, isFinal: true)) == nil else { break }
      await simulation.sleep(for: .seconds(1))
    }
    if let violation { throw violation }
    try await compare(simulation, isFinal: true)
  }

  private func fail(_ message: String) { violation = violation ?? Violation(message: message) }

  private func call(as caller: Int, _ simulation: ActorSimulation) async {
    while violation == nil, simulation.now < .seconds(8) {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<100)))
      let key = "\(caller)/\(simulation.random(in: 0..<Self.keysPerCaller))"
      var new: PlayerCard? = PlayerCard(
        email: model[key]?.email, score: simulation.random(in: -5..<20))
      let number = simulation.random(in: 0..<Self.emailCount)
      switch simulation.random(in: 0..<8) {
      case 0: new = nil
      case 1..<3: new?.email = nil
      // A release without the index would let duplicates in.
      case 3..<7: new?.email = isRollout ? "\(key) \(number)" : "\(number)"
      default: break
      }
      await change(key, to: new, simulation)
    }
  }

  private func change(_ key: String, to new: PlayerCard?, _ simulation: ActorSimulation) async {
    busy.insert(key)
    callCounts[key, default: 0] += 1
    let (before, id) = (quietCounts, "\(key) \(callCounts[key]!)")
    defer { busy.remove(key) }
    func rivals() -> [String] {
      model.filter { $0 != key && $1.email != nil && $1.email == new?.email }.map(\.key)
    }
    // An attempt with an unknown outcome may take effect after a later one was refused.
    var isUncertain = false
    while true {
      let cluster = simulation.cluster
      do {
        try await cluster.withIdempotencyKey(id) {
          if isRollout, !simulation.runsNewRelease(cluster) {
            let player = cluster.actor(PlainPlayer.self, key)
            if let new { try await player.set(new) } else { try await player.leave() }
          } else if let new {
            try await cluster.player(key).set(new)
          } else {
            try await cluster.player(key).leave()
          }
        }
        if let other = rivals().first(where: { !busy.contains($0) }) {
          fail("\(key) and \(other) both have \(new!.email!)")
        }
        model[key] = new
        return
      } catch let error as ActorError where error.code == .duplicateValue {
        let isAlone = quietCounts == before && busy.count == 1
        if rivals().isEmpty, isAlone, before.count == callCounts.count - 1 {
          fail("\(key): \(error)")
        }
        guard isUncertain else { return }
        // Settles the key with a value that cannot be refused, so that a late attempt is a repeat.
        return await settle(key, id: id, simulation)
      } catch {
        isUncertain = isUncertain || (error as? ActorError)?.outcome != .notDone
        await simulation.sleep(for: .milliseconds(50))
      }
    }
  }

  private func settle(_ key: String, id: String, _ simulation: ActorSimulation) async {
    while true {
      let cluster = simulation.cluster
      do {
        try await cluster.withIdempotencyKey(id) { try await cluster.player(key).set(PlayerCard()) }
        model[key] = try await cluster.player(key).card()
        return
      } catch {
        await simulation.sleep(for: .milliseconds(50))
      }
    }
  }

  private var quietCounts: [String: Int] { callCounts.filter { !busy.contains($0.key) } }

  /// Only the players without a call during a query must be as the model has them.
  private func compare(_ simulation: ActorSimulation, isFinal: Bool = false) async throws {
    let cluster = simulation.cluster
    guard !isRollout || simulation.runsNewRelease(cluster) else { return }
    let (wasBusy, counts) = (busy, callCounts)
    let lowest = isFinal ? Int.min : simulation.random(in: -6..<10)
    let isDescending = simulation.random(in: 0..<2) == 0
    var scores: [(key: String, value: Int)] = []
    var cursor: String?
    repeat {
      let page = try await cluster.keys(
        where: Player.score, in: lowest..., descending: isDescending
      )
      .page(limit: 7, after: cursor)
      scores += page.entries
      cursor = page.next
    } while cursor != nil
    let emails = try await cluster.keys(orderedBy: Player.email).page(limit: 100).entries
    let score = simulation.random(in: -5..<20)
    let found = try await cluster.keys(where: Player.score, is: score).all
    func isQuiet(_ key: String) -> Bool { !wasBusy.contains(key) && counts[key] == callCounts[key] }
    let quiet = model.filter { isQuiet($0.key) }
    var expected = quiet.map { (key: $0, value: $1.score) }.filter { $0.value >= lowest }
      .sorted { ($0.value, $0.key) < ($1.value, $1.key) }
    if isDescending { expected.reverse() }
    if !scores.filter({ isQuiet($0.key) }).elementsEqual(expected, by: ==) {
      fail("the scores are \(scores), not \(expected)")
    }
    if found.filter(isQuiet) != quiet.filter({ $1.score == score }).keys.sorted() {
      fail("\(found) have the score \(score), but the model is \(quiet)")
    }
    let owners = quiet.compactMap { key, card in card.email.map { (key: key, value: $0) } }
    if !emails.filter({ isQuiet($0.key) }).elementsEqual(
      owners.sorted { $0.value < $1.value }, by: ==)
    {
      fail("the emails are \(emails), not \(owners)")
    }
  }
}
