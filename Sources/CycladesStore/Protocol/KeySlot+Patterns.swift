extension KeySlot {
  /// The slot that decides a key's shard. It is 0 for keys that are kept together: that slot never
  /// moves, and scripts without declared keys run in its shard.
  @inline(__always)
  init(_ key: RawSpan, keepingTogether patterns: [[UInt8]]) {
    self = !patterns.isEmpty && Self.isKept(key, by: patterns) ? KeySlot(clamping: 0) : KeySlot(key)
  }

  static func isKept(_ key: RawSpan, by patterns: [[UInt8]]) -> Bool {
    for pattern in patterns {
      var budget = Int.max
      if GlobPattern(pattern).matches(KeyName.own(key), backtrackBudget: &budget) { return true }
    }
    return false
  }
}
