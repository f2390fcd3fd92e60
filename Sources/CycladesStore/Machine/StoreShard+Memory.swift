internal import CycladesStateMachine

// The leader of a shard picks the keys to evict from its own access statistics. The eviction goes
// through the log like any other write.
extension StoreShard {
  private static let evictedKeysMax = 1024

  /// A write that evicts about `byteCount` bytes of keys: at most 1024 keys, and at most a
  /// sixteenth of all. `nil` if no key can be evicted. Its reply is the number of keys removed.
  ///
  /// - Complexity: O(1) per key.
  package func eviction(of byteCount: Int, _ policy: MemoryPolicy) -> [UInt8]? {
    guard policy != .noEviction, shard.ownership.isOwner else { return nil }
    var (keys, left) = ([[UInt8]](), byteCount)
    // Sampling more would return the same keys again.
    for _ in 0..<min(keyCount / 16 + 1, Self.evictedKeysMax) {
      guard left > 0, let key = shard.table.evictionCandidate(policy) else { break }
      // Keys that moved to another shard are being removed anyway.
      guard shard.ownership.owns(key.rawSpan) else { continue }
      left -= Int(clamping: shard.table.usedBytes(of: key.rawSpan))
      keys.append(key)
    }
    return keys.isEmpty ? nil : PackedCommand.pack(code: PackedCommand.evictCode, keys, .v2)
  }
}

extension StoreShard: BoundedMachine {
  /// Lets amplifying commands grow the data by this many bytes while this replica leads; `nil` for
  /// no limit.
  package func bound(growth byteCount: Int?) {
    stateBytesMax = byteCount.map { UInt64(max(Int(shard.table.sums.usedBytes) + $0, 1)) } ?? 0
  }
}
