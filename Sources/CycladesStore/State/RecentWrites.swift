internal import CycladesStateMachine

/// The log slot of the last change to each bucket of keys, by which reads across shards are validated.
///
/// It is not replicated. A replica keeps it only while it answers such reads.
final class RecentWrites {
  /// The log slot of the entry that is being applied.
  var slot: UInt64
  var lastReadAt: UInt64 = 0
  /// Any key may have changed up to this log slot.
  private var floor: UInt64
  private var buckets = [UInt64](repeating: 0, count: 1 << 14)

  init(slot: UInt64) { (self.slot, floor) = (slot, slot) }

  func note(_ key: RawSpan) { buckets[bucket(Footprint.hash(key))] = slot }

  func noteAll() { floor = slot }

  func mayHaveChanged(_ hash: UInt64, after slot: UInt64) -> Bool {
    max(floor, buckets[bucket(hash)]) > slot
  }

  private func bucket(_ hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (buckets.count - 1) }
}
