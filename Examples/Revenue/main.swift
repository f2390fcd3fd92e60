import CycladesMapReduce
import FoundationEssentials

struct Revenue: TypedJob {
  struct Row: Decodable { var city: String, quantity: Int, unitPrice: Decimal? }
  static let name = "revenue"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, Decimal) throws -> Void) throws {
    if let price = row.unitPrice { try emit(row.city, price * Decimal(row.quantity)) }
  }

  func reduce(_ city: String, _ amounts: some Sequence<Decimal>) -> Decimal {
    amounts.reduce(0, +)
  }
}

var jobs = JobRegistry()
jobs.register(Revenue.self)
await JobProgram.run(jobs: jobs)
