import CycladesPaxos
import CycladesState
import Foundation
import Testing

private struct Point: Codable, Hashable { var x: Int, y: Int }

private struct Everything: Codable, Equatable, Sendable {
  indirect enum Shape: Codable, Equatable, Sendable {
    case none
    case at(Point, label: String?)
    case both(Shape, Shape)
  }
  enum Colour: String, Codable { case red, green }

  var integers = [Int.min, -1, 0, 127, 128, .max]
  var unsigned = UInt64.max
  var small: [Int8] = [.min, .max]
  var wide: [Int128] = [.min, -1, 1 << 64, .max]
  var widest = UInt128.max
  var numbers = [-0.5, .infinity, .leastNonzeroMagnitude]
  var float: Float = 0.1
  var flags = [true, false]
  var text = ["", "é", String(repeating: "long", count: 50)]
  var optionals: [Int?] = [nil, 1]
  var absent: Int?
  var bytes: [[UInt8]] = [[], [0, 255]]
  var data = Data([1, 2, 200])
  var date = Date(timeIntervalSince1970: 1.5)
  var id = UUID(uuid: (1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16))
  var duration = Duration.milliseconds(-1500)
  var shape = Shape.both(.none, .at(Point(x: 1, y: 2), label: nil))
  var colours: [Colour: Set<UInt8>] = [.red: [1, 2, 3], .green: []]
  var byNumber = [1: "a", -20: "b"]
  var byByte: [UInt8: UInt8] = [1: 2, 3: 4]
  var byName: [String: Int?] = ["": nil, "a": 1]
}

struct CodingTests {
  @Test func valuesRoundTrip() throws {
    #expect(try roundTrips(Everything()))
    #expect(try roundTrips(5) && roundTrips("a") && roundTrips(Int?.none))
    #expect(try roundTrips(FencingToken(.max)))
  }

  @Test func integersTakeTheSameFormOnTheFastPath() throws {
    for number in [Int.min, -129, -1, 0, 127, 128, 1 << 56, .max] {
      #expect(try encoded(number) == encoded(Int64(number)) && roundTrips(number))
    }
    for bad in [[], [3], [3, 0x80], [3, 1, 0], [8, 0], try encoded(UInt64.max)] as [[UInt8]] {
      #expect(thrown(StateCodingError.self) { try decoded(bad, as: Int.self) } != nil)
    }
  }

