import CycladesActors
import Foundation
import Synchronization
import Testing

/// Stands for the initial value of another release.
private let defaultConsent = Atomic(false)

distributed actor Consent: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["get()"]
  var state = defaultConsent.load(ordering: .relaxed)

  distributed func get() -> Bool { state }
  distributed func decline() { state = false }
  distributed func replace(with value: Bool) -> Bool { exchange(&state, with: value) }
}

distributed actor ExplicitConsent: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods: Set<String>? = ["equals(_:)"]
  var state = defaultConsent.load(ordering: .relaxed)

  distributed func equals(_ value: Bool) -> Bool { state == value }
  distributed func decline() -> Bool { exchange(&state, with: false) }
}

/// Lists no reads, so a method that looks like one is not taken for it.
distributed actor UnlistedConsent: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = defaultConsent.load(ordering: .relaxed)

  distributed func optOut() -> Bool { exchange(&state, with: false) }
}

distributed actor Invitation: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = UUID()

  distributed func token() -> UUID { state }
}

distributed actor Purse: DurableActor {
  typealias ActorSystem = ActorCluster
  enum Kind: String, Codable { case cash, card }
  indirect enum Source: Codable, Sendable {
    case gift(from: String)
    case change(Source)
  }
  struct Receipt: Codable, Sendable {
    var id = UUID(), date = Date(), sum = Decimal(1), kind = Kind.card, scan = Data()
    var link = URL(filePath: "/"), source = Source.gift(from: ""), parts: [UUID: [Receipt]] = [:]
  }
  /// It decodes to another value.
  struct Coupon: Codable {
    var code = 1

    init() {}
    init(from decoder: any Decoder) { code = 2 }
  }
  enum Mistake: Codable, CaseIterable {
    case loopOverResults, usesResult, swallowsError, callsOther, callsNothing, twoInTimer
  }

  var state = 1000

  distributed func balance() -> Int { state }
  distributed func append(_ digit: Int) { state = state * 10 + digit }
  distributed func redeem(_ coupon: Coupon) {}

  distributed func add(_ cents: Int) -> Receipt {
    state += cents
    return Receipt()
  }

  distributed func dictate(_ digits: [Int]) async throws {
    try await send(to: Purse.self, "b") {
      for digit in digits { try await $0.append(digit) }
      _ = try await $0.add(1)
    }
  }

  distributed func sendCoupon() async throws {
    try await send(to: Purse.self, "b") { try await $0.redeem(Coupon()) }
  }

  distributed func make(_ mistake: Mistake) async throws {
    state = 0
    if mistake == .twoInTimer {
      try await schedule("", after: .zero) { for digit in 1...2 { try await $0.append(digit) } }
    }
    try await send(to: Purse.self, "b") {
      switch mistake {
      case .loopOverResults: for cents in 1...2 { _ = try await $0.add(cents) }
      case .usesResult: if try await $0.balance() > 0 { try await $0.append(1) }
      case .swallowsError: for cents in 1...2 { _ = try? await $0.add(cents) }
      case .callsOther:
        try await $0.append(1)
        try await actorSystem.actor(Purse.self, "c").append(1)
      case .callsNothing: break
      case .twoInTimer: try await $0.append(1)
      }
    }
  }

  distributed func open() async throws {
    state = 5
    try await schedule("interest", after: .seconds(1)) { try await $0.add(1) }
  }

  distributed func close(reopeningWith cents: Int?) async throws -> Int {
    try await deleteAndReset()
    if let cents { state = cents }
    return state
  }

  distributed func freeze() throws { try cancelAllTimers() }
}

private enum Secret: Codable { case value }

private distributed actor PrivateParameter: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0
  distributed func take(_ number: Int, _ secrets: [Secret]) {}
}

private distributed actor PrivateResult: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0
  distributed func take() -> Secret { .value }
}

@Suite struct ActorAcknowledgementTests {
  @Test("a state that equals the initial value stays, and a read stores nothing")
  func initialValue() async throws {
    let memory = try await InMemoryActors([
      Consent.self, ExplicitConsent.self, UnlistedConsent.self, Invitation.self,
    ])
    let unlisted = memory.cluster.actor(UnlistedConsent.self, "a")
    _ = try await unlisted.optOut()
    let consents = ["a", "b", "read"].map { memory.cluster.actor(Consent.self, $0) }
    let explicit = ["a", "read"].map { memory.cluster.actor(ExplicitConsent.self, $0) }
    let invitation = memory.cluster.actor(Invitation.self, "a")
    for consent in consents { #expect(try await consent.get() == false) }
    for consent in explicit { #expect(try await consent.equals(false)) }
    try await consents[0].decline()
    _ = try await consents[1].replace(with: false)
    _ = try await explicit[0].decline()
    let token = try await invitation.token()

    defaultConsent.store(true, ordering: .relaxed)
    defer { defaultConsent.store(false, ordering: .relaxed) }
    await memory.evictAll()
    for consent in consents { #expect(try await consent.get() == (consent.key == "read")) }
    for consent in explicit { #expect(try await consent.equals(consent.key == "read")) }
    #expect(try await invitation.token() == token)
    #expect(try await unlisted.optOut() == false)
    await memory.cluster.stop()
  }

  @Test("a state that is set after a deletion stays, and the timers do not")
  func deletion() async throws {
    let memory = try await InMemoryActors([Purse.self])
    let purses = ["a", "b", "c", "d"].map { memory.cluster.actor(Purse.self, $0) }
    for purse in purses { try await purse.open() }
    #expect(try await purses[0].close(reopeningWith: nil) == 1000)
    #expect(try await purses[1].close(reopeningWith: 77) == 77)
    try await purses[2].freeze()
    #expect(try await purses[3].close(reopeningWith: 5) == 5)
    await memory.evictAll()
    await memory.advanceTime(by: .seconds(2))
    for (purse, cents) in zip(purses, [1000, 77, 5, 5]) {
      #expect(try await purse.balance() == cents)
    }
    await memory.cluster.stop()
  }

  @Test("every call of a closure is sent, in order, or the method fails as a whole")
  func closures() async throws {
    let memory = try await InMemoryActors([Purse.self])
    let (a, b) = (memory.cluster.actor(Purse.self, "a"), memory.cluster.actor(Purse.self, "b"))
    try await a.dictate([1, 2, 3])
    for mistake in Purse.Mistake.allCases {
      await expectFailure(.misuse) { try await a.make(mistake) }
    }
    await expectFailure(.coding) { try await a.sendCoupon() }
    await memory.advanceTime(by: .seconds(1))
    #expect(try await [a.balance(), b.balance()] == [1000, 1_000_124])
    await memory.cluster.stop()
  }

  @Test("a type with a method that cannot be called is refused at the start")
  func uncallableMethods() async {
    for type in [PrivateParameter.self, PrivateResult.self] as [any DurableActor.Type] {
      let error = await #expect(throws: ReplicationError.self) { try await InMemoryActors([type]) }
      #expect(error?.description.contains("cannot call take(") == true)
    }
  }
}
