import CycladesPlanted

/// The transactions that wait for keys of one shard, the oldest first. Only the leader has it.
///
/// A grant says when an attempt is worth logging, and is no lock: the logged steps still check and take
/// those. So a lost queue or a wrong grant costs an attempt, and cannot change a result.
///
/// All shards order their waiters by ticket, and a transaction that holds locks never waits for another
/// waiter. So a deadlock needs a batch that waits with its locks, and ``BatchWait`` resolves it.
final class LockQueue {
  private final class Waiter {
    let ticket: Ticket
    let grant: LockGrant
    var need: LockNeed
    var position = LockReply.Position.absent
    /// The holders that it found when it became the first. If later ones take its keys without
    /// queueing, it makes an attempt, whose claim stops them.
    var holders: [TransactionID]?
    var idleTicks = 0

    /// The other keys of a stalled waiter must be served meanwhile.
    var holdsUpOthers: Bool { position != .stalled && need.mode != .watch }

    init(_ request: LockRequest) {
      ticket = request.ticket
      grant = request.grant
      need = request.need
    }
  }

  /// The keys of the waiters that a pass over the queue has visited, and those of stalled holders.
  private final class Pass {
    var wanted = LockTable()
    var toBeLocked = LockTable()
    /// Without those of blind writes, which share their locks.
    var exclusive = LockTable()
    var stalled = LockTable()
  }

  private unowned let store: StoreShard
  private var waiters: [Waiter] = []
  private var byTicket: [TransactionID: Waiter] = [:]
  /// `nil` if the positions are outdated.
  private var pass: Pass?
  private var grants: [LockGrant] = []
  private var listener: (signal: KeyEvents.Signal, shard: UInt32)?
  private var hasSignalled = false

  /// Bounds the memory, and the time of a pass. Further waiters ask again.
  private static let countMax = 2048
  /// A longer queue is updated once for all requests of a reactor's iteration, by ``takeGrants()``.
  private static let shortCountMax = 16
  /// A waiter that has not been renewed for so many ticks is dropped.
  private static let leaseTicks = 3

  init(_ store: StoreShard) { self.store = store }

  var count: Int { waiters.count }

  func perform(_ request: LockRequest) -> LockReply {
    if request.action == .check {
      return LockReply(position: isBlocking(request.ticket) ? .blocking : .absent)
    }
    if request.action == .join || request.action == .leave { remove(request.ticket) }
    if request.action == .join, waiters.count < Self.countMax { insert(Waiter(request)) }
    guard let waiter = byTicket[request.ticket.id] else { return LockReply() }
    waiter.idleTicks = 0
    if waiters.count <= Self.shortCountMax { update() }
    if waiter.position == .absent { waiter.position = .behind }
    if waiter.position == .granted { return LockReply(position: .granted) }
    return LockReply(
      position: waiter.position, isContended: hasRivals(waiter),
      blockedKeys: request.action == .explain ? blockedKeys(of: waiter) : [])
  }

  private func blockedKeys(of waiter: Waiter) -> [UInt64] {
    var wanted = LockTable()
    for older in waiters.prefix(while: { $0 !== waiter }) where older.holdsUpOthers {
      wanted.add(older.need.footprint)
    }
    func isBlocked(_ key: UInt64, isWrite: Bool) -> Bool {
      wanted.blocks(key, isWrite: isWrite) || store.shard.locks.blocks(key, isWrite: isWrite)
    }
    let keys = waiter.need.footprint
    return keys.writes.filter { isBlocked($0, isWrite: true) }
      + keys.reads.filter { isBlocked($0, isWrite: false) }
  }

  /// Call when locks or claims may have changed.
  func invalidate() {
    pass = nil
    guard !waiters.isEmpty, let listener, !exchange(&hasSignalled, with: true) else { return }
    listener.signal.raise(listener.shard)
  }

  /// Drops the waiters whose coordinators are silent.
  func tick() {
    if planted("keepsDeadWaiters") { return }
    for waiter in waiters {
      waiter.idleTicks += 1
      if waiter.idleTicks >= Self.leaseTicks { byTicket[waiter.ticket.id] = nil }
    }
    waiters.removeAll { $0.idleTicks >= Self.leaseTicks }
    invalidate()
  }

  fileprivate func listen(_ signal: KeyEvents.Signal?, as shard: UInt32) {
    listener = signal.map { ($0, shard) }
    hasSignalled = false
    if signal == nil {
      waiters = []
      byTicket = [:]
      grants = []
    }
    invalidate()
  }

