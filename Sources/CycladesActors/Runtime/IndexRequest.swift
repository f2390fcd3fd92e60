import CycladesReplicated
import CycladesReplication
import CycladesState

/// Asks for a page of an index, as a call to `ActorAddress.shard`.
struct IndexRequest: Codable {
  struct Page: Codable, Sendable {
    /// The keys of the rows.
    var rows: [[UInt8]]
    /// `nil` at the end.
    var rest: KeyRange?
    /// The shards that it is of, if the request had `shards`.
    var shards: ShardSet?
    /// In place of all that: the shard of the actor that has the `claim`, which another leader has.
    var owner: UInt32?
    /// For `ReadRequest.count`.
    var count: Int?
  }

  /// Hears of each copy of a shard that has given rows, and of the last of them.
  typealias Witness = (_ shard: UInt32, ActorShard, _ last: [UInt8]) -> Void

  /// The index must be complete, if one is given.
  var type: ExactString?
  var index: IndexID?
  var range: KeyRange
  /// For each shard.
  var countMax: Int
  /// Further shards. Those that have the same leader are merged into the page. It needs cluster version 9.
  var shards: ShardSet?
  /// The most rows of the merged page. It is set only with `shards`, so older nodes never get it.
  var totalMax: Int?
  /// For the lookup of a unique value: the key of its `UniqueClaim`, which is in the shard that is asked.
  var claim: ExactString?

  static let method = "index"
  static let countMax = 1024
  /// For all shards of a page together, which bounds the reactor's time for it.
  static let mergedCountMax = 4096
  /// A page takes one search for each gap in it, and for each few thousand removed rows.
  private static let searchesMax = 8

  /// The key of the `UniqueClaim`, if the range is that of one value of a unique index.
  var claimOfValue: String? {
    guard index?.isUnique == true, let group = range.group,
      range.lower + [KeyRange.groupEnd] == group
    else { return nil }
    return UniqueClaim.actor(for: Array(range.lower.dropFirst(RowKey.indexed.count))).key
  }

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  func serve(in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void) {
    serve(in: shard, runtime, failed: answer) { answer(try? SmallBytes(encoding: $0)) }
  }

  /// - Parameter answer: Takes the answer in place of a page.
  func serve(
    in shard: UInt32, _ runtime: ActorRuntime, failed answer: @escaping (SmallBytes?) -> Void,
    witness: Witness? = nil, done reply: @escaping (Page) -> Void
  ) {
    runtime.confirmReads(of: shard, and: shards) { replicas in
      guard let own = replicas.first?.machine else { return answer(nil) }
      let read = replicas.map(\.shard)
      for (_, machine) in replicas {
        guard let reason = incompleteness(in: machine, runtime) else { continue }
        return answer(CallResult.failure(.indexIncomplete, reason).encoded)
      }

      func searchAll() { search(read, runtime, witness, failed: answer, reply) }
      guard let claim else { return searchAll() }
      // Only a hit counts. A miss is certain once every shard has said that its index is complete.
      findOwner(of: claim, in: own.state, runtime) { owner in
        guard let owner else { return searchAll() }
        guard read.contains(owner) else {
          return reply(Page(rows: [], owner: owner))
        }
        search([owner], runtime, witness, failed: answer) {
          $0.rows.isEmpty ? runtime.later(searchAll) : reply(Page(rows: $0.rows, shards: shards))
        }
      }
    }
  }

  private func findOwner(
    of claim: ExactString, in state: ActorShard, _ runtime: ActorRuntime,
    _ done: @escaping (UInt32?) -> Void
  ) {
    func found(_ stored: StoredState?) {
      done((try? stored?.bytes.decoded() as UniqueClaim?).map { runtime.shard(of: $0.owner) })
    }
    let name = Reply.bytes(ActorAddress(type: UniqueClaim.typeName, key: claim.text).append)
    switch state.locate(name.rawSpan) {
    case .memory(let stored): found(stored)
    case .runs(let lookup):
      runtime.reader.finish(lookup, decode: { StoredState(found: $0) }) { stored in
        runtime.later { found(try? stored.get()) }
      }
    }
  }

