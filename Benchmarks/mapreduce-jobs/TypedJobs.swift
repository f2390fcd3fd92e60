import CycladesMapReduce
import FastCodableMacro

// The two `groupby` queries of the benchmark on TPC-H's lineitem, as typed jobs with the macro.

@FastCodable struct Amounts {
  var quantity: Int
  var cents: Int

  init(_ quantity: Int, price: Double) {
    (self.quantity, cents) = (quantity, Int((price * 100).rounded()))
  }
}

@FastCodable struct PriceTotals {
  var count = 0
  var quantity = 0
  var cents = 0

  init(of values: some Sequence<Amounts>) {
    for value in values {
      (count, quantity, cents) = (count + 1, quantity + value.quantity, cents + value.cents)
    }
  }
}

struct TypedFlags: TypedJob {
  @FastCodable struct Row {
    var lReturnFlag: String
    var lLineStatus: String
    var lQuantity: Int
    var lExtendedPrice: Double
  }

  @FastCodable struct Key {
    var flag: String
    var status: String
  }

  static let name = "typed-flags"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Key, Amounts) throws -> Void) throws {
    try emit(
      Key(flag: row.lReturnFlag, status: row.lLineStatus),
      Amounts(row.lQuantity, price: row.lExtendedPrice))
  }

  func reduce(_ key: Key, _ values: some Sequence<Amounts>) -> PriceTotals {
    PriceTotals(of: values)
  }
}

struct TypedParts: TypedJob {
  @FastCodable struct Row {
    var lPartKey: Int
    var lQuantity: Int
    var lExtendedPrice: Double
  }

  static let name = "typed-parts"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Amounts) throws -> Void) throws {
    try emit(row.lPartKey, Amounts(row.lQuantity, price: row.lExtendedPrice))
  }

  func reduce(_ key: Int, _ values: some Sequence<Amounts>) -> PriceTotals {
    PriceTotals(of: values)
  }
}
