import CycladesActors
import Foundation
import Testing

distributed actor FirstCatalog: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Key: Codable, Hashable { var number: Int }
  struct Item: Codable { var notes: DurableArray = [String(repeating: "n", count: 500)] }
  struct State: Codable {
    var items = DurableDictionary<Key, Item>(), log = DurableArray<Int>(),
      tags = DurableArray<Int>()
  }

  static let typeName = "Catalog"
  var state = State()

  distributed func fill() {
    for number in 0..<100 { state.items[Key(number: number)] = Item() }
    state.log = [1]
    state.tags = [2]
  }
}

/// Its key and its item have gained a field, two collections are gone, and one is plain.
struct CatalogState: Codable {
  struct Key: Codable, Hashable {
    enum CodingKeys: CodingKey { case number, region }
    var number: Int, region = "eu", unstored = 0
  }
  struct Item: Codable { var id = UUID() }

  var items = DurableDictionary<Key, Item>(), tags = Set<Int>()
}

extension CatalogState.Key {
  init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    number = try fields.decode(Int.self, forKey: .number)
    region = try fields.decodeIfPresent(String.self, forKey: .region) ?? "eu"
  }
}

extension CatalogState.Item {
  init(from decoder: any Decoder) throws {
    id =
      try decoder.container(keyedBy: CodingKeys.self).decodeIfPresent(UUID.self, forKey: .id)
      ?? UUID()
  }
}

distributed actor SecondCatalog: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Catalog"
  static let stateCodec = StateCodec<CatalogState>.codable(dropping: ["notes", "log"])
  var state = CatalogState()

  distributed func firstID() -> UUID? { state.items[.init(number: 1)]?.id }
  distributed func ids() -> Set<UUID> { Set(state.items.values.map(\.id)) }
  distributed func remove(_ number: Int) { state.items[.init(number: number)] = nil }
  distributed func addAmbiguousKey() { state.items[.init(number: 1, unstored: 1)] = .init() }
}

/// Drops nothing, so it opens only a state from which the old collections are gone.
distributed actor ThirdCatalog: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Catalog"
  var state = CatalogState()

  distributed func all() -> CatalogState { state }
}

distributed actor JSONKeeper: DurableActor {
  typealias ActorSystem = ActorCluster
  static let stateCodec = StateCodec<DurableArray<String>> {
    $1.append(contentsOf: try JSONEncoder().encode($0))
  } decode: {
    try JSONDecoder().decode(DurableArray<String>.self, from: Data([UInt8](copying: $0)))
  }
  /// The observer keeps the property from being read in place.
  var state = DurableArray<String>() { willSet { writes += 1 } }
  var writes = 0

  distributed func replace(with lines: DurableArray<String>) -> DurableArray<String> {
    exchange(&state, with: lines)
  }
}

@Suite struct StateReleaseTests {
  @Test func entriesMigrate() async throws {
    let node = SingleNode()
    try await node.run(FirstCatalog.self) { try await $0.fill() }
    try await node.run(ThirdCatalog.self) { catalog throws in
      let message = await expectFailure(.coding) { try await catalog.all() }
      #expect(message.contains("notes"))
    }
    var id: UUID?
    try await node.run(SecondCatalog.self) { id = try await $0.firstID() }
    try await node.run(SecondCatalog.self) { catalog throws in
      await expectFailure(.coding) { try await catalog.addAmbiguousKey() }
      for number in 95..<100 { try await catalog.remove(number) }
    }
    try await node.run(ThirdCatalog.self) {
      let state = try await $0.all()
      #expect(state.items.keys.map(\.number).sorted() == Array(0..<95))
      #expect(state.items[.init(number: 1)]?.id == id && state.tags == [2])
    }
  }

  @Test func theRandomValuesOfAllEntriesAreStoredAtOnce() async throws {
    let node = SingleNode()
    try await node.run(FirstCatalog.self) { try await $0.fill() }
    node.commandBytesMax = 8 << 10
    var ids: Set<UUID> = []
    try await node.run(SecondCatalog.self) { ids = try await $0.ids() }
    try await node.run(SecondCatalog.self) { catalog throws in
      #expect(try await catalog.ids() == ids && ids.count == 100)
    }
  }

  @Test func statesOfManySizesWithAnAppsCodec() async throws {
    @Sendable func lines(_ key: Int, _ round: Int) -> DurableArray<String> {
      round == 0 ? [] : [String(repeating: "\(key % 10)", count: key * round * 37 % 500)]
    }
    let node = SingleNode()
    for round in 0..<3 {
      try await node.run(JSONKeeper.self) { first throws in
        try await withThrowingDiscardingTaskGroup { group in
          for key in 0..<200 {
            group.addTask {
              let keeper = first.actorSystem.actor(JSONKeeper.self, "\(key)")
              let old = try await keeper.replace(with: lines(key, round + 1))
              #expect(old == (key % 5 == 0 ? [] : lines(key, round)))
              if key % 5 == 0 { try await first.actorSystem.delete(JSONKeeper.self, "\(key)") }
            }
          }
        }
      }
    }
  }
}
