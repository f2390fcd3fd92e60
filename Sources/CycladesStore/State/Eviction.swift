internal import CycladesReplication

/// The eviction policy for a full store: Redis' `maxmemory-policy`.
///
/// LRU and LFU behave alike here: both evict first the keys that were used in the fewest recent
/// periods (`CSources/Table/usage.c`).
public enum MemoryPolicy: String, CaseIterable, Sendable {
  /// Evicts nothing, and rejects commands that may need more memory.
  case noEviction = "noeviction"
  /// Evicts the least used keys.
  case allKeysLRU = "allkeys-lru"
  case allKeysLFU = "allkeys-lfu"
  /// Evicts random keys.
  case allKeysRandom = "allkeys-random"
  /// Evicts the least used of the keys with a TTL.
  case volatileLRU = "volatile-lru"
  case volatileLFU = "volatile-lfu"
  /// Evicts random keys with a TTL.
  case volatileRandom = "volatile-random"
  /// Evicts the keys that expire soonest.
  case volatileTTL = "volatile-ttl"

  /// The wire encoding: the index in `allCases`, so new policies must be added at the end.
  package var number: UInt8 { UInt8(Self.allCases.firstIndex(of: self)!) }

  /// - Returns: `nil` when this version does not know the number.
  package init?(number: UInt8) {
    guard number < Self.allCases.count else { return nil }
    self = Self.allCases[Int(number)]
  }

  /// Whether only keys with a TTL may be evicted.
  package var isVolatile: Bool {
    switch self {
    case .volatileLRU, .volatileLFU, .volatileRandom, .volatileTTL: true
    case .noEviction, .allKeysLRU, .allKeysLFU, .allKeysRandom: false
    }
  }
}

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
