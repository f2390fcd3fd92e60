import CycladesActors
import Foundation
import Testing

distributed actor Tenant: DurableActor {
  typealias ActorSystem = ActorCluster
  enum Plan: Int, Codable, CaseIterable, Comparable, IndexValue {
    case free, team, business

    static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
  }
  /// Its raw values sort in another order.
  enum Size: String, CaseIterable, Comparable, IndexValue {
    case small, large

    static func < (a: Self, b: Self) -> Bool { a == .small && b == .large }
  }
  struct State: Codable {
    var email: String?
    var plan = Plan.free
    var isFrozen = false
    var postings = DurableArray<Int>()
  }
  struct Frozen: Error, Codable {}

  static let email = ActorIndex<Tenant, String>("email", unique: true) { $0.email }
  static let plan = ActorIndex<Tenant, Plan>("plan") { $0.plan }
  static let frozen = ActorIndex<Tenant, Bool>("frozen") { $0.isFrozen }
  static let size = ActorIndex<Tenant, Size>("size") { $0.postings.count > 9 ? .large : .small }
  static let region = ActorIndex<Tenant, IndexPair<String, Int>>("region") { key, state in
    IndexPair(String(key.prefix { $0 != "/" }), state.postings.count)
  }
  static let tokens = ActorIndex<Tenant, IndexPair<UUID, UUID>>("tokens") { _ in
    IndexPair(lastUUID, lastUUID)
  }
  static let lastUUID = UUID(uuidString: "FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF")!
  static let indexes: [any AnyActorIndex] = [email, plan, frozen, size, region, tokens]
  static let pipelinesCalls = true
  var state = State()

  distributed func set(email: String?, plan: Plan, isFrozen: Bool) {
    state = State(email: email, plan: plan, isFrozen: isFrozen, postings: state.postings)
  }

  distributed func post(_ amounts: [Int]) throws {
    if state.isFrozen { throw Frozen() }
    state.postings.append(contentsOf: amounts)
  }

  distributed func forward(_ amount: Int, to other: String) async throws {
    try await send(to: Tenant.self, other) { try await $0.post([amount]) }
  }

  distributed func remind(after seconds: Int) async throws {
    try await schedule("reminder", after: .seconds(seconds)) { try await $0.post([seconds]) }
  }

  distributed func hang() async throws { try await Task.sleep(for: .seconds(600)) }
  distributed func isFrozen() -> Bool { state.isFrozen }
}

distributed actor Courier: DurableActor {
  typealias ActorSystem = ActorCluster
  static let retryPolicy = ActorRetryPolicy(
    attemptsMax: 4, firstDelay: .seconds(60), factor: 3, delayMax: .seconds(300))
  var state: [Int] = []

  distributed func order(succeedingAt attempt: Int) async throws {
    try await send(to: Courier.self, key) { try await $0.deliver(succeedingAt: attempt) }
  }

  distributed func deliver(succeedingAt attempt: Int) throws {
    if attemptNumber < attempt { throw Abandoned() }
    state.append(attemptNumber)
  }
}

distributed actor HastyCourier: DurableActor {
  typealias ActorSystem = ActorCluster
  static let retryPolicy = ActorRetryPolicy(firstDelay: .zero)
  var state = 0

  distributed func read() -> Int { state }
}

extension ActorCluster {
  func tenant(_ key: String) -> Tenant { actor(Tenant.self, key) }
}

func expectError(
  _ code: ActorError.Code, naming text: String = "",
  sourceLocation: SourceLocation = #_sourceLocation,
  _ body: () async throws -> some Any
) async {
  let error = await #expect(throws: ActorError.self, sourceLocation: sourceLocation) {
    _ = try await body()
  }
  #expect(error?.code == code, sourceLocation: sourceLocation)
  #expect(
    text.isEmpty || error?.description.contains(text) == true, "\(error as Any)",
    sourceLocation: sourceLocation)
}

@Suite struct ActorRepairTests {
  private func withTenants(_ body: (InMemoryActors, ActorCluster) async throws -> Void) async throws
  {
    let memory = try await InMemoryActors([Tenant.self, Courier.self])
    try await body(memory, memory.cluster)
    await memory.cluster.stop()
  }

