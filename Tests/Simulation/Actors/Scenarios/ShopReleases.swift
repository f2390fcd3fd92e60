import CycladesActors
import Foundation
import Synchronization

// Releases of one type, whose states and methods change.

distributed actor FirstShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Item: Codable { var name: String }
  struct Address: Codable { var town = "" }
  struct State: Codable {
    var address = Address()
    var coupons: [String: Int] = [:]
    var items: [Item] = []
    var history = DurableArray<Item>()
  }

  static let typeName = "Shopper"
  var state = State()

  distributed func add(_ name: String) {
    state.items += repeatElement(Item(name: name), count: 40)
    state.history.append(Item(name: name))
  }

  distributed func count(of name: String) -> Int { state.history.count { $0.name == name } }
}

/// Has new fields with defaults at every level, and a new parameter.
distributed actor SecondShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Item: Codable, HasDefaultValues { var name = "", count = 1 }
  struct Address: Codable { var town = "", country = "NL" }
  struct State: Codable {
    var address = Address()
    var coupons = ["welcome": 5]
    var items: [Item] = []
    var history = DurableArray<Item>()
    var points = 7
    var note: String? = "new"
  }

  static let typeName = "Shopper"
  static let renamedMethods = ["add(_:)": "add(_:count:)"]
  var state = State()

  distributed func add(_ name: String, count: Int?) {
    state.history.append(Item(name: name, count: count ?? 1))
  }

  distributed func read(for reader: String) -> State { state }

  distributed func reassign(_ times: Int) {
    for _ in 0..<times {
      state.coupons["passing"] = 1
      state.coupons["passing"] = nil
    }
  }

  distributed func remind() async throws {
    try await schedule("reminder", after: .seconds(3600)) { try await $0.remind() }
  }
}

/// Its item has a new field without a default.
distributed actor CarelessShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Item: Codable { var name: String, cents: Int }
  struct State: Codable {
    var address = FirstShopper.Address()
    var coupons: [String: Int] = [:]
    var items: [Item] = []
    var history = DurableArray<Item>()
  }

  static let typeName = "Shopper"
  var state = State()

  distributed func count() -> Int { state.items.count }
}

distributed actor MigratedShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Shopper"
  /// The stored states lack `points`.
  struct OldState: Codable, HasDefaultValues {
    var address = FirstShopper.Address(), coupons = [String: Int](), points = 7
    var items: [FirstShopper.Item] = []
    var history = DurableArray<FirstShopper.Item>()
  }

  static let stateCodec = StateCodec<[String]>.codable()
    .migrating(from: OldState.self) { $0.history.map(\.name) }
  var state: [String] = []

  distributed func append(_ name: String) -> [String] {
    state.append(name)
    return state
  }
}

/// Counts the states that it decodes, unless the background check does.
distributed actor CountingShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  @TaskLocal static var isCounting = false
  static let decodedCount = Atomic(0)
  static let typeName = "Shopper"
  static let stateCodec = StateCodec<Int>.codable().migrating(from: FirstShopper.State.self) { _ in
    if isCounting { decodedCount.add(1, ordering: .relaxed) }
    return 0
  }
  var state = 0

  distributed func read() -> Int { state }
}

/// Takes a second to decode a state in the background check.
distributed actor SlowShopper: DurableActor {
  typealias ActorSystem = ActorCluster
  static let isDecoding = Atomic(false)
  static let typeName = "Shopper"
  static let stateCodec = StateCodec<Int>.codable().migrating(from: FirstShopper.State.self) { _ in
    isDecoding.store(true, ordering: .relaxed)
    Thread.sleep(forTimeInterval: 1)
    isDecoding.store(false, ordering: .relaxed)
    return 0
  }
  var state = 0

  distributed func read() -> Int { state }
}

/// Has renamed `pay(_:)`.
distributed actor OldPurse: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Purse"
  static let renamedMethods = ["pay(_:)": "charge(_:)"]
  var state = 0

  distributed func charge(_ cents: Int) -> Int {
    state += cents
    return state
  }
}

/// Has forgotten the old name.
distributed actor TidyPurse: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Purse"
  var state = 0

  distributed func charge(_ cents: Int) -> Int {
    state += cents
    return state
  }
}

/// Has renamed it again, and sets timers for a new method.
distributed actor NewPurse: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Purse"
  static let renamedMethods = ["pay(_:)": "charge(_:note:)", "charge(_:)": "charge(_:note:)"]
  var state = 0

  distributed func charge(_ cents: Int, note: String?) async throws -> Int {
    state += cents
    try await schedule("audit", after: .seconds(600)) { try await $0.audit() }
    return state
  }

  distributed func audit() {}
  distributed func version() -> Int { appVersionInForce }
}
