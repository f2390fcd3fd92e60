import CycladesMapReduce

struct Purchases: MultiRowJob {
  struct Row: PlainRecord { var userId: Int, country: String }
  struct SecondRow: PlainRecord { var userId: Int, amount: Int }
  struct Part: PlainRecord { var country: String?, amount: Int? }

  static let name = "join"
  static let resultLayout = ResultLayout.columns
  static let unknown = JobCounter(0, "purchases of unknown users")
  static let counters = [unknown]

  init(arguments: [String]) {}

  func map(_ user: Row, emit: (Int, Part) throws -> Void) throws {
    try emit(user.userId, Part(country: user.country))
  }

  func map(second purchase: SecondRow, emit: (Int, Part) throws -> Void) throws {
    try emit(purchase.userId, Part(amount: purchase.amount))
  }

  func reduce(_ user: Int, _ parts: some Sequence<Part>, emit: (Part) throws -> Void) throws {
    var country: String?
    for part in parts {
      if part.amount == nil {
        country = part.country
      } else if country == nil {
        Self.unknown.increment()
      } else {
        try emit(Part(country: country, amount: part.amount))
      }
    }
  }
}
