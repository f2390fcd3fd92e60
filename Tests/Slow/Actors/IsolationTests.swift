import CycladesActors
import Synchronization
import Testing

@testable import CycladesActorsTests

/// The gates that are open, and how often each was reached.
private let opened = Mutex(Set<String>())
private let arrivals = Mutex([String: Int]())

private func open(_ gate: String) { opened.withLock { _ = $0.insert(gate) } }

distributed actor Stage: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Closed: Error {}
  var state: [String] = []

  distributed func passed() -> [String] { state }
  distributed func node() -> UInt32 { actorSystem.node.rawValue }

  /// Sends a message along a path. Its last element is a gate, or empty for none.
  distributed func forward(_ path: [String], waits: Bool) async throws {
    if path.count == 1 { return try await pass(path[0], waits: waits) }
    try await send(to: Stage.self, path[0]) {
      try await $0.forward(Array(path.dropFirst()), waits: waits)
    }
  }

  distributed func delegate(_ path: [String]) async throws {
    try await actorSystem.actor(Stage.self, "delegate").forward(path, waits: true)
  }

  distributed func pass(_ gate: String, waits: Bool) async throws {
    arrivals.withLock { $0[gate, default: 0] += 1 }
    while !gate.isEmpty, !opened.withLock({ $0.contains(gate) }) {
      guard waits else { throw Closed() }
      try await Task.sleep(for: .milliseconds(5))
    }
    state.append(gate)
  }

  distributed func cancel(_ gate: String) throws { try cancelTimer(gate) }

  distributed func passLater(_ gate: String) async throws {
    try await schedule(gate, after: .seconds(1)) { try await $0.pass(gate, waits: false) }
  }
}

private func withStages(
  _ configure: (inout ActorOptions) -> Void = { _ in },
  body: (InMemoryActors, @escaping @Sendable (String) -> Stage) async throws -> Void
) async throws {
  try await withActors([Stage.self], configure) { memory, _ in
    try await body(memory) { memory.cluster.actor(Stage.self, $0) }
  }
}

@Suite struct ActorIsolationTests {
  @Test("a failing message holds up no timer, and a failing timer holds up nothing")
  func timers() async throws {
    try await withStages { memory, stage in
      try await stage("a").forward(["a", "never"], waits: false)
      try await stage("a").forward(["a", ""], waits: false)
      for key in ["a", "b"] { for gate in ["never", ""] { try await stage(key).passLater(gate) } }
      await memory.advanceTime(by: .seconds(2))
      try await stage("a").forward(["b", ""], waits: false)
      await memory.settle()
      let counts = try await [stage("a").passed().count, stage("b").passed().count]
      #expect(counts == [1, 2])
    }
  }

  @Test("set-aside messages survive a restart, and are listed, retried and discarded")
  func setAside() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.messageAttemptsMax = 2
    var cluster = try await nodes.start(1, founders: 1, [Stage.self])
    let keys = (0..<9).map(String.init)
    for key in keys {
      for gate in ["repair", ""] {
        try await cluster.actor(Stage.self, "a").forward([key, gate], waits: false)
      }
    }
    for key in keys {
      try await waitUntil { try await cluster.actor(Stage.self, key).passed() == [""] }
    }
    #expect(arrivals.withLock { $0["repair"] } == 2 * keys.count)
    await cluster.stop()

    cluster = try await nodes.start(1, founders: 1, [Stage.self])
    var listed: [SetAsideMessage] = []
    for size in [4, 4, 1, 0] {
      let page = try await cluster.setAsideMessages(after: listed.last?.id, limit: 4)
      try #require(page.count == size)
      listed += page
    }
    #expect(listed.map(\.actor.key).sorted() == keys)
    #expect(listed[0].method == "forward(_:waits:)" && listed[0].reason.contains("Closed"))
    #expect(try listed[0].argument(at: 0) == ["repair"])

    open("repair")
    #expect(try await cluster.discardMessage(listed[1].id))
    #expect(try await cluster.retryMessage(listed[0].id))
    for message in listed[...1] { #expect(try await !cluster.retryMessage(message.id)) }
    try await cluster.delete(Stage.self, listed[2].actor.key, discardingMessages: true)
    let stages = listed.map { cluster.actor(Stage.self, $0.actor.key) }
    try await waitUntil { try await stages[0].passed() == ["", "repair"] }
    #expect(try await stages[1].passed() == [""])
    #expect(try await cluster.setAsideMessages().map(\.id) == listed[3...].map(\.id))
    await #expect(throws: ReplicationError.self) { try await cluster.retryMessage("99:1") }
    await cluster.stop()
  }

