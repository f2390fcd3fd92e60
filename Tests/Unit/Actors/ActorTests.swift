import CycladesActors
import Testing

distributed actor Cart: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Refused: Error, Codable, Equatable { var item: String }
  struct Opaque: Error {}

  static let readOnlyMethods = ["items()"]
  var state: [String: Int] = [:]
  var runsSinceActivation = 0

  distributed func add(_ item: String) -> Int {
    state[item, default: 0] += 1
    return state[item, default: 0]
  }

  distributed func items() -> [String: Int] { state }

  distributed func runs() -> Int {
    runsSinceActivation += 1
    return runsSinceActivation
  }

  distributed func addSlowly(_ item: String) async -> Int {
    let count = state[item, default: 0]
    await Task.yield()
    state[item] = count + 1
    return count + 1
  }

  distributed func give(_ item: String, to other: String, fails: Bool) async throws {
    state[item] = -1
    try await send(to: Cart.self, other) { try await $0.add(item) }
    try await schedule("gift", after: .seconds(1)) { try await $0.add("timer") }
    if fails { throw Refused(item: item) }
  }

  distributed func remind(_ name: String, seconds: Int?) async throws {
    guard let seconds else { return try cancelTimer(name) }
    try await schedule(name, after: .seconds(seconds)) { try await $0.add(name) }
  }

  distributed func tick(_ left: Int) async throws {
    state["ticks", default: 0] += 1
    if left > 1 { try await schedule("tick", after: .seconds(1)) { try await $0.tick(left - 1) } }
  }

  distributed func poison(_ other: String) async throws {
    try await send(to: Cart.self, other) { try await $0.fail() }
  }

  distributed func fail() throws { throw Opaque() }
  distributed func checkOut() async throws { try await deleteAndReset() }

  distributed func hang() async {
    state["hung"] = 1
    try? await Task.sleep(for: .seconds(600))
  }

  /// Returns whether its task was cancelled before.
  distributed func cancelTask() -> Bool {
    defer { unsafe withUnsafeCurrentTask { unsafe $0?.cancel() } }
    return Task.isCancelled
  }

  /// Its message fails until the cart has an item.
  distributed func remindIfFilled(_ name: String) async throws {
    try await schedule(name, after: .seconds(1)) { try await $0.addIfFilled(name) }
  }

  distributed func addIfFilled(_ item: String) throws {
    if state.isEmpty { throw Opaque() }
    state[item] = 1
  }

  distributed func ask(_ path: [String], pause: Bool) async throws -> Int {
    if pause { try await Task.sleep(for: .milliseconds(100)) }
    guard let next = path.first else { return 0 }
    return try await actorSystem.actor(Cart.self, next).ask(Array(path.dropFirst()), pause: false)
      + 1
  }
}

private distributed actor Hidden: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  distributed var value: Int { state }
  distributed func set(_ pair: [Int: [String]], to other: Int?, _ last: Range<Int>) { state = 1 }
  distributed func set(_ number: Int) { state = number }
  distributed func generic<Value: Codable & Sendable>(_ value: Value) {}
}

extension Hidden {
  distributed func double() { state *= 2 }
}

func withActors(
  _ actors: [any DurableActor.Type] = [Cart.self],
  _ configure: (inout ActorOptions) -> Void = { _ in },
  body: (InMemoryActors, @Sendable (String) -> Cart) async throws -> Void
) async throws {
  var options = ActorOptions()
  configure(&options)
  let memory = try await InMemoryActors(actors, options: options)
  try await body(memory) { memory.cluster.actor(Cart.self, $0) }
  await memory.cluster.stop()
}

@discardableResult
func expectFailure(
  _ code: ActorError.Code, _ outcome: ActorError.Outcome = .notDone,
  sourceLocation: SourceLocation = #_sourceLocation, _ body: () async throws -> some Any
) async -> String {
  let error = await #expect(throws: ActorError.self, sourceLocation: sourceLocation) {
    _ = try await body()
  }
  #expect(
    error?.code == code && error?.outcome == outcome, "\(error as Any)",
    sourceLocation: sourceLocation)
  return error?.description ?? ""
}

