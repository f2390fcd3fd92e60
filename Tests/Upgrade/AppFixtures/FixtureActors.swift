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
