import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport
import FoundationEssentials
import HeapModule

/// Merges the pages of all shards. A row is passed on only when every shard has shown what follows it.
struct IndexMerge: Sendable {
  private struct Head: Comparable {
    let row: [UInt8]
    let source: Int

    static func < (a: Self, b: Self) -> Bool { a.row.rawSpan.precedes(key: b.row.rawSpan) }
  }

  /// Shards whose leader merges their rows.
  private struct Source {
    var shards: [UInt32]
    /// Those after its head.
    var rows: ArraySlice<[UInt8]> = []
    /// `nil` at the end.
    var request: IndexRequest?
  }

  private let cluster: ActorCluster
  private let name: String
  private let first: IndexRequest
  private var sources: [Source] = []
  private var heads = Heap<Head>()
  /// The sources without a head.
  private var starved: [Int] = []

  /// A small index is filled within this time, so that a query right after a start does not fail.
  private static let fillWaitMax = Duration.seconds(5)

  init(_ request: IndexRequest, name: String, in cluster: ActorCluster) {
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

  mutating func fetchDuePages(waitsForFill: Bool = true) async throws {
    let waitMax = waitsForFill ? Self.fillWaitMax : .zero
    let asksAll = sources.isEmpty ? try await begin(waitMax: waitMax) : false
    while case let due = starved.filter({ sources[$0].rows.isEmpty && sources[$0].request != nil }),
      !due.isEmpty
    {
      for (index, page) in try await fetch(due, waitMax: waitMax) { take(page, from: index) }
    }
    if asksAll { cluster.completeIndexes.note(first, at: cluster.now) }
  }

  private mutating func add(_ source: Source) {
    starved.append(sources.count)
    sources.append(source)
  }

  private mutating func take(_ page: IndexRequest.Page, from index: Int) {
    let source = sources[index]
    if let read = page.shards, !source.shards.allSatisfy(read.contains) {
      add(Source(shards: source.shards.filter { !read.contains($0) }, request: source.request))
      sources[index].shards = source.shards.filter(read.contains)
    }
    sources[index].rows = page.rows[...]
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
    if let claim = first.claimOfValue, byLeader.count < cluster.options.shards,
      byLeader.count == 1 || cluster.completeIndexes.isRecent(first, at: cluster.now),
      case let home = UInt32(claim.shard(among: cluster.options.shards)),
      let index = byLeader.firstIndex(where: { $0.contains(home) })
    {
      var request = first
      request.claim = ExactString(claim)
      var page = try await fetch(request, from: home, and: byLeader[index], waitMax: waitMax)
      if let owner = page.owner, owner < cluster.options.shards {
        page = try await fetch(first, from: owner, and: [], waitMax: waitMax)
      } else if page.rest == nil, let read = page.shards {
        all[index].shards.removeAll(where: read.contains)
      }
      if !page.rows.isEmpty { all = [] }
      add(Source(shards: [], rows: page.rows[...]))
    }
    for source in all where !source.shards.isEmpty { add(source) }
    return !all.isEmpty
  }

  mutating func next() async throws -> [UInt8]? {
    try await fetchDuePages()
    while let source = starved.popLast() {
      if let row = sources[source].rows.popFirst() { heads.insert(Head(row: row, source: source)) }
    }
    guard let head = first.range.isDescending ? heads.popMax() : heads.popMin() else { return nil }
    starved.append(head.source)
    return head.row
  }

  private func fetch(_ indices: [Int], waitMax: Duration) async throws -> [(Int, IndexRequest.Page)]
  {
    @Sendable func page(of index: Int) async throws -> (Int, IndexRequest.Page) {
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
    async throws -> IndexRequest.Page
  {
    var request = request
    if others.count > 1 || request.claim != nil { request.shards = ShardSet(others) }
    let shard = Int(shard)
    let call = Request(actor: .shard(shard), invocation: try request.invocation())
    var waited = Duration.zero
    while true {
      do {
        return try await cluster.submit(call, to: shard).decoded(droppingUnknownFields: true)
      } catch let error as ActorError {
        guard error.code == .indexIncomplete, waited < min(waitMax, cluster.options.callTimeout)
        else {
          var reason = error.message
          if error.code == .timeout, cluster.client?.link.isOutdated != true {
            reason = "no leader has answered within `callTimeout`"
          }
          throw ActorError(
            error.code, call.actor, .notDone,
            "the index \"\(name)\" of \(request.type!.text) was not read: \(reason)")
        }
        let pause = .milliseconds(10) + waited / 4
        await cluster.tasks.sleep(pause)
        waited += pause
      }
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