  @Test("a set-aside timer is cancelled, replaced and deleted as any other")
  func setAsideTimers() async throws {
    try await withStages {
      $0.messageAttemptsMax = 1
    } body: { memory, stage in
      for key in ["a", "b", "c", "kept"] { try await stage(key).passLater("never") }
      await memory.advanceTime(by: .seconds(2))
      try await stage("a").cancel("never")
      try await stage("b").passLater("never")
      try await memory.cluster.delete(Stage.self, "c")
      let listed = try await memory.cluster.setAsideMessages()
      #expect(listed.map(\.actor.key) == ["kept"] && listed.first?.timer == "never")
    }
  }

  @Test("a failing recipient does not close the actor that feeds it")
  func failingRecipient() async throws {
    try await withStages {
      $0.mailboxMax = 3
    } body: { memory, stage in
      for _ in 0..<20 {
        for path in [["hub", "broken", "never"], ["hub", "healthy", ""]] {
          try await stage("a").forward(path, waits: false)
          await memory.settle()
        }
      }
      let count = try await stage("healthy").passed().count
      #expect(count == 20)
    }
  }

  @Test("actors that send to each other empty their full mailboxes, and no call is refused")
  func fullMailboxes() async throws {
    try await withStages {
      $0.callTimeout = .seconds(600)
      $0.mailboxMax = 2
    } body: { memory, stage in
      try await withThrowingDiscardingTaskGroup { group in
        for caller in 0..<20 {
          group.addTask {
            for _ in 0..<5 {
              try await stage("\(caller)").forward(["a", "b", "a", "b", ""], waits: false)
            }
          }
        }
      }
      await memory.settle()
      let count = try await stage("b").passed().count
      #expect(count == 100)
    }
  }

  @Test("a full mailbox slows down a caller", arguments: ["directly", "by message", "by call"])
  func backpressure(gate: String) async throws {
    try await withStages {
      $0.callTimeout = .seconds(600)
      $0.mailboxMax = 3
    } body: { memory, stage in
      let path = gate == "by message" ? ["middle", "end", gate] : ["end", gate]
      let replies = Atomic(0)
      try await withThrowingDiscardingTaskGroup { group in
        group.addTask { @Sendable in
          for _ in 0..<100 {
            let first = stage("first")
            try await gate == "by call" ? first.delegate(path) : first.forward(path, waits: true)
            replies.add(1, ordering: .relaxed)
            // Lets the message pass through `middle`, whose own mailbox so never fills.
            for _ in 0..<2 { _ = try await stage("middle").passed() }
          }
        }
        // The sender stays available, and without backpressure the caller would be done by then.
        for _ in 0..<500 { _ = try await stage("first").passed() }
        let count = replies.load(ordering: .relaxed)
        #expect(count < 20)
        open(gate)
      }
      await memory.settle()
      let count = try await stage("end").passed().count
      #expect(count == 100)
    }
  }

  @Test("callers are told of a mailbox that stays full")
  func stalledMailbox() async throws {
    try await withStages {
      $0.callTimeout = .seconds(12)
      $0.mailboxMax = 50
    } body: { _, stage in
      let text = await expectFailure(.overloaded) {
        for _ in 0..<70 { try await stage("a").forward(["b", "never"], waits: true) }
      }
      #expect(text.contains("has had no room"))
    }
  }

  @Test("the commit of a call that has timed out restarts no other method")
  func timedOutCall() async throws {
    try await withStages {
      $0.callTimeout = .seconds(2)
    } body: { memory, stage in
      try await stage("a").forward(["bystander", "payment"], waits: true)
      await expectFailure(.timeout, .unknown) { try await stage("slow").pass("late", waits: true) }
      try await stage("a").pass("", waits: false)
      open("late")
      _ = try await stage("slow").passed()
      open("payment")
      await memory.settle()
      #expect(arrivals.withLock { $0["payment"] } == 1)
    }
  }

  @Test("a shard that is down delays only its own messages, also across a restart of their sender")
  func shardDown() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.replicationFactor = 1
    nodes.options.shards = 12
    var first = try await nodes.start(1, founders: 2, [Stage.self])
    var second = try await nodes.start(2, founders: 2, [Stage.self])
    var keys: [UInt32: String] = [:]
    try await waitUntil {
      let key = "\(Int.random(in: 0..<1000))"
      keys[try await first.actor(Stage.self, key).node()] = key
      return keys.count == 2
    }
    let (up, down) = try (#require(keys[1]), #require(keys[2]))
    await second.stop()
    let gates = (0..<20).map { "order \($0)" }
    for gate in gates {
      open(gate)
      for key in [down, up] {
        try await first.actor(Stage.self, up).forward([key, gate], waits: false)
      }
      try await waitUntil { try await first.actor(Stage.self, up).passed().last == gate }
    }
    // Long enough for the others to be parked.
    try await Task.sleep(for: .seconds(1))
    await first.stop()
    first = try await nodes.start(1, founders: 2, [Stage.self])
    second = try await nodes.start(2, founders: 2, [Stage.self])
    try await waitUntil { try await first.actor(Stage.self, down).passed() == gates }
    for cluster in [first, second] { await cluster.stop() }
  }
}
