import CycladesActorTesting
import CycladesActors
import CycladesPlanted

/// Moves unique values between actors, or replaces their index in a rollout, under faults.
///
/// Unchecked: a simulation has one thread.
final class MemberSimulation: @unchecked Sendable {
  struct Violation: Error { var message: String }

  private let simulation: ActorSimulation
  private var requestCount = 0
  private var tipCount = 0

  private init(_ simulation: ActorSimulation) { self.simulation = simulation }

  private static func options(seed: UInt64) -> ActorOptions {
    var options = ActorOptions()
    options.shards = 3
    options.sealBytes = seed % 3 == 0 ? 1 << 20 : 600
    return options
  }

  /// Every call takes a value that is free, or contends for one by `claim`, so none may be refused.
  static func simulateHandovers(seed: UInt64) throws {
    try ActorSimulation.run([OldMember.self], seed: seed, options: options(seed: seed)) {
      try await MemberSimulation($0).handOver()
    }
  }

  /// Taken emails stay taken, both releases read all states, and no message is set aside.
  static func simulateReplacement(seed: UInt64) throws {
    let hasBug = planted("dropsReplacedIndex") || planted("rolloutSetsAside")
    var old = options(seed: seed)
    old.messageAttemptsMax = 1 + Int(seed % 3)
    // It would refuse the release.
    old.checksRelease = !planted("dropsReplacedIndex")
    var new = old
    new.appVersion = seed % 2 == 0 ? 2 : 1
    try ActorSimulation.run(
      from: .init([OldMember.self], options: old), to: .init([NewMember.self], options: new),
      seed: seed
    ) {
      let (members, sticks) = (MemberSimulation($0), seed % 4 < 2 && !hasBug)
      if sticks { await members.keepFillFromEnding() }
      try await members.replace(isWhole: !planted("dropsReplacedIndex"))
      if !hasBug { try await members.handOverInNewRelease() }
    }
  }

  /// Repeats a request under one key until it has an answer. Only faults may make it fail.
  private func once<Value>(
    tolerating codes: Set<ActorError.Code> = [], _ body: (ActorCluster) async throws -> Value
  ) async throws -> Value {
    requestCount += 1
    let key = "\(requestCount)"
    while simulation.now < .seconds(300) {
      let cluster = simulation.cluster
      do {
        return try await cluster.withIdempotencyKey(key) { try await body(cluster) }
      } catch let error as ActorError {
        guard codes.union([.timeout, .interrupted]).contains(error.code) else {
          throw Violation(message: "\(error)")
        }
        await simulation.sleep(for: .milliseconds(50))
      }
    }
    throw Violation(message: "request \(key) has never succeeded")
  }

  private func eventually(_ goal: String, _ condition: () async throws -> Bool) async throws {
    let deadline = simulation.now + .seconds(120)
    while try await !condition() {
      if simulation.now > deadline { throw Violation(message: "in vain: \(goal)") }
      await simulation.sleep(for: .milliseconds(200))
    }
  }

  private func each<Value: Sendable>(
    _ keys: [String], _ body: @escaping @Sendable (Int, String) async throws -> Value
  ) async throws -> [Value] {
    try await withThrowingTaskGroup { group in
      for (index, key) in keys.enumerated() { group.addTask { try await body(index, key) } }
      return try await group.reduce(into: []) { $0.append($1) }
    }
  }

  // MARK: Handovers