  @Test func anInspectionWaitsForNoMethod() async throws {
    try await withTenants { memory, cluster in
      #expect(try await cluster.inspect(Tenant.self, "a") == nil)
      try await cluster.tenant("a").remind(after: 90)
      try await cluster.tenant("a").set(email: "a@example.com", plan: .team, isFrozen: true)
      for amount in [5, 6] { try await cluster.tenant("b").forward(amount, to: "a") }
      await memory.settle()
      let stuck = Task { try await cluster.tenant("a").hang() }
      try await Task.sleep(for: .milliseconds(50))
      let seen = try #require(try await cluster.inspect(Tenant.self, "a"))
      #expect(seen.isStored && seen.state.plan == .team)
      #expect(seen.timers.map(\.name) == ["reminder"] && seen.timers[0].dueAt == cluster.now + 90)
      #expect(try seen.mailbox.map { try $0.argument(at: 0) } == [[5], [6]])
      #expect(seen.mailbox.map(\.lastError) == ["the method threw Frozen()", nil])
      stuck.cancel()
    }
  }

  @Test func anEditKeepsIndexesUniqueValuesAndWatchersRight() async throws {
    try await withTenants { memory, cluster in
      try await cluster.tenant("a").post(Array(0..<1000))
      try await cluster.tenant("a").set(email: "a", plan: .free, isFrozen: true)
      try await cluster.tenant("b").set(email: "b", plan: .free, isFrozen: false)
      var watch = cluster.watch(Tenant.self, "a") { try await $0.isFrozen() }.makeAsyncIterator()
      #expect(try await watch.next() == true)
      let seen = try await cluster.inspect(Tenant.self, "a")
      await expectError(.duplicateValue) {
        try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) { $0.email = "b" }
      }
      try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) {
        $0.email = "c"
        $0.isFrozen = false
        $0.postings[500] = -1
      }
      #expect(try await watch.next() == false)
      #expect(try await cluster.keys(orderedBy: Tenant.email).all == ["b", "a"])
      #expect(try await cluster.keys(where: Tenant.frozen, is: true).count() == 0)
      try await cluster.tenant("b").set(email: "a", plan: .free, isFrozen: false)
      await expectError(.duplicateValue) {
        try await cluster.tenant("b").set(email: "c", plan: .free, isFrozen: false)
      }
      try await cluster.tenant("a").post([7])
      let postings = try await cluster.inspect(Tenant.self, "a")?.state.postings
      #expect(postings.map(Array.init) == Array(0..<500) + [-1] + Array(501..<1000) + [7])
    }
  }

  @Test func anEditOfAChangedActorIsRefused() async throws {
    try await withTenants { memory, cluster in
      try await cluster.tenant("a").post([1])
      let seen = try await cluster.inspect(Tenant.self, "a")
      await expectError(.misuse, naming: "check the key") {
        try await cluster.edit(Tenant.self, "typo", ifUnchangedSince: nil) { $0.isFrozen = true }
      }
      await expectError(.misuse, naming: #"Tenant("a")"#) {
        try await cluster.edit(Tenant.self, "b", ifUnchangedSince: seen) { $0.isFrozen = true }
      }
      // The call has run, but its commit is held when the edit's turn comes.
      await memory.holdCommits(true)
      async let posted: Void = cluster.tenant("a").post([2])
      try await Task.sleep(for: .milliseconds(50))
      async let refused: Void = expectError(.changed) {
        try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) { $0.postings.append(3) }
      }
      try await Task.sleep(for: .milliseconds(50))
      await memory.holdCommits(false)
      _ = try await (posted, refused)
      try await cluster.delete(Tenant.self, "a")
      await expectError(.changed) {
        try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) { _ in }
      }
      #expect(try await cluster.inspect(Tenant.self, "a") == nil)
    }
  }

  @Test func anEditUnderAKeyIsRepeatable() async throws {
    try await withTenants { _, cluster in
      try await cluster.tenant("a").post([1])
      let seen = try await cluster.inspect(Tenant.self, "a")
      for _ in 0..<2 {
        try await cluster.withIdempotencyKey("ticket") {
          try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) { $0.postings.append(2) }
        }
      }
      #expect(
        try await cluster.inspect(Tenant.self, "a").map { Array($0.state.postings) } == [1, 2])
    }
  }

  @Test func anEditEndsTheWaitOfAFailedMessage() async throws {
    try await withTenants { memory, cluster in
      try await cluster.actor(Courier.self, "a").order(succeedingAt: 2)
      await memory.settle()
      try await cluster.edit(
        Courier.self, "a", ifUnchangedSince: cluster.inspect(Courier.self, "a")
      ) { $0 = [0] }
      await memory.settle()
      #expect(try await cluster.inspect(Courier.self, "a")?.state == [0, 2])
    }
  }

  @Test func onlyAFailingMessageIsSetAsideByHand() async throws {
    try await withTenants { memory, cluster in
      try await cluster.tenant("a").set(email: nil, plan: .free, isFrozen: true)
      #expect(try await !cluster.setAsideFirstMessage(of: Tenant.self, "a"))
      for amount in [5, 6] { try await cluster.tenant("b").forward(amount, to: "a") }
      await memory.settle()
      #expect(try await cluster.setAsideFirstMessage(of: Tenant.self, "a"))
      let seen = try await cluster.inspect(Tenant.self, "a")
      #expect(
        seen?.setAside.map(\.reason) == ["set aside by hand after: the method threw Frozen()"])
      try await cluster.edit(Tenant.self, "a", ifUnchangedSince: seen) { $0.isFrozen = false }
      try await waitUntil { try await cluster.inspect(Tenant.self, "a")?.mailbox.isEmpty == true }
      #expect(try await cluster.retryMessage(#require(seen?.setAside.first).id))
      await memory.settle()
      #expect(
        try await cluster.inspect(Tenant.self, "a").map { Array($0.state.postings) } == [6, 5])
    }
  }

  @Test func aRetryPolicyOutlastsItsLeader() async throws {
    try await withTenants { memory, cluster in
      func failures() async throws -> Int? {
        try await cluster.inspect(Courier.self, "a")?.mailbox.first?.failureCount
      }
      for attempt in [9, 2] {
        try await cluster.actor(Courier.self, "a").order(succeedingAt: attempt)
      }
      for (count, seconds) in [(1, 60), (2, 180), (3, 300)] {
        await memory.advanceTime(by: .seconds(seconds - 1))
        await memory.evictAll()
        await memory.settle()
        #expect(try await failures() == count)
        await memory.advanceTime(by: .seconds(1))
      }
      #expect(try await cluster.setAsideMessages().map { try $0.argument(at: 0) } == [9])
      await memory.advanceTime(by: .seconds(60))
      #expect(try await cluster.inspect(Courier.self, "a")?.state == [2])
    }
    let error = await #expect(throws: ReplicationError.self) {
      try await InMemoryActors([HastyCourier.self])
    }
    #expect(error?.message.contains("`retryPolicy`") == true)
  }

  @Test func compoundIndexesEnumsAndCounts() async throws {
    try await withTenants { _, cluster in
      // One region's name is the beginning of another's.
      for (number, key) in ["eu/1", "eu/2", "eu/3", "eu-west/4", "e/5"].enumerated() {
        try await cluster.tenant(key).post(Array(repeating: number, count: 1 + number * 3 % 5))
        try await cluster.tenant(key).set(
          email: nil, plan: Tenant.Plan.allCases[number % 3], isFrozen: number == 1)
      }
      #expect(
        try await cluster.keys(where: Tenant.region, first: "eu").all == ["eu/1", "eu/3", "eu/2"])
      #expect(
        try await cluster.keys(where: Tenant.region, first: "eu", in: 2...).all == ["eu/3", "eu/2"])
      #expect(
        try await cluster.keys(where: Tenant.region, first: "eu", in: ..<4).all == ["eu/1", "eu/3"])
      #expect(try await cluster.keys(where: Tenant.region, is: IndexPair("eu", 4)).all == ["eu/2"])
      let query = cluster.states(where: Tenant.region, first: "eu", descending: true)
      let page = try await query.page(limit: 2)
      #expect(
        page.entries.map(\.key) == ["eu/2", "eu/3"]
          && page.entries.map(\.state.postings.count) == [4, 2])
      let last = try await query.page(limit: 2, after: page.next)
      #expect(last.entries.map(\.key) == ["eu/1"] && last.next == nil)
      #expect(
        try await cluster.keys(where: Tenant.plan, in: .team...).all == ["e/5", "eu/2", "eu/3"])
      #expect(try await cluster.keys(where: Tenant.frozen, is: false).count() == 4)
      #expect(try await cluster.keys(where: Tenant.size, is: .small).count() == 5)
      #expect(try await cluster.keys(where: Tenant.tokens, first: Tenant.lastUUID).count() == 5)
      await expectError(.misuse, naming: "raw values") {
        try await cluster.keys(where: Tenant.size, in: .small...).all
      }
    }
  }
}
