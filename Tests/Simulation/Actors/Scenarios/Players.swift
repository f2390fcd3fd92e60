import CycladesActors
import Foundation

struct PlayerCard: Codable, Equatable {
  var email: String?
  var score = 0
  var ratio: Double?
  var joined: Date?
  var token: UUID?
}

/// A release without indexes.
distributed actor PlainPlayer: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Player"
  static let readOnlyMethods = ["card()"]
  var state = PlayerCard()

  distributed func card() -> PlayerCard { state }
  distributed func set(_ card: PlayerCard) { state = card }
  distributed func leave() async throws { try await deleteAndReset() }
}

distributed actor Player: DurableActor {
  typealias ActorSystem = ActorCluster
  static let email = ActorIndex<Player, String>("email", unique: true) { $0.email }
  static let score = ActorIndex<Player, Int>("score") { $0.score }
  static let ratio = ActorIndex<Player, Double>("ratio") { $0.ratio }
  static let joined = ActorIndex<Player, Date>("joined") { $0.joined }
  static let token = ActorIndex<Player, UUID>("token") { $0.token }
  static let indexes: [any AnyActorIndex] = [email, score, ratio, joined, token]
  @TaskLocal static var isPipelined = false
  static var pipelinesCalls: Bool { isPipelined }
  static let readOnlyMethods = ["card()"]
  var state = PlayerCard()

  distributed func card() -> PlayerCard { state }
  distributed func set(_ card: PlayerCard) { state = card }
  distributed func leave() async throws { try await deleteAndReset() }
}

distributed actor Room: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["count()"]
  var state = DurableArray<String>()

  distributed func post(_ line: String) { state.append(line) }
  distributed func count() -> Int { state.count }
  distributed func lines(from start: Int) -> [String] { Array(state.dropFirst(start).prefix(3)) }
  distributed func post(_ line: String, in other: String) async throws {
    try await actorSystem.actor(Room.self, other).post(line)
  }
  distributed func postLater() async throws {
    try await schedule("later", after: .seconds(1)) { try await $0.post("later") }
  }
}

extension ActorCluster {
  func player(_ key: String) -> Player { actor(Player.self, key) }
  func room(_ key: String = "lobby") -> Room { actor(Room.self, key) }

  func feed(of key: String = "lobby", from start: Int = 0) -> ActorWatch<[String]> {
    watch(Room.self, key, from: start) { room, next in
      let lines = try await room.lines(from: next)
      return lines.isEmpty ? nil : (lines, next + lines.count)
    }
  }
}

extension IndexedKeys {
  var all: [String] { get async throws { try await reduce(into: []) { $0.append($1) } } }
}
