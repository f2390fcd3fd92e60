import Testing

@testable import CycladesState

private protocol Numbered: Codable, Sendable { var id: Int { get } }

private enum Order {
  struct Opened: Numbered { var id: Int }
  struct Paid: Numbered { var id: Int, item = "tea" }
}

private enum Refund {
  struct Opened: Numbered { var id: Int }
  struct Paid: Numbered { var id: Int }
  struct Mailed: Numbered { var id: Int }
}

private struct Tagged<Subject>: Numbered {
  struct Inner: Numbered { var id: Int }
  var id: Int
}

/// `CycladesState` has a type of this name.
private struct FencingToken: Numbered { var id: Int }

private struct Claiming: Numbered, NamedEvent {
  static let eventName = "Opened"
  var id: Int
}

private func local(_ id: Int) -> any Numbered {
  struct Twin: Numbered { var id: Int }
  return Twin(id: id)
}

private func otherLocal(_ id: Int) -> any Numbered {
  struct Twin: Numbered { var id: Int }
  return Twin(id: id)
}

private let samples: [any Numbered] = [
  Order.Opened(id: 0), Refund.Opened(id: 1), Order.Paid(id: 2), Refund.Paid(id: 3),
  Refund.Mailed(id: 4), Tagged<Order.Opened>(id: 5), Tagged<Refund.Opened>(id: 6),
  Tagged<Int>.Inner(id: 7), Tagged<Bool>.Inner(id: 8), local(9), otherLocal(10),
  FencingToken(id: 11),
]

private struct Emitter: ReplicatedState, Codable {
  enum Command: Codable {
    case all
    case orders(Int)
    /// As release 0.3.0 does.
    case allWithoutTypes
  }

  static let eventRetentionBytes = 1

  func apply(_ command: Command, _ context: ApplyContext) {
    func emitWithoutType<Event: Numbered>(_ event: Event) {
      Effects.current?.emit((try? encoded(event)) ?? [], type: "\(Event.self)")
    }
    context.emit(CycladesState.FencingToken(1))
    switch command {
    case .all: for event in samples { context.emit(event) }
    case .orders(let count): for _ in 0..<count { context.emit(Order.Opened(id: 0)) }
    case .allWithoutTypes: for event in samples { emitWithoutType(event) }
    }
  }
}

@Suite(.timeLimit(.minutes(2))) struct EventIdentityTests {
  private let replica = InMemoryReplica(Emitter())

  private func run(_ commands: Emitter.Command...) async throws {
    for command in commands {
      try await replica.replicated.propose(command)
      try replica.restoreFromSnapshot()
    }
  }

  private func firstTwo<Event: Numbered>(like _: Event) async throws -> [Int] {
    try await replica.replicated.events(Event.self, after: EventPosition(index: 0)).prefix(2)
      .reduce(into: []) { $0.append($1.value.id) }
  }

  @Test func typesOfOneNameAreDistinct() async throws {
    try await run(.all, .all)
    for event in samples { #expect(try await firstTwo(like: event) == [event.id, event.id]) }
  }

  @Test func aHandlerGetsOnlyItsType() async throws {
    try await run(.all, .orders(300), .all)
    let (ids, sink) = AsyncStream.makeStream(of: Int.self)
    let handling = Task { [shop = replica.replicated] in
      try await shop.handle(Refund.Opened.self, name: "payouts") { event, _ in sink.yield(event.id)
      }
    }
    defer { handling.cancel() }
    #expect(await ids.prefix(2).reduce(into: []) { $0.append($1) } == [1, 1])
    await #expect(throws: ReplicationError.self) {
      try await replica.replicated.handle(Order.Opened.self, name: "payouts") { _, _ in }
    }
  }

  @Test func droppedEventsOfAnotherTypeAreNoGap() async throws {
    try await run(.orders(1000), .all, .all)
    #expect(try await firstTwo(like: samples[1]) == [1, 1])
    #expect(await thrown(EventError.self) { try await firstTwo(like: samples[0]) }?.code == .gone)
  }

  @Test func eventsWithoutATypeGoByTheirFields() async throws {
    try await run(.allWithoutTypes, .allWithoutTypes)
    for id in [2, 3, 4, 11] { #expect(try await firstTwo(like: samples[id]) == [id, id]) }
    for id in [0, 1, 5, 9] {
      let error = await thrown(EventError.self) { try await firstTwo(like: samples[id]) }
      #expect(error?.description.contains("ambiguous") == true)
    }
    await #expect(throws: EventError.self) {
      try await replica.replicated.handle(Refund.Opened.self, name: "payouts") { _, _ in
        Issue.record("an ambiguous event was delivered")
      }
    }
    #expect(try await firstTwo(like: Claiming(id: 0)) == [0, 1])
  }

  @Test func digestsDoNotDependOnTypes() throws {
    let (old, new) = (TypedMachine(Emitter()), TypedMachine(Emitter()))
    try old.run(.allWithoutTypes)
    try new.run(.all)
    #expect(old.stateDigest == new.stateDigest)
    #expect(old.effects.events.lastByType == new.effects.events.lastByType)
  }

  @Test func typesOfOtherProgramsAreMatchedByTheirPaths() throws {
    func verdict<Event: Numbered>(_ event: Event, _ labels: String..., isClient: Bool = false)
      throws -> EventMatcher.Verdict
    {
      var matcher = EventMatcher(Event.self, isClient: isClient)
      matcher.use(labels.map { EventOrigin(name: "\(Event.self)", label: $0) })
      return matcher.verdict(on: try encoded(event), origin: 0)
    }
    let (opened, mailed) = (Refund.Opened(id: 0), Refund.Mailed(id: 0))
    #expect(try verdict(opened, "CycladesStateTests.$1.Refund.Opened") == .own)
    #expect(try verdict(opened, "Old.Refund.Opened") == .own)
    #expect(try verdict(opened, "Old.Order.Opened") == .other)
    #expect(try verdict(mailed, "Old.Mailed") == .own)
    #expect(try verdict(mailed, "Old.Order.Mailed") == .ambiguous("Old.Order.Mailed"))
    #expect(try verdict(mailed, "App.Order.Mailed", "App.Refund.Mailed", isClient: true) == .other)
    #expect(try verdict(Tagged<Order.Opened>(id: 0), "Old.Tagged<Old.Order.Opened>") == .own)
  }
}
