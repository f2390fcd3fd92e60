import CycladesTransport
import DequeModule

/// Backpressure for a cache: bounds what the writes in flight may add, and queues further writers
/// until eviction has made room.
///
/// A waiting client's socket is not read, so it holds little more than its current request.
///
/// What a script or a copy adds is unknown in advance. Such amplifying writes have a slow start, as
/// in TCP: their window doubles with each round trip while writers wait, and collapses at an overrun.
final class WriteThrottle {
  enum Verdict { case start, wait, timedOut }

  /// One client's writes in flight.
  struct Share {
    fileprivate var byteCount = 0
    /// That of its last write.
    fileprivate var destination = Destination.severalShards
    /// When one of them last began or ended.
    fileprivate var changedAt = Instant(nanoseconds: 0)
  }

  private struct Waiter {
    let client: ClientConnection
    let byteCount: Int
    let since: Instant
  }

  /// What the writes in flight may add.
  private var pendingBytes = 0
  /// The limit of that.
  private var allowance = Int.max
  /// How many amplifying writes are presumed to use up the allowance.
  private var window = WriteThrottle.initialWindow
  private var queue: Deque<Waiter> = []
  /// By client ID: the verdicts for those that have just been resumed.
  private var turns: [UInt64: Verdict] = [:]
  /// The client whose turn it is. Its pipeline goes on while there is room.
  private var current: UInt64?
  private var progressAt = Instant(nanoseconds: 0)
  private var hasWaiters = false
  /// Where writes do not complete. They are not counted, so that other shards' writers go on.
  private var stuck: Set<Destination> = []
  private var stuckCheckAt = Instant(nanoseconds: 0)
  /// How long writers wait while nothing moves.
  private let timeout: Duration

  /// About what a key takes beyond its bytes.
  static let keyOverhead = 64
  private static let presumedGrowthMin = 8 << 10
  private static let initialWindow = 2
  private static let stuckDelay = Duration.milliseconds(400)

  init(timeout: Duration) { self.timeout = timeout }

  /// Whether the node evicts at a limit.
  var isEnabled: Bool { allowance < .max }

  /// Whether writers must ask for a verdict.
  var isEngaged: Bool { pendingBytes >= allowance || hasWaiters }

  /// What an amplifying write is presumed to add.
  private var presumedGrowth: Int { max(allowance / window + 1, Self.presumedGrowthMin) }

  var waitingCount: Int { queue.count }

  func hasTurn(_ client: ClientConnection) -> Bool { turns[client.id] != nil }

  /// Decides about a client's next write, and pauses the client if that must wait.
  func verdict(for client: ClientConnection, byteCount: Int) -> Verdict {
    // All writes that it has sent meanwhile have waited as long.
    if turns[client.id] == .timedOut { return .timedOut }
    if turns.removeValue(forKey: client.id) != nil { current = client.id }
    if pendingBytes < allowance, current == client.id || !hasWaiters { return .start }
    queue.append(Waiter(client: client, byteCount: byteCount, since: client.reactor.now))
    hasWaiters = true
    client.pauseReading(.eviction)
    return .wait
  }

  /// Makes a write count. Call it only while the throttle is enabled.
  func estimateGrowth(of pending: inout PendingCommand, amplifies: Bool) {
    pending.isThrottled = true
    pending.amplifies = amplifies
    pending.growth = pending.byteCount + (amplifies ? presumedGrowth : Self.keyOverhead)
  }

  func began(_ pending: PendingCommand, of client: ClientConnection) {
    guard stuck.isEmpty || !stuck.contains(pending.destination) else { return }
    pendingBytes += pending.growth
    client.writeShare = Share(
      byteCount: client.writeShare.byteCount + pending.growth, destination: pending.destination,
      changedAt: client.reactor.now)
  }

  func ended(_ pending: PendingCommand, of client: ClientConnection, isDone: Bool) {
    discount(pending.growth, of: client)
    guard isDone else { return }
    if pending.amplifies, hasWaiters { window += 1 }
    if allowance > 0 { progressAt = client.reactor.now }
    if !stuck.isEmpty { stuck.remove(pending.destination) }
  }

  func closed(_ client: ClientConnection) { discount(.max, of: client) }

  private func discount(_ byteCount: Int, of client: ClientConnection) {
    let counted = min(byteCount, client.writeShare.byteCount)
    pendingBytes -= counted
    client.writeShare.byteCount -= counted
    client.writeShare.changedAt = client.reactor.now
  }

  private func discountStuckWrites(of clients: Clients, now: Instant) {
    guard now >= stuckCheckAt, !clients.cluster.isUnsharded else { return }
    stuckCheckAt = now + Self.stuckDelay / 4
    for client in clients.all
    where client.writeShare.byteCount > 0 && now - client.writeShare.changedAt > Self.stuckDelay {
      stuck.insert(client.writeShare.destination)
      discount(.max, of: client)
    }
  }

  /// Keys were evicted, so waiting is not in vain.
  func noteProgress(at now: Instant) { progressAt = now }

  /// Writes have added far more to some node than was presumed.
  func noteOverrun() { window = Self.initialWindow }

  /// Resumes the writers for which there is room, oldest first. Call once in each iteration.
  func update(allowance: Int, now: Instant) {
    self.allowance = allowance
    guard hasWaiters else { return }
    turns.removeAll(keepingCapacity: true)
    current = nil
    if let first = queue.first { discountStuckWrites(of: first.client.clients, now: now) }
    var room = allowance - pendingBytes
    while let first = queue.first, room > 0 || now - max(first.since, progressAt) > timeout {
      queue.removeFirst()
      guard first.client.isRegistered else { continue }
      turns[first.client.id] = room > 0 ? .start : .timedOut
      room -= first.byteCount + Self.keyOverhead
      first.client.resumeIfPossible()
    }
    hasWaiters = !queue.isEmpty || !turns.isEmpty
  }

  /// Drops the clients, which refer back to the node.
  func release() { queue = [] }
}
