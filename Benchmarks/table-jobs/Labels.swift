import CycladesMapReduce

struct Labels: JoinJob {
  struct Store: PlainRecord { var id: Int, city: String }
  struct Sale: PlainRecord { var id: Int, storeId: Int?, quantity: Int }
  struct Line: PlainRecord { var sale: Int, city: String, quantity: Int }

  static let name = "labels"

  init(arguments: [String]) {}

  func key(_ store: Store) -> Int? { store.id }
  func key(second sale: Sale) -> Int? { sale.storeId }

  func join(_ store: Store, _ sale: Sale, emit: (Line) throws -> Void) throws {
    try emit(Line(sale: sale.id, city: store.city, quantity: sale.quantity))
  }
}
