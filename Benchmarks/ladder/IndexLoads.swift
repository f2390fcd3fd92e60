import CycladesActors

distributed actor Player: DurableActor {
  typealias ActorSystem = ActorCluster
  static let score = ActorIndex<Player, Int>("score") { $0 }
  static let email = ActorIndex<Player, String>("email", unique: true) { $0.map(email(of:)) }
  static let indexes: [any AnyActorIndex] = [score, email]
  var state: Int?

  static func email(of number: Int) -> String { "player\(number)@example.com" }

  distributed func set(_ number: Int) { state = number }
}

/// Lookups that each find one actor. The load is `ordered` or `unique`.
struct IndexLoads {
  private let cluster: ActorCluster
  private let names: [String]

  init(_ node: Node) async throws {
    names = node.names
    cluster = try await node.startActors([Player.self])
  }

  func perform(_ request: Request) async throws -> Tally {
    switch request.action {
    case .fill:
      try await Tally.ofKeys(request.keys, tasks: request.callers) { key, _ in
        try await cluster.actor(Player.self, names[key]).set(key)
      }
    case .read:
      try await Tally.ofTasks(request.callers) { _, tally in
        var random = FastRandom()
        while tally.operations == 0 || !request.isExpired {
          try await lookUp(random.key(in: request.keys), isUnique: request.load == "unique")
          tally.operations += 1
        }
      }
    // Each lookup has been checked.
    case .audit: Tally()
    default: throw request.unsupported
    }
  }

  private func lookUp(_ key: Int, isUnique: Bool) async throws {
    var found: [String] = []
    if isUnique {
      for try await name in cluster.keys(where: Player.email, is: Player.email(of: key)) {
        found.append(name)
      }
    } else {
      for try await name in cluster.keys(where: Player.score, is: key) { found.append(name) }
    }
    guard found == [names[key]] else { throw Failure("the lookup of player \(key) found \(found)") }
  }
}
