internal import CycladesStateMachine
internal import CycladesTransport

/// One wait of a transaction in the ``LockQueue`` of each of its shards.
///
/// Leaders announce their grants. The renewals keep its places, and repair a lost grant or a failover.
final class LockWait {
  enum Ending {
    /// It is time for an attempt. It has had rivals in so many shards.
    case ready(contendedCount: Int)
    case stalled
    case timedOut
  }

  private let coordinator: TransactionCoordinator
  private let id: TransactionID
  private let ticket: Ticket
  private let needs: [Int: LockNeed]
  private let deadline: Instant
  /// Whether the transaction knows of a stalled lock, and so has given up its claims.
  private let expectsStall: Bool
  private let splits: Retries.Splitter?
  /// Those of its keys that others hold or wait for, as of the last renewal.
  private var blockedKeys: Set<UInt64> = []
  private var done: ((Ending) -> Void)?
  private var positions: [Int: LockReply.Position]
  private var pendingCount = 0
  private var contended: Set<Int> = []
  private var ticks = 0
  private var ticksAsFirst = 0
  private var renewedAtTick = 0

  private static let renewalInterval = Duration.milliseconds(100)
  /// After so many renewals the first waiter makes an attempt anyway. That renews its claim, and
  /// advances the log time by which claims expire and locks count as stalled.
  private static let ticksAsFirstMax = 2
  /// A long command can use up the timeout, and the next conflict should not fail for that.
  private static let ticksMin = 2
  private static let silentTicksMax = Int(TransactionCoordinator.silenceMax / renewalInterval)

  init(
    _ ticket: Ticket, for needs: [Int: LockNeed], until deadline: Instant, expectsStall: Bool,
    splits: Retries.Splitter?, _ coordinator: TransactionCoordinator,
    _ done: @escaping (Ending) -> Void
  ) {
    self.ticket = ticket
    self.needs = needs
    self.deadline = deadline
    self.expectsStall = expectsStall
    self.splits = splits
    self.coordinator = coordinator
    self.done = done
    id = coordinator.nextID()
    positions = needs.mapValues { _ in .absent }
  }

  func start(patience: Duration?) {
    if let patience {
      coordinator.host?.schedule(after: patience) { [weak self] in self?.end(.timedOut) }
    }
    coordinator.lockWaits[id] = self
    renew()
    scheduleTick()
  }

  func granted(in shard: Int) {
    if positions[shard] != nil { positions[shard] = .granted }
    advance()
  }

  private func renew() {
    guard let node = coordinator.host?.node else { return }
    pendingCount = positions.count
    renewedAtTick = ticks
    blockedKeys = []
    for shard in positions.keys.sorted() {
      var request = LockRequest(action: splits == nil ? .renew : .explain, ticket: ticket)
      if positions[shard] == .absent {
        request = LockRequest(
          ticket: ticket, grant: LockGrant(node: node, shard: UInt32(shard), wait: id),
          need: needs[shard]!)
      }
      coordinator.send(request, to: shard) { [self] reply in
        pendingCount -= 1
        // An attempt finds out what is wrong with the shard.
        guard let reply = try? reply.get() else { return end() }
        if reply.isContended { contended.insert(shard) }
        blockedKeys.formUnion(reply.blockedKeys)
        // The grant may have overtaken this reply.
        if positions[shard] != .granted { positions[shard] = reply.position }
        advance()
      }
    }
  }

  private func advance() {
    guard pendingCount == 0, done != nil else { return }
    if positions.values.allSatisfy({ $0 == .granted }) { return end() }
    if !blockedKeys.isEmpty, let splits {
      let blocked = exchange(&blockedKeys, with: [])
      if splits({ blocked.contains(Footprint.hash($0)) }) { return end(.timedOut) }
    }
    guard positions.values.contains(.stalled) else { return }
    guard expectsStall else { return end(.stalled) }
    for shard in positions.keys.sorted() where positions[shard] != .stalled {
      positions[shard] = nil
      coordinator.send(LockRequest(action: .leave, ticket: ticket), to: shard)
    }
  }

  private func scheduleTick() {
    coordinator.host?.schedule(after: Self.renewalInterval) { [weak self] in self?.tick() }
  }

  private func tick() {
    guard done != nil, let host = coordinator.host else { return }
    ticks += 1
    ticksAsFirst =
      positions.values.allSatisfy { $0 == .granted || $0 == .first } ? ticksAsFirst + 1 : 0
    let hasSilentShard = splits != nil && ticks - renewedAtTick > Self.silentTicksMax
    if ticksAsFirst >= Self.ticksAsFirstMax || hasSilentShard
      || !needs.keys.allSatisfy(host.isReachable)
    {
      return end()
    }
    if ticks >= Self.ticksMin, host.now >= deadline { return end(.timedOut) }
    // While one shard is silent, its places in the others expire.
    if pendingCount == 0 { renew() }
    scheduleTick()
  }

  private func end(_ ending: Ending? = nil) {
    coordinator.lockWaits[id] = nil
    done.take()?(ending ?? .ready(contendedCount: contended.count))
  }
}
