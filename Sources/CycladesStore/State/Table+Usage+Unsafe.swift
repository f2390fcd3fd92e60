internal import CCycladesTable
internal import CycladesStateMachine

extension cyc_policy {
  fileprivate init(_ policy: MemoryPolicy) {
    let merit =
      switch policy {
      case .noEviction, .allKeysRandom, .volatileRandom: CYC_MERIT_NONE
      case .allKeysLRU, .volatileLRU: CYC_MERIT_RECENCY
      case .allKeysLFU, .volatileLFU: CYC_MERIT_FREQUENCY
      case .volatileTTL: CYC_MERIT_TIME
      }
    self.init(merit: merit, is_volatile: policy.isVolatile)
  }
}

/// Access statistics. They are local to a replica, so no result may depend on them.
extension Table {
  /// Says for which policy uses are recorded, and sets their time, in monotonic milliseconds.
  func track(_ policy: MemoryPolicy, isLeading: Bool, now: UInt64) {
    unsafe cyc_table_track(raw, cyc_policy(policy), isLeading, now)
  }

  func evictableCount(_ policy: MemoryPolicy) -> Int {
    policy == .noEviction ? 0 : unsafe Int(cyc_table_evictable_count(raw, policy.isVolatile))
  }

  /// The coldest keys of a sample. Further calls take other samples, until no key is left.
  func victims(_ policy: MemoryPolicy, isFirst: Bool) -> [(key: [UInt8], coldness: Double)] {
    unsafe withUnsafeTemporaryAllocation(of: cyc_victim.self, capacity: CYC_VICTIMS_MAX) { found in
      let count = unsafe cyc_table_victims(raw, cyc_policy(policy), isFirst, found.baseAddress)
      return (0..<Int(count)).map { index in
        let key = unsafe found[index].key
        let bytes = unsafe Array(UnsafeBufferPointer(start: key.bytes, count: Int(key.length)))
        return unsafe (bytes, found[index].coldness)
      }
    }
  }

  /// Has other keys sampled next.
  func noteEviction(isLeading: Bool) { unsafe cyc_table_note_eviction(raw, isLeading) }

  /// At most `count` of the keys with a TTL.
  func sampleExpiring(_ count: Int) -> [(key: [UInt8], deadline: UInt64)] {
    (0..<min(count, evictableCount(.volatileRandom))).map { number in
      let item = unsafe cyc_table_sample_expiring(raw, UInt32(number))
      let key = unsafe RawSpan(_unsafeStart: item.key, byteCount: Int(item.key_length)).array
      return unsafe (key, item.deadline)
    }
  }
}
