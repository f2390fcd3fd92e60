import CycladesPaxos
import FoundationEssentials

@testable import CycladesMapReduce

/// Chooses whether the structs of a job are `PlainRecord`s or only `Codable`.
protocol RecordForm: SendableMetatype { static var suffix: String { get } }

enum PlainForm: RecordForm { static let suffix = "-plain" }
enum CodableForm: RecordForm { static let suffix = "-codable" }

enum Channel: String, Codable { case web, shop, phone }

struct Sale<Form>: Codable, Equatable {
  var id: Int, store: Int?, name: String, note: String?, price: FixedDecimal, rebate: Decimal?
  var share: Double?, size: UInt8, paid: Bool?, at: Date, due: Day?, channel: Channel?
  var weight: Float?, delta: Int16?
}

struct Basket<Form>: Codable, Equatable { var id: Int, name: String, items: [Int]? }
struct Store<Form>: Codable, Equatable {
  var store: Int?
  var city: String
}

struct SaleKey<Form>: Codable, Hashable {
  var channel: Channel?
  var name: String
  var due: Day?
}

struct Label<Form>: Codable, Hashable {
  var id: Int?
  var city: String?
  var price: FixedDecimal?
}

extension Sale: PlainRecord where Form == PlainForm {}
extension Basket: PlainRecord where Form == PlainForm {}
extension Store: PlainRecord where Form == PlainForm {}
extension SaleKey: PlainRecord where Form == PlainForm {}
extension Label: PlainRecord where Form == PlainForm {}

struct CopySales<Form: RecordForm>: MapJob {
  static var name: String { "copy" + Form.suffix }

  init(arguments: [String]) {}
  func map(_ sale: Sale<Form>, emit: (Sale<Form>) throws -> Void) throws { try emit(sale) }
}

struct CopyBaskets<Form: RecordForm>: MapJob {
  static var name: String { "baskets" + Form.suffix }

  init(arguments: [String]) {}
  func map(_ basket: Basket<Form>, emit: (Basket<Form>) throws -> Void) throws { try emit(basket) }
}

struct GroupSales<Form: RecordForm>: MultiRowJob {
  static var name: String { "group" + Form.suffix }
  static var resultLayout: ResultLayout { .columns }

  init(arguments: [String]) {}

  func map(_ sale: Sale<Form>, emit: (SaleKey<Form>, Sale<Form>) throws -> Void) throws {
    try emit(SaleKey(channel: sale.channel, name: sale.name, due: sale.due), sale)
  }

  func reduce(
    _ key: SaleKey<Form>, _ sales: some Sequence<Sale<Form>>, emit: (Sale<Form>) throws -> Void
  ) throws {
    for sale in sales { try emit(sale) }
  }
}

struct SumSales<Form: RecordForm>: CombiningTypedJob {
  static var name: String { "total" + Form.suffix }

  init(arguments: [String]) {}

  func map(_ sale: Sale<Form>, emit: (SaleKey<Form>, FixedDecimal) throws -> Void) throws {
    try emit(
      SaleKey(channel: sale.channel, name: sale.name, due: nil),
      sale.price * FixedDecimal(sale.size)
    )
  }

  static func combine(_ total: inout FixedDecimal, _ amount: FixedDecimal) { total += amount }
}

/// A join in `reduce`, whose keys depend on what a row lacks.
struct CountSales<Form: RecordForm>: TypedJob {
  static var name: String { "count" + Form.suffix }

  init(arguments: [String]) {}

  func map(_ store: Store<Form>, emit: (Int?, Int) throws -> Void) throws {
    try emit(store.store, 1_000_000)
  }

  func map(second sale: Sale<Form>, emit: (Int?, Int) throws -> Void) throws {
    try emit(sale.store, 1)
  }

  func reduce(_ store: Int?, _ counts: some Sequence<Int>) -> Int { counts.reduce(0, +) }
}

/// `Kind` chooses which rows without a match it keeps.
struct LabelSales<Form: RecordForm, Kind: SendableMetatype>: JoinJob {
  static var name: String { "label-\(Kind.self)" + Form.suffix }

  init(arguments: [String]) {}
  func key(_ store: Store<Form>) -> Int? { store.store }
  func key(second sale: Sale<Form>) -> Int? { sale.store }

  func join(_ store: Store<Form>, _ sale: Sale<Form>, emit: (Label<Form>) throws -> Void) throws {
    try emit(Label(id: sale.id, city: store.city, price: sale.price))
  }
}

protocol KeepsStores {}
protocol KeepsSales {}
enum Inner {}
enum Left: KeepsStores {}
enum Right: KeepsSales {}
enum Full: KeepsStores, KeepsSales {}

extension LabelSales: LeftJoinJob where Kind: KeepsStores {
  func unmatched(_ store: Store<Form>, emit: (Label<Form>) throws -> Void) throws {
    try emit(Label(city: store.city))
  }
}

extension LabelSales: RightJoinJob where Kind: KeepsSales {
  func unmatched(second sale: Sale<Form>, emit: (Label<Form>) throws -> Void) throws {
    try emit(Label(id: sale.id, price: sale.price))
  }
}

