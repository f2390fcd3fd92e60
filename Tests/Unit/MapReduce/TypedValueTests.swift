import FoundationEssentials
import Logging
import Testing

@testable import CycladesMapReduce

/// Writes the column `v` as it was read.
private struct Copy<Cell: Codable & SendableMetatype>: MultiRowJob {
  struct Row: Decodable { var v: Cell }
  static var name: String { "copy" }

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, [Cell]) throws -> Void) throws { try emit(0, [row.v]) }

  func reduce(_: Int, _ cells: some Sequence<[Cell]>, emit: ([Cell]) throws -> Void) throws {
    for cell in cells { try emit(cell) }
  }
}

private struct Pairs<Key: Codable & SendableMetatype>: TypedJob {
  struct Row: Decodable { var id: Key }
  static var name: String { "pairs" }

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Key, Int) throws -> Void) throws { try emit(row.id, 1) }
  func map(second row: Row, emit: (Key, Int) throws -> Void) throws { try emit(row.id, 10) }
  func reduce(_: Key, _ sides: some Sequence<Int>) -> Int { sides.reduce(0, +) }
}

private struct Prices: TypedJob {
  struct Row: Decodable { var city: String, unitPrice: Int? }
  static let name = "prices"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Int) throws -> Void) throws { try emit(0, row.unitPrice ?? 0) }
  func reduce(_: Int, _ prices: some Sequence<Int>) -> Int { prices.reduce(0, +) }
}

private struct Transfers: TypedJob {
  struct Row: Decodable { var v: Int }
  struct Refused: Error {}
  static let name = "transfers"
  static let rows = JobCounter(0, "rows")
  static let counters = [rows]
  let mistake: String?

  init(arguments: [String]) { mistake = arguments.first }

  func map(_ row: Row, emit: (Int, Int) throws -> Void) throws {
    (mistake == "counter" ? JobCounter(0, "other") : Self.rows).increment()
    for _ in 0..<100 { try emit(0, row.v) }
    if row.v == 7 { throw Refused() }
  }

  func reduce(_: Int, _ values: some Sequence<Int>) -> Int {
    mistake == "pass" && !values.contains(5) ? 0 : values.reduce(0, +)
  }
}

private struct Euros: CombiningTypedJob {
  struct Row: Decodable { var v: Int }
  static let name = "euros"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Int) throws -> Void) throws { try emit(0, row.v) }
  static func combine(_ total: inout Int, _ cents: Int) { total += cents }
  func reduce(_: Int, _ totals: [Int]) -> Int { totals.reduce(0, +) / 100 }
}

private struct Days: TypedJob {
  struct Row: Decodable { var v: Date }
  static let name = "days"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Day, Int) throws -> Void) throws { try emit(Day(row.v), 1) }
  func reduce(_: Day, _: some Sequence<Int>) -> String { MapReduce.timeZone }
}

private struct Member<Value: Codable & Equatable>: Codable, Equatable { var x: Value }

private struct Gap: Codable, Equatable { var x: Int? }

private func run<Job: TypedJob>(
  _ type: Job.Type, _ files: String..., change: (inout JobConfiguration) -> Void = { _ in }
) throws -> (rows: [(key: Job.Key, value: Job.Output)], summary: JobSummary) {
  let folder = try TemporaryFolder()
  var jobs = JobRegistry()
  jobs.register(type)
  let inputs = try files.enumerated().map { try folder.write("in-\($0)", $1) }
  var job = JobConfiguration(job: Job.name, inputs: inputs, output: folder.file("out"))
  if Job.SecondRow.self != NoRow.self { job.secondTableStart = 1 }
  change(&job)
  let summary = try MapReduce.run(job, jobs: jobs, logger: quiet)
  return (try MapReduce.results(of: type, in: job.output), summary)
}

private func read<Cell>(
  _ file: String, as _: Cell.Type = Cell.self, change: (inout JobConfiguration) -> Void = { _ in }
) throws -> [Cell] where Cell: Codable & SendableMetatype {
  try run(Copy<Cell>.self, file, change: change).rows.flatMap(\.value)
}

private func expectStop(
  _ words: String..., at place: SourceLocation = #_sourceLocation, body: () throws -> some Any
) {
  let message =
    #expect(throws: MapReduceError.self, sourceLocation: place) { _ = try body() }?.description
    ?? ""
  #expect(words.allSatisfy(message.contains), "\(message)", sourceLocation: place)
}

