import Synchronization
import Testing

@testable import CycladesClient

extension ServerTests {
  @Suite("Locks and elections", .timeLimit(.minutes(3)))
  struct LockTests {
    @Test("exclusion, tokens, waiting, lost leases and lost replies")
    func locks() async throws {
      try await withPatientClient { client, cluster in
        let checks = LockChecks(client: client)
        // The checks that wait for leases to run out do so side by side.
        async let renewal: Void = checks.renewal()
        async let hangingRenewal: Void = checks.hangingRenewal()
        async let deadHolder: Void = checks.deadHolder()
        async let election: Void = checks.election()
        try await checks.names()
        try await checks.waiting()
        try await checks.deletedKeys()
        try await checks.lostReplies()
        _ = try await (renewal, hangingRenewal, deadHolder, election)
        try await checks.exclusion { await cluster.stop(TestCluster.nodes[0]) }
      }
    }
  }
}

private final class Shared<Value: Sendable>: Sendable {
  private let mutex: Mutex<Value>
  init(_ value: Value) { mutex = Mutex(value) }
  var value: Value { mutex.withLock { $0 } }
  @discardableResult
  func update(_ change: (inout Value) -> Void) -> Value {
    mutex.withLock {
      change(&$0)
      return $0
    }
  }
}

private struct LockChecks {
  struct Failure: Error {}

  let client: StoreClient
  /// A lease that never runs out in a test.
  let long = Duration.seconds(3600)

  func queue(_ name: String) -> LockQueue { LockQueue(.lock, name, on: client) }

  func until(_ condition: () async throws -> Bool) async throws {
    while try await !condition() { try await Task.sleep(for: .milliseconds(10)) }
  }

  /// Doubles the lease until the check passes, because a stall can outlast any short one.
  func withShortLease(_ check: (_ name: String, _ lease: Duration) async throws -> Bool)
    async throws
  {
    var lease = Duration.milliseconds(400)
    while try await !check(LockQueue.makeID(), lease) {
      lease *= 2
      try #require(lease < .seconds(30))
    }
  }

  func exclusion(failover: () async -> Void) async throws {
    let (tokens, holders) = (Shared([UInt64]()), Shared(0))
    try await withThrowingTaskGroup(of: Void.self) { group in
      for _ in 0..<8 {
        group.addTask {
          for _ in 0..<4 {
            try await client.withLock("shared", lease: long) { token in
              expectEqual(holders.update { $0 += 1 }, 1)
              tokens.update { $0.append(token) }
              try await client.increment("guarded")
              holders.update { $0 -= 1 }
            }
          }
        }
      }
      try await until { tokens.value.count >= 8 }
      await failover()
      try await group.waitForAll()
    }
    expectEqual(tokens.value, Set(tokens.value).sorted())
    expectEqual(try await client.get("guarded", as: Int.self), 32)
    expectEqual(tokens.value.allSatisfy { Double(exactly: $0 + 1) != nil }, true)
  }

  /// Holds all of the locks at once, which fails if two names share one.
  func names(
    _ names: [[UInt8]] = [[], [125], [123, 125], Array("%7d".utf8), [255, 0], [254, 0]]
  ) async throws {
    guard let name = names.first else { return }
    try await client.withLock(name, lease: long, wait: .zero) { _ in
      try await self.names(Array(names.dropFirst()))
    }
  }

  func waiting() async throws {
    let key = queue("busy").key
    await expectFailure(.invalidArgument, .notDone, "busy", "lease") {
      try await client.withLock("busy", lease: .zero) { $0 }
    }
    await #expect(throws: Failure.self) {
      try await client.withLock("busy", lease: long) { _ in throw Failure() }
    }
    let order = Shared([Int]())
    let waiters = try await client.withLock("busy", lease: long, wait: .zero) { _ in
      for wait in [Duration.zero, .milliseconds(30)] {
        await expectFailure(.lockBusy, .notDone, "busy") {
          try await client.withLock("busy", lease: long, wait: wait) { $0 }
        }
      }
      var waiters: [Task<Void, any Error>] = []
      for number in 0..<4 {
        waiters.append(
          Task {
            try await client.withLock("busy", lease: long) { _ in
              _ = order.update { $0.append(number) }
            }
          })
        try await until { try await client.xlen(key) == number + 2 }
      }
      waiters[1].cancel()
      await expectFailure(.cancelled, .notDone, "busy") { try await waiters[1].value }
      return waiters
    }
    for waiter in waiters { _ = await waiter.result }
    expectEqual(order.value, [0, 2, 3])

