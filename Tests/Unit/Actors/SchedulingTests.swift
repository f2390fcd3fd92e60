import CycladesActors
import Foundation
import Synchronization
import Testing

/// A service that counts its requests.
final class Gateway: Sendable {
  struct Outage: Error {}

  private let figures = Mutex((keys: [String](), active: 0, activeMax: 0))
  let isDown = Atomic(false)

  var keys: [String] { figures.withLock { $0.keys } }
  var activeMax: Int { figures.withLock { $0.activeMax } }

  func request(_ key: String, taking duration: Duration) async throws {
    if isDown.load(ordering: .relaxed) { throw Outage() }
    figures.withLock {
      $0.keys.append(key)
      $0.active += 1
      $0.activeMax = max($0.activeMax, $0.active)
    }
    defer { figures.withLock { $0.active -= 1 } }
    try await Task.sleep(for: duration)
  }
}

distributed actor Payment: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  /// Afterwards it awaits the payments of `others`.
  distributed func pay(taking duration: Duration, then others: [String]) async throws {
    try await actorSystem.dependency(Gateway.self).request(key, taking: duration)
    for other in others {
      try await actorSystem.actor(Payment.self, other).pay(taking: .zero, then: [])
    }
    state += 1
  }

  distributed func count() -> Int { state }
}

distributed actor Letter: DurableActor {
  typealias ActorSystem = ActorCluster
  static let concurrentMethodsMax = 3
  var state: Date?

  distributed func post() async throws {
    try await schedule("due", after: .seconds(60)) { try await $0.deliver() }
  }

  distributed func deliver() async throws {
    try await actorSystem.dependency(Gateway.self).request(key, taking: .milliseconds(5))
    _ = try await actorSystem.actor(Letter.self, "other " + key).deliveredAt()
    state = actorSystem.now
  }

  distributed func deliveredAt() -> Date? { state }
}

/// Its own limit must not lift that of the letters.
distributed actor Campaign: DurableActor {
  typealias ActorSystem = ActorCluster
  static let concurrentMethodsMax = 1
  var state = 0

  distributed func deliver(_ count: Int) async throws {
    try await withThrowingDiscardingTaskGroup { [actorSystem] calls in
      for key in 0..<count {
        calls.addTask { try await actorSystem.actor(Letter.self, "\(key)").deliver() }
      }
    }
  }
}

distributed actor Shelf: DurableActor {
  typealias ActorSystem = ActorCluster
  private var counts: [String: Int] = [:]
  var state: [String] {
    get { counts.keys.sorted().flatMap { repeatElement($0, count: counts[$0]!) } }
    set { counts = Dictionary(newValue.map { ($0, 1) }, uniquingKeysWith: +) }
  }

  distributed func add(_ name: String) -> Int {
    counts[name, default: 0] += 1
    return counts.count
  }
}

@Suite struct ActorSchedulingTests {
  private let gateway = Gateway()
  private var options: ActorOptions {
    var options = ActorOptions()
    options.shards = 6
    options.dependencies[Gateway.self] = gateway
    return options
  }

  @Test func aStopLetsMethodsAndTheCallsThatTheyAwaitFinish() async throws {
    let nodes = try LoopbackNodes()
    nodes.options = options
    nodes.options.drainTimeout = .seconds(120)
    var clusters: [ActorCluster] = []
    for node: UInt32 in 1...3 { clusters.append(try await nodes.start(node, [Payment.self])) }
    try await waitUntil { clusters.allSatisfy(\.isReady) }
    let keys = (0..<24).map(String.init)
    try await withThrowingDiscardingTaskGroup { calls in
      for (index, key) in keys.enumerated() {
        let payment = clusters[index % 3].actor(Payment.self, key)
        calls.addTask { try await payment.pay(taking: .seconds(1), then: ["inner " + key]) }
      }
      try await waitUntil { gateway.keys.count >= keys.count }
      await clusters[1].stop()
    }
    #expect(gateway.keys.sorted() == (keys + keys.map { "inner " + $0 }).sorted())
    for cluster in clusters { await cluster.stop() }
  }

  @Test func aMethodThatOutlastsTheDrainIsCancelled() async throws {
    let nodes = try LoopbackNodes()
    nodes.options = options
    nodes.options.drainTimeout = .milliseconds(100)
    nodes.options.methodTimeout = .seconds(3600)
    var cluster = try await nodes.start(1, founders: 1, [Payment.self])
    let call = Task { [cluster] in
      try await cluster.actor(Payment.self, "a").pay(taking: .seconds(3600), then: [])
    }
    try await waitUntil { !gateway.keys.isEmpty }
    await cluster.stop()
    await #expect(throws: ActorError.self) { try await call.value }
    cluster = try await nodes.start(1, founders: 1, [Payment.self])
    #expect(try await cluster.actor(Payment.self, "a").count() == 0)
    await cluster.stop()
  }

  @Test func dueTimersRunAFewAtATimeAndSeeTheirOwnTime() async throws {
    let start = Date(timeIntervalSince1970: 1_000_000)
    let memory = try await InMemoryActors([Letter.self], options: options, startingAt: start)
    let letters = (0..<60).map { memory.cluster.actor(Letter.self, "\($0)") }
    for letter in letters { try await letter.post() }
    await memory.advanceTime(by: .seconds(100))
    #expect(gateway.keys.count == 60 && (1...3).contains(gateway.activeMax))
    #expect(try await letters[59].deliveredAt() == start + 60 && memory.cluster.now == start + 100)
    await memory.cluster.stop()
  }

  @Test func aLimitHoldsForTheCallsOfOtherTypes() async throws {
    let cluster = try await InMemoryActors([Campaign.self, Letter.self], options: options).cluster
    try await cluster.actor(Campaign.self, "a").deliver(30)
    #expect(gateway.keys.count == 30 && (1...3).contains(gateway.activeMax))
    await cluster.stop()
  }

  @Test(arguments: [KeptErrors.all, .codable, .never])
  func aKeyKeepsAnOutageOnlyIfAskedTo(kept: KeptErrors) async throws {
    let cluster = try await InMemoryActors([Payment.self, Till.self], options: options).cluster
    func succeeds(_ call: () async throws -> Void) async -> Bool {
      (try? await cluster.withIdempotencyKey("k", keepingErrors: kept) { try await call() }) != nil
    }
    for isDown in [true, false] {
      gateway.isDown.store(isDown, ordering: .relaxed)
      let hasPaid = await succeeds {
        try await cluster.actor(Payment.self, "a").pay(taking: .zero, then: [])
      }
      let hasRefunded = await succeeds { try await cluster.till().refund() }
      #expect(hasPaid == (!isDown && kept != .all) && hasRefunded == (!isDown && kept == .never))
      try await cluster.till().sell("tea")
    }
    await cluster.stop()
  }

  @Test func aMissingDependencyIsNamed() async throws {
    let cluster = try await InMemoryActors([Payment.self]).cluster
    let text = await expectFailure(.threw) {
      try await cluster.actor(Payment.self, "a").pay(taking: .zero, then: [])
    }
    #expect(text.contains("has no Gateway"))
    await cluster.stop()
  }

  @Test func aComputedStateMayUseItsActor() async throws {
    let memory = try await InMemoryActors([Shelf.self])
    let shelf = memory.cluster.actor(Shelf.self, "a")
    for name in ["tea", "rice"] { _ = try await shelf.add(name) }
    await memory.evictAll()
    #expect(try await shelf.add("salt") == 3)
    await memory.cluster.stop()
  }
}
