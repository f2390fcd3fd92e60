import CycladesMapReduce
import FoundationEssentials
import Testing

private struct Words: CombiningTypedJob {
  struct Row: Decodable { var key: String, word: String, note: String? }

  static let name = "words"
  static let blank = JobCounter(0, "blank words")
  static let counters = [blank]

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, String) throws -> Void) throws {
    if row.word.isEmpty { return Self.blank.increment() }
    try emit(row.key, row.word)
  }

  static func combine(_ total: inout String, _ word: String) { total += word }
}

private struct Lookup: MultiRowJob {
  struct Row: Decodable { var id: Int, name: String }
  struct SecondRow: Decodable { var id: Int, price: Decimal }
  struct Line: Codable, Equatable { var name: String?, price: Decimal? }

  static let name = "lookup"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Line) throws -> Void) throws {
    try emit(row.id, Line(name: row.name))
  }

  func map(second row: SecondRow, emit: (Int, Line) throws -> Void) throws {
    try emit(row.id, Line(price: row.price))
  }

  func reduce(_ id: Int, _ lines: some Sequence<Line>, emit: (Line) throws -> Void) throws {
    let all = Array(lines)
    for line in all.dropFirst() { try emit(Line(name: all[0].name, price: line.price)) }
  }
}

private struct Present: TypedJob {
  struct Row: Decodable { var a: Int?, b: Int16?, c: String? }

  static let name = "present"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Bool) throws -> Void) throws {
    for isPresent in [row.a != nil, row.b != nil, row.c != nil] { try emit(0, isPresent) }
  }

  func reduce(_ key: Int, _ flags: some Sequence<Bool>) -> [Bool] { Array(flags) }
}

private struct Mean: TypedJob {
  struct Row: Decodable { var number: Float }

  static let name = "mean"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Float) throws -> Void) throws { try emit(0, row.number) }

  func reduce(_ key: Int, _ numbers: some Sequence<Float>) -> Float {
    numbers.reduce(0, +) / Float(numbers.count { _ in true })
  }
}

private struct Thirds: TypedJob {
  struct State: Codable { var share: Double, at: Date }
  struct Row: Decodable { var key: Int, value: State }

  static let name = "thirds"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, State) throws -> Void) throws {
    try emit(row.key + 1, State(share: row.value.share / 3, at: row.value.at + 0.4e-6))
  }

  func reduce(_ key: Int, _ states: some Sequence<State>) -> State { Array(states)[0] }
}

private struct Cents: BatchJob {
  typealias Key = String

  static let name = "cents"
  static let columns: [BatchColumn] = [
    .string("city"), .integer("unitPrice", decimalPlaces: 2), .double("factor", isOptional: true),
  ]

  init(arguments: [String]) {}

  func map(_ batch: borrowing ColumnBatch, into output: inout BatchOutput<Self>) throws {
    let prices = try batch.integers("unitPrice")
    let factors = try batch.doubles("factor")
    let isPlain = try batch.isMissing("factor")
    try output.emit(by: "city") { isPlain[$0] ? prices[$0] : prices[$0] * Int(factors[$0]) }
    try output.emit("rows", batch.count)
  }

  static func combine(_ total: inout Int, _ cents: Int) { total += cents }
}

private struct Halves: BatchJob {
  typealias Key = Int

  static let name = "halves"
  static let columns: [BatchColumn] = [.integer("id")]

  init(arguments: [String]) {}

  func map(_ batch: borrowing ColumnBatch, into output: inout BatchOutput<Self>) throws {
    try output.emit(by: "id") { _ in 1 }
  }

  static func combine(_ total: inout Int, _ count: Int) { total += count }

  func reduce(_ id: Int, _ totals: some Sequence<Int>) -> Double { Double(totals.reduce(0, +)) / 2 }
}

private struct Twice: CombiningTypedJob, MultiRowJob {
  struct Row: Decodable { var id: Int }
  struct Refused: Error {}

