internal import CycladesStateMachine
internal import CycladesTransport

/// The priority, the waits and the timeout of one transaction or deferred command.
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
  private let mayWait: Bool
  private let deadline: Instant
  /// Replaces the deadline for waits in lock queues.
  private var queueDeadline: Instant?
  /// The shards in whose lock queues it may have a place.
  private var queues: Set<Int> = []
  private var isPipeline: Bool { hotKeyCandidates == [HotKeys.pipelines] }

  /// A long command can use up the timeout, and the next conflict should not fail for that.
  private static let countMin = 3
  /// Without `mayWait`: enough for ordinary conflicts.
  private static let shortTimeout = Duration.milliseconds(250)

  /// - Parameter mayWait: whether to wait for shards without a leader, and for stalled locks.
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
    if hasQueues { queueDeadline = members.deadline }
  }

  /// The same as `splits`, for shards that are silent.
  var abandons: ((Set<Int>) -> Bool)? {
    guard let splits else { return nil }
    return { [coordinator] silent in
      guard let table = coordinator.host?.table else { return false }
      return splits { silent.contains(table.shard(of: $0)) }
    }
  }

  var hasQueues: Bool { coordinator.host?.version.has(.lockQueues) == true }

  /// Makes it the youngest, before its first step. After a wait within its coordinator, it would
  /// otherwise enter the shards' queues ahead of a transaction whose turn has already come.
  func resetAge() {
    if hasQueues, let time = coordinator.host?.time { ticket.time = time }
  }

  /// Whether it may share the attempts of another, whose timeout then applies.
  func mayFollow(_ other: Retries) -> Bool {
    mayWait && other.mayWait && other.deadline <= deadline + Self.shortTimeout
  }

  var isOverdue: Bool { coordinator.host?.now ?? deadline >= deadline }

  /// Schedules the next attempt; false if it is too late for one.
  func schedule(after error: StepError, _ attempt: @escaping () -> Void) -> Bool {
    let isConflict = error == .conflict
    let isSlow = error.isLasting
    var isOverdue = isOverdue
    if isConflict, let queueDeadline, let now = coordinator.host?.now {
      isOverdue = now >= queueDeadline
    }
    if isSlow ? isOverdue || !mayWait : isOverdue && count >= Self.countMin {
      if mayWait { coordinator.counters.timeouts += 1 }
      return false
    }
    if isConflict { hasWaited = true }
    if isConflict { coordinator.counters.conflicts += 1 } else { leaveQueues() }
    // Claimed keys stay unused until the next attempt, so that must come soon.
    let delay = isSlow ? 20 : isConflict ? min(count / 4, 5) : min(count, 20)
    count += 1
    coordinator.host?.schedule(after: .milliseconds(delay), attempt)
    return true
  }

  /// The same, but after a lock the attempt first waits for its turn.
  func schedule(
    after error: StepError, waitingFor needs: @escaping () -> [Int: LockNeed],
    _ attempt: @escaping () -> Void, timedOut: @escaping () -> Void
  ) {
    let isQueued = hasQueues && (error == .conflict || error == .stalled)
    if isQueued {
      coordinator.hotKeys.note(hotKeyCandidates, change: isPipeline ? HotKeys.scoreMax : 2)
    }
    let isScheduled = schedule(after: error) { [self] in
      guard isQueued else { return attempt() }
      wait(for: needs(), expectsStall: error == .stalled, attempt, timedOut: timedOut)
    }
    if !isScheduled { timedOut() }
  }

  /// Waits for its turn at some keys, and keeps its places until ``leaveQueues()``.
  ///
  /// - Parameter patience: ends the wait before the deadline.
  func wait(
    for needs: [Int: LockNeed], expectsStall: Bool = false, patience: Duration? = nil,
    _ attempt: @escaping () -> Void, timedOut: @escaping () -> Void
  ) {
    guard !needs.isEmpty, let host = coordinator.host, needs.keys.allSatisfy(host.isReachable)
    else { return attempt() }
    queues.formUnion(needs.keys)
    hasWaited = true
    LockWait(
      ticket, for: needs, until: queueDeadline ?? deadline, expectsStall: expectsStall,
      splits: patience == nil ? splits : nil, coordinator
    ) { [self] ending in
      if case .stalled = ending { return mayWait || patience != nil ? attempt() : timedOut() }
      guard case .ready(let contendedCount) = ending else {
        if mayWait, patience == nil { coordinator.counters.timeouts += 1 }
        return timedOut()
      }
      // A batch can wait in a few shards at less cost than it can queue in all.
      let isHot = contendedCount > (isPipeline ? needs.count / 2 : 0)
      if patience == nil { coordinator.hotKeys.note(hotKeyCandidates, change: isHot ? 1 : -1) }
      attempt()
    }.start(patience: patience)
  }

  /// - Parameter hasCommitted: a pipeline's own steps have then removed it.
  func leaveQueues(hasCommitted: Bool = false) {
    if queues.isEmpty || hasCommitted && isPipeline { return }
    for shard in exchange(&queues, with: []).sorted() {
      coordinator.send(LockRequest(action: .leave, ticket: ticket), to: shard)
    }
  }
}
