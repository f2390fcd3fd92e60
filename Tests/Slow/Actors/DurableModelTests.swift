import CycladesActors
import Foundation
import Synchronization
import Testing

@testable import CycladesActorsTests

typealias ModelList = RangeReplaceableCollection & MutableCollection & RandomAccessCollection
  & Codable & Sendable

protocol ModelMap<Key, Value>: Codable {
  associatedtype Key
  associatedtype Value

  init()
  subscript(key: Key) -> Value? { get set }
  subscript(key: Key, default value: @autoclosure () -> Value) -> Value { get set }
  mutating func removeValue(forKey key: Key) -> Value?
  func filter(_ isIncluded: ((key: Key, value: Value)) throws -> Bool) rethrows -> Self
}

extension Dictionary: ModelMap where Key: Codable, Value: Codable {}
extension DurableDictionary: ModelMap {}

/// Runs the same seeded steps on durable collections and on the standard ones.
struct Shelves<List: ModelList, Map: ModelMap<String, List>, Deep: ModelMap<Double, Map>>: Codable,
  Sendable
where List.Element == Int, List.Index == Int, Map: Sendable, Deep: Sendable {
  enum Slot: Codable { case empty, full(List) }

  var a = List(), b = List(), optional: List?, slot = Slot.empty
  var map = Map(), deep = Deep(), plain: [Double: List] = [:]

  mutating func step(seed: Int, older: Self) {
    var dice = UInt64(seed) &* 0x9E37_79B9_7F4A_7C15
    func below(_ limit: Int) -> Int {
      dice = dice &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(dice >> 33) % limit
    }
    func key() -> String {
      ["\u{E9}", "e\u{301}", "", "a", "a rather long key", "\(below(40))"][below(6)]
    }
    func number() -> Double { [0.0, -0.0, 1, Double(below(30))][below(4)] }
    func edit(_ list: inout List) {
      let (index, value) = (below(list.count + 1), below(1000))
      switch below(9) {
      case 0: list.append(contentsOf: value..<value + below(150))
      case 1: list.insert(contentsOf: 0..<below(150), at: 0)
      case 2: list.removeFirst(index)
      case 3: list.removeLast(index)
      case 4: list.replaceSubrange(below(index + 1)..<index, with: 0..<below(5))
      case 5: list.removeAll { $0 % 7 == value % 7 }
      case 6 where index < list.count: list[index] += 1
      default: list.append(value)
      }
    }
    for _ in 0..<below(5) {
      switch below(22) {
      case 0: swap(&a, &b)
      case 1: b = a
      case 2: a = older.b
      case 3: optional = below(2) == 0 ? nil : a
      case 4: slot = below(3) == 0 ? .empty : .full(exchange(&b, with: List()))
      case 5: map[key()] = a
      case 6: a = map.removeValue(forKey: key()) ?? b
      case 7: map[key()] = map.removeValue(forKey: key())
      case 8: map[key()]?.append(seed)
      case 9: map = map.filter { $0.value.count % 3 != 0 }
      case 10: deep[number()] = below(2) == 0 ? nil : map
      case 11: map = deep[number()] ?? older.map
      case 12: plain[number()] = deep[number()]?[key()]
      case 13: edit(&plain[number(), default: a])
      case 14, 15: edit(&deep[number(), default: Map()][key(), default: List()])
      case 16, 17: edit(&map[key(), default: List()])
      case 18: edit(&b)
      case 19 where below(4) == 0: self = older
      default: edit(&a)
      }
    }
  }

  var encoded: [UInt8] { get throws { try StateCodec<Self>.codable().encode(self) } }
}

typealias PlainShelves = Shelves<[Int], [String: [Int]], [Double: [String: [Int]]]>

distributed actor Shelver: DurableActor {
  typealias ActorSystem = ActorCluster
  typealias Map = DurableDictionary<String, DurableArray<Int>>
  typealias State = Shelves<DurableArray<Int>, Map, DurableDictionary<Double, Map>>

  /// Outlives throws and restarts, and passes between actors.
  static let older = Mutex(State())
  var state = State()

  distributed func all() -> State { state }

  distributed func step(seed: Int, keeps: Bool, fails: Bool) throws {
    state.step(seed: seed, older: Self.older.withLock { $0 })
    if keeps { Self.older.withLock { [state] in $0 = state } }
    if fails { throw Abandoned() }
  }
}

