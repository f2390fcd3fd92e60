import FoundationEssentials
import Testing

@testable import CycladesMapReduce

private struct Orders: TypedJob {
  enum Channel: String, Codable { case web, shop }
  struct Row: Decodable {
    var city: String, channel: Channel, unitPrice: Decimal?, count: UInt8, paid: Bool, day: Date?
  }
  struct Key: Codable, Hashable { var city: String, channel: Channel }
  struct Total: Codable, Equatable { var amount: Decimal, days: [Date] }
  static let name = "orders"
  let readsTwice: Bool

  init(arguments: [String]) { readsTwice = !arguments.isEmpty }

  func map(_ row: Row, emit: (Key, Total) throws -> Void) throws {
    guard row.paid, let price = row.unitPrice else { return }
    let total = Total(amount: price * Decimal(row.count), days: row.day.map { [$0] } ?? [])
    try emit(Key(city: row.city, channel: row.channel), total)
  }

  func reduce(_ key: Key, _ values: some Sequence<Total>) -> Total {
    if readsTwice { _ = Array(values) }
    return values.reduce(Total(amount: 0, days: [])) {
      Total(amount: $0.amount + $1.amount, days: $0.days + $1.days)
    }
  }
}

@Suite("Typed jobs")
struct TypedJobTests {
  private static let header = "City;channel;Unit Price;count;paid;day\n"

  private func run(_ files: String..., arguments: [String] = []) throws -> [Orders.Key: Orders
    .Total]
  {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Orders.self)
    let inputs = try files.enumerated().map { try folder.write("in\($0)", $1) }
    let job = JobConfiguration(
      job: Orders.name, arguments: arguments, inputs: inputs, output: folder.file("out"))
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    return Dictionary(
      uniqueKeysWithValues: try MapReduce.results(of: Orders.self, in: folder.file("out")).map {
        ($0, $1)
      })
  }

  @Test("rows are decoded by name from every format, and results come back as values")
  func values() throws {
    let results = try run(
      Self.header + "Oslo;web;0,1;3;TRUE;1970-01-02\nOslo;web;NA;1;yes;\nBern;shop;5;1;no;\n",
      "paid,count,unit_price,channel,city\n1,1.0,0.2,web,Oslo\n",
      #"{"city":"Oslo","channel":"shop","unitPrice":7,"count":2,"paid":true}"#)
    #expect(results.count == 2)
    #expect(
      results[.init(city: "Oslo", channel: .web)]
        == .init(amount: 0.5, days: [Date(timeIntervalSince1970: 86400)]))
    #expect(results[.init(city: "Oslo", channel: .shop)] == .init(amount: 14, days: []))
  }

  @Test(
    "a row that does not decode is named by line, column and value",
    arguments: [
      (header + "a;web;1;256;no;", #"line 2: column "count" has "256""#),
      (header + "a;web;1;1,5;no;", #"line 2: column "count" has "1,5""#),
      (header + "a;fax;1;1;no;", #"line 2: column "channel" has "fax""#),
      (header + "a;web;1;1;no;01/02/2024", "the day or the month first"),
      ("town,channel\na,web", #"no column "city"; its columns are "town", "channel""#),
    ])
  func errors(text: String, message: String) {
    #expect { try run(text) } throws: { "\($0)".contains(message) }
  }

  @Test("reading the values twice fails the job, where it would see none")
  func secondPass() {
    #expect { try run(Self.header + "a;web;1;1;yes;", arguments: ["twice"]) } throws: {
      "\($0)".contains("twice")
    }
  }
}