  fileprivate func takeGrants() -> [LockGrant] {
    hasSignalled = false
    update()
    return exchange(&grants, with: [])
  }

  private func insert(_ waiter: Waiter) {
    let state = store.participant.snapshot()
    if let claimed = state.claimedKeys(of: waiter.ticket) {
      waiter.need.footprint.formUnion(claimed)
      if waiter.need.mode == .resume { waiter.need.footprint.orderedBy = claimed.orderedBy }
    }
    let index = waiters.lastIndex { $0.ticket < waiter.ticket }.map { $0 + 1 } ?? 0
    waiters.insert(waiter, at: index)
    byTicket[waiter.ticket.id] = waiter
    if let pass, waiter === waiters.last { visit(waiter, pass, state) } else { invalidate() }
  }

  func remove(_ ticket: Ticket) {
    guard !waiters.isEmpty, let waiter = byTicket.removeValue(forKey: ticket.id) else { return }
    waiters.removeAll { $0 === waiter }
    invalidate()
  }

  /// Interactive transactions count whatever their age, because they wait for any batch.
  private func isBlocking(_ ticket: Ticket) -> Bool {
    if planted("neverYields") { return false }
    let state = store.participant.snapshot()
    let rivals = waiters.filter {
      $0.need.mode != .watch && $0.ticket < ticket || $0.need.mode == .extend
    }
    return state.prepared.values.contains { held in
      held.attempt.ticket == ticket
        && (state.isClaimed(held.footprint, before: ticket)
          || rivals.contains { $0.need.footprint.conflicts(with: held.footprint) })
    }
  }

  private func hasRivals(_ waiter: Waiter) -> Bool {
    waiters.count > 2
      || (waiters.map(\.ticket.id) + (waiter.holders ?? [])).contains {
        $0.coordinator != waiter.ticket.id.coordinator
      }
  }

  private func update() {
    guard pass == nil, !waiters.isEmpty else { return }
    let state = store.participant.snapshot()
    let next = Pass()
    for footprint in state.stalledKeys(at: store.logTime) { next.stalled.add(footprint) }
    for waiter in waiters { visit(waiter, next, state) }
    pass = next
  }

  private func visit(_ waiter: Waiter, _ pass: Pass, _ state: TransactionState) {
    if waiter.position != .granted {
      let isJoining = waiter.position == .absent
      waiter.position = position(of: waiter, pass, state)
      if waiter.position != .first { waiter.holders = nil }
      if waiter.position == .granted, !isJoining, !planted("unannouncedGrants") {
        grants.append(waiter.grant)
      }
    }
    guard waiter.holdsUpOthers else { return }
    pass.wanted.add(waiter.need.footprint)
    if waiter.need.footprint.orderedBy == nil { pass.exclusive.add(waiter.need.footprint) }
    if waiter.need.mode != .use { pass.toBeLocked.add(waiter.need.footprint) }
  }

  private func position(of waiter: Waiter, _ pass: Pass, _ state: TransactionState)
    -> LockReply.Position
  {
    let keys = waiter.need.footprint
    if planted("grantsAtOnce") { return .granted }
    if !pass.stalled.isEmpty, pass.stalled.blocks(keys) { return .stalled }
    switch waiter.need.mode {
    case .watch: return pass.wanted.blocks(keys) ? .behind : .granted
    case .lock:
      if keys.orderedBy == nil ? pass.wanted.blocks(keys) : pass.exclusive.blocks(keys) {
        return .behind
      }
      fallthrough
    case .resume:
      if state.isClaimed(keys, before: waiter.ticket) { return .first }
    case .use:
      if pass.toBeLocked.blocks(keys) { return .behind }
    case .extend:
      // Its next trial tells it to give up its locks.
      if !state.mayWait(for: keys, waiter.ticket) { return .granted }
    }
    guard store.shard.locks.blocks(keys) else { return .granted }
    let holders = waiter.holders ?? state.holders(of: keys, besides: waiter.ticket)
    waiter.holders = holders
    return holders.contains { state.prepared[$0] != nil } ? .first : .granted
  }
}

extension StoreShard {
  /// Has `signal` get the shard's number whenever ``takeLockGrants()`` may have news. `nil` ends that,
  /// and empties the queue.
  package func signalLockGrants(_ signal: KeyEvents.Signal?, of number: UInt32) {
    participant.queue.listen(signal, as: number)
  }

  /// The grants that are still to be announced.
  package func takeLockGrants() -> [LockGrant] { participant.queue.takeGrants() }
}
