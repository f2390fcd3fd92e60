import Glibc

/// Joins the values of a window's frequent keys into few pairs, so that the shuffle sorts and merges
/// far fewer. A packed value is `{ u32 size, bytes }` for each value, in input order.
///
/// The first key that hashes to a slot keeps it until that is full or the window ends.
/// Other keys pass through.
@safe @usableFromInline final class ValuePacker {
  private struct Slot {
    /// Tells most other keys apart without a look at the bytes, which would miss the cache.
    var hash = 0
    var keyCount = 0
    /// The end of the key and the values; 0 while the slot is free.
    var end = 0
  }

  private static let slotCount = 256
  private static let slotBytes = 2048

  private let slots = UnsafeMutablePointer<Slot>.allocate(capacity: slotCount)
  private let bytes = UnsafeMutableRawPointer.allocate(
    byteCount: slotCount * slotBytes, alignment: 64)

  init() { unsafe slots.initialize(repeating: Slot(), count: Self.slotCount) }

  deinit {
    unsafe slots.deallocate()
    unsafe bytes.deallocate()
  }

  /// Takes or commits the unfinished pair, whose value begins with room for its size.
  @usableFromInline func add(_ pairs: inout PairWriter) {
    let (key, keyCount) = unsafe (pairs.key.start + pairs.keyEnd, pairs.key.used - pairs.keyEnd)
    let (value, count) = unsafe (
      pairs.value.start + pairs.valueEnd, pairs.value.used - pairs.valueEnd
    )
    if pairs.value.overflowed { return pairs.commit() }
    unsafe value.storeBytes(of: UInt32(count - 4).littleEndian, as: UInt32.self)
    let hash = Partitioner.hashed(unsafe RawSpan(_unsafeStart: key, byteCount: keyCount), 1 << 31)
    let index = hash / (1 << 31 / Self.slotCount)
    let start = unsafe bytes + index * Self.slotBytes
    var slot = unsafe slots[index]
    if slot.end == 0, keyCount + count <= Self.slotBytes / 4 {
      unsafe start.copyMemory(from: key, byteCount: keyCount)
      slot = Slot(hash: hash, keyCount: keyCount, end: keyCount)
      unsafe slots[index] = slot
    } else if unsafe slot.end == 0 || slot.hash != hash || slot.keyCount != keyCount
      || memcmp(start, key, keyCount) != 0
    {
      return pairs.commit()
    }
    if slot.end + count <= Self.slotBytes {
      unsafe (start + slot.end).copyMemory(from: value, byteCount: count)
      unsafe slots[index].end = slot.end + count
      return pairs.rollBack()
    }
    // The slot is full, so its values leave in front of this one.
    let earlier = slot.end - keyCount
    if pairs.value.reserve(earlier) {
      unsafe (value + earlier).copyMemory(from: value, byteCount: count)
      unsafe value.copyMemory(from: start + keyCount, byteCount: earlier)
      pairs.value.used += earlier
    }
    unsafe slots[index] = Slot()
    pairs.commit()
  }

  func flush(into pairs: inout PairWriter) {
    for index in 0..<Self.slotCount {
      let (slot, start) = unsafe (
        exchange(&slots[index], with: Slot()), bytes + index * Self.slotBytes
      )
      let all = unsafe RawSpan(_unsafeStart: start, byteCount: slot.end)
      if slot.end > 0 {
        pairs.add(
          all.extracting(first: slot.keyCount), all.extracting(droppingFirst: slot.keyCount))
      }
    }
  }
}
