public import CycladesStateMachine

extension Replicated {
  /// The current state, and then the newest one whenever it has changed.
  ///
  /// The first element is read linearizably, and waits for a leader. Each later one is newer than
  /// the last, so neither a restart nor a snapshot replays history. Nothing is buffered: a slow
  /// subscriber skips states. The sequence ends after ``stop()`` or a cancellation. It throws if the
  /// replica stops by itself, and an error with the code `removed` if this node leaves its group.
  ///
  /// An element shares storage with the replica's state, so the next command copies the collections
  /// that it changes. A `TreeDictionary` copies only the path to the changed entry.
  public var throwingStates: some AsyncSequence<State, ReplicationError> & Sendable {
    States(replicated: self)
  }

  /// It ended without an error when its replica failed.
  @available(*, unavailable, message: "write `for try await state in replica.throwingStates`")
  public var states: AsyncStream<State> { fatalError() }
}

/// Pulls each state from the replica, so that there is no cost while no subscriber waits.
private struct States<State: ReplicatedState>: AsyncSequence, AsyncIteratorProtocol, Sendable {
  typealias Failure = ReplicationError

  let replicated: Replicated<State>
  /// The change count of the last element.
  var last: UInt64?
  /// A node may be added again, but a sequence stays ended.
  var hasEnded = false

  func makeAsyncIterator() -> Self { self }

  mutating func next(isolation: isolated (any Actor)?) async throws(ReplicationError) -> State? {
    let link = replicated.link
    while !Task.isCancelled, !hasEnded {
      let status = link.status.value
      if status.hasNoState {
        hasEnded = true
        if let error = status.failure ?? status.removal { throw error }
        break
      }
      let changes = link.watch()
      do {
        let newer = try await replicated.read(isStale: last != nil) { [last] view in
          last.map { view.changeCount > $0 } ?? true ? (view.state, view.changeCount) : nil
        }
        if let (state, changeCount) = newer {
          last = changeCount
          return state
        }
        _ = await link.status.first { $0.changes != changes || $0.hasNoState }
      } catch {
        // There is no leader yet, or this replica is being rebuilt.
        try? await Task.sleep(for: .milliseconds(50))
      }
    }
    return nil
  }
}
