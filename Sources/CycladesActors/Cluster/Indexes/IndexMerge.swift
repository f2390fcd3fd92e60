import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import FoundationEssentials
import HeapModule

/// Merges the pages of all shards. A row is passed on only when every shard has shown what follows it.
struct IndexMerge: Sendable {
  /// What the shards send of the rows.
  enum Content {
    case keys, states, count
  }

  typealias Row = (key: [UInt8], state: StoredState?)
  private typealias Page = (header: IndexRequest.Page, states: [StoredState])

  private struct Head: Comparable {
    let row: Row
    let source: Int

    static func == (a: Self, b: Self) -> Bool { a.row.key == b.row.key }
    static func < (a: Self, b: Self) -> Bool { a.row.key.rawSpan.precedes(key: b.row.key.rawSpan) }
  }

  /// Shards whose leader merges their rows.
  private struct Source {
    var shards: [UInt32]
    /// Those after its head.
    var rows: ArraySlice<Row> = []
    /// `nil` at the end.
    var request: IndexRequest?
  }

  private let cluster: ActorCluster
  private let name: String
  private let first: IndexRequest
  private let content: Content
  /// How many rows are wanted from all leaders together; `nil` for all.
  private var wanted: Int?
  /// With `Content.count`, the rows so far.
  private(set) var count = 0
  private var sources: [Source] = []
  private var heads = Heap<Head>()
  /// The sources without a head.
  private var starved: [Int] = []

  /// A small index is filled within this time, so that a query right after a start does not fail.
  private static let fillWaitMax = Duration.seconds(5)

  init(
    _ request: IndexRequest, _ content: Content, wanted: Int?, name: String,
    in cluster: ActorCluster
  ) {
    self.content = content
    self.wanted = wanted
    self.cluster = cluster
    self.name = name
    first = request
  }

  mutating func beginIfComplete() async throws -> Bool {
    do { try await fetchDuePages(waitsForFill: false) } catch let error as ActorError
      where error.code == .indexIncomplete
    {
      return false
    }
    return true
  }

  nonisolated(nonsending) mutating func fetchDuePages(waitsForFill: Bool = true) async throws {
    let waitMax = waitsForFill ? Self.fillWaitMax : .zero
    let asksAll = sources.isEmpty ? try await begin(waitMax: waitMax) : false
    while case let due = starved.filter({ sources[$0].rows.isEmpty && sources[$0].request != nil }),
      !due.isEmpty
    {
      for (index, page) in try await fetch(due, waitMax: waitMax) { take(page, from: index) }
      wanted = wanted.map { min(2 * $0, IndexRequest.mergedCountMax) }
    }
    if asksAll { cluster.completeIndexes.note(first, at: cluster.now) }
  }

  private mutating func add(_ source: Source) {
    starved.append(sources.count)
    sources.append(source)
  }

  private static func rows(of page: Page) -> ArraySlice<Row> {
    page.header.rows.enumerated().map { ($1, $0 < page.states.count ? page.states[$0] : nil) }[...]
  }

  private mutating func take(_ found: Page, from index: Int) {
    let (source, page) = (sources[index], found.header)
    count += page.count ?? 0
    if let read = page.shards, !source.shards.allSatisfy(read.contains) {
      add(Source(shards: source.shards.filter { !read.contains($0) }, request: source.request))
      sources[index].shards = source.shards.filter(read.contains)
    }
    sources[index].rows = Self.rows(of: found)
    guard let rest = page.rest, var request = source.request else {
      return sources[index].request = nil
    }
    request.range = rest
    request.countMax = min(
      2 * request.countMax, IndexRequest.countMax,
      IndexRequest.mergedCountMax / sources[index].shards.count + 1)
    sources[index].request = request
  }

  /// Finds the sources. A unique value is looked for where its claim says, and elsewhere only if it is not there.
  ///
  /// - Returns: Whether all shards are asked.
  private mutating func begin(waitMax: Duration) async throws -> Bool {
    let byLeader = await cluster.shardsByLeader()
    var all = byLeader.map { Source(shards: $0, request: first) }
    if case .count = content {
      // It has no rows by which to tell a hit.
    } else if let claim = first.claimOfValue, byLeader.count < cluster.options.shards,
      byLeader.count == 1 || cluster.completeIndexes.isRecent(first, at: cluster.now),
      case let home = UInt32(claim.shard(among: cluster.options.shards)),
      let index = byLeader.firstIndex(where: { $0.contains(home) })
    {
      var request = first
      request.claim = ExactString(claim)
      var page = try await fetch(request, from: home, and: byLeader[index], waitMax: waitMax)
      if let owner = page.header.owner, owner < cluster.options.shards {
        page = try await fetch(first, from: owner, and: [], waitMax: waitMax)
      } else if page.header.rest == nil, let read = page.header.shards {
        all[index].shards.removeAll(where: read.contains)
      }
      if !page.header.rows.isEmpty { all = [] }
      add(Source(shards: [], rows: Self.rows(of: page)))
    }
    for source in all where !source.shards.isEmpty { add(source) }
    return !all.isEmpty
  }