/// Values and mistakes with a tempting wrong result.
@Suite struct TypedValueTests {
  /// Both as a cell and as a member of a nested value.
  private func expect<Cell>(
    _ json: String..., are values: [Cell], at place: SourceLocation = #_sourceLocation
  ) throws
  where Cell: Codable & Equatable & SendableMetatype {
    #expect(try read(json.map { "{\"v\":\($0)}\n" }.joined()) == values, sourceLocation: place)
    #expect(
      try read(json.map { "{\"v\":{\"x\":\($0)}}\n" }.joined()) == values.map(Member.init),
      sourceLocation: place)
  }

  @Test func formsOfOtherPrograms() throws {
    #expect(try read("v,w\n{},1\n\"{1,2}\",1\n") == [[Int](), [1, 2]])
    #expect(try read("v,w\n\\x6162,1\n") == [Data("ab".utf8)])
    #expect(try read("v,w\n-0.0,1\n", as: Double.self).map(\.sign) == [.minus])
    #expect(try read("v\n1\n\n2\n") == [1, nil, 2])
    let words = "v,w\n\"NA\",1\nNA,1\n\"null\",1\n\"\\N\",1\nbob,1\n"
    #expect(try read(words) == ["NA", "", "null", "\\N", "bob"])
    #expect(try read(words.replacing("\nNA,", with: "\n,")) == ["NA", nil, "null", "\\N", "bob"])
  }

  @Test func cellsAndMembersHaveOneSetOfRules() throws {
    try expect(#""2""#, "3.0", #""$4""#, are: [2, 3, 4])
    #expect(try read(#"{"v":{"x":"N/A"}}"#) == [Gap(x: nil)])
    try expect("7", "true", "null", are: ["7", "true", ""])
    try expect(#""t""#, #""No""#, "1", are: [true, false, true])
    try expect(#""31/01/2024""#, #""01/02/2024""#, are: [Day("2024-01-31")!, Day("2024-02-01")!])
    try expect(
      #""P1DT0H5M0.5S""#, #""-1 days +23:00:00""#,
      are: [.milliseconds(86_700_500), .seconds(-3600)] as [Duration])
    try expect("-170141183460469231731687303715884105727", are: [Int128.min + 1])
    try expect(#""infinity""#, are: [Date(timeIntervalSince1970: .infinity)])
  }

  @Test(arguments: [false, true]) func aNumberOfTimeNeedsItsUnit(isNested: Bool) throws {
    func value<Cell>(_ type: Cell.Type, _ unit: TableOptions.ColumnType?) throws -> [Cell]
    where Cell: Codable & Equatable & SendableMetatype {
      guard isNested else {
        return try read(#"{"v":1706702400000}"#) { $0.table.types = unit.map { ["v": $0] } }
      }
      return try read(#"{"v":{"x":1706702400000}}"#, as: Member<Cell>.self) {
        $0.table.types = unit.map { ["v.x": $0] }
      }.map(\.x)
    }
    expectStop("duration:ms") { try value(Duration.self, nil) }
    expectStop("date:ms") { try value(Date.self, nil) }
    #expect(try value(Duration.self, .duration(unit: "ms")) == [.seconds(1_706_702_400)])
    #expect(
      try value(Date.self, .date(format: "ms")) == [Date(timeIntervalSince1970: 1_706_702_400)])
  }

  @Test func cellsOfCSV() throws {
    #expect(try read("k,v\n1,\"\"\n2,\n3,x\n") == ["", nil, "x"] as [String?])
    #expect(try read("k\tv\n1\t\\N\n2\tnull\n") == ["", "null"])
    #expect(
      try read("k,v\n1,\"['a', \"\"it's\"\", None]\"\n2,\"[b c, d]\"\n") == [
        ["a", "it's", nil], ["b c", "d"],
      ] as [[String?]])
    #expect(try read("k,v\n1,[1 2]\n2,\"(3, 4)\"\n") == [[1, 2], [3, 4]])
    #expect(try read("k,v\n1,{'x': True}\n") == [Member(x: true)])
    expectStop("line 2") { try read("k,v\n1,[1 ... 9]\n", as: [String].self) }
    expectStop("in-0", "several columns") { try read("v,v\n1,2\n", as: Int.self) }
  }

  @Test func anExportHasTheTypesOfItsState() throws {
    struct State: Codable, Equatable {
      var at: Date, data: Data, url: URL, span: Duration, note: String?
    }
    struct Export: TypedJob {
      struct Row: Decodable { var state: State }
      static let name = "export"
      init(arguments: [String]) {}
      func map(_ row: Row, emit: (Int, State) throws -> Void) throws { try emit(0, row.state) }
      func reduce(_: Int, _ states: some Sequence<State>) -> State { Array(states)[0] }
    }
    let line =
      #"{"type":"A","key":"1","state":{"at":-1.5,"data":[1,2],"url":{"relative":"a:b"},"span":[0,5]}}"#
    let state = State(
      at: Date(timeIntervalSinceReferenceDate: -1.5), data: Data([1, 2]), url: URL(string: "a:b")!,
      span: Duration(attoseconds: 5), note: nil)
    #expect(try run(Export.self, line).rows.map(\.value) == [state])
  }

  @Test func keysOfAJoinCompareByValueAndAMissingOneMatchesNothing() throws {
    func sums<Key>(_: Key.Type, _ first: String, _ second: String) throws -> [Int]
    where Key: Codable & SendableMetatype {
      try run(Pairs<Key>.self, first, second).rows.map(\.value).sorted()
    }
    let (integers, floats) = ("id,x\n1,a\n,b\n", "id,x\n1.0,a\n,b\n")
    #expect(try sums(String.self, integers, floats) == [1, 10, 11])
    #expect(try sums(Int?.self, integers, floats) == [1, 10, 11])
    #expect(try sums(String.self, "id,x\nNULL,a\nk,b\n", "id,x\nNULL,a\nk,b\n") == [1, 10, 11])
    #expect(try sums(String.self, #"{"id":""}"#, #"{"id":""}"#) == [11])
    #expect(
      try run(Pairs<String>.self, "id\n1.0\n1.1\n", "id\n1.10\n").rows.map(\.key).sorted() == [
        "1.0", "1.1", "1.10",
      ])
    #expect(
      try MapReduce.run(Pairs<Int?>.self, on: [.init(id: nil)], second: [.init(id: nil)])[nil] == [
        1, 10,
      ])
  }

  @Test func anOptionalPropertyNeedsItsColumn() throws {
    let good = "city,unit_price\na,2\n"
    expectStop("unitPrice", "in-0", "--absent") { try run(Prices.self, "city,price\na,3\n") }
    expectStop("unitPrice", "in-1", "\"price\"") { try run(Prices.self, good, "city,price\na,3\n") }
    expectStop("unitPrice") { try run(Prices.self, #"{"city":"a","price":3}"#) }
    expectStop("\"x\"", "\"y\"") { try read(#"{"v":{"y":3}}"#, as: Gap.self) }
    #expect(try run(Prices.self, "city\nb\n", good, "city,Unit.Price\na,3\n").rows[0].value == 5)
    #expect(try run(Prices.self, #"{"city":"a"}"#).rows[0].value == 0)
    #expect(
      try run(Prices.self, "city,x\na,3\n") { $0.table.absentProperties = ["unitPrice"] }.rows[0]
        .value == 0)
  }

  @Test func mistakesInAJobAreLoud() throws {
    expectStop("twice") { try run(Transfers.self, "v\n5\n6\n") { $0.arguments = ["pass"] } }
    expectStop("`counters`") { try run(Transfers.self, "v\n5\n") { $0.arguments = ["counter"] } }
    #expect(try run(Euros.self, "v\n200\n300\n").rows.map(\.value) == [5])
  }

  @Test func aSkippedRowLeavesNothing() throws {
    let (rows, summary) = try run(Transfers.self, "v\n1\n7\n2\n") { $0.badRecordLimit = 1 }
    #expect(rows.map(\.value) == [300] && summary.counters == ["rows": 2])
  }

  @Test func aJobHasOneTimeZone() throws {
    let rows = try run(Days.self, "v\n2024-03-01\n2024-03-31T22:30:00Z\n") {
      $0.table.timeZone = "Europe/Rome"
    }.rows
    #expect(
      rows.map { "\($0.key) \($0.value)" }.sorted() == [
        "2024-03-01 Europe/Rome", "2024-04-01 Europe/Rome",
      ])
    let local = try MapReduce.run(
      Days.self, on: [.init(v: Date(timeIntervalSince1970: 0))], timeZone: "-01:00")
    #expect(local[Day(year: 1969, month: 12, day: 31)!] == ["-01:00"])
    #expect(MapReduce.timeZone == "UTC")
  }

  @Test func daysFollowTheCalendar() {
    var day = Day(year: -401, month: 12, day: 31)!
    for year in [-400, -399] + Array(1899...2101) {
      if year == 1899 { day = Day(year: 1898, month: 12, day: 31)! }
      let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
      for (month, count) in zip(
        1..., [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31])
      {
        day = Day(daysSince1970: day.daysSince1970 + count)
        #expect(
          [day.year, day.month, day.day] == [year, month, count] && Day(day.description) == day)
        #expect(Day(year: year, month: month, day: count + 1) == nil)
      }
    }
    #expect(
      Day("1970-01-01")?.daysSince1970 == 0 && Day(Day("2024-02-29")!.start) == Day("2024-02-29"))
  }

  @Test func theLastMillisecondIsWrittenAsItWasRead() throws {
    #expect(
      try read("v\n9999-12-31 23:59:59.999\n", as: Date.self).first?.microseconds
        == 253_402_300_799_999_000)
    #expect(Decimal.hasKnownLayout)
  }
}
