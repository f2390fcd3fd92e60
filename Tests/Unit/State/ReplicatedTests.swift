import CycladesState
import Synchronization
import Testing

private struct Notes: ReplicatedState, Codable {
  struct Note: Codable {
    var text: String
    var expiry: UInt64

    init(_ text: String, expiry: UInt64 = .max) { (self.text, self.expiry) = (text, expiry) }

    init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      text = try fields.decode(String.self, forKey: .text)
      expiry = try fields.decode(UInt64.self, forKey: .expiry)
      guard text.isEmpty else { return }
      throw DecodingError.dataCorruptedError(forKey: .text, in: fields, debugDescription: "empty")
    }
  }

  enum CodingKeys: CodingKey { case notes }

  var notes: [Note] = []
  var forgotten = 0

  mutating func apply(_ note: Note, _ context: ApplyContext) {
    notes.append(note)
    forgotten += 1
  }

  var nextDeadline: UInt64? { notes.map(\.expiry).min() }
  mutating func advance(to time: UInt64) { notes.removeAll { $0.expiry <= time } }
}

/// Nothing here is `Codable`.
private struct Sum: ReplicatedState {
  struct Number { var value: UInt8 }
  var total = Number(value: 0)

  mutating func apply(_ command: Number, _ context: ApplyContext) -> Number {
    total.value += command.value
    return total
  }

  static let commandCodec = StateCodec<Number> { number, bytes in
    if number.value == 13 { throw CancellationError() }
    bytes.append(number.value)
  } decode: {
    Number(value: $0.littleEndianInteger() ?? 0)
  }
  static let outputCodec = commandCodec
  static let stateCodec = StateCodec<Sum> { sum, bytes in
    bytes.append(sum.total.value)
  } decode: {
    Sum(total: Number(value: $0.littleEndianInteger() ?? 0))
  }
}

/// A host whose machine the test replaces.
private final class Host: ReplicatedBackend, CallSink {
  struct Storage: @unchecked Sendable {
    var machine: TypedMachine<Ledger>
    var hasLeader = true
  }

  let node: NodeID = 1
  let link = ReplicaLink<Ledger>()
  let storage: Mutex<Storage>
  /// Tells whether each read was stale, after it was answered or refused.
  let reads = AsyncStream.makeStream(of: Bool.self)

  init() { storage = Mutex(Storage(machine: TypedMachine(Ledger(), link: link))) }

  var calls: any CallSink { self }
  var executor: any TaskExecutor { globalConcurrentExecutor }

  func submit(_ call: ReplicaCall, _ bytes: RawSpan) {
    guard case .read(let read) = call.attachment else {
      let reply = storage.withLock { $0.machine.apply(bytes: [UInt8](copying: bytes), slot: 1) }
      return call.caller.resume(.reply(.shared(reply, reply.indices)))
    }
    defer { reads.continuation.yield(call.kind == .staleRead) }
    storage.withLock { storage in
      guard call.kind == .staleRead || storage.hasLeader, let view = storage.machine.view else {
        return call.caller.resume(.failure(ReplicationError(.notDone, "no leader")))
      }
      read.run(on: view)
      call.caller.resume(.reply(.empty))
    }
  }

  /// Installs a snapshot of the state after `count` commands.
  func install(after count: Int) throws {
    let source = TypedMachine(Ledger())
    for _ in 0..<count { try source.run(.add("a", amount: 1)) }
    let new = Storage(machine: TypedMachine(Ledger(), link: link))
    try new.machine.restore(parts(of: source.snapshot(), byteCount: 4))
    storage.withLock { storage in
      let old = storage.machine
      storage = new
      _ = old.dismantle()
    }
  }

  func run() {}
  func stop() { link.finish() }
}

@Suite(.timeLimit(.minutes(2)))
struct ReplicatedTests {
  @Test func commandsReturnAndThrowTheirOwnTypes() async throws {
    let ledger = Replicated.inMemory(Ledger())
    #expect(try await ledger.propose(.add("a", amount: 5)) == 5)
    let refusal = await thrown(Ledger.Refusal.self) {
      try await ledger.propose(.add("a", amount: -6))
    }
    #expect(refusal == .negative(balance: 5))
    #expect(try await ledger.read { $0.accounts["a"] } == 5)
    #expect(try await ledger.readStale { $0.accounts["b"] } == nil)
    await ledger.stop()
    try await ledger.run()
    let stopped = await thrown(ReplicationError.self) { try await ledger.read { $0 } }
    #expect(stopped?.code == .notDone)
  }

  @Test func aCommandThatDoesNotDecodeIsNotProposed() async throws {
    let notes = Replicated.inMemory(Notes())
    let error = await thrown(ReplicationError.self) { try await notes.propose(.init("")) }
    #expect(error?.code == .notDone && error?.message.contains("\"text\"") == true)
    try await notes.propose(.init("a"))
    #expect(try await notes.read { $0.notes.count } == 1)
  }

  @Test func aStateThatDoesNotDecodeStopsTheReplica() async throws {
    struct Broken: ReplicatedState, Codable {
      var count = 0
      init() {}
      init(from decoder: any Decoder) {}
      mutating func apply(_ command: Int, _ context: ApplyContext) { count += command }
    }
    let broken = Replicated.inMemory(Broken())
    let error = await thrown(ReplicationError.self) { try await broken.propose(1) }
    #expect(error?.message.contains("\"count\"") == true)
    #expect(await thrown(ReplicationError.self) { try await broken.run() } != nil)
  }

