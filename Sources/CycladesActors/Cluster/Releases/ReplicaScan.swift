import CycladesReplicated
import CycladesState

/// Reads a node's replica of one shard with a release. The reactor only copies a page at a time.
struct ReplicaScan: Sendable {
  let shard: UInt32
  let runtime: RuntimeHandle
  let reader: ReleaseReader

  /// A sample has about ten states of each type, and so many timers and entries of each collection.
  private static let sampleKeyBytes = 1024, sampleCount = 64
  private static let pageKeyBytes = 32 << 10, pageCount = 512

  /// `nil` if the node has no such replica any more.
  private func read<Value: Sendable>(
    _ body: @escaping @Sendable (TypedMachine<ActorShard>) -> Value
  )
    async -> Value?
  {
    await runtime.call { [shard] in $0.access.machine(of: shard).map(body) } ?? nil
  }

  private func typeNames() async -> [String] {
    await read { $0.state.states.countByType.keys.sorted() } ?? []
  }

  private func timers(countMax: Int) async -> [(name: String, message: Envelope)] {
    let copy = await read { machine in
      (machine.state, machine.effects.pendingTimers.prefix(countMax).map(\.timer.command))
    }
    return copy.map { $0.pendingTimers($1, mailboxesMax: countMax) } ?? []
  }

  /// The first problem in a sample whose size does not depend on that of the data.
  ///
  /// - Parameter byteCounts: By type, how much the samples have decoded. One that has reached `bytesMax`
  ///   is left out.
  func firstProblemInSample(byteCounts: inout [String: Int], bytesMax: Int) async -> ReleaseProblem?
  {
    for (name, message) in await timers(countMax: Self.sampleCount) {
      if let problem = await reader.problem(withTimer: name, message) { return problem }
    }
    for type in await typeNames() {
      if let problem = reader.problem(withType: type) { return problem }
      let page = await read {
        $0.state.states.states(ofType: type, from: nil, keyBytesTarget: Self.sampleKeyBytes)
      }
      for (key, state) in page?.states ?? [] where byteCounts[type, default: 0] < bytesMax {
        let (actor, part) = (
          ActorAddress(type: type, key: key), state.truncated(toEntries: Self.sampleCount)
        )
        byteCounts[type, default: 0] += part.byteCount
        // A type may check its collections against each other, so only the whole state decides.
        if await reader.problem(with: part, of: actor) != nil,
          let problem = await reader.problem(with: state, of: actor)
        {
          return problem
        }
      }
    }
    return nil
  }

  /// Reads everything, and calls `pause` between pages. It ends early if the task is cancelled.
  nonisolated(nonsending) func forEachProblem(
    pause: nonisolated(nonsending) () async -> Void, _ body: (ReleaseProblem) -> Void
  ) async {
    for type in await typeNames() {
      reader.problem(withType: type).map(body)
      var cursor: KeyCursor?
      while reader.types[type] != nil, !Task.isCancelled,
        let page = await read({ [cursor] in
          $0.state.states.states(ofType: type, from: cursor, keyBytesTarget: Self.pageKeyBytes)
        })
      {
        for (key, state) in page.states {
          await reader.problem(with: state, of: ActorAddress(type: type, key: key)).map(body)
        }
        await pause()
        cursor = page.next
        if cursor == nil { break }
      }
    }
    for (index, timer) in await timers(countMax: .max).enumerated() where !Task.isCancelled {
      await reader.problem(withTimer: timer.name, timer.message).map(body)
      if (index + 1) % Self.pageCount == 0 { await pause() }
    }
  }
}
