import CycladesMapReduce

struct Page: Codable { var rank: Double, links: [Int] }

struct Links: TypedJob {
  struct Row: PlainRecord { var src: Int, dst: Int }

  static let name = "links"

  init(arguments: [String]) {}

  func map(_ edge: Row, emit: (Int, Int) throws -> Void) throws { try emit(edge.src, edge.dst) }

  func reduce(_ page: Int, _ links: some Sequence<Int>) -> Page {
    Page(rank: 1, links: Set(links).sorted())
  }
}

struct Rank: CombiningTypedJob {
  struct Row: Decodable { var key: Int, value: Page }

  static let name = "rank"

  init(arguments: [String]) {}

  func map(_ row: Row, emit: (Int, Page) throws -> Void) throws {
    let page = row.value
    try emit(row.key, Page(rank: 0.15, links: page.links))
    let share = Page(rank: 0.85 * page.rank / Double(page.links.count), links: [])
    for link in page.links { try emit(link, share) }
  }

  static func combine(_ total: inout Page, _ part: Page) {
    total.rank += part.rank
    if !part.links.isEmpty { total.links = part.links }
  }
}
