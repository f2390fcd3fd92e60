import CycladesTransport

/// Holds back new work in some shards until all that has started in them has committed.
///
/// A slow method must not stop the other shards of its group. So those go on while it runs, and are held once
/// more at the end. Each shard gets the `drainTimeout` from when it was last held.
struct GroupDrain {
  private enum Phase { case holdingAll, awaitingSlow, holdingAgain }

  private let shards: [UInt32]
  private var heldSince: [UInt32: Instant] = [:]
  private var phase = Phase.holdingAll

  private static let patience = Duration.milliseconds(100)

  init(_ shards: [UInt32], _ drainer: any ShardDrainer, at now: Instant) {
    self.shards = shards
    holdAll(drainer, at: now)
  }

  private mutating func holdAll(_ drainer: any ShardDrainer, at now: Instant) {
    for shard in shards where heldSince[shard] == nil {
      heldSince[shard] = now
      drainer.setDraining(true, shard: shard)
    }
  }

  /// Whether all shards have drained, or have run out of time. Call it periodically.
  mutating func advance(_ drainer: any ShardDrainer, at now: Instant) -> Bool {
    let busy = heldSince.filter { now - $1 < drainer.drainTimeout && !drainer.isDrained(shard: $0) }
    switch phase {
    case .holdingAll:
      guard let since = busy.values.first, now - since >= Self.patience else { return busy.isEmpty }
      phase = .awaitingSlow
      for shard in shards where busy[shard] == nil {
        heldSince[shard] = nil
        drainer.setDraining(false, shard: shard)
      }
      return false
    case .awaitingSlow:
      guard busy.isEmpty else { return false }
      phase = .holdingAgain
      holdAll(drainer, at: now)
      return advance(drainer, at: now)
    case .holdingAgain: return busy.isEmpty
    }
  }

  func end(_ drainer: (any ShardDrainer)?) {
    for shard in shards { drainer?.setDraining(false, shard: shard) }
  }
}
