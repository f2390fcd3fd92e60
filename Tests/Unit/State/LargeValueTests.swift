import Testing

@testable import CycladesState

/// The bytes that a value gives in parts, whose size was announced.
func streamed<Value: Codable & Sendable>(_ value: Value) throws -> [UInt8] {
  var bytes: [UInt8] = []
  _ = try StateCodec<Value>.codable().stream(value) { _ in
  } to: {
    bytes.append(copying: $0)
  }
  return bytes
}

private struct Blobs: ReplicatedState, Codable {
  var blobs: [Int: String] = [:]
  var commands = 0

  /// A size above 0 replaces the blobs with that many KiB.
  mutating func apply(_ size: Int, _ context: ApplyContext) {
    commands += 1
    guard size > 0 else { return }
    blobs = Dictionary(
      uniqueKeysWithValues: (0..<size).map { ($0, String(repeating: "x", count: 1024)) })
  }
}

struct LargeValueTests {
  @Test func theBytesAreThoseOfTheFirstTypedRelease() throws {
    var hash: UInt64 = 0
    for seed in 0..<200 {
      var samples = Samples(seed: seed)
      let sample = samples.sample()
      let bytes = try encoded(sample)
      hash = bytes.reduce(hash) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
      try #require(try streamed(sample) == bytes, "seed \(seed)")
      try #require(try encoded(decoded(bytes, as: Plain.Sample.self)) == bytes, "seed \(seed)")
      try #require(try encoded(TreeDictionary(sample.byName)) == encoded(sample.byName))
      try #require(try encoded(TreeDictionary(sample.byPoint)) == encoded(sample.byPoint))
      try #require(try encoded(TreeSet(sample.names)) == encoded(sample.names))
      try #require(try roundTrips(TreeDictionary(sample.byPoint)) && roundTrips(sample.names))
    }
    // Computed with release 0.2.0.
    #expect(hash == 11_181_413_148_601_869_583)
  }

  @Test func smallBytesAreCodedAsArraysAtEveryLength() throws {
    for count: UInt8 in 0...30 {
      let bytes = Array(0..<count)
      let (small, expected) = (SmallBytes(bytes), try encoded(bytes))
      #expect(try encoded(small) == expected)
      #expect(try decoded(expected, as: SmallBytes.self).elementsEqual(small))
      #expect(try SmallBytes(encoding: bytes).decoded() == bytes)
      #expect(count == 0 || !small.elementsEqual(SmallBytes(bytes.dropLast() + [99])))
    }
  }

  @Test func wideElementsAreSortedAsNarrowOnesAre() throws {
    let narrow = Dictionary(uniqueKeysWithValues: (0..<100).map { ($0, Array($0..<$0 + 16)) })
    let wide = narrow.mapValues { SIMD16<Int>($0) }
    #expect(try encoded(wide) == encoded(narrow))
    #expect(try encoded(TreeDictionary(wide)) == encoded(narrow))
  }

  @Test func shortStringsSurviveAtEveryLength() throws {
    for count in 0...20 {
      let text = String("abcdefghijklmnopqrstuvwxyz".prefix(count))
      #expect(try encoded(text) == [8, UInt8(count)] + text.utf8)
      #expect(try roundTrips(text) && roundTrips(text + "é") && roundTrips([text: text]))
    }
  }

  @Test func elementsOfALargeDictionaryKeepTheirPathsAndErrors() throws {
    struct Named: Codable {
      var name: String

      init(from decoder: any Decoder) throws {
        name = try decoder.codingPath[0].stringValue + String(from: decoder)
      }
    }
    let names = Dictionary(uniqueKeysWithValues: (0..<100).map { ("k\($0)", "!") })
    #expect(try decoded(encoded(names), as: [String: Named].self)["k70"]?.name == "k70!")

    var points = names.mapValues { _ in ["x": 1, "y": 2] }
    points["k70"]?["z"] = 3
    let bytes = try encoded(points)
    #expect(
      thrown(StateCodingError.self) { try decoded(bytes, as: [String: Plain.Point].self) }?.field
        == "k70.z")
    #expect(try decoded(bytes, as: [String: Plain.Point].self, dropping: ["z"]).count == 100)
  }

  @Test func longListsOfNumbersInARecordSurviveAndKeepTheirErrors() throws {
    struct Lists<Number: Codable & Equatable & Sendable>: Codable, Equatable {
      var numbers: [Number]
      var byName = Dictionary(uniqueKeysWithValues: (0..<100).map { ("k\($0)", $0) })
      var tags = ["a", "", "é"]
    }
    // Varints of every length, of which the longest are not skipped in bulk.
    let integers = (0..<64).flatMap { [1 << $0, -1 << $0, (1 << $0) &- 1] }
    let lists = Lists(numbers: integers)
    #expect(try decoded(encoded(lists), as: Lists<Int>.self) == lists)
    let doubles = Lists(numbers: integers.map { Double($0) / 3 })
    #expect(try decoded(encoded(doubles), as: Lists<Double>.self) == doubles)

    let small = try encoded(Lists(numbers: Array(0..<200)))
    #expect(try decoded(small, as: Lists<Double>.self).numbers[199] == 199)
    #expect(
      thrown(StateCodingError.self) { try decoded(small, as: Lists<Int8>.self) }?.field
        == "numbers[128]")
    let whole = try encoded(lists)
    for count in stride(from: 0, to: whole.count, by: 3) {
      #expect(throws: StateCodingError.self) {
        try decoded(Array(whole[..<count]), as: Lists<Int>.self)
      }
    }
  }

  @Test func aLargeValueLeavesInSmallParts() throws {
    let text = String(repeating: "x", count: 1000)
    let value = Dictionary(
      uniqueKeysWithValues: (0..<1000).map { (Plain.Point(x: $0, y: 0), text) })
    var sizes: [Int] = []
    try StateCodec.codable().stream(value) { sizes.append($0.byteCount) }
    #expect(sizes.count > 10 && sizes.allSatisfy { $0 < 70_000 })
  }

  /// Replicas of release 0.2.0 digest at once, and must find the same points and values.
  @Test(arguments: [(300, true), (600, false)])
  func aPendingDigestKeepsThePointsOfAnImmediateOne(size: Int, isPoint: Bool) throws {
    let machine = TypedMachine(Blobs())
    var history = StateHistory(version: (1 << 19) - 100)
    try machine.restore(parts(of: TypedSnapshot(.state(Blobs()), nil, history, nil, appVersion: 1)))
    var points = 0
    for step in 0..<120 {
      try machine.run(step == 0 ? size : 0)
      guard history.advance() else { continue }
      let bytes = try encoded(machine.state)
      history.record(bytes.rawSpan)
      points += 1
    }
    #expect(points == (isPoint ? 2 : 1) && machine.pendingDigest != nil)
    let snapshot = parts(of: machine.snapshot(), byteCount: 1 << 16)
    #expect(
      snapshot
        == parts(
          of: TypedSnapshot(.state(machine.state), nil, history, nil, appVersion: 1),
          byteCount: 1 << 16)
    )
    #expect(machine.pendingDigest == nil && machine.stateDigest == history.digest)
  }
}
