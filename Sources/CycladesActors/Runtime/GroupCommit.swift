import CycladesTransport

/// Lets the shards of a group propose their small batches together, and then not again until those have committed.
///
/// A shard that proposed on its own would make its later calls wait for an entry after the next.
struct GroupCommit {
  /// The batches of a group that are proposed together.
  struct Round {
    fileprivate let group: Int
    fileprivate let number: UInt64
  }

  private struct Progress {
    var number: UInt64 = 0
    var batchCount = 0
    /// The flush that it began in, which alone adds to it.
    var flush: UInt64 = 0
    var began: Instant?
    var waiting: [UInt32] = []
  }

  private var groups: [Progress]
  private var flush: UInt64 = 0
  /// Whether a timer will call `expire`.
  var isWatched = false

  /// On a slow network, several entries are to be in flight.
  static let waitMax = Duration.milliseconds(4)

  init(shardCount: Int) { groups = Array(repeating: Progress(), count: shardCount) }

  mutating func endFlush() { flush += 1 }

  /// `nil` if the shard must wait, until `leave` or `expire` passes it on.
  mutating func join(_ shard: UInt32, in group: UInt32, at now: Instant) -> Round? {
    let index = Int(group)
    if groups[index].batchCount == 0 {
      groups[index].flush = flush
      groups[index].began = now
    } else if groups[index].flush != flush {
      if !groups[index].waiting.contains(shard) { groups[index].waiting.append(shard) }
      return nil
    }
    groups[index].batchCount += 1
    return Round(group: index, number: groups[index].number)
  }

  /// Returns the shards that have waited, if this was the last batch.
  mutating func leave(_ round: Round) -> [UInt32] {
    guard groups[round.group].number == round.number else { return [] }
    groups[round.group].batchCount -= 1
    return groups[round.group].batchCount == 0 ? end(round.group) : []
  }

  var hasWaiting: Bool { groups.contains { !$0.waiting.isEmpty } }

  /// Returns the shards that wait for a round which has taken too long.
  mutating func expire(at now: Instant) -> [UInt32] {
    var shards: [UInt32] = []
    for index in groups.indices
    where !groups[index].waiting.isEmpty && now - groups[index].began! >= Self.waitMax {
      shards += end(index)
    }
    return shards
  }

  private mutating func end(_ group: Int) -> [UInt32] {
    groups[group].number += 1
    groups[group].batchCount = 0
    let next = groups[group].waiting.isEmpty ? [] : groups[group].waiting
    if !next.isEmpty {
      groups[group].waiting = []
      groups[group].waiting.reserveCapacity(next.count)
    }
    return next
  }
}

extension ActorRuntime {
  /// `nil` if the shard must wait; it is then woken.
  func joinGroupCommit(_ shard: UInt32) -> GroupCommit.Round? {
    let round = groupCommit.join(shard, in: layout.group(of: shard), at: reactor.now)
    if round == nil { watchGroupCommit() }
    return round
  }

  private func watchGroupCommit() {
    if exchange(&groupCommit.isWatched, with: true) { return }
    reactor.schedule(after: GroupCommit.waitMax) { [self] in
      groupCommit.isWatched = false
      guard workers != nil else { return }
      for shard in groupCommit.expire(at: reactor.now) { wake(shard) }
      if groupCommit.hasWaiting { watchGroupCommit() }
    }
  }
}