  static let name = "twice"
  static let (inMap, inReduce) = (JobCounter(3, "in map"), JobCounter(4, "in reduce"))

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Int) throws -> Void) throws {
    if row.id == 3 { Self.inMap.increment() }
    try emit(row.id, 1)
  }

  static func combine(_ total: inout Int, _ count: Int) { total += count }

  func reduce(_ id: Int, _ totals: some Sequence<Int>, emit: (Int) throws -> Void) throws {
    if id == 4 { Self.inReduce.increment() }
    if id == 5 { throw Refused() }
    let total = totals.reduce(0, +)
    for _ in 0..<2 { try emit(total) }
  }
}

private struct Copy<Cell: Codable & SendableMetatype>: TypedJob {
  struct Row: Decodable { var unitPrice: Cell }

  static var name: String { "copy" }

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Cell) throws -> Void) throws { try emit(0, row.unitPrice) }

  func reduce(_ key: Int, _ cells: some Sequence<Cell>) -> [Cell] { Array(cells) }
}

private class Base: Decodable { let id: Int }

/// Reads its columns by two types of keys.
private final class Derived: Base {
  let size: Int

  private enum CodingKeys: CodingKey { case size }

  required init(from decoder: any Decoder) throws {
    size = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .size)
    try super.init(from: decoder)
  }
}

private protocol Printed: Decodable, SendableMetatype { var text: String { get } }

extension Derived: Printed { var text: String { "\(id) \(size)" } }

extension [String: Int]: Printed {
  var text: String { "\(self["id"] ?? 0) \(self["size"] ?? 0)" }
}

private struct Either: Printed {
  enum Value: Decodable {
    case number(Int)
    case text(String)

    init(from decoder: any Decoder) throws {
      let cell = try decoder.singleValueContainer()
      do { self = .text(try cell.decode(String.self)) } catch DecodingError.typeMismatch {
        self = .number(try cell.decode(Int.self))
      }
    }
  }

  var id: Value
  var text: String { "\(id)" }
}

private struct Print<Row: Printed>: TypedJob {
  static var name: String { "print" }

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, Double) throws -> Void) throws { try emit(row.text, 0) }

  func reduce(_ text: String, _ zeros: some Sequence<Double>) -> Double { text == "0 0" ? .nan : 0 }
}

