/// Finds the number of a key by its bits, so that only a new key is encoded.
///
/// Equal bits are an equal key, because the cache keeps its keys' strings alive. A key that it does not find
/// may still be equal to one that it has.
@usableFromInline @safe struct KeyCache<Key>: ~Copyable {
  /// Each has the words of a key and then its number from 1, or 0 if it is free.
  @usableFromInline var slots: UnsafeMutablePointer<UInt64>
  @usableFromInline var slotMask = 255
  /// Clears the padding of a key's words.
  @usableFromInline let mask: UnsafeMutablePointer<UInt64>
  /// Whether to ask it at all.
  @usableFromInline var isOn: Bool
  @usableFromInline var count = 0
  @usableFromInline var kept: [Key] = []
  @usableFromInline var keptBytes = 0
  @usableFromInline let isUsable: Bool
  /// Beyond the processor's cache, a key that is cheap to encode is found sooner in a batch of 64.
  @usableFromInline let isCheap: Bool

  @inlinable @inline(__always) static var wordCount: Int { (MemoryLayout<Key>.size + 7) / 8 }
  @inlinable @inline(__always) static var slotWords: Int { wordCount + 1 }

  @inlinable init(_ layout: FlatLayout) {
    isUsable = layout.isComplete
    isOn = isUsable
    isCheap = layout.isDeclared
    unsafe slots = Self.makeSlots(256)
    unsafe mask = .allocate(capacity: Self.wordCount)
    unsafe mask.initialize(from: layout.mask(wordCount: Self.wordCount), count: Self.wordCount)
  }

  @inlinable deinit {
    unsafe slots.deallocate()
    unsafe mask.deallocate()
  }

  @inlinable static func makeSlots(_ count: Int) -> UnsafeMutablePointer<UInt64> {
    let slots = UnsafeMutablePointer<UInt64>.allocate(capacity: count * slotWords)
    unsafe slots.initialize(repeating: 0, count: count * slotWords)
    return unsafe slots
  }

  @inlinable @inline(__always) func word(_ index: Int, of key: UnsafeRawPointer) -> UInt64 {
    var word: UInt64 = 0
    let byteCount = min(8, MemoryLayout<Key>.size &- 8 &* index)
    unsafe withUnsafeMutableBytes(of: &word) {
      unsafe $0.baseAddress.unsafelyUnwrapped.copyMemory(
        from: key + 8 &* index, byteCount: byteCount)
    }
    return unsafe word & mask[index]
  }

  /// The slot that has the key, or else the free one for it.
  @inlinable @inline(__always) func slot(of key: UnsafeRawPointer) -> UnsafeMutablePointer<UInt64> {
    var hash: UInt64 = 0
    for index in 0..<Self.wordCount {
      let product = unsafe (hash ^ word(index, of: key)).multipliedFullWidth(
        by: 0x9E37_79B9_7F4A_7C15)
      hash = product.high ^ product.low
    }
    var place = Int(truncatingIfNeeded: (hash &* 0x9E37_79B9_7F4A_7C15) &>> 40)
    while true {
      let slot = unsafe slots + (place & slotMask) &* Self.slotWords
      var difference: UInt64 = 0
      for index in 0..<Self.wordCount { unsafe difference |= slot[index] ^ word(index, of: key) }
      if unsafe difference == 0 || slot[Self.wordCount] == 0 { return unsafe slot }
      place &+= 1
    }
  }

  @inlinable @inline(__always) func number(of key: Key) -> UInt32? {
    let found = unsafe withUnsafePointer(to: key) { unsafe slot(of: $0)[Self.wordCount] }
    return found == 0 ? nil : UInt32(truncatingIfNeeded: found &- 1)
  }

  /// - Parameter byteCount: The length of the key's encoding, as an estimate of its strings' memory.
  @inlinable mutating func insert(_ key: Key, number: UInt32, byteCount: Int) {
    let bytesMax = isCheap ? 1 << 20 : 8 << 20
    let grownBytes = 16 * (slotMask + 1) * Self.slotWords
    // A small table stays sparse, because a collision is a mispredicted branch.
    if (grownBytes <= 64 << 10 ? 16 : 4) * count > slotMask, grownBytes <= bytesMax { grow() }
    guard 2 * count <= slotMask, keptBytes <= bytesMax else {
      if isCheap { isOn = false }
      return
    }
    guard unsafe withUnsafePointer(to: key, { unsafe put($0, UInt64(number) + 1) }) else { return }
    count += 1
    if _isPOD(Key.self) { return }
    kept.append(key)
    keptBytes += byteCount
  }

  /// Returns false if it has the key.
  @inlinable func put(_ key: UnsafeRawPointer, _ value: UInt64) -> Bool {
    let slot = unsafe slot(of: key)
    guard unsafe slot[Self.wordCount] == 0 else { return false }
    for index in 0..<Self.wordCount { unsafe slot[index] = word(index, of: key) }
    unsafe slot[Self.wordCount] = value
    return true
  }

  @inlinable mutating func grow() {
    let (old, oldCount) = unsafe (slots, slotMask + 1)
    unsafe slots = Self.makeSlots(2 * oldCount)
    slotMask = 2 * oldCount - 1
    for index in 0..<oldCount {
      let slot = unsafe old + index * Self.slotWords
      if unsafe slot[Self.wordCount] != 0 { _ = unsafe put(slot, slot[Self.wordCount]) }
    }
    unsafe old.deallocate()
  }

  @inlinable mutating func removeAll() {
    if count > 0 { unsafe slots.update(repeating: 0, count: (slotMask + 1) * Self.slotWords) }
    kept.removeAll(keepingCapacity: true)
    count = 0
    keptBytes = 0
    isOn = isUsable
  }
}