extension JobRegistry {
  mutating func registerSales<Form: RecordForm>(_: Form.Type) {
    register(CopySales<Form>.self)
    register(CopyBaskets<Form>.self)
    register(GroupSales<Form>.self)
    register(SumSales<Form>.self)
    register(CountSales<Form>.self)
    register(LabelSales<Form, Inner>.self)
    register(LabelSales<Form, Left>.self)
    register(LabelSales<Form, Right>.self)
    register(LabelSales<Form, Full>.self)
  }

  static var sales: JobRegistry {
    var jobs = JobRegistry()
    jobs.registerSales(PlainForm.self)
    jobs.registerSales(CodableForm.self)
    return jobs
  }
}

/// Tables for those jobs, with common and rare forms of cells, and some that make their rows bad.
struct RandomSales {
  private var random: SplitMix
  private let isJSON: Bool

  /// The jobs, without their suffixes, and whether each has two tables.
  static let jobs =
    ["copy", "baskets", "group", "total"].map { (name: $0, isJoin: false) }
    + ["count", "label-Inner", "label-Right", "label-Full"].map { (name: $0, isJoin: true) }

  init(seed: UInt64) {
    random = SplitMix(seed: seed)
    isJSON = seed % 2 == 1
  }

  /// Cells are JSON, and the empty one is missing.
  private mutating func pick(_ common: [String], rare: [String] = []) -> String {
    let isRare = !rare.isEmpty && Int.random(in: 0..<60, using: &random) == 0
    return (isRare ? rare : common).randomElement(using: &random) ?? ""
  }

  private mutating func number(below limit: Int) -> Int { .random(in: 0..<limit, using: &random) }

  private func table(_ rows: [KeyValuePairs<String, String>]) -> String {
    func cell(_ json: String) -> String {
      json.hasPrefix("[") ? "\"\(json)\"" : json.replacing("\\\"", with: "\"\"")
    }
    let lines = rows.map { row in
      isJSON
        ? "{" + row.map { "\"\($0)\":\($1.isEmpty ? "null" : $1)" }.joined(separator: ",") + "}"
        : row.map { cell($1) }.joined(separator: ",")
    }
    let header = isJSON ? [] : [rows[0].map(\.key).joined(separator: ",")]
    return (header + lines).joined(separator: "\n") + "\n"
  }

  mutating func stores(_ count: Int) -> String {
    table(
      (0..<count).map { index in
        [
          "store": pick(["\(number(below: 40))"], rare: [""]),
          "city": "\"the city of number \(index)\"",
        ]
      })
  }

  mutating func sales(_ count: Int, hasBadRows: Bool = true) -> String {
    let names = [
      "\"Oslo\"", "\"a name that is too long to be inline\"", "\"Z\u{FC}rich\"",
      "\"Zu\u{308}rich\"",
      "\"say \\\"hi\\\", twice\"",
    ]
    func bad(_ cells: String...) -> [String] { hasBadRows ? cells : [] }
    return table(
      (0..<count).map { index in
        [
          "id": pick(["\(index)"], rare: ["\(index).0", "-9223372036854775808"] + bad("1.5", "")),
          "store": pick(["\(10 + number(below: 40))"], rare: [""]),
          "name": pick(names, rare: ["\"\"", "\"NA\""]),
          "note": pick(["\"note \(number(below: 1000)) of many words\"", ""], rare: ["\"\""]),
          "price": pick(
            ["\(number(below: 500)).\(10 + number(below: 90))", "-3", "0.5"],
            rare: ["1e3", "12345678901234567.0001"] + bad("\"free\"")),
          "rebate": pick(["0.25", "", "7"], rare: ["1e-2"]),
          "share": pick(["0.\(number(below: 99))", "0", ""], rare: ["-0.0", "1e300"]),
          "size": pick(["\(number(below: 256))"], rare: bad("256", "-1")),
          "paid": pick(["true", "false", ""], rare: ["\"yes\""] + bad("\"perhaps\"")),
          "at": pick(
            ["\"2024-0\(1 + number(below: 9))-15 10:\(10 + number(below: 50)):00.25\""],
            rare: ["\"1960-01-01\"", "\"infinity\""] + bad("\"2024-13-45\"")),
          "due": pick(["\"2023-12-31\"", "\"1969-07-20\"", ""]),
          "channel": pick(["\"web\"", "\"shop\"", "\"phone\"", ""], rare: bad("\"fax\"")),
          "weight": pick(["1.5", "0.1", ""], rare: bad("1e60")),
          "delta": pick(["-32768", "12", ""], rare: bad("32768")),
          "items": pick(["[1,2]", "[]", ""], rare: bad("[1.5]")),
        ]
      })
  }

  /// Writes the tables, and returns the configuration of a job on them, whose name lacks its suffix.
  static func configure(
    _ job: (name: String, isJoin: Bool), seed: UInt64, rows: Int, in folder: TemporaryFolder
  ) throws -> JobConfiguration {
    var tables = RandomSales(seed: seed)
    let stores = job.isJoin ? [try folder.write("stores", tables.stores(30))] : []
    var configuration = JobConfiguration(
      job: job.name, inputs: try stores + [folder.write("sales", tables.sales(rows))],
      output: folder.file("out"))
    configuration.secondTableStart = job.isJoin ? 1 : nil
    configuration.tableOutput = TableOutput(seed % 4 < 2 ? .csv : .jsonLines)
    configuration.badRecordLimit = rows
    configuration.overwrites = true
    configuration.syncs = false
    return configuration
  }
}
