import CycladesMapReduce

struct PlainSum: TypedJob {
  struct Row: PlainRecord { var city: String, amount: Int }

  static let name = "sum"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, Int) throws -> Void) throws { try emit(row.city, row.amount) }

  func reduce(_ city: String, _ amounts: some Sequence<Int>) -> Int { amounts.reduce(0, +) }
}