@Suite struct ActorTests {
  @Test("calls run one at a time, also across await")
  func turns() async throws {
    try await withActors { memory, _ in
      let cart = memory.cluster.actor(Cart.self, "a")
      let counts = try await withThrowingTaskGroup { group in
        for _ in 0..<200 { group.addTask { try await cart.addSlowly("tea") } }
        return try await group.reduce(into: Set<Int>()) { $0.insert($1) }
      }
      #expect(counts == Set(1...200))
    }
  }

  @Test("only the state survives an eviction, and keys differ by their bytes")
  func eviction() async throws {
    try await withActors {
      $0.idleTimeout = .milliseconds(200)
    } body: { memory, cart async throws in
      _ = try await cart("\u{e9}").add("tea")
      _ = try await cart("\u{e9}").runs()
      try await Task.sleep(for: .seconds(1))
      #expect(try await cart("\u{e9}").runs() == 1)
      await memory.evictAll()
      #expect(try await cart("\u{e9}").runs() == 1)
      #expect(try await cart("\u{e9}").items() == ["tea": 1])
      #expect(try await cart("e\u{301}").items() == [:])
    }
  }

  @Test("a throw undoes the state, the messages and the timers", arguments: [true, false])
  func atomicity(fails: Bool) async throws {
    try await withActors { memory, cart async throws in
      do {
        try await cart("a").give("tea", to: "b", fails: fails)
        #expect(!fails)
      } catch {
        #expect(fails && error as? Cart.Refused == Cart.Refused(item: "tea"))
      }
      await memory.advanceTime(by: .seconds(2))
      #expect(try await cart("a").items() == (fails ? [:] : ["tea": -1, "timer": 1]))
      #expect(try await cart("b").items() == (fails ? [:] : ["tea": 1]))
    }
  }

  @Test("timers fire once, and can be replaced, cancelled and repeated")
  func timers() async throws {
    try await withActors { memory, cart async throws in
      for (name, seconds) in [("kept", 5), ("moved", 5), ("moved", 50), ("gone", 5), ("gone", nil)]
      {
        try await cart("a").remind(name, seconds: seconds)
      }
      try await cart("a").tick(20)
      await memory.advanceTime(by: .seconds(10))
      #expect(try await cart("a").items() == ["kept": 1, "ticks": 11])
      await memory.advanceTime(by: .seconds(100))
      #expect(try await cart("a").items() == ["kept": 1, "moved": 1, "ticks": 20])
    }
  }

  @Test("a timer can be cancelled while its message waits")
  func firedTimer() async throws {
    try await withActors { memory, cart async throws in
      for name in ["gone", "kept"] { try await cart("a").remindIfFilled(name) }
      await memory.advanceTime(by: .seconds(3))
      try await cart("a").remind("gone", seconds: nil)
      _ = try await cart("a").add("tea")
      // A new activation does not wait to retry.
      await memory.evictAll()
      await memory.settle()
      #expect(try await cart("a").items() == ["tea": 1, "kept": 1])
    }
  }

