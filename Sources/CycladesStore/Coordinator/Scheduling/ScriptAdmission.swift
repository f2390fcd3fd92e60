internal import CycladesTransport
internal import DequeModule

/// Limits how many scripts of a coordinator make attempts at a time.
///
/// Only its attempts show which keys a script needs, and thousands that meet at one lock would all time
/// out. Those that wait here cost the shards nothing, and profit from what the first have found out. The
/// limit grows while scripts meet no lock.
final class ScriptAdmission {
  private var waiting: Deque<Transaction> = []
  /// When each of the admitted stops counting, because it may be stuck.
  private var admitted: [TransactionID: Instant] = [:]
  private var limit = ScriptAdmission.limitMin
  private var tookLast = false
  private var isAdvancing = false
  private var hasTimer = false

  private static let limitMin = 32
  /// With more waiters, every second is taken from the end, so that a crowd cannot starve other keys.
  private static let backlogMax = 256
  private static let lease = Duration.seconds(1)
  private static let tick = Duration.milliseconds(100)

  func enter(_ transaction: Transaction) {
    waiting.append(transaction)
    advance(transaction.coordinator)
  }

  /// Call when a transaction has ended, has joined a group, or has stalled; idempotent.
  func leave(_ transaction: Transaction, hasCommitted: Bool = false) {
    guard admitted.removeValue(forKey: transaction.retries.ticket.id) != nil else { return }
    if transaction.retries.hasWaited || waiting.isEmpty {
      limit = max(limit - 1, Self.limitMin)
    } else if hasCommitted {
      limit += 1
    }
    if waiting.isEmpty { return }
    let coordinator = transaction.coordinator
    coordinator.host?.schedule(after: .zero) { self.advance(coordinator) }
  }

  func removeAll() { waiting = [] }

  private func advance(_ coordinator: TransactionCoordinator) {
    guard let host = coordinator.host, !exchange(&isAdvancing, with: true) else { return }
    defer { isAdvancing = false }
    while waiting.first?.retries.isOverdue == true { waiting.removeFirst().timeOut() }
    while admitted.count < limit, !waiting.isEmpty {
      tookLast = !tookLast && waiting.count > Self.backlogMax
      let next = tookLast ? waiting.removeLast() : waiting.removeFirst()
      admitted[next.retries.ticket.id] = host.now + Self.lease
      next.retries.resetAge()
      next.start()
    }
    guard !waiting.isEmpty, !exchange(&hasTimer, with: true) else { return }
    host.schedule(after: Self.tick) { [self] in
      hasTimer = false
      if let now = coordinator.host?.now { admitted = admitted.filter { now < $0.value } }
      advance(coordinator)
    }
  }
}