distributed actor PlainShelver: DurableActor {
  typealias ActorSystem = ActorCluster
  static let typeName = "Shelver"
  var state = PlainShelves()

  distributed func encoded(storing: Bool) throws -> [UInt8] { try state.encoded }
}

@Suite(.serialized) final class DurableModelTests {
  private static let rounds =
    ProcessInfo.processInfo.environment["CYCLADES_ACTOR_SEEDS"].flatMap { Int($0) } ?? 0

  private var models = [PlainShelves(), PlainShelves()]
  private var older = PlainShelves()

  init() { Shelver.older.withLock { $0 = .init() } }

  private func run(_ seeds: Range<Int>, in cluster: ActorCluster) async throws {
    try await compare(in: cluster, at: seeds.lowerBound)
    for seed in seeds {
      let (index, keeps, fails) = (seed % 2, seed % 7 == 0, seed % 5 == 0)
      var model = models[index]
      model.step(seed: seed, older: older)
      if keeps { older = model }
      do {
        try await cluster.actor(Shelver.self, "\(index)").step(
          seed: seed, keeps: keeps, fails: fails)
        models[index] = model
      } catch is Abandoned {}
    }
  }

  private func compare(in cluster: ActorCluster, at seed: Int) async throws {
    for (index, model) in models.enumerated() {
      let isEqual = try await cluster.actor(Shelver.self, "\(index)").all().encoded == model.encoded
      try #require(isEqual, "before seed \(seed)")
    }
  }

  @Test func throughThrowsAndEvictions() async throws {
    let memory = try await InMemoryActors([Shelver.self])
    for round in 0..<max(25, Self.rounds) {
      try await run(16 * round..<16 * round + 16, in: memory.cluster)
      await memory.evictAll()
    }
    await memory.cluster.stop()
  }

  @Test func throughRestartsAndAReleaseWithPlainCollections() async throws {
    let node = SingleNode()
    for round in 0..<4 {
      try await node.run(Shelver.self) {
        try await run(60 * round..<60 * round + 60, in: $0.actorSystem)
      }
      guard round % 2 == 1 else { continue }
      try await node.run(PlainShelver.self) {
        for (index, model) in models.enumerated() {
          let plain = $0.actorSystem.actor(PlainShelver.self, "\(index)")
          let isEqual = try await plain.encoded(storing: true) == model.encoded
          #expect(isEqual)
        }
      }
    }
  }

  @Test func asOrdinaryCollections() throws {
    var items: DurableDictionary = ["a": 1, "b": 2]
    let copy = items
    items.merge(["b": 3, "c": 4], uniquingKeysWith: +)
    items.values[items.index(forKey: "a")!] = 0
    #expect(Dictionary(items) == ["a": 0, "b": 5, "c": 4])
    #expect(Set([copy, ["b": 2, "a": 1], items]).count == 2)
    #expect(items.keys.sorted() == ["a", "b", "c"] && items.keys.contains("c"))
    #expect(items.compactMapValues { $0 > 4 ? "\($0)" : nil } == ["b": "5"])
    let optionals: DurableDictionary<Int, Int?> = [1: nil]
    #expect(optionals.mapValues { $0 }.count == 1 && optionals[1] == .some(nil))

    var bytes: DurableArray<UInt8> = [3, 1, 2]
    bytes.sort()
    #expect(bytes + [4] == [1, 2, 3, 4] && "\(bytes)" == "[1, 2, 3]")
    let packed = try StateCodec.codable().encode(Array(bytes))
    #expect(try StateCodec.codable().encode(bytes) == packed)
    let nested: DurableDictionary = [7: bytes]
    let json = try JSONEncoder().encode(nested)
    #expect(String(decoding: json, as: UTF8.self) == #"{"7":[1,2,3]}"#)
    #expect(try JSONDecoder().decode(type(of: nested), from: json) == nested)
  }
}
