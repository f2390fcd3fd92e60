import CycladesMapReduce
import FoundationEssentials

// The jobs on sales with nothing but `Codable` and Foundation, to measure that path.

struct CodableRevenue: TypedJob {
  struct Row: Decodable { var soldAt: Date, channel: String, quantity: Int, unitPrice: Decimal }
  struct Key: Codable { var channel: String, year: Int, month: Int }

  static let name = "revenue-codable"
  static let resultLayout = ResultLayout.columns
  let calendar = Calendar(identifier: .gregorian)

  init(arguments: [String]) {}

  func map(_ sale: Row, emit: (Key, Decimal) throws -> Void) throws {
    let day = calendar.dateComponents([.year, .month], from: sale.soldAt)
    try emit(
      Key(channel: sale.channel, year: day.year ?? 0, month: day.month ?? 0),
      sale.unitPrice * Decimal(sale.quantity))
  }

  func reduce(_ key: Key, _ amounts: some Sequence<Decimal>) -> Decimal { amounts.reduce(0, +) }
}

struct CodableBestsellers: MultiRowJob {
  struct Row: Decodable { var storeId: Int, product: String }
  struct Line: Codable { var product: String, sales: Int }

  static let name = "bestsellers-codable"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ sale: Row, emit: (Int, String) throws -> Void) throws {
    try emit(sale.storeId, sale.product)
  }

  func reduce(_ store: Int, _ products: some Sequence<String>, emit: (Line) throws -> Void) throws {
    var counts: [String: Int] = [:]
    for product in products { counts[product, default: 0] += 1 }
    for (product, sales) in counts.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }).prefix(3)
    {
      try emit(Line(product: product, sales: sales))
    }
  }
}

struct CodableCustomers: TypedJob {
  struct Row: Decodable { var soldAt: Date, customerId: Int }

  static let name = "customers-codable"

  init(arguments: [String]) {}

  func map(_ sale: Row, emit: (Int, Int) throws -> Void) throws {
    try emit(Int(sale.soldAt.timeIntervalSince1970) / 86_400, sale.customerId)
  }

  func reduce(_ day: Int, _ customers: some Sequence<Int>) -> Int { Set(customers).count }
}

struct CodableLabels: MultiRowJob {
  struct Row: Decodable { var id: Int, city: String }
  struct SecondRow: Decodable { var id: Int, storeId: Int, quantity: Int }
  struct Part: Codable { var sale: Int?, city: String?, quantity: Int? }

  static let name = "labels-codable"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ store: Row, emit: (Int, Part) throws -> Void) throws {
    try emit(store.id, Part(city: store.city))
  }

  func map(second sale: SecondRow, emit: (Int, Part) throws -> Void) throws {
    try emit(sale.storeId, Part(sale: sale.id, quantity: sale.quantity))
  }

  func reduce(_ store: Int, _ parts: some Sequence<Part>, emit: (Part) throws -> Void) throws {
    var city: String?
    for part in parts {
      if part.sale == nil {
        city = part.city
      } else if city != nil {
        try emit(Part(sale: part.sale, city: city, quantity: part.quantity))
      }
    }
  }
}

struct CodableDeliveries: MultiRowJob {
  struct Row: Decodable { var saleId: Int, carrier: String }
  struct SecondRow: Decodable { var id: Int, quantity: Int }
  struct Part: Codable { var carrier: String?, quantity: Int? }

  static let name = "deliveries-codable"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ parcel: Row, emit: (Int, Part) throws -> Void) throws {
    try emit(parcel.saleId, Part(carrier: parcel.carrier))
  }

  func map(second sale: SecondRow, emit: (Int, Part) throws -> Void) throws {
    try emit(sale.id, Part(quantity: sale.quantity))
  }

  func reduce(_ sale: Int, _ parts: some Sequence<Part>, emit: (Part) throws -> Void) throws {
    var carriers: [String] = []
    for part in parts {
      if let carrier = part.carrier {
        carriers.append(carrier)
      } else {
        for carrier in carriers { try emit(Part(carrier: carrier, quantity: part.quantity)) }
      }
    }
  }
}
