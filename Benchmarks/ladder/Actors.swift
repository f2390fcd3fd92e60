import CycladesActors

distributed actor Counter: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["value()"]
  static let pipelinesCalls = true
  var state = 0

  distributed func add(_ amount: Int) -> Int { state.increase(by: amount) }
  distributed func value() -> Int { state }

  /// Uses so much CPU time, and then adds 1.
  distributed func compute(for time: Duration) -> Int {
    let end = threadTime() + time
    while threadTime() < end {}
    return state.increase(by: 1)
  }
}

/// Starts a call only when the previous one has committed.
distributed actor SerialCounter: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["value()"]
  var state = 0

  distributed func add(_ amount: Int) -> Int { state.increase(by: amount) }
  distributed func value() -> Int { state }
}

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  static let pipelinesCalls = true
  var state = DurableDictionary<String, Int>()

  distributed func insert(_ items: [String]) { for item in items { state[item] = 1 } }
  distributed func add(_ item: String) -> Int { state[item, default: 0].increase(by: 1) }
  distributed func quantity(of item: String) -> Int { state[item] ?? 0 }
}

/// Commits its whole state after each change.
distributed actor PlainCart: DurableActor {
  typealias ActorSystem = ActorCluster
  static let pipelinesCalls = true
  var state: [String: Int] = [:]

  distributed func insert(_ items: [String]) { for item in items { state[item] = 1 } }
  distributed func add(_ item: String) -> Int { state[item, default: 0].increase(by: 1) }
  distributed func quantity(of item: String) -> Int { state[item] ?? 0 }
}

/// A link in chains of messages. Its state counts those that it has received.
distributed actor Relay: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["received()"]
  static let pipelinesCalls = true
  static let names = (0..<10_000).map { "user\($0)" }
  var state = 0

  static func receiptKey(_ chain: UInt64) -> String { "chain\(chain)" }

  /// Extends the chain to a random relay. After the deadline, stores its length in a counter.
  distributed func forward(_ chain: UInt64, length: Int, deadline: Int) async throws {
    state += 1
    if coarseNanoseconds() < deadline {
      var random = FastRandom(state: (chain + UInt64(length)) &* 0x9E37_79B9_7F4A_7C15)
      try await send(to: Relay.self, Self.names[random.key(in: Self.names.indices)]) {
        try await $0.forward(chain, length: length + 1, deadline: deadline)
      }
    } else {
      try await send(to: Counter.self, Self.receiptKey(chain)) { try await $0.add(length) }
    }
  }

  distributed func received() -> Int { state }
}
