import CycladesMapReduce
import Foundation

/// Shows an instant in each way that a job's code can.
struct Clock: TypedJob {
  struct Row: Decodable { var at: Date, day: Day }

  static let name = "clock"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (String, Day) throws -> Void) throws {
    let formatter = DateFormatter()
    formatter.dateFormat = "dd HH"
    let parts = Calendar.current.dateComponents([.day, .hour], from: row.at)
    try emit("\(formatter.string(from: row.at)), \(parts.day ?? 0) \(parts.hour ?? 0)", row.day)
  }

  func reduce(_: String, _ days: some Sequence<Day>) -> Day? { days.max() }
}
