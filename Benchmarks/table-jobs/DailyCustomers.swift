import CycladesMapReduce
import FoundationEssentials

struct DailyCustomers: TypedJob {
  struct Sale: PlainRecord { var soldAt: Date, customerId: Int }

  static let name = "customers"

  init(arguments: [String]) {}

  func map(_ sale: Sale, emit: (Day, Int) throws -> Void) throws {
    try emit(Day(sale.soldAt), sale.customerId)
  }

  func reduce(_ day: Day, _ customers: some Sequence<Int>) -> Int { Set(customers).count }
}
