internal import CycladesStateMachine
internal import CycladesTransport

/// The priority and the timeout of one transaction or deferred command.
final class Retries {
  /// Gets a test of whether a key is blocked. Returns true if the batch is to end, so that
  /// the clients without such keys go on alone.
  typealias Splitter = (_ isBlocked: (RawSpan) -> Bool) -> Bool

  let coordinator: TransactionCoordinator
  private(set) var ticket: Ticket
  /// The keys that its waits make hot.
  var hotKeyCandidates: [UInt64] = []
  /// Set for a batch of several clients.
  var splits: Splitter?
  private(set) var count = 0
  /// Whether it has met a lock.
  private(set) var hasWaited = false
  /// Whether it has watched the queues of whole shards, and so takes a place in them the next time.
  var hasWatched = false
  /// The shards in whose lock queues it may have a place.
  var queues: Set<Int> = []
  /// Whether it waits for shards without a leader, and for stalled locks.
  let mayWait: Bool
  private let deadline: Instant
  /// Replaces the deadline for waits in lock queues.
  private var laterDeadline: Instant?

  var queueDeadline: Instant { laterDeadline ?? deadline }
  /// Whether it is a transaction of pipelines.
  var isBatch: Bool { hotKeyCandidates == [HotKeys.pipelines] }

  /// A long command can use up the timeout, and the next conflict should not fail for that.
  private static let countMin = 3
  /// Without `mayWait`: enough for ordinary conflicts.
  private static let shortTimeout = Duration.milliseconds(250)

  init(_ coordinator: TransactionCoordinator, mayWait: Bool = true) {
    (self.coordinator, self.mayWait) = (coordinator, mayWait)
    ticket = Ticket(time: coordinator.host?.time ?? 0, id: coordinator.nextID())
    deadline =
      (coordinator.host?.now ?? Instant(nanoseconds: 0))
      + (mayWait ? coordinator.timeout : Self.shortTimeout)
  }

  /// Retries of their own, with the age and the deadline of others.
  init(within shared: Retries) {
    (coordinator, mayWait, deadline) = (shared.coordinator, shared.mayWait, shared.deadline)
    ticket = Ticket(time: shared.ticket.time, id: coordinator.nextID())
  }

  /// The retries of a batch. It waits in line for as long as its members may, but not for a stalled lock.
  ///
  /// - Parameter whole: the retries of the batch that it is a part of, whose age it keeps.
  convenience init(batchOf members: Retries, partOf whole: Retries? = nil) {
    self.init(members.coordinator, mayWait: false)
    if let whole { ticket.time = whole.ticket.time }
    laterDeadline = members.deadline
  }

  /// The same as `splits`, for shards that are silent.
  var abandons: ((Set<Int>) -> Bool)? {
    guard let splits else { return nil }
    return { [coordinator] silent in
      guard let table = coordinator.host?.table else { return false }
      return splits { silent.contains(table.shard(of: $0)) }
    }
  }

  /// Makes it the youngest, before its first step. After a wait within its coordinator, it would
  /// otherwise enter the shards' queues ahead of a transaction whose turn has already come.
  func resetAge() {
    if let time = coordinator.host?.time { ticket.time = time }
  }

  /// Whether it may share the attempts of another, whose timeout then applies.
  func mayFollow(_ other: Retries) -> Bool {
    mayWait && other.mayWait && other.deadline <= deadline + Self.shortTimeout
  }

  var isOverdue: Bool { coordinator.host?.now ?? deadline >= deadline }

  /// Counts a failed attempt, and returns the pause before the next; `nil` if it is too late for one.
  func nextDelay(after error: StepError) -> Duration? {
    let isConflict = error == .conflict
    let isSlow = error.isLasting
    let isOverdue =
      coordinator.host?.now ?? queueDeadline >= (isConflict ? queueDeadline : deadline)
    if isSlow ? isOverdue || !mayWait : isOverdue && count >= Self.countMin {
      if mayWait { coordinator.counters.timeouts += 1 }
      return nil
    }
    if isConflict {
      hasWaited = true
      coordinator.counters.conflicts += 1
    }
    defer { count += 1 }
    // Claimed keys stay unused until the next attempt, so that must come soon.
    return .milliseconds(isSlow ? 20 : isConflict ? min(count / 4, 5) : min(count, 20))
  }

  /// Records that it takes a place in the queues of some shards.
  func join(queuesOf shards: some Sequence<Int>) {
    queues.formUnion(shards)
    hasWaited = true
  }
}
