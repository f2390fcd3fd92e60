import CycladesMapReduce

struct CombinedSum: CombiningTypedJob {
  struct Row: PlainRecord { var city: String, amount: Int }

  static let name = "sum-combined"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, Int) throws -> Void) throws {
    try emit(row.city, row.amount)
  }

  static func combine(_ total: inout Int, _ amount: Int) { total += amount }
}
