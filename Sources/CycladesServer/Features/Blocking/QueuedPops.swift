import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The blocked commands of a reactor's clients that wait in their shards' replicated queues.
///
/// An attempt that finds nothing joins the queues, and the shard's leader announces its turn
/// (``WaitTurns``). Until then a waiter costs nothing but a share of one read a second, which
/// checks that the leader has not dropped this reactor's waiters.
final class QueuedPops {
  /// Makes an attempt at a pop, now or after the one in flight.
  var wake: ((BlockedPop) -> Void)?

  private let cluster: ClusterView
  private let origin: WaitOrigin
  /// By group and number.
  private var pops: [UInt32: [UInt64: BlockedPop]] = [:]
  private var lastNumber: UInt64
  /// The groups with a check in flight.
  private var checking: Set<UInt32> = []
  private var isCheckScheduled = false
  /// Pops whose client is gone, and whose elements may have to be restored.
  private var orphans: [BlockedPop] = []
  /// Pops whose turn has come, but that must not overtake the elements of an orphan.
  private var deferred: [BlockedPop] = []
  /// By number, the pops that have ended and may still be in their shard's queues.
  private var leaving: [UInt64: BlockedPop] = [:]
  /// Rises with each turn that comes too late for its pop, and falls with each other one.
  private var lateTurnCount = 0
  private(set) var count = 0

  private static let checkInterval = Duration.seconds(1)
  private static let lateTurnsMin = 8
  private static let retryDelay = Duration.milliseconds(100)

  init(_ cluster: ClusterView) {
    self.cluster = cluster
    origin = WaitOrigin(
      node: cluster.id.rawValue, reactor: UInt8(truncatingIfNeeded: cluster.share.index),
      incarnation: cluster.reactor.random())
    // A turn that is announced for an earlier run then matches no pop.
    lastNumber = origin.incarnation >> 1
  }

  func release() {
    wake = nil
    (pops, orphans, deferred) = ([:], [], [])
  }

  /// The groups in which pops wait.
  var groups: [UInt32] { pops.keys.sorted() }

  /// The pops that wait in a group, in the order of arrival.
  func pops(in group: UInt32) -> [BlockedPop] {
    pops[group]?.values.sorted { $0.number < $1.number } ?? []
  }

  private func group(of pop: BlockedPop) -> UInt32 {
    guard case .shard(let group) = pop.pending.destination else {
      preconditionFailure("a pop across shards waits in no shard's queue")
    }
    return group
  }

  func add(_ pop: BlockedPop) {
    lastNumber += 1
    pop.number = lastNumber
    pops[group(of: pop), default: [:]][pop.number] = pop
    count += 1
    scheduleCheck()
  }

  /// Removes a pop, here and from its shard's queues. It keeps its ticket.
  func remove(_ pop: BlockedPop) {
    let group = group(of: pop)
    pops[group]?[pop.number] = nil
    if pops[group]?.isEmpty == true { pops[group] = nil }
    count -= 1
    if pop.epoch != nil {
      leaving[pop.number] = pop
      leave(pop.number, group)
    }
    (pop.epoch, pop.grantedKey) = (nil, nil)
    deferred.removeAll { $0 === pop }
    guard let index = orphans.firstIndex(where: { $0 === pop }) else { return }
    orphans.remove(at: index)
    let waiting = deferred
    deferred = []
    waiting.forEach(takeTurn)
  }

  func orphan(_ pop: BlockedPop) { orphans.append(pop) }

  // MARK: - Attempts

  /// The request for one attempt at a pop.
  func attempt(_ pop: BlockedPop) -> [UInt8] {
    var request = WaitRequest(.attempt, origin, waiter: pop.number, number: pop.ticket)
    request.grantedKey = pop.grantedKey.take()
    return request.packed(around: pop.packed)
  }

  /// Records whether an executed attempt has left its pop in the shard's queues, and returns the
  /// same.
  @discardableResult
  func record(_ reply: RawSpan, of pop: BlockedPop) -> Bool {
    guard RESPReader.isNull(reply) else {
      // A late reply is empty if the attempt was not executed.
      if reply.byteCount > 0 { pop.epoch = nil }
      return false
    }
    let rest = reply.extracting(RESPReader.end(of: reply, at: 0)..<reply.byteCount)
    guard let numbers = RESPReader.integers(rest) else { return false }
    (pop.ticket, pop.epoch) = (UInt64(numbers[0]), UInt64(numbers[1]))
    return true
  }

  func receive(_ notice: TurnNotice) {
    guard notice.reactor == origin.reactor else { return }
    if notice.waiters.isEmpty { check(notice.group) }
    for (number, key) in notice.waiters {
      if let pop = pops[notice.group]?[number] {
        pop.grantedKey = key
        lateTurnCount = max(0, lateTurnCount - 1)
        takeTurn(pop)
      } else if let pop = leaving[number] {
        passOn(key, of: pop, in: notice.group)
      } else {
        leave(number, notice.group)
      }
    }
  }

  /// The longest waiters are also the next to time out. When writes are slow, every turn would go to one
  /// that has just done so, and no element would be taken. The next such waiter here then takes the turn.
  private func passOn(_ key: UInt32?, of ended: BlockedPop, in group: UInt32) {
    lateTurnCount = min(lateTurnCount + 1, 8 * Self.lateTurnsMin)
    guard key != nil, lateTurnCount >= Self.lateTurnsMin else { return }
    var next: BlockedPop?
    for pop in (pops[group] ?? [:]).values
    where !pop.isInFlight && pop.number < next?.number ?? .max && pop.command === ended.command
      && pop.consumerGroup == ended.consumerGroup && pop.keys == ended.keys
    { next = pop }
    guard let next else { return }
    next.grantedKey = key
    takeTurn(next)
  }

  private func takeTurn(_ pop: BlockedPop) {
    if orphans.contains(where: { $0 === pop }) { return }
    if !orphans.contains(where: { $0.keys.contains(where: pop.keys.contains) }) {
      wake?(pop)
    } else if !deferred.contains(where: { $0 === pop }) {
      deferred.append(pop)
    }
  }

  private func leave(_ number: UInt64, _ group: UInt32) {
    let request = WaitRequest(.leave, origin, waiter: number)
    cluster.write(request.packed(), to: group) { [weak self] outcome, _ in
      guard outcome != .done, outcome != .notDone(.stopping), outcome != .notDone(.noSuchGroup)
      else {
        self?.leaving[number] = nil
        return
      }
      self?.cluster.reactor.schedule(after: Self.retryDelay) { self?.leave(number, group) }
    }
  }

  // MARK: - Rejoining

  private func scheduleCheck() {
    guard !isCheckScheduled, !pops.isEmpty else { return }
    isCheckScheduled = true
    cluster.reactor.schedule(after: Self.checkInterval) { [weak self] in
      guard let self else { return }
      isCheckScheduled = false
      pops.keys.sorted().forEach(check)
      scheduleCheck()
    }
  }

  /// Has the pops that a shard no longer knows join its queues again.
  private func check(_ group: UInt32) {
    guard pops[group] != nil, checking.insert(group).inserted else { return }
    cluster.read(WaitRequest(.check, origin).packed(), from: group) { [weak self] outcome, reply in
      guard let self else { return }
      checking.remove(group)
      guard outcome == .done, let epoch = RESPReader.integer(reply.rawSpan) else { return }
      let dropped = pops[group]?.values.filter { !$0.isInFlight && $0.epoch != UInt64(epoch) } ?? []
      for pop in dropped.sorted(by: { $0.number < $1.number }) { wake?(pop) }
    }
  }
}