  @Test("the cancellation of a method's task reaches no later method")
  func cancelledTask() async throws {
    try await withActors { _, cart async throws in
      for _ in 0..<3 { #expect(try await cart("a").cancelTask() == false) }
    }
  }

  @Test("a deleted actor has no state and no timers", arguments: [true, false])
  func deletion(fromInside: Bool) async throws {
    try await withActors { memory, cart async throws in
      try await cart("a").tick(5)
      if fromInside {
        try await cart("a").checkOut()
      } else {
        try await memory.cluster.delete(Cart.self, "a")
      }
      await memory.advanceTime(by: .seconds(10))
      #expect(try await cart("a").items() == [:])
    }
  }

  @Test("a cycle of calls fails with the names of its actors")
  func cycles() async throws {
    try await withActors { memory, cart async throws in
      #expect(try await cart("a").ask(["b", "c"], pause: false) == 2)
      let text = await expectFailure(.cycle) {
        try await cart("a").ask(["b", "c", "b"], pause: false)
      }
      #expect(text.contains(#"Cart("b") -> Cart("c") -> Cart("b")"#))

      // Each holds its own turn before it calls the other.
      let other = Task { try await memory.cluster.actor(Cart.self, "y").ask(["x"], pause: true) }
      let first = await Task {
        try await memory.cluster.actor(Cart.self, "x").ask(["y"], pause: true)
      }.result
      if case .failure(let error) = first {
        #expect("\(error)".contains(#"Cart("x") -> Cart("y") -> Cart("x")"#))
      }
      #expect(try await other.value == 1)
    }
  }

  @Test("a method that never returns fails, and its actor goes on")
  func timeout() async throws {
    try await withActors {
      $0.methodTimeout = .seconds(1)
    } body: { _, cart async throws in
      let text = await expectFailure(.timeout) { try await cart("a").hang() }
      #expect(text.hasPrefix(#"Cart("a") (not done)"#))
      #expect(try await cart("a").items() == [:])
    }
  }

  @Test("a cancelled call and one that a stop ends are unknown")
  func interruption() async throws {
    try await withActors { memory, _ in
      let cart = memory.cluster.actor(Cart.self, "a")
      let (cancelled, stopped) = (Task { try await cart.hang() }, Task { try await cart.hang() })
      try await Task.sleep(for: .milliseconds(500))
      cancelled.cancel()
      await expectFailure(.interrupted, .unknown) { try await cancelled.value }
      await memory.cluster.stop()
      await expectFailure(.interrupted, .unknown) { try await stopped.value }
      await expectFailure(.interrupted) { try await cart.items() }
    }
  }

  @Test("input above a limit is refused, and nothing is lost")
  func limits() async throws {
    try await withActors {
      ($0.stateBytesMax, $0.messageBytesMax) = (100, 200)
    } body: { memory, cart async throws in
      _ = try await cart("a").add("tea")
      for size in [150, 250] {
        await expectFailure(.tooLarge) {
          try await cart("a").add(String(repeating: "x", count: size))
        }
      }
      await expectFailure(.tooLarge) { try await cart(String(repeating: "k", count: 1025)).items() }
      await expectFailure(.threw) { try await cart("a").fail() }
      await expectFailure(.unknownActor) { try await memory.cluster.actor(Hidden.self, "a").value }
      #expect(try await cart("a").items() == ["tea": 1])
    }
  }

  @Test("a message that always throws fills only its own mailbox, whose senders are told")
  func poison() async throws {
    try await withActors {
      $0.mailboxMax = 3
    } body: { memory, cart async throws in
      try await cart("a").poison("b")
      for _ in 0..<2 { try await cart("a").give("tea", to: "b", fails: false) }
      await memory.settle()
      let text = await expectFailure(.overloaded) {
        try await cart("a").give("tea", to: "b", fails: false)
      }
      #expect(text.contains(#"the mailbox of Cart("b") is full"#))
      #expect(try await cart("b").add("milk") == 1)
      try await cart("a").give("tea", to: "c", fails: false)

      try await memory.cluster.delete(Cart.self, "b", discardingMessages: true)
      while (try? await cart("a").give("jam", to: "b", fails: false)) == nil {
        try await Task.sleep(for: .milliseconds(20))
      }
      await memory.settle()
      #expect(try await cart("b").items() == ["jam": 1])
      #expect(try await cart("c").items() == ["tea": 1])
    }
  }

  @Test("private types, overloads, properties and extensions have their methods")
  func methods() async throws {
    try await withActors([Hidden.self]) { _ in
    } body: { memory, _ in
      let actor = memory.cluster.actor(Hidden.self, "a")
      try await actor.set([:], to: nil, 0..<1)
      #expect(try await actor.value == 1)
      try await actor.set(4)
      try await actor.double()
      #expect(try await actor.value == 8)
      await expectFailure(.misuse) { try await actor.generic(1) }
    }
  }
}