    let holder = Task {
      try await client.withLock("busy", lease: long) { _ in
        order.update { $0 = [] }
        try await Task.sleep(for: long)
      }
    }
    try await until { order.value.isEmpty }
    holder.cancel()
    await #expect(throws: CancellationError.self) { try await holder.value }
    expectEqual(try await client.xlen(key), 0)
    expectEqual(try await client.ttl(key) == .persistent, false)
  }

  func renewal() async throws {
    try await withShortLease { name, lease in
      let wasBusy = try? await client.withLock(name, lease: lease) { _ in
        try await Task.sleep(for: lease * 2)
        return (try? await client.withLock(name, lease: long, wait: .zero) { $0 }) == nil
      }
      if let wasBusy { expectEqual(wasBusy, true) }
      return wasBusy != nil
    }
  }

  /// The body is cancelled although its renewal hangs, and while the server still has its lease.
  func hangingRenewal() async throws {
    try await withShortLease { name, lease in
      let (isCut, wasInTime) = (Shared(false), Shared(false))
      var queue = queue(name)
      queue.transaction = { commands async throws(StoreClientError) in
        if isCut.value { try? await Task.sleep(for: long) }
        return try await client.transaction(commands)
      }
      await expectFailure(.leaseLost, .unknown, name, "cancelled") { [queue] in
        try await queue.withLock(lease: lease, wait: nil) { _ in
          isCut.update { $0 = true }
          try? await Task.sleep(for: long)
          let first = try await Task { try await queue.first() }.value
          wasInTime.update { $0 = first != nil }
          isCut.update { $0 = false }
        }
      }
      return wasInTime.value
    }
  }

  func deadHolder() async throws {
    let queue = queue("dead")
    let dead = try await queue.join(id: "a", holder: "", lease: .milliseconds(200))
    _ = try await queue.join(id: "b", holder: "", lease: .milliseconds(100))
    try await client.withLock("dead", lease: long) { token in
      expectEqual(token > dead.token!, true)
      // The former holder returns, and can neither renew nor release.
      guard case .gone = try await queue.renew(dead, lease: long) else { throw Failure() }
      expectEqual(try await queue.leave(dead), false)
      expectEqual(try await queue.first()?.token, token)
    }
  }

  /// Deleting the stream is what eviction and FLUSHALL do.
  func deletedKeys() async throws {
    let tokens = Shared([UInt64]())
    for _ in 0..<10 {
      await expectFailure(.leaseLost, .done, "evicted") {
        try await client.withLock("cache", lease: long) { token in
          tokens.update { $0.append(token) }
          try await client.delete(queue("cache").key)
        }
      }
    }
    expectEqual(tokens.value, Set(tokens.value).sorted())
    try await client.set(queue("cache").key, "foreign")
    await expectFailure(.server, .notDone, "WRONGTYPE", "cyclades:v1:{lock:cache}") {
      try await client.withLock("cache", lease: long) { $0 }
    }
  }

  /// Each of the first requests runs but loses its reply. No ticket of those may block the lock.
  func lostReplies() async throws {
    for lost in 1...3 {
      let requests = Shared(0)
      var queue = queue("lossy")
      queue.transaction = { commands async throws(StoreClientError) in
        let replies = try await client.transaction(commands)
        guard requests.update({ $0 += 1 }) != lost else {
          throw StoreClientError(.timedOut, .unknown, "lost")
        }
        return replies
      }
      expectEqual(try await queue.withLock(lease: long, wait: nil) { _ in lost }, lost)
      expectEqual(try await queue.first()?.id, nil)
    }
  }

  func election() async throws {
    let terms = Shared([StoreLeader]())
    func campaign(_ name: String, lease: Duration) -> Task<Void, any Error> {
      Task {
        try await client.whileLeading("boss", as: name, lease: lease) { token in
          terms.update { $0.append(StoreLeader(candidate: name, token: token)) }
          try await Task.sleep(for: long)
        }
      }
    }
    var leaders = client.leaders(of: "boss").makeAsyncIterator()
    expectEqual(try await leaders.next(isolation: nil), .some(nil))
    let first = campaign("a", lease: long)
    try await until { terms.value.count == 1 }
    expectEqual(try await leaders.next(isolation: nil), terms.value[0])
    let second = campaign("b", lease: .seconds(4))
    expectEqual(try await client.leader(of: "boss"), terms.value[0])
    first.cancel()
    await #expect(throws: CancellationError.self) { try await first.value }
    while try await leaders.next(isolation: nil)??.candidate != "b" {}
    try await until { terms.value.count >= 2 }
    // After a loss the body runs again, with a new token.
    try await client.delete(LockQueue(.election, "boss", on: client).key)
    try await until { terms.value.count >= 3 }
    second.cancel()
    _ = await second.result
    expectEqual(terms.value.map(\.token), Set(terms.value.map(\.token)).sorted())
    expectEqual(try await client.whileLeading("boss", as: "c", lease: long) { _ in 7 }, 7)
    expectEqual(try await client.leader(of: "boss"), nil)
  }
}