  /// Merges the pages of some shards, as far as all of them have come.
  private func search(
    _ read: [UInt32], _ runtime: ActorRuntime, _ witness: Witness?,
    failed: @escaping (SmallBytes?) -> Void, _ done: @escaping (Page) -> Void
  ) {
    var merged = MergedRows(range, countMax: totalMax)
    var waiting = 1
    var hasFailed = false
    func add(_ page: Page?) {
      if let page { merged.add(page.rows, leaving: page.rest) }
      waiting -= 1
      guard waiting == 0, !hasFailed else { return }
      done(Page(rows: merged.rows, rest: merged.rest, shards: shards.map { _ in ShardSet(read) }))
    }
    var part = self
    for shard in read {
      guard let machine = runtime.access.machine(of: shard) else {
        return exchange(&hasFailed, with: true) ? () : failed(nil)
      }
      part.range = merged.covered
      let state = machine.state
      guard state.mayHaveIndexRows(in: part.range) else { continue }
      waiting += 1
      part.search(state, in: shard, runtime, witness: witness) {
        if !exchange(&hasFailed, with: true) { failed($0) }
      } done: {
        add($0)
      }
    }
    add(nil)
  }

  /// - Parameter failed: Takes the answer in place of a page.
  func search(
    _ state: ActorShard, after earlier: [[UInt8]] = [], number: Int = 0, in shard: UInt32,
    _ runtime: ActorRuntime, witness: Witness? = nil, failed: @escaping (SmallBytes?) -> Void,
    done: @escaping (Page) -> Void
  ) {
    let countMax = min(max(1, countMax), Self.countMax)
    let (part, afterGap) = state.indexGaps?.divide(range) ?? (range, nil)
    let search = (state.indexes ?? IndexTable()).search(
      part, in: state.runs, countMax: countMax - earlier.count,
      lookahead: min(1 << (3 * number), 4096))
    let (learn, epoch) = (state.indexGaps?.beginSearch(), state.epoch)
    // Only a witness keeps the copy, because writes to the shard would have to copy what it shares.
    let report = witness.map { witness in { witness(shard, state, $0) } }
    runtime.reader.finish(search, decode: { $0 }) { result in
      learn?((try? result.get())?.deadRanges ?? [])
      guard runtime.workers != nil else { return }
      switch result {
      case .success(let found):
        runtime.coldReadCounts[Int(shard)] += found.readCount
        if let last = found.keys.last { report?(last) }
        let page = Page(rows: earlier + found.keys, rest: found.rest.map(rest) ?? afterGap)
        guard let rest = page.rest, page.rows.count < countMax, number + 1 < Self.searchesMax else {
          return done(page)
        }
        runtime.later {
          guard let state = runtime.access.machine(of: shard)?.state, state.epoch == epoch else {
            return done(page)
          }
          IndexRequest(type: type, index: index, range: rest, countMax: countMax).search(
            state, after: page.rows, number: number + 1, in: shard, runtime, witness: witness,
            failed: failed,
            done: done)
        }
      case .failure(let error) where error.isPermanent: failed(error.result(.notDone).encoded)
      case .failure: failed(nil)
      }
    }
  }

  /// What is left of the whole range, given what is left of its first part.
  private func rest(from part: KeyRange) -> KeyRange {
    var rest = range
    if range.isDescending { rest.upper = part.upper } else { rest.lower = part.lower }
    return rest
  }

  /// It takes the machine, because copying a shard's value retains dozens of objects.
  private func incompleteness(in machine: TypedMachine<ActorShard>, _ runtime: ActorRuntime)
    -> String?
  {
    guard let type, let index else { return nil }
    let entry = machine.state.indexes?.catalog.types[type]
    if entry?.complete.contains(index) == true { return nil }
    guard runtime.indexes[type]?.contains(where: { $0.id == index }) == true else {
      return
        "the release on node \(runtime.node) does not declare it. Finish the rollout, also to this caller"
    }
    guard let fill = entry?.fill else {
      return "its fill has not begun. Retry later"
    }
    if let problem = fill.problem { return "it cannot be filled because of \(problem)" }
    let count = machine.state.countByType[type.text] ?? 0
    return "it has \(fill.visitedCount) of this shard's \(count) actors. Retry later"
  }
}
