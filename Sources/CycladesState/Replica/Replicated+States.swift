import CycladesStateMachine

extension Replicated {
  /// The current state, and then the newest one whenever it has changed.
  ///
  /// The first element is read linearizably, and waits for a leader. Each later one is newer than
  /// the last, so neither a restart nor a snapshot replays history. Nothing is buffered: a slow
  /// subscriber skips states. The sequence ends when the replica stops or the task is cancelled.
  ///
  /// An element shares storage with the replica's state, so the next command copies the collections
  /// that it changes.
  public var states: some AsyncSequence<State, Never> & Sendable { States(replicated: self) }
}

/// Pulls each state from the replica, so that there is no cost while no subscriber waits.
private struct States<State: ReplicatedState>: AsyncSequence, AsyncIteratorProtocol, Sendable {
  let replicated: Replicated<State>
  /// The version of the last element.
  var last: UInt64?

  func makeAsyncIterator() -> Self { self }

  mutating func next() async -> State? {
    let link = replicated.link
    while !Task.isCancelled, !link.status.value.isFinished {
      let changes = link.watch()
      do {
        let newer = try await replicated.read(isStale: last != nil) { [last] machine in
          last.map { machine.version > $0 } ?? true ? (machine.state, machine.version) : nil
        }
        if let (state, version) = newer {
          last = version
          return state
        }
        _ = await link.status.first { $0.changes != changes || $0.isFinished }
      } catch {
        // There is no leader yet, or this replica is being rebuilt.
        try? await Task.sleep(for: .milliseconds(50))
      }
    }
    return nil
  }
}
