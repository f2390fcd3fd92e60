import CycladesMapReduce

struct BatchSum: BatchJob {
  typealias Key = String

  static let name = "sum-batches"
  static let columns: [BatchColumn] = [.string("city"), .integer("amount")]

  init(arguments: [String]) {}

  func map(_ batch: borrowing ColumnBatch, into output: inout BatchOutput<Self>) throws {
    let amounts = try batch.integers("amount")
    try output.emit(by: "city") { row in amounts[row] }
  }

  static func combine(_ total: inout Int, _ amount: Int) { total += amount }
}
