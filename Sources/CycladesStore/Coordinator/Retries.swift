internal import CycladesStateMachine
internal import CycladesTransport

/// The priority, the backoff and the timeout of one transaction or deferred command.
final class Retries {
  let coordinator: TransactionCoordinator
  let ticket: Ticket
  private(set) var count = 0
  private let mayWait: Bool
  private let deadline: Instant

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

  var isOverdue: Bool { coordinator.host?.now ?? deadline >= deadline }

  /// Schedules the next attempt; false if it is too late for one.
  ///
  /// - Parameter status: why the last one failed; `nil` if a shard did not answer.
  func schedule(after status: StepResult.Status?, _ attempt: @escaping () -> Void) -> Bool {
    let isSlow = status == nil || status == .stalled
    if isSlow ? isOverdue || !mayWait : isOverdue && count >= Self.countMin {
      if mayWait { coordinator.counters.timeouts += 1 }
      return false
    }
    if status == .conflict { coordinator.counters.conflicts += 1 }
    // Claimed keys stay unused until the next attempt, so that must come soon.
    let delay = isSlow ? 20 : status == .conflict ? min(count / 4, 5) : min(count, 20)
    count += 1
    coordinator.host?.schedule(after: .milliseconds(delay), attempt)
    return true
  }
}
