import Logging

/// The winner of an election; see ``StoreClient/whileLeading(_:as:lease:_:)``.
public struct StoreLeader: Sendable, Hashable {
  /// The name under which it campaigned.
  public let candidate: String
  /// The fencing token of its term.
  public let token: UInt64
}

/// Leader election among the clients of a store.
extension StoreClient {
  /// Campaigns in an election, and runs `body` whenever this candidate leads, until it completes.
  ///
  /// ```swift
  /// try await client.whileLeading("scheduler", as: hostName) { token in
  ///   try await scheduler.run(token: token)
  /// }
  /// ```
  ///
  /// Leadership is a lock, with the lease and the fencing token of
  /// ``withLock(_:lease:wait:_:)``. On its loss `body` is cancelled and awaited, whatever it then
  /// returns or throws is discarded, and the campaign begins again. When `body` completes, the
  /// candidate resigns.
  ///
  /// - Parameters:
  ///   - election: The name of the election: any bytes.
  ///   - candidate: What observers see while this candidate leads, such as its address.
  ///   - lease: How long the election stays without an active leader after that one dies.
  ///   - body: The leader's work. It should return soon after its task is cancelled.
  /// - Returns: What `body` returned, if it did so while this candidate still led.
  /// - Throws: What `body` threw while this candidate still led; `CancellationError` if this task is
  ///   cancelled; a ``StoreClientError`` if the client is closed or the server refuses a command.
  public nonisolated func whileLeading<Value: Sendable>(
    _ election: some StoreArgument, as candidate: String, lease: Duration = .seconds(10),
    _ body: @escaping @Sendable (_ token: UInt64) async throws -> Value
  ) async throws -> Value {
    let queue = LockQueue(.election, election, on: self)
    while true {
      var contender = try LockContender(queue, holder: candidate, lease: lease)
      let lock: HeldLock
      do {
        lock = try await contender.acquire(wait: nil)
      } catch {
        throw error.code == .cancelled ? CancellationError() : error
      }
      let ending = await lock.run(body)
      try Task.checkCancellation()
      switch ending {
      case .held(let result): return try result.get()
      case .lost(let error):
        logger.warning("lost leadership; campaigning again", metadata: ["error": "\(error)"])
      }
    }
  }

  /// Returns the leader of an election; `nil` if there is no candidate.
  ///
  /// A leader that has died is reported until its lease expires.
  public nonisolated func leader(of election: some StoreArgument) async throws(StoreClientError)
    -> StoreLeader?
  {
    try await LockQueue(.election, election, on: self).first()?.leader
  }

  /// The leader of an election, now and after each change; `nil` while there is no candidate.
  ///
  /// The sequence buffers nothing, so it skips a term that begins and ends between two reads. It
  /// waits while the cluster is unavailable, and ends when its task is cancelled.
  public nonisolated func leaders(
    of election: some StoreArgument
  ) -> some AsyncSequence<StoreLeader?, StoreClientError> & Sendable {
    Leaders(queue: LockQueue(.election, election, on: self))
  }
}

extension LockQueue.Ticket {
  fileprivate var leader: StoreLeader? { token.map { StoreLeader(candidate: holder, token: $0) } }
}

private struct Leaders: AsyncSequence, AsyncIteratorProtocol, Sendable {
  let queue: LockQueue
  var last: StoreLeader??

  func makeAsyncIterator() -> Self { self }

  mutating func next(isolation actor: isolated (any Actor)?) async throws(StoreClientError)
    -> StoreLeader??
  {
    while !Task.isCancelled {
      do {
        let first = try await queue.first()
        if last != .some(first?.leader) {
          last = .some(first?.leader)
          return last
        }
        if let first {
          await queue.waitForEnd(of: first, until: .now + .seconds(10))
          continue
        }
      } catch {
        guard error.isTransient || error.code == .cancelled else { throw error }
      }
      try? await Task.sleep(for: LockQueue.pollIntervalMax)
    }
    return .none
  }
}
