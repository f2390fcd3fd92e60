import CycladesTransport
import DequeModule

/// Backpressure for a cache: bounds what the writes in flight may add, and queues further writers
/// until eviction has made room.
///
/// A waiting client's socket is not read, so it holds little more than its current request.
final class WriteThrottle {
  enum Verdict { case start, wait, timedOut }

  private struct Waiter {
    let client: ClientConnection
    let byteCount: Int
    let since: Instant
  }

  /// What the writes in flight may add.
  var pendingBytes = 0
  /// The limit of that.
  private var allowance = Int.max
  private var queue: Deque<Waiter> = []
  /// By client ID: the verdicts for those that have just been resumed.
  private var turns: [UInt64: Verdict] = [:]
  /// The client whose turn it is. Its pipeline goes on while there is room.
  private var current: UInt64?
  private var progressAt = Instant(nanoseconds: 0)
  private var hasWaiters = false
  /// How long writers wait while nothing moves.
  private let timeout: Duration

  /// About what a key takes beyond its bytes.
  static let keyOverhead = 64

  init(timeout: Duration) { self.timeout = timeout }

  /// Whether the node evicts at a limit.
  var isEnabled: Bool { allowance < .max }

  /// Whether writers must ask for a verdict.
  var isEngaged: Bool { pendingBytes >= allowance || hasWaiters }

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

  /// Keys were evicted, so waiting is not in vain.
  func noteProgress(at now: Instant) { progressAt = now }

  /// Resumes the writers for which there is room, oldest first. Call once in each iteration.
  func update(allowance: Int, now: Instant) {
    self.allowance = allowance
    guard hasWaiters else { return }
    turns.removeAll(keepingCapacity: true)
    current = nil
    var room = allowance - pendingBytes
    while let first = queue.first, room > 0 || now - max(first.since, progressAt) > timeout {
      queue.removeFirst()
      guard first.client.isRegistered else { continue }
      turns[first.client.id] = room > 0 ? .start : .timedOut
      if room > 0 { progressAt = now }
      room -= first.byteCount + Self.keyOverhead
      first.client.resumeIfPossible()
    }
    hasWaiters = !queue.isEmpty || !turns.isEmpty
  }

  /// Drops the clients, which refer back to the node.
  func release() { queue = [] }
}
