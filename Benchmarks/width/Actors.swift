import CycladesActors
import Foundation

struct Refused: Error, Codable {}

distributed actor Counter: DurableActor {
  typealias ActorSystem = ActorCluster
  var state = 0

  @discardableResult distributed func add() -> Int {
    state += 1
    return state
  }

  distributed func value() -> Int { state }
  distributed func refuse() throws { throw Refused() }
  distributed func tell(_ key: String) async throws {
    try await send(to: Counter.self, key) { try await $0.add() }
  }
  distributed func addLater(_ name: String, after delay: Duration) async throws {
    try await schedule(name, after: delay) { try await $0.add() }
  }
}

distributed actor Account: DurableActor {
  typealias ActorSystem = ActorCluster
  static let email = ActorIndex<Account, String>("email", unique: true) { $0 }
  static let indexes = [email]
  var state: String?

  distributed func setEmail(_ email: String) { state = email }
}

distributed actor Invoice: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var tenant = 0
    var number = 0
  }
  static let byNumber = ActorIndex<Invoice, Int>("number") { $0.number }
  static let byTenant = ActorIndex<Invoice, IndexPair<Int, Int>>("tenant") {
    IndexPair($0.tenant, $0.number)
  }
  static let indexes: [any AnyActorIndex] = [byNumber, byTenant]
  static let count = 20_000
  var state = State()

  distributed func issue(_ number: Int) { state = State(tenant: number % 100, number: number) }
}

distributed actor Ticket: DurableActor {
  typealias ActorSystem = ActorCluster
  static let due = ActorIndex<Ticket, Int>("due") { $0 }
  static let indexes = [due]
  var state = 0

  distributed func putOff(until due: Int) { state = due }
}

distributed actor Journal: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var totals = DurableDictionary<Int, Int>()
    var lines = DurableArray<Int>()
  }
  var state = State()

  distributed func begin(entries: Int) {
    state.totals = DurableDictionary(uniqueKeysWithValues: (0..<entries).map { ($0, 0) })
    state.lines.append(contentsOf: 0..<entries)
  }
  distributed func add(to entry: Int) { state.totals[entry, default: 0] += 1 }
  distributed func append(_ line: Int) { state.lines.append(line) }
}

/// About 100 KB, in each of the shapes that apps use.
enum Large: Codable, Equatable {
  case string(String)
  case data(Data)
  case bytes([UInt8])
  case integers([Int])
  case doubles([Double])
  case dictionary([String: Int])
  case orders([Order])

  static let plain = string(String(repeating: "x", count: 100_000))
  static let others: [(name: String, value: Large)] = [
    ("Data", .data(Data(repeating: 7, count: 100_000))),
    ("[UInt8]", .bytes(Array(repeating: 200, count: 100_000))),
    ("[Int]", .integers((0..<12_500).map { $0 << 48 })),
    ("[Double]", .doubles((0..<12_500).map { Double($0) / 7 })),
    (
      "[String: Int]",
      .dictionary(.init(uniqueKeysWithValues: (0..<5000).map { ("article \(1_000_000 + $0)", $0) }))
    ),
    ("structs", .orders((0..<1000).map { Order(id: $0) })),
  ]
}

distributed actor Document: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var content: Large?
    var revision = 0
  }
  var state = State()

  distributed func store(_ content: Large) {
    state = State(content: content, revision: state.revision + 1)
  }
  distributed func content() -> Large? { state.content }
}
