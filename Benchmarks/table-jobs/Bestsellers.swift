import CycladesMapReduce

struct Bestsellers: MultiRowJob {
  struct Sale: PlainRecord { var storeId: Int, product: String }
  struct Line: PlainRecord { var product: String, sales: Int }

  static let name = "bestsellers"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ sale: Sale, emit: (Int, String) throws -> Void) throws {
    try emit(sale.storeId, sale.product)
  }

  func reduce(_ store: Int, _ products: some Sequence<String>, emit: (Line) throws -> Void) throws {
    var counts: [String: Int] = [:]
    for product in products { counts[product, default: 0] += 1 }
    let ranked = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
    for (product, sales) in ranked.prefix(3) { try emit(Line(product: product, sales: sales)) }
  }
}
