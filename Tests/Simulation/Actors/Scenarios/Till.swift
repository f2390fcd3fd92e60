import CycladesActors

/// Numbers its receipts, so that a call that runs twice shows.
distributed actor Till: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var receipts = DurableArray<String>()
    var note = ""
  }
  struct Empty: Error, Codable, Equatable {}
  static let pipelinesCalls = true
  static let readOnlyMethods = ["receipts()"]
  var state = State()

  distributed func receipts() -> [String] { Array(state.receipts) }
  distributed func setNote(_ note: String) { state.note = note }

  @discardableResult distributed func sell(_ item: String) -> Int {
    state.receipts.append(item)
    return state.receipts.count
  }

  distributed func sell(_ item: String, after delay: Duration) async throws -> Int {
    try await Task.sleep(for: delay)
    return sell(item)
  }

  distributed func refund() throws {
    if state.receipts.isEmpty { throw Empty() }
    state.receipts.removeFirst()
  }

  distributed func sell(_ item: String, at other: String) async throws {
    try await actorSystem.actor(Till.self, other).sell(item)
  }

  distributed func order(_ item: String) async throws {
    try await schedule("own", after: .seconds(1)) { try await $0.sell(item) }
    try await schedule("other", after: .seconds(1)) { try await $0.sell(item, at: "branch") }
  }

  distributed func refundLater() async throws {
    try await send(to: Till.self, key) { try await $0.refund() }
  }
}

extension ActorCluster {
  func till(_ key: String = "a") -> Till { actor(Till.self, key) }

  func tillKeys() async throws -> [String] {
    try await keys(of: Till.self).reduce(into: []) { $0.append($1) }.sorted()
  }
}

func withTills(
  _ options: ActorOptions = .init(), _ body: (InMemoryActors, ActorCluster) async throws -> Void
) async throws {
  let memory = try await InMemoryActors([Till.self], options: options)
  try await body(memory, memory.cluster)
  await memory.cluster.stop()
}
