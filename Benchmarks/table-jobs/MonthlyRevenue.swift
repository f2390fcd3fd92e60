import CycladesMapReduce
import FoundationEssentials

struct MonthlyRevenue: TypedJob {
  struct Sale: PlainRecord {
    var soldAt: Date, channel: String, quantity: Int, unitPrice: FixedDecimal
  }
  struct Month: PlainRecord { var channel: String, year: Int, month: Int }

  static let name = "revenue"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ sale: Sale, emit: (Month, FixedDecimal) throws -> Void) throws {
    let day = Day(sale.soldAt)
    try emit(
      Month(channel: sale.channel, year: day.year, month: day.month),
      sale.unitPrice * FixedDecimal(sale.quantity))
  }

  func reduce(_ month: Month, _ amounts: some Sequence<FixedDecimal>) -> FixedDecimal {
    amounts.reduce(0, +)
  }
}
