import CycladesReplication
import CycladesSupport
import FoundationEssentials
import Testing

@testable import CycladesMapReduce

private enum Choice: Codable, Equatable {
  case one(Int)
  case named(text: String, share: Double?)
  case nothing
}

private enum Colour: String, Codable { case red, green }

private struct Empty: Codable, Equatable {}

private struct Everything: Codable, Equatable {
  var z = Int.min, a10 = UInt64.max, a9 = true, small: Int8 = -128, none: Int?
  var text = "x/y \"q\" \\ \n\t\r\u{8}\u{C}\u{1}\u{1F}\u{7F} é 東 \u{1F600}"
  var doubles = [0, -0.0, 1, 0.1, 1e16, 1e-7, -2.5e300, Double.leastNonzeroMagnitude]
  var float: Float = 0.1
  var decimals = [
    "0", "-1.50", "1e30", "0.000000000000000000000000001", String(repeating: "9", count: 38),
  ]
  .map { Decimal(string: $0) }
  var dates = [0, -0.25, 1_709_251_199.123_456, -2_203_891_200, -1e10].map(
    Date.init(timeIntervalSince1970:))
  var id = UUID(uuidString: "E621E1F8-C36C-495A-93FC-0C247A3E6E5F")
  var data = Data([0, 255, 63, 62])
  var url = URL(string: "https://example.org/a?b=c")
  var waits = [Duration.milliseconds(1500), .seconds(-86400), .zero]
  var choices: [Choice] = [.one(1), .named(text: "", share: nil), .nothing]
  var byName = ["b": [1], "a": [], "B": [2, 3]]
  var byNumber = [10: Colour.red, 9: .green]
  var holes: [[Int?]] = [[], [nil, 1]]
  var empty = Empty()
}

/// Fills its containers in another order than it made them.
private struct Interleaved: Encodable {
  enum CodingKeys: CodingKey { case first, second, last }

  func encode(to encoder: any Encoder) throws {
    var all = encoder.container(keyedBy: CodingKeys.self)
    var first = all.nestedUnkeyedContainer(forKey: .first)
    var second = all.nestedContainer(keyedBy: CodingKeys.self, forKey: .second)
    try all.encode(1, forKey: .last)
    try first.encode("a")
    try second.encode(2, forKey: .last)
    try first.encode("b")
    try all.encode(3, forKey: .last)
  }
}

@Suite struct ValueTreeTests {
  private let tree = ValueTree()

  private func json(_ value: some Encodable) throws -> String {
    var text: [UInt8] = []
    try tree.writeJSON(tree.replace(with: value), into: &text)
    return text.text
  }

  @Test func theJSONIsThatOfJSONEncoder() throws {
    let values: [any Encodable] = [
      Everything(), Interleaved(), Empty(), Int?.none, "", Date.distantPast, Date.distantFuture,
    ]
    for value in values { #expect(try Array(json(value).utf8) == Array(JSON.encode(value).utf8)) }
  }

  @Test func valuesComeBackFromPackedBytes() throws {
    let bytes = tree.packed(try tree.replace(with: Everything()))
    #expect(try tree.unpack(Everything.self, from: bytes.rawSpan) == Everything())
    for length in bytes.indices {
      #expect(throws: MapReduceError.self) {
        try tree.unpack(Everything.self, from: bytes.rawSpan.extracting(first: length))
      }
    }
  }

  @Test func valuesComeBackFromJSON() throws {
    let text = Array(try JSON.encode(Everything()).utf8)
    let root = tree.add(json: text.rawSpan)
    let expected: Everything = try JSON.decode(text.text)
    var copy = try tree.decode(Everything.self, at: #require(root))
    #expect(zip(copy.dates, expected.dates).allSatisfy { abs($0.timeIntervalSince($1)) < 1e-6 })
    copy.dates = expected.dates
    #expect(copy == expected)
    #expect(copy.doubles[1].sign == .minus)
  }

  @Test func unorderedCollectionsPackInOneOrder() throws {
    let numbers = Array(0..<200)
    var (forwards, backwards) = (Set(numbers), Set<Int>(minimumCapacity: 5000))
    backwards.formUnion(numbers.reversed())
    forwards.insert(0)
    #expect(
      try tree.packed(tree.replace(with: forwards)) == tree.packed(tree.replace(with: backwards)))
  }

  @Test func theLastMicrosecondOf9999StaysInThatYear() throws {
    #expect(
      try json(Date(units: 253_402_300_799_999_999, scale: 6)).hasPrefix("\"9999-12-31T23:59:59"))
  }

  @Test func anErrorNamesThePlace() throws {
    let text = Array(#"{"a":[{"n":1},{"n":"x"}]}"#.utf8)
    let root = tree.add(json: text.rawSpan)
    let error = #expect(throws: DecodingError.self) {
      try tree.decode([String: [[String: Int]]].self, at: #require(root))
    }
    #expect(error?.reason == #""x" at a[1].n is not an integer that fits"#)
  }

  // What docs/internals/swift-abi.md lists.

  @Test func plainEnums() {
    enum One { case only }
    #expect(PlainEnum.cases(of: Colour.self) == [.red, .green])
    #expect(PlainEnum.cases(of: One.self) == [.only])
    #expect(PlainEnum.index(of: Interleaved.CodingKeys.last) == 2)
    #expect(PlainEnum.cases(of: Bool?.self) == nil)
    #expect(PlainEnum.cases(of: UInt8.self) == nil)
    #expect(PlainEnum.cases(of: Choice.self) == nil)
  }

  @Test(arguments: [0, 1, -1, 1200, 65536, -123_456_789_012_345_678_901_234_567_890, Int128.max])
  func decimalLayout(mantissa: Int128) throws {
    for scale in [0, 2, 30] {
      let built = try #require(Decimal(mantissa: mantissa, scale: scale))
      let parsed = try #require(Decimal(string: "\(mantissa)e-\(scale)"))
      #expect(built == parsed && built.description == parsed.description)
      #expect(built.hashValue == parsed.hashValue)
      #expect(parsed.fixed?.mantissa(places: scale) == mantissa)
    }
    #expect(Decimal.nan.fixed == nil)
  }
}
