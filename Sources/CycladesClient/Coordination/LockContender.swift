import Logging

/// One attempt to take a lock: waits in the queue until its ticket is first.
struct LockContender {
  private let queue: LockQueue
  private let holder: String
  private let lease: Duration
  private var ticket: LockQueue.Ticket?
  /// The ID of a ticket that may or may not be in the queue.
  private var unresolvedID: String?

  private static let leases = Duration.milliseconds(100)...Duration.seconds(365 * 86_400)
  static let retryDelay = Duration.milliseconds(100)

  init(_ queue: LockQueue, holder: String = "", lease: Duration) throws(StoreClientError) {
    guard Self.leases.contains(lease) else {
      throw StoreClientError(
        .invalidArgument, .notDone,
        "\(queue.label): lease is \(lease). Choose one from 100 ms to a year")
    }
    self.queue = queue
    self.holder = holder
    self.lease = lease
  }

  /// Returns the lock. After an error, which is always *not done*, the ticket is withdrawn.
  mutating func acquire(wait: Duration?) async throws(StoreClientError) -> HeldLock {
    let limit = wait.map { ContinuousClock.now + .milliseconds($0.millisecondsRoundedUp) }
    while true {
      do {
        if let lock = try await step(limit: limit) { return lock }
      } catch {
        guard error.isTransient, limit.map({ .now < $0 }) ?? true else {
          await withdraw()
          throw StoreClientError(
            error.code, .notDone, "\(queue.label) was not acquired: \(error.message)",
            error.serverError)
        }
        queue.client.logger.warning(
          "retrying to acquire a lock", metadata: ["lock": "\(queue.label)", "error": "\(error)"])
        try? await Task.sleep(for: Self.retryDelay)
      }
    }
  }

  private mutating func step(limit: ContinuousClock.Instant?) async throws(StoreClientError)
    -> HeldLock?
  {
    let own = try await ticketInQueue()
    let sentAt = ContinuousClock.now
    let standing = try await queue.renew(own, lease: lease)
    switch standing {
    case .first:
      guard let token = own.token else { break }
      // A late reply leaves too little of the lease to start the body.
      guard .now < sentAt + lease / 2 else { throw tooSlow }
      return HeldLock(queue, own, token: token, lease: lease, renewedAt: sentAt)
    case .firstTooEarly:
      try? await Task.sleep(for: .milliseconds(1))
      return nil
    case .behind(let predecessor):
      if try await queue.removeIfEnded(predecessor) { return nil }
      guard limit.map({ .now < $0 }) ?? true else {
        throw StoreClientError(
          .lockBusy, .notDone, "another client is ahead. Try again, or pass a longer wait")
      }
      let renewal = sentAt + lease / 3
      await queue.waitForEnd(of: predecessor, until: min(renewal, limit ?? renewal))
      return nil
    case .gone:
      (ticket, unresolvedID) = (nil, own.id)
      throw tooSlow
    }
    // More tickets joined in that millisecond than tokens can number, so join again.
    try await queue.leave(own)
    ticket = nil
    return nil
  }

  /// Joins the queue unless this contender is in it.
  ///
  /// After an unknown outcome it revokes that ticket and takes a new one. Should the old request
  /// still run later, its ticket delays the queue by one lease and is never used.
  private mutating func ticketInQueue() async throws(StoreClientError) -> LockQueue.Ticket {
    if let ticket { return ticket }
    if let unresolvedID { try await queue.revoke(id: unresolvedID) }
    let id = LockQueue.makeID()
    unresolvedID = id
    let joined = try await queue.join(id: id, holder: holder, lease: lease)
    (ticket, unresolvedID) = (joined, nil)
    return joined
  }

  /// Runs in a task of its own, because a cancelled task cannot send. If it fails, the lease expires.
  private func withdraw() async {
    await Task { [queue, ticket, unresolvedID] in
      if let ticket { _ = try? await queue.leave(ticket) }
      if let unresolvedID { try? await queue.revoke(id: unresolvedID) }
    }.value
  }

  private var tooSlow: StoreClientError {
    StoreClientError(
      .timedOut, .notDone,
      "the lease of \(lease) could not be renewed in time. Try again, or pass a longer lease")
  }
}
