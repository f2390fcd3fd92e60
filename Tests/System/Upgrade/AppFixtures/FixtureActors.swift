// The actors in the fixtures. Their writer and ActorFixtureTests share this file.
import CycladesActors

distributed actor FixtureDiary: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Postponed: Error {}
  var state: [String] = []

  /// Enough for every shard to have some.
  static let keys = (0..<16).map { "diary \($0)" }

  /// With one replica, a node that is down keeps messages for its shards from being relayed.
  static var options: ActorOptions {
    var options = ActorOptions()
    options.shards = 6
    options.replicationFactor = 1
    return options
  }

  distributed func lines() -> [String] { state }

  distributed func write(_ line: String) throws {
    #if FIXTURE_WRITER
      if line.hasPrefix("waiting") { throw Postponed() }
    #endif
    state.append(line)
  }

  distributed func write(_ line: String, inSeconds seconds: Int) async throws {
    try await schedule(line, after: .seconds(seconds)) { try await $0.write(line) }
  }

  distributed func cancel(_ line: String) throws { try cancelTimer(line) }

  distributed func tell(_ keys: [String], _ line: String) async throws {
    for key in keys { try await send(to: Self.self, key) { try await $0.write(line) } }
  }
}

/// Release 0.3.0 stores its state, and cannot read it: `currency` is encoded but not decoded.
distributed actor FixtureCart: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Line: Codable {
    enum CodingKeys: CodingKey { case currency, cents }
    let currency = "EUR"
    var cents: Int
  }
  var state: [Line] = []

  distributed func add(_ cents: Int) -> [Int] {
    state.append(Line(cents: cents))
    return state.map(\.cents)
  }
}

/// Has what format 2 of actors added: durable collections and a message that was set aside.
distributed actor FixtureRoom: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Refused: Error {}
  struct State: Codable {
    var posts = DurableDictionary<String, Int>()
    var lines = DurableArray<String>()
  }
  var state = State()

  static var options: ActorOptions {
    var options = ActorOptions()
    options.shards = 2
    options.messageAttemptsMax = 1
    return options
  }

  /// Keeps the last five lines, and returns the number of the author's posts.
  distributed func post(_ line: String, by author: String) throws -> Int {
    if author.isEmpty { throw Refused() }
    state.lines.append(line)
    if state.lines.count > 5 { state.lines.removeFirst() }
    state.posts[author, default: 0] += 1
    return state.posts[author, default: 0]
  }

  distributed func lines() -> [String] { Array(state.lines) }

  distributed func postAnonymously(_ line: String) throws { _ = try post(line, by: "") }

  distributed func whisper(_ line: String, to room: String) async throws {
    try await send(to: Self.self, room) { try await $0.postAnonymously(line) }
  }
}

/// Has what format 3 of actors added: states in sorted runs, and indexes.
distributed actor FixtureMember: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable, Equatable { var email: String?, score = 0, note = "" }
  static let email = ActorIndex<FixtureMember, String>("email", unique: true) { $0.email }
  static let score = ActorIndex<FixtureMember, Int>("score") { $0.score }
  static let indexes: [any AnyActorIndex] = [email, score]
  static let readOnlyMethods: Set<String>? = ["read()"]
  var state = State()

  static let count = 300

  /// So little memory that the states reach the runs.
  static var options: ActorOptions {
    var options = ActorOptions()
    options.shards = 2
    options.memoryBytesMax = 512 << 10
    return options
  }

  /// The writer stores all members, and then changes every third and deletes every tenth.
  static func state(of number: Int, isFinal: Bool = true) -> State? {
    if isFinal, number % 10 == 0 { return nil }
    let score = isFinal && number % 3 == 0 ? -number : number
    return State(
      email: "\(score)@example.com", score: score, note: String(repeating: "x", count: 2000))
  }

  distributed func read() -> State { state }

  distributed func write(_ new: State) { state = new }
}
