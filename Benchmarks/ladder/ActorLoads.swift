import CycladesActors

/// The loads that share one `ActorCluster`.
struct ActorLoads {
  private let cluster: ActorCluster
  private let names: [String]

  init(_ node: Node) async throws {
    names = node.names
    cluster = try await node.startActors([
      Counter.self, SerialCounter.self, Cart.self, PlainCart.self, Relay.self,
    ])
  }

  func perform(_ request: Request) async throws -> Tally {
    switch request.load {
    case "counters": try await counters(names).perform(request)
    case "hot": try await counters(["hot"]).perform(request)
    case "serial":
      try await CounterLoad(
        increment: { try await cluster.actor(SerialCounter.self, names[$0]).add(1) },
        value: { try await cluster.actor(SerialCounter.self, names[$0]).value() }
      ).perform(request)
    case "busy":
      try await CounterLoad(
        increment: {
          try await cluster.actor(Counter.self, "busy\($0)").compute(for: .milliseconds(1))
        },
        value: { try await cluster.actor(Counter.self, "busy\($0)").value() }
      ).perform(request)
    case "messages": try await messages(request)
    default: try await carts(request).perform(request)
    }
  }

  private func counters(_ names: [String]) -> CounterLoad {
    CounterLoad(
      increment: { try await cluster.actor(Counter.self, names[$0]).add(1) },
      value: { try await cluster.actor(Counter.self, names[$0]).value() })
  }

  /// The load is `cart:ITEMS` or `plain:ITEMS`. An item is encoded in about 12 bytes.
  private func carts(_ request: Request) async throws -> CounterLoad {
    let words = request.load.split(separator: ":")
    guard words.count == 2, let size = Int(words[1]) else { throw request.unsupported }
    let owners = (0..<request.keys.upperBound).map { "user\($0):\(size)" }
    let isPlain = words[0] == "plain"
    if request.action == .fill {
      let items = (10_001..<10_000 + size).map { "item\($0)" }
      for owner in owners {
        if isPlain {
          try await cluster.actor(PlainCart.self, owner).insert(items)
        } else {
          try await cluster.actor(Cart.self, owner).insert(items)
        }
      }
    }
    if isPlain {
      return CounterLoad(
        increment: { try await cluster.actor(PlainCart.self, owners[$0]).add("tea") },
        value: { try await cluster.actor(PlainCart.self, owners[$0]).quantity(of: "tea") })
    }
    return CounterLoad(
      increment: { try await cluster.actor(Cart.self, owners[$0]).add("tea") },
      value: { try await cluster.actor(Cart.self, owners[$0]).quantity(of: "tea") })
  }

  /// Each caller starts one chain. The lengths of all must add up to what the relays have received.
  private func messages(_ request: Request) async throws -> Tally {
    switch request.action {
    case .fill: Tally()
    case .write:
      try await Tally.ofTasks(request.callers) { _, tally in
        let length = try await runChain(until: request.deadline)
        tally = Tally(operations: length, sampledWrites: length)
      }
    case .audit:
      try await Tally.ofKeys(Relay.names.indices, tasks: request.callers) { key, tally in
        tally.sampledWrites += try await cluster.actor(Relay.self, Relay.names[key]).received()
      }
    default: throw request.unsupported
    }
  }

  private func runChain(until deadline: Int) async throws -> Int {
    let chain = UInt64.random(in: 0..<1 << 48)
    try await cluster.actor(Relay.self, Relay.names.randomElement()!)
      .forward(chain, length: 1, deadline: deadline)
    try await Task.sleep(for: .nanoseconds(max(0, deadline - coarseNanoseconds())))
    for _ in 0..<600 {
      try await Task.sleep(for: .milliseconds(100))
      let length = try await cluster.actor(Counter.self, Relay.receiptKey(chain)).value()
      if length > 0 { return length }
    }
    throw Failure("a chain of messages has not ended a minute after its deadline")
  }
}
