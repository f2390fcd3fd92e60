internal import CCycladesWire

// Writes sets and dictionaries in canonical order. Only the keys are held encoded for that, so a
// large state can leave in parts.

extension FastEncoder {
  /// Writes a collection as a record or a list, with its elements sorted.
  ///
  /// - Parameters:
  ///   - key: Writes the bare name of a record's field, or the first item of a list's element.
  ///   - value: Writes the rest of an element. Both get its position, and may be called again.
  @inlinable package mutating func encodeSorted<Elements: Collection>(
    _ elements: Elements, as tag: Format.Tag, itemCount: Int,
    key: (Elements.Element, Int, inout FastEncoder) throws -> Void,
    value: (Elements.Element, Int, inout FastEncoder) throws -> Void
  ) throws {
    try begin(tag, count: itemCount)
    defer { end() }
    if itemCount == 0 { return }
    // Each item has at least one byte.
    try expect(byteCountMin: itemCount)
    if isMeasuring {
      var position = 0
      for element in elements {
        let start = count
        try key(element, position, &self)
        if tag == .record { append(varint: UInt64(count - start)) }
        try value(element, position, &self)
        try endElement()
        position += 1
      }
      return
    }
    // The index of a tree is as large as most elements, and each use of it misses the cache.
    if MemoryLayout<Elements.Element>.stride <= 2 * MemoryLayout<Elements.Index>.stride {
      return try appendSorted(elements, count: elements.count, as: tag, key: key, value: value)
    }
    try appendSorted(
      elements.indices, count: elements.count, as: tag, key: { try key(elements[$0], $1, &$2) },
      value: { try value(elements[$0], $1, &$2) })
  }

  @inlinable mutating func appendSorted<Item>(
    _ source: some Sequence<Item>, count: Int, as tag: Format.Tag,
    key: (Item, Int, inout FastEncoder) throws -> Void,
    value: (Item, Int, inout FastEncoder) throws -> Void
  ) throws {
    try unsafe withUnsafeTemporaryAllocation(of: Item?.self, capacity: count) { buffer in
      let items = buffer.baseAddress!
      var (iterator, copied) = (source.makeIterator(), 0)
      defer { unsafe items.deinitialize(count: copied) }
      // An item is copied at its first use, and freed at its last, while what it refers to is cached.
      try appendSorted(
        unsafe SortedItems(start: items, stride: MemoryLayout<Item?>.stride, count: count),
        isRecord: tag == .record, keepsValues: tag == .list && sink == nil
      ) { position, encoder in
        if position == copied {
          unsafe (items + position).initialize(to: iterator.next())
          copied += 1
        }
        try key(unsafe items[position]!, position, &encoder)
      } value: { position, encoder in
        try value(
          unsafe tag == .record ? items[position].take()! : items[position]!, position, &encoder)
      }
    }
  }

  /// - Parameter keepsValues: Whether to sort whole elements, and not only their keys.
  @usableFromInline mutating func appendSorted(
    _ items: SortedItems, isRecord: Bool, keepsValues: Bool,
    key: (Int, inout FastEncoder) throws -> Void, value: (Int, inout FastEncoder) throws -> Void
  ) throws {
    try KeyOrder.lend(count: items.count) { order, keys in
      (keys.depth, keys.threshold) = (depth, sink == nil ? threshold : .max)
      keys.referenceScope = referenceScope
      keys.references = references
      for position in 0..<items.count {
        let start = keys.count
        try key(position, &keys)
        let end = keys.count
        // The length by which a list is sorted includes the value.
        if !isRecord { try value(position, &keys) }
        guard let length = UInt32(exactly: keys.count - start) else {
          throw StateCodingError(Format.tooLarge)
        }
        if !keepsValues { keys.count = end }
        order.add(length: length, end: keys.count)
        try keys.endElement()
      }
      references = keys.references
      let bytes = unsafe UnsafeRawBufferPointer(start: keys.start, count: keys.count)
      if unsafe !order.sort(bytes), !keepsValues {
        if isRecord { throw StateCodingError("two keys of a dictionary have the same name") }
        return try appendSorted(
          items, isRecord: false, keepsValues: true, key: key, value: value)
      }
      for rank in 0..<items.count {
        let item = order[rank]
        if rank + 6 < items.count {
          let (near, far) = (order[rank + 3], order[rank + 6])
          items.prefetch(Int(far.position))
          order.prefetchRange(of: far)
          items.prefetchReferences(of: Int(near.position))
          unsafe cyc_wire_prefetch(UInt(bitPattern: keys.start + order.range(of: near).lowerBound))
        }
        if isRecord { append(varint: UInt64(item.length)) }
        unsafe append(UnsafeRawBufferPointer(rebasing: bytes[order.range(of: item)]))
        if !keepsValues { try value(Int(item.position), &self) }
        try endElement()
      }
    }
  }
}

