internal import CycladesReplication

/// Figures about a replica's keys, for INFO and CLUSTER SLOT-STATS. Nothing here is replicated.
extension StoreShard {
  /// The mean time to live in each database, in milliseconds, estimated from a sample of the keys
  /// that have one; 0 where the sample has none.
  package func meanTimesToLive(at time: UInt64, sampleCount: Int) -> [Double] {
    var samples = [(sum: Double, count: Int)](repeating: (0, 0), count: KeyName.databaseCount)
    let expiring = samples.indices.reduce(0) { $0 + shard.table.counts(of: $1).expiring }
    for _ in 0..<min(expiring, sampleCount) {
      guard let key = shard.table.evictionCandidate(.volatileRandom),
        let deadline = shard.table.deadline(of: key.rawSpan), deadline > time
      else { continue }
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
