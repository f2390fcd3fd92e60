import CycladesActors
import Foundation
import Synchronization
import Testing

/// Counts how often it is coded. A negative one does not decode.
struct Counted: Codable, Equatable {
  enum Note: Equatable { case text(String) }

  static let encodes = Atomic(0), decodes = Atomic(0)

  var number: Int
  var id = UUID(), data = Data(), note = Note.text("")

  init(_ number: Int) { self.number = number }

  init(from decoder: any Decoder) throws {
    Self.decodes.add(1, ordering: .relaxed)
    number = Int(try UInt(from: decoder))
  }

  func encode(to encoder: any Encoder) throws {
    Self.encodes.add(1, ordering: .relaxed)
    try number.encode(to: encoder)
  }
}

distributed actor PlainLog: DurableActor {
  typealias ActorSystem = ActorCluster
  /// Decodes at most 1,001 lines.
  struct Lines: Codable {
    var all: [Counted] = []

    init() {}
    init(from decoder: any Decoder) throws {
      all = try decoder.container(keyedBy: CodingKeys.self).decode([Counted].self, forKey: .all)
      if all.count > 1001 { all.removeLast() }
    }
  }
  /// With padding between its fields.
  struct State: Codable { var flag = false, total = 0, small = Int8(0), lines = Lines() }

  var state = State()
  var cache = 0

  distributed func counts() -> [Int] { [state.lines.all.count, cache] }

  distributed func add(_ numbers: Range<Int>, fails: Bool = false) throws {
    cache += 1
    state.lines.all += numbers.map(Counted.init)
    if fails { throw Abandoned() }
  }
}

distributed actor DurableLog: DurableActor {
  typealias ActorSystem = ActorCluster
  struct Topic: Codable { var lines = DurableArray<Counted>() }
  struct State: Codable {
    var current = DurableArray<Counted>(), spare = DurableArray<Counted>()
    var topics = DurableDictionary<String, Topic>()
  }
  enum Edit: Codable, CaseIterable {
    case append, prepend, set, trim, expire, copy, swap, archive, nested, rename, restore
  }

  var state = State()

  /// Uses every entry, which decodes it.
  distributed func count() -> Int { state.current.count { _ in true } }
  distributed func add(_ numbers: Range<Int>) { state.current += numbers.map(Counted.init) }
  distributed func freeze() throws { try cancelAllTimers() }
  distributed func close() async throws { try await deleteAndReset() }

  distributed func edit(_ edit: Edit, fails: Bool = false) throws {
    switch edit {
    case .append: state.current.append(Counted(1000))
    case .prepend: state.current.insert(Counted(0), at: 0)
    case .set: state.current[500].number += 1
    case .trim: state.current.removeFirst(10)
    case .expire: state.current.removeAll { $0.number < 100 }
    case .copy: state.spare = state.current + [Counted(1)]
    case .swap: state = State(current: state.spare, spare: state.current)
    case .archive: state = State(topics: ["a": Topic(lines: state.current)])
    case .nested: state.topics["a"]?.lines.append(Counted(1))
    case .rename: state.topics["b"] = state.topics.removeValue(forKey: "a")
    case .restore: state.current = state.topics["b"]!.lines
    }
    if fails { throw Abandoned() }
  }
}

/// Keeps its number in an object that no encoder sees.
struct Aliased: Codable {
  final class Cell: Sendable { let number = Atomic(0) }

  /// An existential, which holds no object at first.
  private var storage: any Sendable = 0

  var number: Int { (storage as? Cell)?.number.load(ordering: .relaxed) ?? 0 }

  init() {}
  init(from decoder: any Decoder) throws {
    makeCell()
    add(try Int(from: decoder))
  }

  func encode(to encoder: any Encoder) throws { try number.encode(to: encoder) }
  mutating func makeCell() { storage = Cell() }
  func add(_ amount: Int) { (storage as? Cell)?.number.add(amount, ordering: .relaxed) }
}

