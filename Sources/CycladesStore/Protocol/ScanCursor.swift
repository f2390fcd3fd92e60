/// The cursor of SCAN: 14 bits for the first slot of a shard, 4 bits for the size of its slot
/// range, and the 34 leading bits of a hash.
///
/// Shards are visited in slot order, and a shard's keys in hash order, which is the same on all
/// replicas. A cursor means that all lower slots are done, and in this range all keys with a
/// smaller hash, so it survives a failover. If the shard has been split since, its lower half
/// continues from the same hash and its upper half starts over. If a split was cancelled, its
/// source may start over. Some keys are then returned twice, but no key that existed throughout is
/// missed.
///
/// From cluster version 5, splits are uneven and shards merge. The 4 bits are then the shard's
/// generation (`SlotAssignment`), and the shard starts over if that has changed.
///
/// It has 52 bits, so that clients that store numbers as doubles lose none.
struct ScanCursor {
  private static let positionBits: UInt64 = 34
  private static let sizeBits: UInt64 = 4

  let rawValue: UInt64

  /// A position within the shard that has a range of slots.
  init(slots: Range<Int>, position: UInt64) {
    let size = UInt64(slots.count.bitWidth - 1 - slots.count.leadingZeroBitCount)
    let range = UInt64(slots.lowerBound) << Self.sizeBits | size
    rawValue = range << Self.positionBits | position >> (64 - Self.positionBits)
  }

  /// Parses a cursor; `nil` if it is invalid.
  init?(_ text: RawSpan) {
    guard let value = text.unsigned else { return nil }
    rawValue = value
  }

  /// The slot at which to continue.
  var slot: Int { Int(clamping: rawValue >> (Self.positionBits + Self.sizeBits)) }

  /// The hash at which to continue.
  var position: UInt64 { rawValue << (64 - Self.positionBits) }

  /// The equivalent cursor in the shard that owns the slot now.
  func adapted(to slots: Range<Int>) -> ScanCursor {
    // The cursor is at the end of a shard that was just split. That shard returns the command until
    // this node learns who owns the rest.
    if slot > slots.lowerBound, position == 0 { return self }
    let goesOn = slot == slots.lowerBound && !isOfLowerPart(of: slots)
    return ScanCursor(slots: slots, position: goesOn ? position : 0)
  }

  /// The cursor at which a shard of this generation continues.
  func adapted(toGeneration generation: UInt8) -> ScanCursor {
    if size == generation { return self }
    return ScanCursor(
      rawValue: (UInt64(slot) << Self.sizeBits | UInt64(generation & 15)) << Self.positionBits)
  }

  init(rawValue: UInt64) { self.rawValue = rawValue }

  /// Whether the cursor was made for the first half of these slots, or less.
  private func isOfLowerPart(of slots: Range<Int>) -> Bool {
    slot == slots.lowerBound && size < ScanCursor(slots: slots, position: 0).size
  }

  private var size: UInt64 { rawValue >> Self.positionBits & (1 << Self.sizeBits - 1) }

  /// The cursor at a later position in the same shard; `end` if the shard is finished.
  func advanced(to position: UInt64, orEnd end: UInt64) -> UInt64 {
    guard position != 0 else { return end }
    let range = rawValue >> Self.positionBits
    return range << Self.positionBits | position >> (64 - Self.positionBits)
  }
}

extension RawSpan {
  /// The bytes as an unsigned decimal number, as cursors are written.
  var unsigned: UInt64? {
    guard byteCount > 0, byteCount <= 20 else { return nil }
    var value: UInt64 = 0
    for index in 0..<byteCount {
      let digit = byte(index) &- UInt8(ascii: "0")
      guard digit <= 9 else { return nil }
      let (scaled, scaledOverflows) = value.multipliedReportingOverflow(by: 10)
      let (sum, sumOverflows) = scaled.addingReportingOverflow(UInt64(digit))
      if scaledOverflows || sumOverflows { return nil }
      value = sum
    }
    return value
  }
}
