import CycladesMapReduce
import FastCodableMacro

#if Macros
  struct CombinedSum: CombiningTypedJob {
    @FastCodable struct Row { var city: String, amount: Int }

    static let name = "sum-macro"

    init(arguments: [String]) {}

    func map(_ row: Row, emit: (String, Int) throws -> Void) throws {
      try emit(row.city, row.amount)
    }

    static func combine(_ total: inout Int, _ amount: Int) { total += amount }
  }
#endif
