internal import DequeModule

/// Queues the transactions of one coordinator that would meet each other's locks.
///
/// It is only an optimization: a hot key then costs no failed attempts.
final class LocalContention {
  /// A transaction's place in the queues of its keys.
  final class Turn {
    fileprivate var hashes: [UInt64] = []
    fileprivate var blockerCount = 0
    fileprivate var followers: [Turn] = []
    fileprivate var start: (() -> Void)?

    var isWaiting: Bool { blockerCount > 0 }
  }

  private struct Use {
    let turn: Turn
    let isWrite: Bool
    /// A key of the home is not locked.
    let isAtHome: Bool
  }

  private var queues: [UInt64: Deque<Use>] = [:]

  private static let keysMax = 64
  /// Keeps the work for a crowd on one key linear.
  private static let lookbackMax = 64
  /// A transaction that takes longer may be stuck, and holds up no others.
  private static let turnMax = Duration.milliseconds(100)

  /// The shard of the plan's key that most other transactions use.
  func busiestShard(of plan: TransactionPlan) -> Int? {
    guard !queues.isEmpty, plan.parts.count > 1, plan.uses.count <= Self.keysMax else { return nil }
    let counts = plan.uses.compactMap { use in queues[use.hash].map { ($0.count, use.shard) } }
    return counts.max(by: <)?.1
  }

  /// Takes a turn. If that is waiting, `start` is called when it has come.
  ///
  /// - Parameter home: the shard whose keys it will not lock.
  func enter(
    _ uses: [(hash: UInt64, shard: Int, isWrite: Bool)], home: Int?,
    _ coordinator: TransactionCoordinator, start: @escaping () -> Void
  ) -> Turn? {
    guard (1...Self.keysMax).contains(uses.count) else { return nil }
    let turn = Turn()
    for (hash, shard, isWrite) in uses {
      let isAtHome = shard == home
      for earlier in (queues[hash] ?? []).reversed().prefix(Self.lookbackMax)
      where earlier.turn !== turn {
        guard isWrite || earlier.isWrite, !isAtHome || !earlier.isAtHome else { continue }
        if earlier.turn.followers.isEmpty, !earlier.turn.isWaiting {
          limit(earlier.turn, coordinator)
        }
        earlier.turn.followers.append(turn)
        turn.blockerCount += 1
        // That one waits for all before it.
        if earlier.isWrite, !earlier.isAtHome { break }
      }
      queues[hash, default: []].append(Use(turn: turn, isWrite: isWrite, isAtHome: isAtHome))
      turn.hashes.append(hash)
    }
    if turn.isWaiting { turn.start = start }
    return turn
  }

  /// Ends a turn; idempotent.
  func leave(_ turn: Turn, _ coordinator: TransactionCoordinator) {
    for hash in turn.hashes {
      if let index = queues[hash]?.firstIndex(where: { $0.turn === turn }) {
        queues[hash]?.remove(at: index)
      }
      if queues[hash]?.isEmpty == true { queues[hash] = nil }
    }
    let followers = turn.followers
    (turn.hashes, turn.followers) = ([], [])
    for follower in followers {
      follower.blockerCount -= 1
      guard !follower.isWaiting, let start = follower.start.take() else { continue }
      if !follower.followers.isEmpty { limit(follower, coordinator) }
      coordinator.host?.schedule(after: .zero, start)
    }
  }

  private func limit(_ turn: Turn, _ coordinator: TransactionCoordinator) {
    coordinator.host?.schedule(after: Self.turnMax) { self.leave(turn, coordinator) }
  }

  func removeAll() {
    for use in queues.values.joined() { (use.turn.start, use.turn.followers) = (nil, []) }
    queues = [:]
  }
}
