import CycladesMapReduce

struct Deliveries: JoinJob {
  struct Parcel: PlainRecord { var saleId: Int, carrier: String }
  struct Sale: PlainRecord { var id: Int, quantity: Int }
  struct Line: PlainRecord { var sale: Int, carrier: String, quantity: Int }

  static let name = "deliveries"

  init(arguments: [String]) {}

  func key(_ parcel: Parcel) -> Int? { parcel.saleId }
  func key(second sale: Sale) -> Int? { sale.id }

  func join(_ parcel: Parcel, _ sale: Sale, emit: (Line) throws -> Void) throws {
    try emit(Line(sale: sale.id, carrier: parcel.carrier, quantity: sale.quantity))
  }
}
