import CycladesActors
import Foundation

distributed actor Lobby: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["latest()", "lines(after:)"]
  struct Line: Codable, Equatable { var time: Date, text: String }
  var state = DurableArray<Line>()

  distributed func post(_ text: String) {
    let earliest = (state.last?.time ?? .distantPast) + 1e-6
    state.append(Line(time: max(actorSystem.now, earliest), text: text))
  }

  distributed func latest() -> [String] { state.suffix(20).map(\.text) }

  distributed func lines(after time: Date) -> [Line] {
    let seen = state.lastIndex { $0.time <= time } ?? -1
    return Array(state.dropFirst(seen + 1).prefix(100))
  }
}

func showLatest(_ cluster: ActorCluster) async throws {
  for try await lines in cluster.watch(Lobby.self, "main", { try await $0.latest() }) {
    print(lines)
  }
}

func showEveryLine(_ cluster: ActorCluster) async throws {
  let feed = cluster.watch(Lobby.self, "main", from: Date.distantPast) { lobby, time in
    let lines = try await lobby.lines(after: time)
    return lines.last.map { (lines, $0.time) }
  }
  for try await lines in feed { print(lines) }
}

distributed actor Competitor: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable { var email: String?, score = 0 }
  static let email = ActorIndex<Competitor, String>("email", unique: true) { $0.email }
  static let score = ActorIndex<Competitor, Int>("score") { $0.score }
  static let indexes: [any AnyActorIndex] = [email, score]
  var state = State()

  distributed func setEmail(_ email: String) { state.email = email }
  distributed func add(_ points: Int) { state.score += points }
}

extension Competitor {
  distributed func register(_ email: String) async throws -> Bool {
    do { try await claim(Self.email, email) } catch let error as ActorError
      where error.code == .duplicateValue
    {
      return false
    }
    state.email = email
    return true
  }
}

distributed actor Subscriber: DurableActor {
  typealias ActorSystem = ActorCluster
  static let oldEmail = ActorIndex<Subscriber, String>("email", unique: true) { $0 }
  static let email = ActorIndex<Subscriber, String>("email-2", unique: true, replacing: oldEmail) {
    $0?.lowercased()
  }
  static let indexes = [email]
  var state: String?

  distributed func setEmail(_ email: String) { state = email }
}

func findCompetitors(_ cluster: ActorCluster) async throws {
  for try await key in cluster.keys(where: Competitor.email, is: "a@example.com") { print(key) }
  for try await key in cluster.keys(where: Competitor.score, in: 100...) { print(key) }
}

func showBest(_ cluster: ActorCluster, after cursor: String?) async throws -> String? {
  let best = cluster.keys(orderedBy: Competitor.score, descending: true)
  let page = try await best.page(limit: 10, after: cursor)
  for (key, score) in page.entries { print(key, score) }
  return page.next
}

func register(_ cluster: ActorCluster) async throws {
  do {
    try await cluster.actor(Competitor.self, "bob").setEmail("a@example.com")
  } catch let error as ActorError where error.code == .duplicateValue {
    print("This email is taken.")
  }
}

func keepArchive(_ cluster: ActorCluster) async throws {
  try await cluster.archive(to: "/backups/archive", keeping: .seconds(30 * 86400))
}

func undoTenMinutes(_ cluster: ActorCluster) async throws {
  try await ActorCluster.makeBackup(from: "/backups/archive", at: Date() - 600, to: "/tmp/before")
  try await cluster.restore(Lobby.self, "main", from: "/tmp/before")
}
