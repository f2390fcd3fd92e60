internal import CycladesStateMachine
internal import CycladesTransport

/// The waits of a coordinator that are under way.
final class LockWaits {
  fileprivate var all: [TransactionID: LockWait] = [:]

  /// - Parameter patience: ends the wait before the deadline, and keeps a batch from being split.
  func wait(
    _ retries: Retries, for needs: [Int: LockNeed], expectsStall: Bool = false,
    patience: Duration? = nil, _ done: @escaping (LockWait.Ending) -> Void
  ) {
    guard !needs.isEmpty, let host = retries.coordinator.host,
      needs.keys.allSatisfy(host.isReachable)
    else { return done(.skipped) }
    retries.join(queuesOf: needs.keys)
    let wait = LockWait(
      retries, for: needs, expectsStall: expectsStall,
      splits: patience == nil ? retries.splits : nil, among: self, done)
    all[wait.id] = wait
    wait.start(patience: patience)
  }

  func receive(_ grant: LockGrant) { all[grant.wait]?.granted(in: Int(grant.shard)) }

  func removeAll() { all = [:] }
}

/// One wait of a transaction in the ``LockQueue`` of each of its shards.
///
/// Leaders announce their grants. The renewals keep its places, and repair a lost grant or a failover.
final class LockWait {
  enum Ending {
    /// It is time for an attempt. It has had rivals in so many shards.
    case ready(contendedCount: Int)
    /// It needs no key, or a shard has no leader to ask.
    case skipped
    case stalled
    case timedOut
  }

  private let coordinator: TransactionCoordinator
  private let waits: LockWaits
  fileprivate let id: TransactionID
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

  fileprivate init(
    _ retries: Retries, for needs: [Int: LockNeed], expectsStall: Bool, splits: Retries.Splitter?,
    among waits: LockWaits, _ done: @escaping (Ending) -> Void
  ) {
    coordinator = retries.coordinator
    ticket = retries.ticket
    deadline = retries.queueDeadline
    self.needs = needs
    self.expectsStall = expectsStall
    self.splits = splits
    self.waits = waits
    self.done = done
    id = coordinator.nextID()
    positions = needs.mapValues { _ in .absent }
  }

  fileprivate func start(patience: Duration?) {
    if let patience {
      coordinator.host?.schedule(after: patience) { [weak self] in self?.end(.timedOut) }
    }
    renew()
    scheduleTick()
  }

  fileprivate func granted(in shard: Int) {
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
    waits.all[id] = nil
    done.take()?(ending ?? .ready(contendedCount: contended.count))
  }
}
