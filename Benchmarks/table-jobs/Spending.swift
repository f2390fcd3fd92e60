import CycladesMapReduce
import FoundationEssentials

struct Spending: CombiningTypedJob {
  struct Sale: PlainRecord { var customerId: Int, soldAt: Date, unitPrice: FixedDecimal }
  struct Total: PlainRecord { var sales: Int, dearest: FixedDecimal, latest: Date }

  static let name = "spending"
  static let resultLayout = ResultLayout.columns(decimalPlaces: 2)

  init(arguments: [String]) {}

  func map(_ sale: Sale, emit: (Int, Total) throws -> Void) throws {
    try emit(sale.customerId, Total(sales: 1, dearest: sale.unitPrice, latest: sale.soldAt))
  }

  static func combine(_ total: inout Total, _ part: Total) {
    total.sales += part.sales
    total.dearest = max(total.dearest, part.dearest)
    total.latest = max(total.latest, part.latest)
  }
}
