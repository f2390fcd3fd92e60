import CycladesMapReduce

struct Revenue: TypedJob {
  struct Row: PlainRecord { var city: String, quantity: Int, unitPrice: FixedDecimal? }
  static let name = "revenue"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, FixedDecimal) throws -> Void) throws {
    if let price = row.unitPrice { try emit(row.city, price * FixedDecimal(row.quantity)) }
  }

  func reduce(_ city: String, _ amounts: some Sequence<FixedDecimal>) -> FixedDecimal {
    amounts.reduce(0, +)
  }
}

var jobs = JobRegistry()
jobs.register(Revenue.self)
await JobProgram.run(jobs: jobs)
