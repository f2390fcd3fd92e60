import Synchronization
import Testing

@testable import CycladesState

private struct Shipped: Codable, Equatable { var order: Int }
private struct Audited: Codable { var text: String }
private struct Renamed: NamedEvent {
  static let eventName = "Shipped"
  var order: Int
}
private struct Incompatible: NamedEvent {
  static let eventName = "Shipped"
  var order: String
}

private struct Shop: ReplicatedState, Codable {
  enum Command: Codable {
    case ship(Int)
    case audit(Int)
    case remind(String, Int?)
    case refuse
    case scheduleText
  }
  struct Refused: Error, Codable { var count: Int }

  static let eventRetentionBytes = 32 << 10
  var count = 0
  var times: [UInt64] = []

  mutating func apply(_ command: Command, _ context: ApplyContext) throws(Refused) -> Int {
    count += 1
    switch command {
    case .ship(let order):
      if order < 0 { times.append(context.time) }
      context.emit(Shipped(order: order))
    case .audit(let count):
      for _ in 0..<count { context.emit(Audited(text: String(repeating: "x", count: 1000))) }
    case .remind(let name, nil): context.cancelTimer(name)
    case .remind(let name, let seconds?):
      context.schedule(Command.ship(-1), after: .seconds(seconds), name: name)
    case .refuse: throw Refused(count: count)
    case .scheduleText: context.schedule("text", after: .zero, name: "wrong")
    }
    return count
  }
}

extension Replicated<Shop> {
  fileprivate func orders(_ count: Int, after position: EventPosition? = nil) async throws -> [Int]
  {
    try await events(Shipped.self, after: position).prefix(count).reduce(into: []) {
      $0.append($1.value.order)
    }
  }
}

@Suite struct EffectTests {
  @Test("a stream has each event of its type in order, from a position, across a snapshot")
  func streams() async throws {
    let replica = InMemoryReplica(Shop())
    let shop = replica.replicated
    let waiting = Task { try await shop.orders(700) }
    for order in 0..<700 {
      try await shop.propose(.ship(order))
      if order % 100 == 0 { try await shop.propose(.audit(1)) }
      if order == 350 { try replica.restoreFromSnapshot() }
    }
    #expect(try await waiting.value == Array(0..<700))
    #expect(try await shop.lastEventPosition() == EventPosition("0:707"))
    #expect(try await shop.orders(2, after: EventPosition(index: 3)) == [2, 3])
    #expect(try await shop.events(Renamed.self).first { _ in true }?.value.order == 0)
    let error = await #expect(throws: EventError.self) {
      try await shop.events(Incompatible.self).first { _ in true }
    }
    #expect(error?.code == .undecodable && error?.resumption.index == 1)
    await shop.stop()
    #expect(try await shop.orders(1) == [])
  }

  @Test("a position is an error once events of its type are gone, and if it is foreign")
  func retention() async throws {
    let replica = InMemoryReplica(Shop())
    let shop = replica.replicated
    for command in [Shop.Command.ship(1), .ship(2), .audit(100), .ship(3)] {
      try await shop.propose(command)
    }
    try replica.restoreFromSnapshot()
    let gone = await #expect(throws: EventError.self) {
      try await shop.orders(1, after: EventPosition(index: 1))
    }
    #expect(gone?.code == .gone)
    #expect(try await shop.orders(1, after: gone?.resumption) == [3])
    #expect(try await shop.orders(1) == [3])
    for position in [EventPosition(index: 104), EventPosition(shard: 1, index: 2)] {
      let error = await #expect(throws: EventError.self) {
        try await shop.orders(1, after: position)
      }
      #expect(error?.code == .invalidPosition)
    }
  }

  @Test("a handler that keeps throwing loses no event, and its backlog bounds memory")
  func handlers() async throws {
    final class Seen: Sendable { let all = Mutex((isBroken: true, keys: [String]())) }
    let (replica, seen) = (InMemoryReplica(Shop()), Seen())
    let shop = replica.replicated
    let handling = Task {
      try await shop.handle(Shipped.self, name: "mailer", backlogMax: 100) { event, key in
        let isBroken = seen.all.withLock {
          $0.keys.append("\(key)=\(event.order)")
          return $0.isBroken
        }
        if isBroken { throw CancellationError() }
      }
    }
    func wait(_ condition: ([String]) -> Bool) async throws {
      while !condition(seen.all.withLock { $0.keys }) {
        try await Task.sleep(for: .milliseconds(5))
      }
    }
    try await shop.propose(.ship(7))
    try await wait { $0.count >= 2 }
    try await shop.propose(.remind("held", 1))
    try await shop.propose(.audit(200))
    try replica.restoreFromSnapshot()
    let refusal = await #expect(throws: ReplicationError.self) { try await shop.propose(.ship(8)) }
    #expect(refusal?.code == .notDone && refusal?.message.contains("\"mailer\"") == true)
    replica.advanceTime(by: .seconds(2))
    #expect(try await shop.read { $0.times } == [])

    replica.setLeading(true)
    seen.all.withLock { $0.isBroken = false }
    while (try? await shop.propose(.ship(9))) == nil { try await Task.sleep(for: .milliseconds(5)) }
    try await wait { $0.last == "mailer:0:203=9" }
    #expect(
      Set(seen.all.withLock { $0.keys }) == ["mailer:0:1=7", "mailer:0:202=-1", "mailer:0:203=9"])
    await #expect(throws: ReplicationError.self) {
      try await shop.handle(Audited.self, name: "mailer") { _, _ in }
    }
    handling.cancel()
    try await handling.value

    try await shop.removeHandler("mailer")
    for command in [Shop.Command.ship(10), .audit(200), .ship(11)] {
      try await shop.propose(command)
    }
  }

  @Test("a timer applies its command once, unless it is replaced or cancelled")
  func timers() async throws {
    let replica = InMemoryReplica(Shop())
    for (name, seconds) in [("a", 3), ("b", 1), ("b", 5), ("c", 2), ("c", nil)] {
      try await replica.replicated.propose(.remind(name, seconds))
    }
    for _ in 0..<3 {
      try replica.restoreFromSnapshot()
      replica.advanceTime(by: .seconds(4))
    }
    #expect(try await replica.replicated.read { $0.times } == [3000, 5000])
  }

  @Test("a timer with a command of another type stops the replica, and says why")
  func wrongTimer() async throws {
    let error = await #expect(throws: ReplicationError.self) {
      try await Replicated.inMemory(Shop()).propose(.scheduleText)
    }
    #expect(error?.message.contains("String is not Command") == true)
  }

  @Test("an idempotency key gives the first result until it expires")
  func idempotency() async throws {
    let replica = InMemoryReplica(Shop())
    let shop = replica.replicated
    for _ in 0..<2 {
      #expect(try await shop.propose(.ship(1), idempotencyKey: "a", lifetime: .seconds(10)) == 1)
      let refused = await #expect(throws: Shop.Refused.self) {
        try await shop.propose(.refuse, idempotencyKey: "b")
      }
      #expect(refused?.count == 2)
      try replica.restoreFromSnapshot()
    }
    replica.advanceTime(by: .seconds(10))
    #expect(try await shop.propose(.ship(1), idempotencyKey: "a") == 3)
    await #expect(throws: ReplicationError.self) {
      try await shop.propose(.ship(1), idempotencyKey: "")
    }
  }
}