  @Test func codecsCanBeReplaced() async throws {
    let replica = InMemoryReplica(Sum())
    let sum = replica.replicated
    #expect(try await sum.propose(.init(value: 6)).value == 6)
    let lost = await thrown(UndecodableReplyError.self) { try await sum.propose(.init(value: 7)) }
    try replica.restoreFromSnapshot()
    #expect(try await sum.read { $0.total.value } == 13 && lost != nil)
  }

  @Test func testsControlTimeAndSnapshots() async throws {
    let replica = InMemoryReplica(Notes(), time: 1000)
    let notes = replica.replicated
    try await notes.propose(.init("a", expiry: 2000))
    try await notes.propose(.init("b"))
    var states = notes.throwingStates.makeAsyncIterator()
    replica.advanceTime(by: .milliseconds(999))
    #expect(try await states.next(isolation: nil)?.notes.count == 2)
    replica.advanceTime(by: .milliseconds(1))
    #expect(try await states.next(isolation: nil)?.notes.count == 1)
    try replica.restoreFromSnapshot()
    #expect(try await notes.read { [$0.notes.count, $0.forgotten] } == [1, 0])
  }

  @Test func aSlowSubscriberGetsTheNewestState() async throws {
    let ledger = Replicated.inMemory(Ledger(accounts: ["a": 1]))
    var states = ledger.throwingStates.makeAsyncIterator()
    #expect(try await states.next(isolation: nil)?.accounts["a"] == 1)
    for _ in 0..<10 { try await ledger.propose(.add("a", amount: 1)) }
    #expect(try await states.next(isolation: nil)?.accounts["a"] == 11)
    await ledger.stop()
    #expect(try await states.next(isolation: nil) == nil)
  }

  @Test func subscribersMissNoLastChange() async throws {
    let ledger = Replicated.inMemory(Ledger(accounts: ["a": 0]))
    let subscribers = (0..<3).map { _ in
      Task {
        var seen: [Int] = []
        for try await state in ledger.throwingStates {
          seen.append(state.accounts["a", default: 0])
          if seen.last == 100 { break }
        }
        return seen
      }
    }
    for _ in 0..<100 {
      try await ledger.propose(.add("a", amount: 1))
      await Task.yield()
    }
    for subscriber in subscribers {
      let seen = try await subscriber.value
      #expect(seen.last == 100 && seen == Set(seen).sorted())
    }
    let waiting = Task {
      var count = 0
      for try await _ in ledger.throwingStates { count += 1 }
      return count
    }
    waiting.cancel()
    #expect(try await waiting.value <= 1)
  }

  @Test func statesNeverGoBackAcrossRestartsAndSnapshots() async throws {
    let host = Host()
    let ledger = Replicated(backend: host, link: host.link)
    var reads = host.reads.stream.makeAsyncIterator()
    let seen = AsyncStream.makeStream(of: Int?.self)
    var balances = seen.stream.makeAsyncIterator()

    // After a restart the replica holds an old state, and knows no leader.
    try host.install(after: 2)
    host.storage.withLock { $0.hasLeader = false }
    Task {
      for try await state in ledger.throwingStates { seen.continuation.yield(state.accounts["a"]) }
      seen.continuation.finish()
    }
    _ = await reads.next()
    try host.install(after: 5)
    #expect(await balances.next() == 5)

    // It is rebuilt from an older snapshot, and then gets a newer one while the subscriber waits.
    while await reads.next() == false {}
    try host.install(after: 3)
    _ = await reads.next()
    try host.install(after: 9)
    #expect(await balances.next() == 9)
    await ledger.stop()
    #expect(await balances.next() == .none)
  }

  @Test func leadersAreReported() async throws {
    let host = Host()
    var leaders = Replicated(backend: host, link: host.link).leaders.makeAsyncIterator()
    #expect(await leaders.next(isolation: nil) == .some(nil))
    for leader: NodeID in [2, 3] { host.link.leadershipChanged(leader: leader, token: nil) }
    #expect(await leaders.next(isolation: nil) == 3)
    host.stop()
    #expect(await leaders.next(isolation: nil) == .none)
  }

  @Test func workOnTheLeaderIsCancelledAndRunAgain() async throws {
    let replica = InMemoryReplica(Ledger())
    let started = AsyncStream.makeStream(of: FencingToken.self)
    var tokens = started.stream.makeAsyncIterator()
    let runs = Mutex(0)
    async let last = replica.replicated.whileLeading { token in
      let run = runs.withLock { runs in
        runs += 1
        return runs
      }
      started.continuation.yield(token)
      // The first run throws when it is cancelled, and the second returns.
      if run == 1 { try await Task.sleep(for: .seconds(1000)) }
      if run == 2 { try? await Task.sleep(for: .seconds(1000)) }
      return run
    }
    let first = try #require(await tokens.next())
    replica.setLeading(false)
    replica.setLeading(true)
    let second = try #require(await tokens.next())
    replica.setLeading(true)
    #expect(try await last == 3 && first < second)
  }

  @Test func workOnTheLeaderEnds() async throws {
    let replica = InMemoryReplica(Ledger())
    let ledger = replica.replicated
    let own = await thrown(Ledger.Refusal.self) {
      try await ledger.whileLeading { _ -> Int in throw Ledger.Refusal.negative(balance: 1) }
    }
    replica.setLeading(false)
    let waiting = Task { try await ledger.whileLeading { _ in 1 } }
    waiting.cancel()
    let cancelled = await thrown(CancellationError.self) { try await waiting.value }
    replica.setLeading(true)
    let stopped = await thrown(ReplicationError.self) {
      try await ledger.whileLeading { _ in
        await ledger.stop()
        try await Task.sleep(for: .seconds(1000))
      }
    }
    #expect(own != nil && cancelled != nil && stopped?.code == .notDone)
  }
}
