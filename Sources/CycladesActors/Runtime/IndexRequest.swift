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
  }

  /// The index must be complete, if one is given.
  var type: ExactString?
  var index: IndexID?
  var range: KeyRange
  var countMax: Int

  static let method = "index"
  static let countMax = 1024
  /// A page takes one search for each gap in it, and for each few thousand removed rows.
  private static let searchesMax = 8

  func invocation() throws -> Invocation {
    Invocation(method: Self.method, arguments: Arguments([try SmallBytes(encoding: self)]))
  }

  func serve(in shard: UInt32, _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void) {
    runtime.confirmRead(of: shard) { machine in
      guard let state = machine?.state else { return answer(nil) }
      if let reason = incompleteness(in: state, runtime) {
        return answer(CallResult.failure(.indexIncomplete, reason).encoded)
      }
      search(state, in: shard, runtime, answer) { try? SmallBytes(encoding: $0) }
    }
  }

  /// - Parameter reply: Makes the answer of the page.
  func search(
    _ state: ActorShard, in shard: UInt32, _ runtime: ActorRuntime,
    _ answer: @escaping (SmallBytes?) -> Void, reply: @escaping (Page) -> SmallBytes?
  ) {
    search(state, after: [], number: 0, in: shard, runtime, answer, reply)
  }

  private func search(
    _ state: ActorShard, after earlier: [[UInt8]], number: Int, in shard: UInt32,
    _ runtime: ActorRuntime, _ answer: @escaping (SmallBytes?) -> Void,
    _ reply: @escaping (Page) -> SmallBytes?
  ) {
    let countMax = min(max(1, countMax), Self.countMax)
    let (part, afterGap) = state.indexGaps?.divide(range) ?? (range, nil)
    let search = (state.indexes ?? IndexTable()).search(
      part, in: state.runs, countMax: countMax - earlier.count,
      lookahead: min(1 << (3 * number), 4096))
    let (learn, epoch) = (state.indexGaps?.beginSearch(), state.epoch)
    runtime.reader.finish(search, decode: { $0 }) { result in
      learn?((try? result.get())?.deadRanges ?? [])
      guard runtime.workers != nil else { return }
      switch result {
      case .success(let found):
        runtime.coldReadCounts[Int(shard)] += found.readCount
        let page = Page(rows: earlier + found.keys, rest: found.rest.map(rest) ?? afterGap)
        guard let rest = page.rest, page.rows.count < countMax, number + 1 < Self.searchesMax else {
          return answer(reply(page))
        }
        runtime.later {
          guard let state = runtime.access.machine(of: shard)?.state, state.epoch == epoch else {
            return answer(reply(page))
          }
          IndexRequest(type: type, index: index, range: rest, countMax: countMax).search(
            state, after: page.rows, number: number + 1, in: shard, runtime, answer, reply)
        }
      case .failure(let error) where error.isPermanent: answer(error.result(.notDone).encoded)
      case .failure: answer(nil)
      }
    }
  }

  /// What is left of the whole range, given what is left of its first part.
  private func rest(from part: KeyRange) -> KeyRange {
    var rest = range
    if range.isDescending { rest.upper = part.upper } else { rest.lower = part.lower }
    return rest
  }

  private func incompleteness(in state: ActorShard, _ runtime: ActorRuntime) -> String? {
    guard let type, let index else { return nil }
    let entry = state.indexes?.catalog.types[type]
    if entry?.complete.contains(index) == true { return nil }
    guard runtime.indexes[type]?.contains(where: { $0.id == index }) == true else {
      return
        "the release on node \(runtime.node) does not declare it. Finish the rollout, also to this caller"
    }
    guard let fill = entry?.fill else {
      return "its fill has not begun. Retry later"
    }
    if let problem = fill.problem { return "it cannot be filled because of \(problem)" }
    return
      "it has \(fill.visitedCount) of this shard's \(state.countByType[type.text] ?? 0) actors. "
      + "Retry later"
  }
}