distributed actor Aliaser: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable {
    var plain: [Aliased?] = [], durable = DurableDictionary<Int, DurableArray<Aliased>>()
  }

  var state = State()
  private var all: [Aliased] { state.plain.compactMap { $0 } + state.durable.values.joined() }

  distributed func numbers() -> [Int] { all.map(\.number) }

  distributed func set(withCell: Bool) {
    var value = Aliased()
    if withCell { value.makeCell() }
    if key == "plain" { state.plain = [value] } else { state.durable[0] = [value] }
  }

  distributed func add(fails: Bool) throws {
    for value in all { value.add(1) }
    if fails { throw Abandoned() }
  }
}

@Suite(.serialized) struct StateCostTests {
  /// Encodes and decodes.
  private func cost(_ body: () async throws -> Void) async throws -> [Int] {
    Counted.encodes.store(0, ordering: .relaxed)
    Counted.decodes.store(0, ordering: .relaxed)
    do { try await body() } catch is Abandoned {}
    return [Counted.encodes.load(ordering: .relaxed), Counted.decodes.load(ordering: .relaxed)]
  }

  @Test func aPlainStateIsCodedOnlyForAWrite() async throws {
    let memory = try await InMemoryActors([PlainLog.self])
    let log = memory.cluster.actor(PlainLog.self, "a")
    try await log.add(0..<1000)
    var counts: [[Int]] = []
    let free = try await cost {
      counts.append(try await log.counts())
      try? await log.add(0..<1, fails: true)
      counts.append(try await log.counts())
    }
    #expect(free == [0, 0] && counts == [[1000, 1], [1000, 0]])
    await expectFailure(.coding) { try await log.add(-1..<0) }
    await expectFailure(.coding) { try await log.add(0..<2) }
    #expect(try await log.counts() == [1000, 0])
    #expect(try await cost { try await log.add(5000..<5001) } == [1002, 1])
    await memory.cluster.stop()
  }

  @Test func aCommitHoldsOnlyTheChanges() async throws {
    let node = SingleNode()
    try await node.run(DurableLog.self) { try await $0.add(0..<3000) }
    node.commandBytesMax = 1024
    node.awaitsReleaseCheck = true
    try await node.run(DurableLog.self) { log throws in
      await expectFailure(.tooLarge) { try await log.add(0..<1000) }
      await expectFailure(.coding) { try await log.add(-1..<0) }
      try await log.freeze()
      #expect(try await log.count() == 3000)
      for edit in DurableLog.Edit.allCases {
        #expect(try await cost { try await log.edit(edit, fails: true) } == [0, 0], "\(edit)")
        let writes = [.append, .prepend, .set, .copy, .nested].contains(edit)
        #expect(
          try await cost { try await log.edit(edit) } == (writes ? [2, 1] : [0, 0]), "\(edit)")
      }
    }
    try await node.run(DurableLog.self) { log throws in
      let count = try await log.count()
      #expect(count == 2903)
      #expect(try await cost { try await log.close() } == [0, 0])
      #expect(try await log.count() == 0)
    }
  }

  @Test func aStatePastItsLimitCanShrink() async throws {
    let node = SingleNode()
    node.options.stateBytesMax = 100
    node.options.collectionBytesMax = 300
    try await node.run(DurableLog.self) { log throws in
      try await log.add(1000..<1100)
      await expectFailure(.tooLarge) { try await log.edit(.append) }
    }
    node.options.collectionBytesMax = 243
    try await node.run(DurableLog.self) { log throws in
      try await log.edit(.trim)
      await expectFailure(.tooLarge) { try await log.edit(.append) }
      try await log.edit(.trim)
      try await log.edit(.append)
      #expect(try await log.count() == 81)
    }
  }

  @Test(arguments: ["plain", "durable"]) func aChangeThroughAnObjectCounts(key: String) async throws
  {
    let memory = try await InMemoryActors([Aliaser.self])
    let aliaser = memory.cluster.actor(Aliaser.self, key)
    for withCell in [false, true] {
      try await aliaser.set(withCell: withCell)
      #expect(try await aliaser.numbers() == [0])
    }
    for total in 1...2 {
      try await aliaser.add(fails: false)
      try? await aliaser.add(fails: true)
      #expect(try await aliaser.numbers() == [total])
      await memory.evictAll()
    }
    await memory.cluster.stop()
  }
}