/// The memory of the items that are sorted, which are then visited in an order that no cache foresees.
@safe @usableFromInline struct SortedItems {
  private let start: UnsafeRawPointer
  private let stride: Int
  let count: Int

  @usableFromInline init(start: UnsafeRawPointer, stride: Int, count: Int) {
    unsafe self.start = start
    (self.stride, self.count) = (stride, count)
  }

  func prefetch(_ position: Int) {
    unsafe cyc_wire_prefetch(UInt(bitPattern: start + position * stride))
    unsafe cyc_wire_prefetch(UInt(bitPattern: start + (position + 1) * stride - 1))
  }

  /// Takes each word of an item for a reference, if it could be one. A wrong guess is harmless.
  func prefetchReferences(of position: Int) {
    for offset in 0..<stride / 8 {
      let word = unsafe (start + position * stride + 8 * offset).loadUnaligned(as: UInt.self)
      guard word & 0xFFFF_0000_0000_0007 == 0, word > 1 << 16 else { continue }
      for line: UInt in 0..<4 { cyc_wire_prefetch(word + 64 * line) }
    }
  }
}

/// Sorts consecutive keys by a length, and then by their bytes.
@safe private struct KeyOrder {
  struct Item {
    /// The first bytes after those that all keys share, which spares most comparisons a cache miss.
    var prefix: UInt64 = 0
    let length: UInt32
    let position: UInt32
  }

  private let items: UnsafeMutablePointer<Item>
  private let ends: UnsafeMutablePointer<Int>
  private var count = 0

  /// Lends room for `count` keys and an encoder for their bytes. A few need no allocation.
  @inline(__always)
  static func lend(count: Int, _ body: (inout KeyOrder, inout FastEncoder) throws -> Void) throws {
    try unsafe withUnsafeTemporaryAllocation(of: Item.self, capacity: count) { items in
      try unsafe withUnsafeTemporaryAllocation(of: Int.self, capacity: count) { ends in
        var order = unsafe KeyOrder(items: items.baseAddress!, ends: ends.baseAddress!)
        try FastEncoder.lend { try body(&order, &$0) }
      }
    }
  }

  subscript(rank: Int) -> Item { unsafe items[rank] }

  mutating func add(length: UInt32, end: Int) {
    unsafe (items + count).initialize(to: Item(length: length, position: UInt32(count)))
    unsafe (ends + count).initialize(to: end)
    count += 1
  }

  func range(of item: Item) -> Range<Int> {
    unsafe (item.position == 0 ? 0 : ends[Int(item.position) - 1])..<ends[Int(item.position)]
  }

  func prefetchRange(of item: Item) {
    unsafe cyc_wire_prefetch(UInt(bitPattern: ends + Int(item.position)))
  }

  /// Returns false if two keys are equal.
  func sort(_ bytes: UnsafeRawBufferPointer) -> Bool {
    var shared = unsafe ends[0]
    for index in 0..<count {
      let key = range(of: self[index])
      shared =
        (0..<shared).first { unsafe $0 == key.count || bytes[key.lowerBound + $0] != bytes[$0] }
        ?? shared
    }
    for index in 0..<count {
      for (place, offset) in range(of: self[index]).dropFirst(shared).prefix(8).enumerated() {
        unsafe items[index].prefix |= UInt64(bytes[offset]) &<< (56 - 8 * place)
      }
    }
    var isDistinct = true
    var sorted = unsafe UnsafeMutableBufferPointer(start: items, count: count)
    unsafe sorted.sort { [self] a, b in
      if a.length != b.length { return a.length < b.length }
      if a.prefix != b.prefix { return a.prefix < b.prefix }
      for (x, y) in zip(range(of: a).dropFirst(shared), range(of: b).dropFirst(shared))
      where unsafe bytes[x] != bytes[y] {
        return unsafe bytes[x] < bytes[y]
      }
      // Any sort compares the elements that end up next to each other.
      isDistinct = false
      return false
    }
    return isDistinct
  }
}
