internal import CycladesStateMachine

/// Figures about a replica's keys, for INFO and CLUSTER SLOT-STATS. Nothing here is replicated.
extension StoreShard {
  /// The mean time to live in each database, in milliseconds, estimated from a sample of the keys
  /// that have one; 0 where the sample has none.
  package func meanTimesToLive(at time: UInt64, sampleCount: Int) -> [Double] {
    var samples = [(sum: Double, count: Int)](repeating: (0, 0), count: KeyName.databaseCount)
    for (key, deadline) in shard.table.sampleExpiring(sampleCount) where deadline > time {
      let database = KeyName.database(of: key)
      samples[database].sum += Double(deadline - time)
      samples[database].count += 1
    }
    return samples.map { $0.sum / Double(max($0.count, 1)) }
  }

  /// Adds about `count` keys of database 0, from a cursor on, to the counts of their hash slots.
  ///
  /// - Returns: the cursor to continue from, 0 at the end.
  package func countKeys(bySlot counts: inout [Int], from cursor: UInt64, count: Int) -> UInt64 {
    shard.table.scan(from: cursor, count: count) { key, _ in
      guard KeyName.database(of: key) == 0, shard.ownership.owns(key) else { return }
      counts[Int(KeySlot(key).rawValue)] += 1
    }
  }
}

extension StoreShard {
  package var keyspaceStats: KeyspaceStats {
    get { shard.observers.keyspaceStats }
    set { shard.observers.keyspaceStats = newValue }
  }

  /// Counts hits and misses for the keys that a command is about to read. GET and MGET count their
  /// own.
  func countLookups(_ command: Command, _ arguments: borrowing Arguments) {
    if command.flags.contains(.script) || command.code == Self.getCode { return }
    if command.code == Self.getManyCode { return }
    for position in command.keyPositions(ofPacked: arguments) {
      let isFound = shard.table.usedBytes(of: arguments[position]) > 0
      shard.observers.keyspaceStats.recordLookup(found: isFound)
    }
  }
}

extension StoreShard {
  /// Set while shards are split and merged automatically.
  package var meter: ShardMeter? {
    get { shard.observers.meter }
    set { shard.observers.meter = newValue }
  }

  /// The slot that halves the shard's bytes, by a sample; `nil` if one side would get too little.
  package func medianOfBytes() -> Int? {
    var keys: [[UInt8]] = []
    _ = shard.table.scan(from: 0, count: 4096) { key, _ in keys.append(key.array) }
    return median(of: keys) { Int(shard.table.usedBytes(of: $0.rawSpan)) }
  }

  /// The slot that halves the shard's commands; `nil` if one key or tag gets most of them.
  /// Also the share of commands with keys on both sides.
  package func medianOfLoad() -> (slot: Int, crossingShare: Double)? {
    let list = ArgumentList()
    let keys = (meter?.samples ?? []).compactMap {
      TransactionProgram($0, list)?.commands.flatMap { UnpackedCommand($0, list)?.keys ?? [] }
    }
    guard let median = median(of: keys.compactMap(\.first), weight: { _ in 1 }) else { return nil }
    let crossing = keys.count { Set($0.map { slot(of: $0.rawSpan).rawValue < median }).count > 1 }
    return (median, Double(crossing) / Double(keys.count))
  }

  private func median(of keys: [[UInt8]], weight: ([UInt8]) -> Int) -> Int? {
    var weights: [Int: Int] = [:]
    for key in keys where shard.ownership.serves(slot(of: key.rawSpan)) {
      weights[Int(slot(of: key.rawSpan).rawValue), default: 0] += weight(key)
    }
    let total = weights.values.reduce(0, +)
    var (below, best) = (0, (slot: 0, smallerSide: 0))
    for slot in weights.keys.sorted() {
      if min(below, total - below) > best.smallerSide { best = (slot, min(below, total - below)) }
      below += weights[slot]!
    }
    return 10 * best.smallerSide > total ? best.slot : nil
  }
}
