internal import CycladesPlanted
internal import CycladesStateMachine
internal import CycladesTransport

/// The waits of a batch that has locks in some shards, and has met a lock in others.
///
/// Batches often share a key by chance, so one keeps its votes while it waits. Two may then wait for
/// each other, and the older one wins (wound-wait): a batch that still waits after a few round trips
/// yields the shards in which it blocks an older transaction, and prepares only those again.
final class BatchWait {
  /// Gets the shards to go on with, or `nil` if the batch must give up all its locks.
  typealias Completion = (Set<Int>?) -> Void

  private let retries: Retries
  private let lockWaits: LockWaits
  private let checkInterval: Duration
  private let deadline: Instant
  private var nextCheck: Instant

  private static let checkIntervals = Duration.milliseconds(10)...Duration.milliseconds(100)
  /// After a longer wait its own locks would count as stalled.
  private static let durationMax = Duration.milliseconds(400)

  private var coordinator: TransactionCoordinator { retries.coordinator }

  init(_ retries: Retries, _ lockWaits: LockWaits, roundTrip: Duration, at now: Instant) {
    self.retries = retries
    self.lockWaits = lockWaits
    checkInterval = min(
      max(roundTrip * 4, Self.checkIntervals.lowerBound), Self.checkIntervals.upperBound)
    deadline = now + Self.durationMax
    nextCheck = now + checkInterval
  }

  func wait(_ attempt: OpenAttempt, in shards: Set<Int>, _ done: @escaping Completion) {
    guard let now = coordinator.host?.now, now < deadline else { return done(nil) }
    // A grant is only a hint, so short waits and failed prepares may alternate.
    guard now < nextCheck else { return yieldToOlder(attempt, whileWaitingIn: shards, done) }
    let needs = Dictionary(uniqueKeysWithValues: shards.map { ($0, LockNeed(mode: .resume)) })
    lockWaits.wait(retries, for: needs, patience: min(nextCheck, deadline) - now) { [self] ending in
      guard case .timedOut = ending else { return done(shards) }
      yieldToOlder(attempt, whileWaitingIn: shards, done)
    }
  }

  private func yieldToOlder(
    _ attempt: OpenAttempt, whileWaitingIn shards: Set<Int>, _ done: @escaping Completion
  ) {
    let held = attempt.lastSlots.keys.sorted()
    let request = LockRequest(action: .check, ticket: retries.ticket)
    coordinator.send(held.map { ($0, request) }) { [self] replies in
      let blocking = zip(held, replies).filter { (try? $1.get().position) == .blocking }.map(\.0)
      attempt.yield(blocking) { [self] hasYielded in
        guard hasYielded, let now = coordinator.host?.now else { return done(nil) }
        nextCheck = now + checkInterval
        let keepsVotes = planted("keepsYieldedVotes")
        wait(attempt, in: keepsVotes ? shards : shards.union(blocking), done)
      }
    }
  }
}
