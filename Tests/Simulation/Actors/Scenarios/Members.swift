import CycladesActors
import Foundation

/// Has a unique email, which it compares as it was typed.
distributed actor OldMember: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Member"
  struct State: Codable { var email: String?, tips = 0 }
  static let email = ActorIndex<OldMember, String>("email", unique: true) { $0.email }
  static let indexes = [email]
  static let readOnlyMethods = ["address()", "tips()"]
  var state = State()

  distributed func address() -> String? { state.email }
  distributed func tips() -> Int { state.tips }
  distributed func setEmail(_ email: String?) { state.email = email }

  distributed func setIfFree(_ email: String) async throws -> Bool {
    do { try await claim(Self.email, email) } catch let error as ActorError
      where error.code == .duplicateValue
    {
      return false
    }
    // Rivals meet a claim whose method is still running.
    _ = try await actorSystem.actor(OldMember.self, "bystander").address()
    state.email = email
    return true
  }

  /// Frees the email, and in a later commit awaits the actor that takes it.
  distributed func hand(over other: String) async throws {
    guard let email = state.email.take() else { return }
    try await send(to: OldMember.self, key) { try await $0.give(email, to: other) }
  }

  distributed func give(_ email: String, to other: String) async throws {
    try await actorSystem.actor(OldMember.self, other).setEmail(email)
  }
}

/// Ignores case, has another form of the state, and has new messages.
distributed actor NewMember: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Member"
  struct State: Codable { var login: String?, tipCount = 0, nickname: String? }
  static let stateCodec = StateCodec<State>.codable().migrating(
    from: OldMember.State.self, untilAppVersion: 2
  ) {
    State(login: $0.email, tipCount: $0.tips)
  } back: {
    OldMember.State(email: $0.login, tips: $0.tipCount)
  }
  static let typed = ActorIndex<NewMember, String>("email", unique: true) { $0.login }
  static let email = ActorIndex<NewMember, String>("email-2", unique: true, replacing: typed) {
    $0.login?.lowercased()
  }
  static let indexes = [email]
  static let readOnlyMethods = ["address()", "tips()"]
  var state = State()

  distributed func address() -> String? { state.login }
  distributed func tips() -> Int { state.tipCount }
  distributed func setEmail(_ email: String?) { state.login = email }

  distributed func setIfFree(_ email: String) async throws -> Bool {
    do { try await claim(Self.email, email) } catch let error as ActorError
      where error.code == .duplicateValue
    {
      return false
    }
    state.login = email
    return true
  }

  distributed func hand(over other: String) async throws {
    guard let email = state.login.take() else { return }
    try await send(to: NewMember.self, key) { try await $0.give(email, to: other) }
  }

  distributed func give(_ email: String, to other: String) async throws {
    try await actorSystem.actor(NewMember.self, other).setEmail(email)
  }

  distributed func setNickname(_ name: String) { state.nickname = name }
  distributed func receiveTip() { state.tipCount += 1 }

  distributed func tip(_ other: String) async throws {
    try await send(to: NewMember.self, other) { try await $0.receiveTip() }
  }
}
