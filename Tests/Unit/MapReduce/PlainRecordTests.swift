import FoundationEssentials
import Testing

@testable import CycladesMapReduce

private struct Echo<Row: Codable & SendableMetatype>: MapJob {
  static var name: String { "echo" }

  init(arguments: [String]) {}
  func map(_ row: Row, emit: (Row) throws -> Void) throws { try emit(row) }
}

private struct Tally<Key: Codable & SendableMetatype>: TypedJob {
  static var name: String { "tally" }

  init(arguments: [String]) {}
  func map(_ key: Key, emit: (Key, Int) throws -> Void) throws { try emit(key, 1) }
  func reduce(_ key: Key, _ ones: some Sequence<Int>) -> Int { ones.reduce(0, +) }
}

private final class Reference: PlainRecord { var a: Int }
private struct Constant: PlainRecord {
  var a: Int
  let b: Int

  enum CodingKeys: CodingKey { case a, b }

  init(from decoder: any Decoder) throws {
    (a, b) = (try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .a), 1)
  }
}

private struct Renamed: PlainRecord {
  var a: Int

  enum CodingKeys: String, CodingKey { case a = "b" }
}

private struct WithClosure: PlainRecord {
  var a: Int
  var action = {}

  enum CodingKeys: CodingKey { case a }
}

private struct Swapped: PlainRecord {
  var a: Int, b: Int

  enum CodingKeys: String, CodingKey {
    case a = "b"
    case b = "a"
  }
}

private struct Lowercased: PlainRecord {
  var a: String

  init(from decoder: any Decoder) throws {
    a = try decoder.container(keyedBy: CodingKeys.self).decode(String.self, forKey: .a).lowercased()
  }
}

private struct Validated: PlainRecord {
  var a: Int

  init(from decoder: any Decoder) throws {
    a = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .a)
    if a < 0 { throw CancellationError() }
  }
}

private struct Masked: PlainRecord {
  var a: FixedDecimal?

  enum CodingKeys: CodingKey { case a }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: CodingKeys.self)
    try container.encode(0, forKey: .a)
  }
}

private struct Pairs<Key: Codable & SendableMetatype>: LeftJoinJob {
  struct Row: PlainRecord { var n: Int, text: String, part: Int? }
  struct Line: PlainRecord { var first: Int, second: Int? }

  static var name: String { "pairs" }

  init(arguments: [String]) {}
  func key(_ row: Row) -> Key? { row.text as? Key ?? [row.part] as? Key }
  func key(second row: Row) -> Key? { key(row) }

  func join(_ row: Row, _ second: Row, emit: (Line) throws -> Void) throws {
    try emit(Line(first: row.n, second: second.n))
  }

  func unmatched(_ row: Row, emit: (Line) throws -> Void) throws {
    try emit(Line(first: row.n, second: nil))
  }
}

private struct Flood: MapJob {
  struct Row: PlainRecord { var count: Int }

  static let name = "flood"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Row) throws -> Void) throws {
    for _ in 0..<row.count { try emit(row) }
    throw CancellationError()
  }
}

private struct Reordered: PlainRecord, Equatable {
  var a: Int, b: String

  enum CodingKeys: CodingKey { case b, a }
}

@Suite("Plain records") struct PlainRecordTests {
  private func refusal<Row: Codable & SendableMetatype>(of _: Row.Type) -> String {
    var jobs = JobRegistry()
    jobs.register(Echo<Row>.self)
    let job = JobConfiguration(job: "echo", inputs: ["/no/such/input"], output: "/no/such/output")
    do { return "\(try MapReduce.run(job, jobs: jobs, logger: quiet))" } catch { return "\(error)" }
  }

  @Test("a record that breaks the rules is refused before the input is opened")
  func refusals() {
    #expect(refusal(of: Reference.self).contains("it is not a struct"))
    #expect(refusal(of: Renamed.self).contains(#"keys ["b"] differ from its properties ["a"]"#))
    #expect(refusal(of: WithClosure.self).contains("its property action"))
    #expect(refusal(of: Constant.self).contains("its property b is never decoded"))
    #expect(refusal(of: Swapped.self).contains("give the column b another value"))
    #expect(refusal(of: Masked.self).contains("give the column a another value"))
    #expect(refusal(of: Lowercased.self).contains("gives the property a another value"))
    #expect(refusal(of: Validated.self).contains("refuses some values"))
  }