  @Test func aCodecMayUseOthers() throws {
    // Deeper than the pool has coders.
    let codec = (0..<70).reduce(StateCodec<String>.codable()) { inner, _ in
      StateCodec { value, bytes in
        bytes.append(1)
        bytes.append(contentsOf: try inner.encode(value))
      } decode: {
        try inner.decode([UInt8](copying: $0.extracting(droppingFirst: 1)))
      }
    }
    for text in ["a", "b"] { #expect(try codec.decode(codec.encode(text)) == text) }
  }

  @Test func theFormatIsStable() throws {
    let command = try CommandCoder<Ledger>().encode(.add("a", amount: -300))
    let expected: [[UInt8]] = [
      [0xC5, 1, 11, 1, 3], Array("add".utf8), [11, 2, 2], Array("_0".utf8), [8, 1, 97, 6],
      Array("amount".utf8), [4, 0xAB, 2],
    ]
    #expect(command == Array(expected.joined()))
    #expect(try encoded([true, nil, false]) == [10, 3, 2, 0, 1])
    #expect(try encoded(Set([300, 2, 1])) == [10, 3, 3, 1, 3, 2, 3, 0xAC, 2])
    #expect(try encoded(Data([7])) == [9, 1, 7] && encoded([UInt8(7)]) == [9, 1, 7])
    #expect(try encoded(1.0) == [7, 0, 0, 0, 0, 0, 0, 0xF0, 0x3F])
    #expect(try encoded(Int128(1) << 64) == [5, 0, 1])
  }

  @Test func equalCollectionsGiveEqualBytes() throws {
    struct Nested: Codable {
      var byPoint: [Point: Set<Set<String>>] = [:]
      var byName: [String: [Set<UInt8>?]] = [:]
      var byNumber: [Int: [UInt8: UInt8]] = [:]
    }
    var encodings: Set<[UInt8]> = []
    for spare in 0..<6 {
      var value = Nested()
      value.byPoint.reserveCapacity(spare * 50)
      for n in (0..<12).shuffled() {
        let bytes = (0..<UInt8(n)).shuffled()
        value.byPoint[Point(x: n, y: -n)] = Set(bytes.map { ["\($0)", "b", "c"] })
        value.byName["\(n)"] = [Set(bytes), nil]
        value.byNumber[n] = Dictionary(uniqueKeysWithValues: bytes.map { ($0, $0) })
      }
      encodings.insert(try encoded(value))
    }
    #expect(encodings.count == 1)
    #expect(try encoded([2, 1]) != encoded([1, 2]))
  }

  @Test func zeroKeepsItsSignAndNaNIsCanonical() throws {
    #expect(try decoded(encoded(-0.0), as: Double.self).sign == .minus)
    #expect(try encoded(-Double.nan) == encoded(Double(nan: 5, signaling: false)))
    #expect(try decoded(encoded(Float.nan), as: Float.self).isNaN)
  }

  @Test func containersMayBeFilledInAnyOrder() throws {
    struct Interleaved: Codable, Equatable {
      enum Key: CodingKey { case a, b }
      var items: [Int] = []
      var inherited = Point(x: 0, y: 0)
      var flattened = Point(x: 0, y: 0)
      init(_ items: [Int]) { self.items = items }

      func encode(to encoder: any Encoder) throws {
        var record = encoder.container(keyedBy: Key.self)
        var list = record.nestedUnkeyedContainer(forKey: .a)
        let parent = record.superEncoder()
        try list.encode(UInt8(items[0]))
        try flattened.encode(to: encoder)
        try list.encode(UInt8(items[1]))
        try inherited.encode(to: parent)
        try list.encode(items[2])
      }

      init(from decoder: any Decoder) throws {
        let record = try decoder.container(keyedBy: Key.self)
        var list = try record.nestedUnkeyedContainer(forKey: .a)
        while !list.isAtEnd {
          do {
            _ = try list.decode(String.self)
          } catch DecodingError.typeMismatch {
            items.append(try list.decode(Int.self))
          }
        }
        inherited = try Point(from: record.superDecoder())
        flattened = try Point(from: decoder)
      }
    }
    #expect(try roundTrips(Interleaved([1, 2, 300])))
  }

  @Test func misusedEncodersThrow() {
    struct Misuse: Codable {
      enum Key: CodingKey { case a }
      func encode(to encoder: any Encoder) throws {
        var record = encoder.container(keyedBy: Key.self)
        try record.encode(1, forKey: .a)
        var list = encoder.unkeyedContainer()
        try list.encode(1)
      }
    }
    #expect(thrown(StateCodingError.self) { try encoded(["m": Misuse()]) }?.field == "m")
  }

  @Test func typesEvolve() throws {
    struct Wider: Codable, Equatable { var note: String?, y: Int64, x: Int }
    struct Narrower: Codable { var x: Int }
    let old = try encoded(Point(x: 1, y: 2))
    #expect(try decoded(old) == Wider(note: nil, y: 2, x: 1))
    #expect(try encoded(Wider(note: nil, y: 2, x: 1)) == old)
    #expect(thrown(StateCodingError.self) { try decoded(old, as: Narrower.self) }?.field == "y")
    #expect(try decoded(old, as: Narrower.self, dropping: ["y"]).x == 1)
    #expect(try decoded(encoded([UInt8(200)])) == [200] as [Int])
  }

  @Test func errorsNameTheField() throws {
    struct Checked: Codable {
      init(from decoder: any Decoder) throws { throw CancellationError() }
    }
    enum Old: Codable { case a }
    enum New: Codable { case a, b }
    func field<Value: Codable & Sendable>(_ value: some Codable & Sendable, as type: Value.Type)
      -> String?
    {
      thrown(StateCodingError.self) { try decoded(encoded(value), as: type) }?.field
    }
    #expect(field(["p": [["x": 1, "y": 1], ["x": 1]]], as: [String: [Point]].self) == "p[1].y")
    #expect(field(["x": "1", "y": "2"], as: Point.self) == "x")
    #expect(field([1, 256], as: [UInt8].self) == "[1]")
    #expect(field(["n": -1], as: [String: UInt].self) == "n")
    #expect(field(["n": 0.1], as: [String: Float].self) == "n")
    #expect(field(["e": New.b], as: [String: Old].self) == "e.b")
    #expect(field(["c": "blue"], as: [String: Everything.Colour].self) == "c")
    #expect(field(["k": [1]], as: [String: [Checked]].self) == "k[0]")
  }

  @Test func depthIsLimited() throws {
    struct Tree: Codable, Equatable { var children: [Tree] = [] }
    struct Endless: Codable {
      init() {}
      init(from decoder: any Decoder) throws {
        self = try decoder.singleValueContainer().decode(Self.self)
      }
      func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(self)
      }
    }
    let deepest = (1..<64).reduce(Tree()) { tree, _ in Tree(children: [tree]) }
    let lists = Array(repeatElement([10, 1] as [UInt8], count: 100_000).joined())
    #expect(try roundTrips(deepest))
    let errors = [
      thrown(StateCodingError.self) { try encoded([deepest]) },
      thrown(StateCodingError.self) { try decoded(lists, as: Int.self) },
      thrown(StateCodingError.self) { try encoded(Endless()) },
      thrown(StateCodingError.self) { try decoded([0], as: Endless.self) },
    ]
    #expect(errors.allSatisfy { $0?.reason.contains("128 levels") == true })
  }

