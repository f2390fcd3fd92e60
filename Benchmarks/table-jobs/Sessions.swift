import CycladesMapReduce
import FoundationEssentials

struct Sessions: MultiRowJob {
  struct Row: PlainRecord { var userId: Int, at: Date }
  struct Session: PlainRecord { var start: Date, end: Date, events: Int }

  static let name = "sessions"
  static let resultLayout = ResultLayout.columns

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Date) throws -> Void) throws { try emit(row.userId, row.at) }

  func reduce(_ user: Int, _ times: some Sequence<Date>, emit: (Session) throws -> Void) throws {
    let times = times.sorted()
    var first = 0
    for next in 1...times.count
    where next == times.count || times[next].timeIntervalSince(times[next - 1]) > 1800 {
      try emit(Session(start: times[first], end: times[next - 1], events: next - first))
      first = next
    }
  }
}