  @Test("a key with a missing value joins nothing, in either plan", arguments: [0, 100])
  func missingKeys(padding: Int) throws {
    func matches<Key>(_ job: Pairs<Key>.Type) throws -> [[Int?]] {
      let folder = try TemporaryFolder()
      var jobs = JobRegistry()
      jobs.register(job)
      let rows = "n,text,part\n1,,\n2,b,2\n"
      let more = String(repeating: "3,c,3\n", count: padding)
      var configuration = JobConfiguration(
        job: "pairs", inputs: [try folder.write("a", rows + more), try folder.write("b", rows)],
        output: folder.file("out"))
      configuration.secondTableStart = 1
      _ = try MapReduce.run(configuration, jobs: jobs, logger: quiet)
      let lines = try MapReduce.results(of: job, in: configuration.output).filter { $0.first < 3 }
      return lines.sorted { $0.first < $1.first }.map { [$0.first, $0.second] }
    }
    #expect(try matches(Pairs<String>.self) == [[1, nil], [2, 2]])
    #expect(try matches(Pairs<[Int?]>.self) == [[1, nil], [2, 2]])
  }

  @Test("a bad row is held back only up to a limit")
  func flood() throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Flood.self)
    var job = JobConfiguration(
      job: "flood", inputs: [try folder.write("few", "count\n1000\n")], output: folder.file("out"))
    (job.badRecordLimit, job.overwrites) = (1, true)
    #expect(try MapReduce.run(job, jobs: jobs, logger: quiet).outputRecords == 0)
    job.inputs = [try folder.write("many", "count\n70000\n")]
    #expect { try MapReduce.run(job, jobs: jobs, logger: quiet) } throws: {
      "\($0)".contains("cannot be skipped")
    }
  }

  @Test("microseconds survive a Date from 1830 to 2170")
  func microseconds() {
    for step in 0..<20_000 {
      let units = Int128(-4_418_000_000_000_000 + step * 536_000_000_123)
      #expect(Date(units: units, scale: 6).microseconds == units)
    }
  }

  @Test("infinity is read back from JSON Lines")
  func infinity() throws {
    struct Row: PlainRecord { var x: Double }
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Echo<Row>.self)
    let job = JobConfiguration(
      job: "echo", inputs: [try folder.write("in", "x\u{A0}\n-inf\n1\n")],
      output: folder.file("out"))
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    #expect(try MapReduce.results(of: Echo<Row>.self, in: job.output).map(\.x) == [-.infinity, 1])
  }

  @Test("coding keys may have another order than the properties")
  func reordered() throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Echo<Reordered>.self)
    let job = JobConfiguration(
      job: "echo", inputs: [try folder.write("in", "a,b\n1,x\n")], output: folder.file("out"))
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    #expect(try MapReduce.lines(of: job.output) == [#"{"b":"x","a":1}"#])
  }

  @Test("a pair of simple values is written as JSONEncoder writes it")
  func simplePairs() throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Tally<String>.self)
    let job = JobConfiguration(
      job: "tally", inputs: [try folder.write("in", "text,n\n\"a\tb\",1\n")],
      output: folder.file("out"))
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    #expect(try MapReduce.lines(of: job.output) == [#"{"key":"a\tb","value":1}"#])
  }

  private func expectOrder<Key: Codable & Equatable & SendableMetatype>(_ keys: [Key]) throws {
    let rows = try MapReduce.run(Tally<Key>.self, on: keys.reversed() + keys).rows
    #expect(rows.map(\.key) == keys)
    #expect(rows.allSatisfy { $0.value == 2 })
  }

  @Test("keys are in the order of their values")
  func keyOrder() throws {
    struct Pair: Codable, Equatable {
      var z: String
      var a: Int8?
    }
    struct Listed: Codable, Equatable { var year: Int, tags: [String] }
    let digits = ["-1e30", "-10", "-9.5", "-0.001", "0", "1e-30", "0.25", "2", "10", "1e37"]
    try expectOrder([-1e10, -1, 0, 0.5, 256, 1e10].map(Date.init(timeIntervalSince1970:)))
    try expectOrder([-400, -1, 0, 255, 256].map(Day.init(daysSince1970:)))
    try expectOrder(digits.map { try #require(FixedDecimal($0)) })
    try expectOrder((["-1e100"] + digits + ["1e100"]).map { try #require(Decimal(string: $0)) })
    try expectOrder([Duration.seconds(-1), .zero, .milliseconds(1), .seconds(300)])
    try expectOrder([nil, UInt32(0), 255, 256, .max])
    try expectOrder([
      Pair(z: "", a: 5), Pair(z: "a"), Pair(z: "a", a: -1), Pair(z: "a", a: 1), Pair(z: "a\0"),
      Pair(z: "ab", a: 0), Pair(z: "b"),
    ])
    try expectOrder([-1, 9, 200, 2024].map { Listed(year: $0, tags: ["\(9999 - $0)"]) })
  }

  @Test("a property without a coding key does not travel")
  func uncodedProperty() throws {
    struct Cached: Codable, Equatable {
      var a: Int, cache = 0

      enum CodingKeys: CodingKey { case a }
    }
    let copy = try ValueCodec<Cached>().copy(
      Cached(a: 1, cache: 7), in: Region(scratchReserving: 1 << 22))
    #expect(copy == Cached(a: 1))
  }

  // MARK: docs/internals/swift-abi.md

  @Test func storedProperties() throws {
    struct Mixed { var a: Int8, b: String?, c: Int?, d: Bool }
    let all = try #require(StoredProperty.all(of: Mixed.self))
    let paths: [PartialKeyPath<Mixed>] = [\.a, \.b, \.c, \.d]
    #expect(all.map(\.name) == ["a", "b", "c", "d"])
    #expect(all.map(\.offset) == paths.map(MemoryLayout.offset))
    #expect("\(all[2].type)" == "Optional<Int>")
    #expect(
      StoredProperty.all(of: Reference.self) == nil && StoredProperty.all(of: Channel.self) == nil)
  }

  private func expectOptional<Value: Equatable>(_ value: Value) throws {
    let leaf = try #require(Leaf(Value?.self, at: 0))
    var optional: Value?
    unsafe withUnsafeMutableBytes(of: &optional) { bytes in
      let start = bytes.baseAddress!
      let isNil = unsafe leaf.isNil(in: start)
      #expect(isNil)
      unsafe leaf.store(value, in: start)
    }
    #expect(optional == value)
    unsafe withUnsafeMutableBytes(of: &optional) { bytes in
      let start = bytes.baseAddress!
      let isNil = unsafe leaf.isNil(in: start)
      #expect(!isNil)
      unsafe leaf.storeNil(in: start)
    }
    #expect(optional == nil)
  }

  @Test func optionalLeaves() throws {
    let values: [any Equatable] = [
      Int8.min, UInt16.max, Int32(0), Int.max, Float(1), Double.infinity, true, false, "", "short",
      Channel.web, Channel.phone, Date.now, Day(daysSince1970: 1), Duration.seconds(1), UUID(),
      Decimal(3), FixedDecimal(-1),
    ]
    for value in values { try expectOptional(value) }
  }

  @Test func dateLayout() {
    let seconds = unsafe unsafeBitCast(Date(timeIntervalSinceReferenceDate: 2.5), to: Double.self)
    #expect(seconds == 2.5)
  }

  @Test func keysByBits() {
    struct Padded: PlainRecord { var small: Int8, text: String, last: Int16? }
    var cache = KeyCache<Padded>(FlatLayout(of: Padded.self))
    let keys = (0..<1000).map {
      Padded(
        small: Int8($0 % 10), text: "a text that is long, \($0 / 100)", last: Int16($0 / 10 % 10))
    }
    for (index, key) in keys.enumerated() { cache.insert(key, number: UInt32(index), byteCount: 1) }
    var changed = keys[0]
    changed.text.append("!")
    let found = (keys + [changed]).map { cache.number(of: $0) }
    #expect(found == Array(0..<1000) + [nil])
  }
}
