import CycladesMapReduce
import FoundationEssentials

// Jobs that write their rows as they read them, for Tests/System/Jobs/row_shapes.py.

enum Colour: String, Codable { case red, green }

struct Scalars: Codable {
  var fullName: String, count: Int, small: Int8, large: UInt64, share: Double, single: Float
  var isPaid: Bool, colour: Colour
}

struct Optionals: Codable {
  var fullName: String?, count: Int?, share: Double?, isPaid: Bool?, colour: Colour?
  var price: Decimal?, seenAt: Date?, region: String?
}

struct Library: Codable {
  var price: Decimal, seenAt: Date, day: Date, token: UUID, blob: Data, wait: Duration
}

struct Nested: Codable {
  struct Item: Codable { var unitPrice: Decimal, seenAt: Date?, tags: [String], colour: Colour }

  var tags: [String]?, grid: [[Int?]], item: Item?, items: [Item]
  var scores: [String: Double], names: [Int: String], waits: [Duration], tokens: [UUID?]
}

struct Echo<Fields: Codable & SendableMetatype>: MultiRowJob {
  static var name: String { "\(Fields.self)".lowercased() }
  static var resultLayout: ResultLayout { .columns(decimalPlaces: 4) }

  init(arguments: [String]) {}

  func map(_ row: Fields, emit: (Int, Fields) throws -> Void) throws { try emit(0, row) }

  func reduce(_: Int, _ rows: some Sequence<Fields>, emit: (Fields) throws -> Void) throws {
    for row in rows { try emit(row) }
  }
}

var jobs = JobRegistry()
jobs.register(Echo<Scalars>.self)
jobs.register(Echo<Optionals>.self)
jobs.register(Echo<Library>.self)
jobs.register(Echo<Nested>.self)
jobs.register(Clock.self)
await JobProgram.run(jobs: jobs)
