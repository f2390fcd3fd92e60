import CycladesActors
import Foundation

distributed actor Lobby: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods = ["latest()", "lines(from:)"]
  var state = DurableArray<String>()

  distributed func post(_ line: String) { state.append(line) }
  distributed func latest() -> [String] { Array(state.suffix(20)) }
  distributed func lines(from start: Int) -> [String] { Array(state.dropFirst(start).prefix(100)) }
}

func showLatest(_ cluster: ActorCluster) async throws {
  for try await lines in cluster.watch(Lobby.self, "main", { try await $0.latest() }) {
    print(lines)
  }
}

func showEveryLine(_ cluster: ActorCluster) async throws {
  let feed = cluster.watch(Lobby.self, "main", from: 0) { lobby, next in
    let lines = try await lobby.lines(from: next)
    return lines.isEmpty ? nil : (lines, next + lines.count)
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
