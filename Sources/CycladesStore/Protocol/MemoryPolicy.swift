/// The eviction policy for a full store: Redis' `maxmemory-policy`.
public enum MemoryPolicy: String, CaseIterable, Sendable {
  /// Evicts nothing, and rejects commands that may need more memory.
  case noEviction = "noeviction"
  /// Evicts the least recently used keys.
  case allKeysLRU = "allkeys-lru"
  /// Evicts the least frequently used keys.
  case allKeysLFU = "allkeys-lfu"
  /// Evicts random keys.
  case allKeysRandom = "allkeys-random"
  /// Evicts the least recently used of the keys with a TTL.
  case volatileLRU = "volatile-lru"
  /// Evicts the least frequently used of the keys with a TTL.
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
