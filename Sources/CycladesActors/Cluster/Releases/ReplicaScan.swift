import CycladesReplicated
import CycladesReplication
import CycladesState
import CycladesTransport

/// Reads a node's replica of one shard with a release. The reactor only hands over a copy of it.
struct ReplicaScan: Sendable {
  let shard: UInt32
  let runtime: RuntimeHandle
  let reader: ReleaseReader

  /// A sample has about ten states of each type, and so many timers and entries of each collection.
  private static let sampleKeyBytes = 1024, sampleCount = 64
  private static let pageKeyBytes = 32 << 10, pageCount = 512, pageBytesMax = 1 << 20

  private typealias Row = (actor: ActorAddress, state: StoredState, entries: IndexEntries)

  /// The states of one type in a copy of a shard, a page at a time.
  private struct Pages: Sendable {
    let replica: ActorShard
    let type: String
    /// Those whose stored entries are compared.
    let indexes: [IndexID]
    /// Whether to leave out what is sealed.
    var skipsRuns = false
    var cursor: KeyCursor?
    var rows: StateCursor?
    var isFinished = false

    var readsRuns: Bool { replica.format == .runs && !skipsRuns }

    var blocks: Bool { readsRuns || replica.format == .runs && !indexes.isEmpty }

    mutating func next(keyBytes: Int) throws -> [Row] {
      try nextStates(keyBytes: keyBytes).map { key, state in
        let actor = ActorAddress(type: type, key: key)
        guard !indexes.isEmpty else { return (actor, state, IndexEntries()) }
        let name = Reply.bytes(actor.append)
        let (entries, search) = replica.locateEntries(of: actor, name: name.rawSpan)
        guard var search else { return (actor, state, entries) }
        try search.finish()
        return (actor, state, IndexEntries(bytes: search.value ?? .empty))
      }
    }

    private mutating func nextStates(keyBytes: Int) throws -> [(key: String, state: StoredState)] {
      guard readsRuns else {
        let page = replica.states.states(ofType: type, from: cursor, keyBytesTarget: keyBytes)
        cursor = page.next
        isFinished = page.next == nil
        return page.states
      }
      rows = try rows ?? replica.stateCursor(prefix: RowKey.states(ofType: type))
      var page: [(key: String, state: StoredState)] = []
      var byteCount = 0
      while page.count * KeyPage.overhead < keyBytes, byteCount < pageBytesMax {
        guard let (actor, state) = try rows?.next() else {
          isFinished = true
          break
        }
        page.append((actor.key, state))
        byteCount += state.byteCount
      }
      return page
    }
  }

  /// `nil` if a run is damaged, or the node has stopped.
  private nonisolated(nonsending) func next(of pages: inout Pages, keyBytes: Int) async -> [Row]? {
    guard pages.blocks else { return try? pages.next(keyBytes: keyBytes) }
    let read = await runtime.offload { [pages] in
      var pages = pages
      return (page: try? pages.next(keyBytes: keyBytes), rest: pages)
    }
    pages = read?.rest ?? pages
    return read?.page
  }

  /// `nil` if the node has no such replica any more.
  private func read<Value: Sendable>(
    _ body: @escaping @Sendable (TypedMachine<ActorShard>) -> Value
  )
    async -> Value?
  {
    await runtime.call { [shard] in $0.access.machine(of: shard).map(body) } ?? nil
  }

  private func timers(countMax: Int) async -> [(name: String, message: Envelope)] {
    let copy = await read { machine in
      (machine.state, machine.effects.pendingTimers.prefix(countMax).map(\.timer.command))
    }
    return copy.map { $0.pendingTimers($1, mailboxesMax: countMax) } ?? []
  }

  var hasIndexes: Bool { get async { await read { $0.state.indexes != nil } == true } }

  /// The first problem in a sample whose size does not depend on that of the data.
  ///
  /// - Parameter byteCounts: By type, how much the samples have decoded. One that has reached `bytesMax`
  ///   is left out.
  func firstProblemInSample(byteCounts: inout [String: Int], bytesMax: Int) async -> ReleaseProblem?
  {
    for (name, message) in await timers(countMax: Self.sampleCount) {
      if let problem = await reader.problem(withTimer: name, message) { return problem }
    }
    guard let replica = await read({ $0.state }) else { return nil }
    if let problem = reader.problem(withIndexesOf: replica.indexes?.catalog) { return problem }
    for type in replica.countByType.keys.sorted() {
      if let problem = reader.problem(withType: type) { return problem }
      guard byteCounts[type, default: 0] < bytesMax else { continue }
      let indexes = reader.keptIndexes(of: type, in: replica.indexes?.catalog)
      var pages = Pages(replica: replica, type: type, indexes: indexes)
      let page = await next(of: &pages, keyBytes: Self.sampleKeyBytes)
      for (actor, state, entries) in page ?? [] where byteCounts[type, default: 0] < bytesMax {
        // The closure of an index may rely on entries that a part lacks.
        let part = indexes.isEmpty ? state.truncated(toEntries: Self.sampleCount) : state
        byteCounts[type, default: 0] += part.byteCount
        // A type may check its collections against each other, so only the whole state decides.
        if await reader.problem(with: part, of: actor, indexes: indexes, stored: entries) != nil,
          let problem = await reader.problem(
            with: state, of: actor, indexes: indexes, stored: entries)
        {
          return problem
        }
      }
    }
    return nil
  }

  /// Reads everything, has the leader correct outdated index entries, and calls `pause` between pages. It
  /// ends early if the task is cancelled.
  ///
  /// - Returns: By type, the states in an earlier form; `nil` if it could not read a run.
  nonisolated(nonsending) func forEachProblem(
    skipsRuns: Bool, pause: nonisolated(nonsending) () async -> Void,
    _ body: (ReleaseProblem) -> Void
  ) async -> [String: Int]? {
    guard let replica = await read({ $0.state }) else { return nil }
    var outdated: [String: Int] = [:]
    for type in replica.countByType.keys.sorted() {
      reader.problem(withType: type).map(body)
      let indexes = reader.keptIndexes(of: type, in: replica.indexes?.catalog)
      var pages = Pages(replica: replica, type: type, indexes: indexes, skipsRuns: skipsRuns)
      while reader.types[type] != nil, !Task.isCancelled, !pages.isFinished {
        guard let page = await next(of: &pages, keyBytes: Self.pageKeyBytes) else { return nil }
        for (actor, state, entries) in page where !Task.isCancelled {
          guard
            let problem = await reader.problem(
              with: state, of: actor, indexes: indexes, stored: entries,
              noteOutdated: { outdated[type, default: 0] += 1 })
          else { continue }
          body(problem)
          guard case .changedIndex = problem else { continue }
          let visit = Request(actor: actor, invocation: IndexCall.visit(reclaims: false).invocation)
          _ = await runtime.ask(visit, of: shard)
        }
        await pause()
      }
    }
    for (index, timer) in await timers(countMax: .max).enumerated() where !Task.isCancelled {
      await reader.problem(withTimer: timer.name, timer.message).map(body)
      if (index + 1) % Self.pageCount == 0 { await pause() }
    }
    return outdated
  }
}
