import CycladesReplication
import CycladesState

/// Finds a page of an index and the states of its actors. Each state comes from the copy of its shard in which
/// its row was found, so that it has the value of that row.
final class IndexedStateLookup {
  /// A class, because copying a shard's value retains dozens of objects.
  private final class Copy {
    let state: ActorShard
    /// The last row that it gave.
    let last: [UInt8]

    init(_ state: ActorShard, last: [UInt8]) {
      self.state = state
      self.last = last
    }
  }

  private let query: IndexRequest
  private let countMax: Int
  private let runtime: ActorRuntime
  /// In the order of the searches.
  private var copies: [(shard: UInt32, copy: Copy)] = []
  private var page = IndexRequest.Page(rows: [])
  private var states: [StoredState] = []
  private var byteCount = 0

  init(_ query: IndexRequest, countMax: Int, _ runtime: ActorRuntime) {
    self.query = query
    self.countMax = max(1, countMax)
    self.runtime = runtime
  }

  func serve(
    in shard: UInt32, failed: @escaping (SmallBytes?) -> Void,
    _ done: @escaping (IndexRequest.Page, [StoredState]) -> Void
  ) {
    query.serve(in: shard, runtime, failed: failed) { [self] shard, state, last in
      copies.append((shard, Copy(state, last: last)))
    } done: { [self] found in
      page = found
      readStates(failed: failed, done)
    }
  }

  /// One at a time, because only their sizes tell where the page ends.
  private func readStates(
    failed: @escaping (SmallBytes?) -> Void,
    _ done: @escaping (IndexRequest.Page, [StoredState]) -> Void
  ) {
    while states.count < min(page.rows.count, countMax), byteCount < runtime.options.pageBytes {
      let row = page.rows[states.count]
      let key = row[((row.lastIndex(of: KeyRange.groupEnd) ?? 0) + 1)...]
      let actor = ActorAddress(
        type: query.type?.text ?? "", key: String(decoding: key, as: UTF8.self))
      let (shard, name) = (runtime.shard(of: actor), Reply.bytes(actor.append))
      let found = copies.first {
        $0.shard == shard && !query.range.reaches($0.copy.last, before: row)
      }
      switch found?.copy.state.locate(name.rawSpan) ?? .memory(nil) {
      case .memory(let state): add(state)
      case .runs(let lookup):
        var (isInline, isRead) = (true, false)
        runtime.reader.finish(lookup) {
          (state: StoredState(found: $0), readCount: $0.readCount)
        } done: { [self] result in
          guard runtime.workers != nil else { return }
          switch result {
          case .success(let found):
            runtime.coldReadCounts[Int(shard)] += found.readCount
            add(found.state)
            isRead = true
            if !isInline { readStates(failed: failed, done) }
          case .failure(let error): failed(error.isPermanent ? error.result(.notDone).encoded : nil)
          }
        }
        isInline = false
        if !isRead { return }
      }
    }
    if states.count < page.rows.count {
      page.rows.removeSubrange(states.count...)
      var rest = query.range
      rest.skip(through: page.rows[states.count - 1])
      page.rest = rest
    }
    done(page, states)
  }

  /// A row without a state gets one that fails to decode.
  private func add(_ state: StoredState?) {
    states.append(state ?? StoredState())
    byteCount += state?.byteCount ?? 0
  }
}
