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
    let search = (state.indexes ?? IndexTable()).search(
      range, in: state.runs, countMax: min(max(1, countMax), Self.countMax))
    runtime.reader.finish(search, decode: { $0 }) { result in
      guard runtime.workers != nil else { return }
      switch result {
      case .success(let found):
        runtime.coldReadCounts[Int(shard)] += found.readCount
        answer(reply(Page(rows: found.keys, rest: found.rest)))
      case .failure(let error) where error.isPermanent: answer(error.result(.notDone).encoded)
      case .failure: answer(nil)
      }
    }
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