  @Test func aStateHoldsTheDeepestCommand() throws {
    struct Tree: Codable { var children: [Tree] = [] }
    struct Forest: ReplicatedState, Codable {
      var trees: [String: [Tree]] = [:]
      mutating func apply(_ tree: Tree, _ context: ApplyContext) { trees["all"] = [tree] }
    }
    let deepest = (1..<50).reduce(Tree()) { tree, _ in Tree(children: [tree]) }
    let coder = CommandCoder<Forest>()
    _ = try coder.encode(deepest)
    try Forest(trees: ["all": [deepest]]).checkSnapshot()
    #expect(
      thrown(ReplicationError.self) { try coder.encode(Tree(children: [deepest])) }?.code
        == .notDone)
  }

  @Test("an actor's arguments and states nest no deeper than release 0.3.0 decodes")
  func depthInActors() throws {
    struct Tree: Codable { var children: [Tree] = [] }
    let deepest = (1..<50).reduce(Tree()) { tree, _ in Tree(children: [tree]) }
    _ = try SmallBytes(encoding: deepest)
    try StateCodec.codable().withBytes(of: deepest, referring: .none) { _, _ in }
    #expect(throws: StateCodingError.self) { try SmallBytes(encoding: [deepest]) }
    #expect(throws: StateCodingError.self) {
      try StateCodec.codable().withBytes(of: [deepest], referring: .none) { _, _ in }
    }
  }

  @Test func damagedBytesNeverTrap() throws {
    let good = try encoded(Everything())
    func fails(_ bytes: some Sequence<UInt8>) -> Bool {
      (try? decoded(Array(bytes), as: Everything.self)) == nil
    }
    #expect(good.indices.allSatisfy { fails(good[..<$0]) } && fails(good + [0]))
    // Counts that the bytes cannot back.
    #expect(
      fails([10] + repeatElement(0xFF, count: 9) + [1]) && fails([9, 0xFF, 0xFF, 0xFF, 0x7F]))
    var random = SplitMix(seed: 1)
    let failures = (0..<500).count { _ in
      var bytes = good
      bytes[.random(in: good.indices, using: &random)] = .random(in: 0...255, using: &random)
      return fails(bytes)
    }
    #expect(failures > 100)
    #expect(try roundTrips(Everything()))
  }

  @Test func codecsWorkConcurrently() async throws {
    try await withThrowingTaskGroup(of: Bool.self) { group in
      for x in 0..<8 {
        group.addTask { try (0..<100).allSatisfy { try roundTrips([Point(x: x, y: $0)]) } }
      }
      for try await isRight in group { #expect(isRight) }
    }
  }
}
