import CycladesMapReduce
import FoundationEssentials

struct LargeSales: MapJob {
  struct Sale: PlainRecord { var id: Int, soldAt: Date, quantity: Int, unitPrice: FixedDecimal }
  struct Line: PlainRecord { var id: Int, day: Day, total: FixedDecimal }

  static let name = "large"
  static let decimalPlaces = 2

  init(arguments: [String]) {}

  func map(_ sale: Sale, emit: (Line) throws -> Void) throws {
    let total = sale.unitPrice * FixedDecimal(sale.quantity)
    if total >= 1000 { try emit(Line(id: sale.id, day: Day(sale.soldAt), total: total)) }
  }
}