  nonisolated(nonsending) mutating func next() async throws -> Row? {
    try await fetchDuePages()
    while let source = starved.popLast() {
      if let row = sources[source].rows.popFirst() { heads.insert(Head(row: row, source: source)) }
    }
    guard let head = first.range.isDescending ? heads.popMax() : heads.popMin() else { return nil }
    starved.append(head.source)
    return head.row
  }

  private func fetch(_ indices: [Int], waitMax: Duration) async throws -> [(Int, Page)] {
    @Sendable func page(of index: Int) async throws -> (Int, Page) {
      let source = sources[index]
      return (
        index,
        try await fetch(
          source.request!, from: source.shards[0], and: source.shards, waitMax: waitMax)
      )
    }
    if indices.count == 1 { return [try await page(of: indices[0])] }
    return try await withThrowingTaskGroup { group in
      for index in indices { group.addTask { try await page(of: index) } }
      return try await group.reduce(into: []) { $0.append($1) }
    }
  }

  private func fetch(
    _ request: IndexRequest, from shard: UInt32, and others: [UInt32], waitMax: Duration
  )
    async throws -> Page
  {
    var request = request
    if others.count > 1 || request.claim != nil { request.shards = ShardSet(others) }
    if others.count > 1, request.claim == nil { request.totalMax = share(ofShards: others.count) }
    let shard = Int(shard)
    var waited = Duration.zero
    while true {
      do {
        return try await ask(request, of: shard)
      } catch let error as ActorError {
        guard error.code == .indexIncomplete, waited < min(waitMax, cluster.options.callTimeout)
        else {
          var reason = error.message
          if error.code == .timeout, cluster.client?.link.isOutdated != true {
            reason = "no leader has answered within `callTimeout`"
          }
          throw ActorError(
            error.code, .shard(shard), .notDone,
            "the index \"\(name)\" of \(request.type!.text) was not read: \(reason)")
        }
        let pause = .milliseconds(10) + waited / 4
        await cluster.tasks.sleep(pause)
        waited += pause
      }
    }
  }

  /// A leader's part of the wanted rows. With two standard deviations, it seldom needs a second page.
  private func share(ofShards count: Int) -> Int? {
    guard let wanted else { return nil }
    let share = Double(count) / Double(cluster.options.shards)
    let mean = Double(wanted) * share
    return min(wanted, Int(mean + 2 * (mean * (1 - share)).squareRoot()) + 1)
  }

  private nonisolated(nonsending) func ask(_ request: IndexRequest, of shard: Int) async throws
    -> Page
  {
    switch content {
    case .keys:
      let call = Request(actor: .shard(shard), invocation: try request.invocation())
      return (try await cluster.submit(call, to: shard).decoded(droppingUnknownFields: true), [])
    case .count: return (try await cluster.read(.count(request), of: shard), [])
    case .states:
      // Each state may cost a read.
      let countMax = share(ofShards: request.shards?.shards.count ?? 1) ?? request.countMax
      var states: [StoredState] = []
      let header: IndexRequest.Page = try await cluster.read(
        .states(request, countMax: countMax), of: shard
      ) {
        states.append(StoredState(row: try $0.fieldSpan()))
      }
      return (header, states)
    }
  }
}

/// When a process has last found each unique index complete in all shards.
///
/// An incomplete one may have two actors with one value, and the claim names only one of them.
final class CompleteIndexes: Sendable {
  private let seenAt = Lock<[IndexID: Date]>([:])

  private static let lifetime = 1.0

  fileprivate func note(_ request: IndexRequest, at now: Date) {
    if let index = request.index, index.isUnique { seenAt.withLock { $0[index] = now } }
  }

  fileprivate func isRecent(_ request: IndexRequest, at now: Date) -> Bool {
    let time = request.index.flatMap { index in seenAt.withLock { $0[index] } }
    return time.map { abs(now.timeIntervalSince($0)) < Self.lifetime } ?? false
  }
}