@Suite struct TypedFeatureTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func configuration(_ name: String, _ files: String...) throws -> JobConfiguration {
    let inputs = try files.enumerated().map { try folder.write("in\($0)", $1) }
    var job = JobConfiguration(job: name, inputs: inputs, output: folder.file("out"))
    job.overwrites = true
    return job
  }

  @discardableResult
  private func run<Job: TypedJob>(_ type: Job.Type, _ job: JobConfiguration) throws -> JobSummary {
    var jobs = JobRegistry()
    jobs.register(type)
    return try MapReduce.run(job, jobs: jobs, logger: quiet)
  }

  @Test func aCombinerShufflesTotalsInInputOrder() throws {
    let words = (0..<30_000).map { $0 % 1000 == 0 ? "" : String($0 % 10) }
    let rows = words.enumerated().map { "k\($0 % 3),\($1)\n" }
    var job = try configuration("words", "key,word\n" + rows.joined())
    job.splitBytes = 1 << 16
    job.table.absentProperties = ["note"]
    let summary = try run(Words.self, job)
    #expect(summary.shuffledRecords <= 3 * summary.mapTasks && summary.mapTasks > 1)
    #expect(summary.counters == ["blank words": 30])
    let expected = (0..<3).map {
      stride(from: $0, to: words.count, by: 3).map { words[$0] }.joined()
    }
    #expect(try MapReduce.results(of: Words.self, in: job.output).map(\.value) == expected)
  }

  @Test func anOptionalThatNoInputHasStopsTheJob() throws {
    let (without, with) = ("key,word\na,b\n", #"{"key":"a","word":"b","Note":null}"#)
    #expect { try run(Words.self, configuration("words", without)) } throws: {
      "\($0)".contains("\"note\"")
    }
    #expect(try run(Words.self, configuration("words", without, with)).warnings == [])
  }

  @Test func aSecondTableGivesAnyNumberOfRowsAsColumns() throws {
    var job = try configuration(
      "lookup", "id,name\n1,tea\n2,\"a,b\"\n3,none\n", "ID;Price\n2;0,10\n1;4\n2;1,5\n")
    #expect { try run(Lookup.self, job) } throws: { "\($0)".contains("--second-input") }
    job.secondTableStart = 1
    try run(Lookup.self, job)
    #expect(
      try MapReduce.results(of: Lookup.self, in: job.output).map(\.value.price) == [4, 0.1, 1.5])
    job.tableOutput = TableOutput(.csv)
    try run(Lookup.self, job)
    #expect(
      try MapReduce.lines(of: job.output) == [
        "key,name,price", "1,tea,4", #"2,"a,b",0.1"#, #"2,"a,b",1.5"#,
      ])
  }

  @Test func aJobRunsOnAnArray() throws {
    let words = try MapReduce.run(
      Words.self,
      on: [
        .init(key: "\u{E9}", word: "a", note: nil), .init(key: "b", word: "", note: nil),
        .init(key: "e\u{301}", word: "c", note: nil),
      ])
    #expect(words["\u{E9}"] == ["ac"] && words.rows.count == 1)
    #expect(words.counters == ["blank words": 1])
    let lines = try MapReduce.run(
      Lookup.self, on: [.init(id: 1, name: "tea")],
      second: [.init(id: 1, price: 2), .init(id: 1, price: 3)])
    #expect(lines[1] == [.init(name: "tea", price: 2), .init(name: "tea", price: 3)])
  }

  @Test func aMissingNumberIsNilInJSONToo() throws {
    let job = try configuration("present", #"{"a":"NA","b":"NA","c":"NA"}"#)
    try run(Present.self, job)
    #expect(
      try MapReduce.results(of: Present.self, in: job.output).map(\.value) == [
        [false, false, true]
      ])
  }

  @Test func anArrayIsReadOnceAsFilesAre() throws {
    #expect { try MapReduce.run(Mean.self, on: [.init(number: 1)]) } throws: {
      "\($0)".contains("twice")
    }
  }

  @Test func aNumberBeyondAFloatIsABadRow() throws {
    let job = try configuration("mean", "number\n1\n1e300\n")
    #expect { try run(Mean.self, job) } throws: { "\($0)".contains("fits its property") }
  }

  /// JSON has whole microseconds, so each round would lose the step.
  @Test func roundsPassTheirValuesExactly() throws {
    let job = try configuration(
      "thirds", #"{"key":0,"value":{"share":81,"at":"2001-01-01T00:00:00Z"}}"#)
    var jobs = JobRegistry()
    jobs.register(Thirds.self)
    _ = try MapReduce.run(rounds: 4, of: job, jobs: jobs) { [jobs] in
      try MapReduce.run($0, jobs: jobs, logger: quiet)
    }
    #expect(
      try MapReduce.lines(of: job.output) == [
        #"{"key":4,"value":{"at":"2001-01-01T00:00:00.000002Z","share":1}}"#
      ])
  }

  @Test func aBatchLacksItsBadRows() throws {
    let rows = (0..<5000).map {
      "c\($0 % 2),\($0 % 1000 == 7 ? "0.0001" : "1.5"),\($0 < 2 ? "3" : "")\n"
    }
    var job = try configuration("cents", "City,Unit Price,factor\n" + rows.joined())
    var jobs = JobRegistry()
    jobs.register(Cents.self)
    #expect { try MapReduce.run(job, jobs: jobs, logger: quiet) } throws: {
      "\($0)".contains(#"line 9: column "Unit Price" has "0.0001""#)
        && "\($0)".contains("unitPrice")
    }
    job.badRecordLimit = 5
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    let totals = try MapReduce.results(of: Cents.self, in: job.output).map(\.value)
    #expect(totals == [150 * 2502, 150 * 2497, 4995])
  }

  @Test(arguments: ["id,other,size\n1,0,2\n", #"{"id":1,"other":0,"size":2}"#])
  func rowsMayUseOtherKeysThanTheirOwn(text: String) throws {
    let job = try configuration("print", text)
    try run(Print<Derived>.self, job)
    #expect(try MapReduce.lines(of: job.output) == [#"{"key":"1 2","value":0}"#])
    try run(Print<[String: Int]>.self, job)
    #expect(try MapReduce.lines(of: job.output) == [#"{"key":"1 2","value":0}"#])
  }

  @Test func aTypeThatTriesSeveralFormsSeesThoseOfJSON() throws {
    let job = try configuration("print", "{\"id\":7}\n{\"id\":\"7\"}\n")
    try run(Print<Either>.self, job)
    let keys = try MapReduce.results(of: Print<Either>.self, in: job.output).map(\.key)
    #expect(keys == ["number(7)", #"text("7")"#])
  }

  @Test func aCombiningJobKeepsItsOwnReduce() throws {
    var jobs = JobRegistry()
    jobs.register(Halves.self)
    let job = try configuration("halves", "id\n1\n1\n1\n")
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    #expect(try MapReduce.lines(of: job.output) == [#"{"key":1,"value":1.5}"#])
    #expect(try MapReduce.run(Twice.self, on: [.init(id: 1), .init(id: 1)])[1] == [2, 2])
  }

  @Test(arguments: [3, 4]) func aCounterThatIsNotListedIsReported(index: Int) throws {
    #expect { try run(Twice.self, configuration("twice", "id\n1\n\(index)\n")) } throws: {
      "\($0)".contains("the index \(index)")
    }
    #expect { try MapReduce.run(Twice.self, on: [.init(id: index)]) } throws: {
      "\($0)".contains("the index \(index)")
    }
  }

  @Test func anErrorOfReduceNamesItsKey() {
    #expect { try run(Twice.self, configuration("twice", "id\n1\n5\n")) } throws: {
      "\($0)".contains("in reduce, at the key 5") && "\($0)".contains("Refused")
    }
  }

  @Test func datesKeepTheirCalendar() throws {
    let days = ["0001-01-01", "1500-03-01", "1582-10-10"]
    let job = try configuration(
      "copy", (["unitPrice"] + days + ["infinity"]).joined(separator: "\n"))
    try run(Copy<Date>.self, job)
    let texts = days.map { "\"\($0)T00:00:00Z\"," }.joined() + "\"infinity\""
    #expect(try MapReduce.lines(of: job.output) == [#"{"key":0,"value":[\#(texts)]}"#])
  }

  @Test(arguments: ["unit_price\n2\n", #"{"Unit Price":2}"#])
  func aFilesColumnComesBeforeAFolders(text: String) throws {
    try FileManager.default.createDirectory(
      atPath: folder.file("table/unitPrice=9"), withIntermediateDirectories: true)
    _ = try folder.write("table/unitPrice=9/rows", text)
    var job = try configuration("copy")
    job.inputs = [folder.file("table")]
    try run(Copy<Int>.self, job)
    #expect(try MapReduce.results(of: Copy<Int>.self, in: job.output).map(\.value) == [[2]])
  }

  @Test func twoColumnsForOnePropertyStopTheJob() {
    #expect {
      try run(Copy<Int>.self, configuration("copy", "unit_price,Unit Price\n1,2\n"))
    } throws: {
      "\($0)".contains("several columns")
    }
  }

  @Test func aNestedOptionalThatNoInputHasStopsTheJob() {
    struct Price: Codable { var cents: Int?, currency: String? }
    let rows = [#"{"unitPrice":{}}"#, #"{"unitPrice":{"cents":1,"curency":"EUR"}}"#]
    #expect { try run(Copy<Price>.self, configuration("copy", rows[0], rows[1])) } throws: {
      "\($0)".contains("\"currency\"")
    }
  }

  @Test func aResultThatJSONCannotHoldNamesItsKey() {
    #expect { try run(Print<Derived>.self, configuration("print", "id,size\n0,0\n")) } throws: {
      "\($0)".contains(#"the key "0 0": nan"#)
    }
  }
}