  private func handOver() async throws {
    _ = try await once(tolerating: [.indexIncomplete]) {
      try await $0.keys(orderedBy: OldMember.email).all
    }
    for round in 0... {
      let pair = ["a\(round)", "b\(round)"]
      let (first, second) = ("x\(round)", "y\(round)")
      for emails in [[first, second], [nil, nil], [second, first]] {
        _ = try await each(pair) { [self] index, key in
          try await once { try await $0.actor(OldMember.self, key).setEmail(emails[index]) }
        }
      }
      try await once { try await $0.actor(OldMember.self, pair[0]).hand(over: "c\(round)") }
      try await eventually("the handover of \(second)") {
        try await once { try await $0.actor(OldMember.self, "c\(round)").address() } == second
      }
      let rivals = (0..<3).map { "\($0) in \(round)" }
      let wins = try await each(rivals) { [self] _, key in
        try await once { try await $0.actor(OldMember.self, key).setIfFree("z\(round)") }
      }
      if wins.count(where: \.self) != 1 { throw Violation(message: "claims gave \(wins)") }
      if simulation.now >= .seconds(6), round >= 1 { break }
    }
  }

  // MARK: Replacement

  private func setEmail(_ email: String, of key: String, through cluster: ActorCluster) async throws
  {
    if simulation.runsNewRelease(cluster) {
      try await cluster.actor(NewMember.self, key).setEmail(email)
    } else {
      try await cluster.actor(OldMember.self, key).setEmail(email)
    }
  }

  private func owners(of email: String, _ cluster: ActorCluster) async throws -> [String] {
    if simulation.runsNewRelease(cluster) {
      return try await cluster.keys(where: NewMember.email, is: email).all
    }
    return try await cluster.keys(where: OldMember.email, is: email).all
  }

  /// - Parameter isWhole: False if a planted bug makes every query of the new release fail.
  private func replace(isWhole: Bool) async throws {
    if isWhole {
      _ = try await once(tolerating: [.indexIncomplete]) { try await owners(of: "", $0) }
    }
    let keys = (0..<6).map { "\($0)" }
    _ = try await each(keys) { [self] _, key in
      try await once { try await setEmail("e" + key, of: key, through: $0) }
    }
    while simulation.now < .seconds(8) {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<150)))
      let (key, other) = (keys[simulation.random(in: 0..<6)], keys[simulation.random(in: 0..<6)])
      let rival = "rival \(simulation.random(in: 0..<6))"
      if (try? await setEmail("e" + key, of: rival, through: simulation.cluster)) != nil {
        throw Violation(message: "\(rival) has taken the email of \(key)")
      }
      if isWhole, case let found = try await once({ try await owners(of: "e" + key, $0) }),
        found != [key]
      {
        throw Violation(message: "\(found) have the email of \(key)")
      }
      await tip(other, from: key)
    }
    await simulation.endFaults()
    try await eventually("\(tipCount) tips") {
      let counts = try await each(keys) { [self] _, key in
        try await once { try await $0.actor(NewMember.self, key).tips() }
      }
      let setAside = try await once { try await $0.setAsideMessages() }
      if let first = setAside.first { throw Violation(message: "set aside: \(first)") }
      return counts.reduce(0, +) >= tipCount
    }
  }

  /// Stores emails that differ only in case, so that the new index stays incomplete in their shards.
  private func keepFillFromEnding() async {
    let emails = ["twin", "Twin", "tWin", "twIn", "twiN", "TWin", "TWIn", "TWIN"]
    _ = try? await each(emails) { [self] _, email in
      try? await setEmail(email, of: email, through: simulation.cluster)
    }
  }

  /// The former owner awaits the taker, whether or not the index is complete.
  private func handOverInNewRelease() async throws {
    _ = try await each((0..<6).map { "\($0)" }) { [self] _, key in
      try await once { try await $0.actor(NewMember.self, key).hand(over: "heir " + key) }
      try await eventually("the handover by \(key)") {
        try await once { try await $0.actor(NewMember.self, "heir " + key).address() } == "e" + key
      }
    }
  }

  /// An old node lacks the method. Only the acknowledged tips count.
  private func tip(_ other: String, from key: String) async {
    let cluster = simulation.cluster
    guard simulation.runsNewRelease(cluster),
      (try? await cluster.actor(NewMember.self, key).tip(other)) != nil
    else { return }
    tipCount += 1
  }
}
