/// The layout of a client session's ID, from cluster version 5: a counter, a flag, and 14 bits that make
/// it unique in the cluster, so that the session survives a merge.
///
/// A split copies a session, and each copy then deduplicates the commands on its own keys. A session
/// with an *anchor* slot instead has all its commands decided by the owner of that slot. Raising its
/// floor therefore fences all its writers, however the shards have changed.
package enum SessionID {
  /// Not set in the IDs before cluster version 5, which two shards may both have assigned.
  private static let uniqueBit: UInt64 = 1 << 47
  /// The low bits are the anchor, and otherwise the shard that opened the session.
  private static let anchorBit: UInt64 = 1 << 14

  /// An ID above `last`. The last ID moves with the slots, so no anchor gets a counter twice.
  static func next(after last: UInt64, shard: UInt32, anchor: KeySlot?) -> UInt64 {
    let low = anchor.map { anchorBit | UInt64($0.rawValue) } ?? UInt64(shard) % anchorBit
    return (last >> 15 + 1) << 15 | uniqueBit | low
  }

  static func isUnique(_ id: UInt64) -> Bool { id & uniqueBit != 0 }

  package static func anchor(of id: some BinaryInteger) -> KeySlot? {
    let id = UInt64(clamping: id)
    return isUnique(id) && id & anchorBit != 0 ? KeySlot(clamping: Int(id % anchorBit)) : nil
  }
}
