/// The memory bound that a leader states in a log entry, as its `stateBytesMax`.
///
/// That is the most bytes of the shard's keys and values, or 0 for no bound. From cluster version 7
/// a cache also states what one command may add, so that it can refuse an oversized value and yet
/// accept many smaller ones that commit together:
///
/// ```
/// | 1 | 31 bits: KiB for one command | 32 bits: KiB of the shard |
/// ```
struct EntryBound {
  let rawValue: UInt64

  init(_ rawValue: UInt64) { self.rawValue = rawValue }

  init(shardBytes: Int, commandBytes: Int) {
    let command = UInt64(Int32(clamping: max(commandBytes, 0) >> 10))
    rawValue = 1 << 63 | command << 32 | UInt64(UInt32(clamping: shardBytes >> 10))
  }

  /// What one command may add: the limit of a cache.
  var commandBytes: Int? { rawValue >> 63 == 1 ? Int(rawValue >> 32 & 0x7fff_ffff) << 10 : nil }

  /// The size to which the next command may grow a shard that has `usedBytes`.
  func bytesMax(from usedBytes: @autoclosure () -> UInt64) -> Int {
    guard let commandBytes else { return rawValue > 0 ? Int(rawValue) : Shard.boundless }
    return min(Int(rawValue & 0xffff_ffff) << 10, Int(usedBytes()) + commandBytes)
  }
}
