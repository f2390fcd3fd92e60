internal import CCycladesWire

// Writes sets and dictionaries in canonical order. Only the keys are held encoded for that, so a
// large state can leave in parts.

extension FastEncoder {
  /// Writes a collection as a record or a list, with its elements sorted.
  ///
  /// - Parameters:
  ///   - key: Writes the bare name of a record's field, or the first item of a list's element.
  ///   - value: Writes the rest of an element. Both get its position, and may be called again.
  @inlinable mutating func encodeSorted<Elements: Collection>(
    _ elements: Elements, as tag: Format.Tag, itemCount: Int,
    key: (Elements.Element, Int, inout FastEncoder) throws -> Void,
    value: (Elements.Element, Int, inout FastEncoder) throws -> Void
  ) throws {
    try begin(tag, count: itemCount)
    defer { end() }
    if itemCount == 0 { return }
    // Each item has at least one byte.
    if sink == nil, itemCount > threshold { try drain() }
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
    let items = UnsafeMutablePointer<Item?>.allocate(capacity: count)
    var (iterator, copied) = (source.makeIterator(), 0)
    defer { unsafe items.deinitialize(count: copied).deallocate() }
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

  /// - Parameter keepsValues: Whether to sort whole elements, and not only their keys.
  @usableFromInline mutating func appendSorted(
    _ items: SortedItems, isRecord: Bool, keepsValues: Bool,
    key: (Int, inout FastEncoder) throws -> Void, value: (Int, inout FastEncoder) throws -> Void
  ) throws {
    try FastEncoder.lend { keys in
      (keys.depth, keys.threshold) = (depth, sink == nil ? threshold : .max)
      var order = KeyOrder(capacity: items.count)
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
      let bytes = unsafe UnsafeRawBufferPointer(start: keys.start, count: keys.count)
      if unsafe !order.sort(bytes), !keepsValues {
        if isRecord { throw StateCodingError("two keys of a dictionary have the same name") }
        return try appendSorted(
          items, isRecord: false, keepsValues: true, key: key, value: value)
      }
      for (rank, item) in order.items.enumerated() {
        if rank + 6 < items.count {
          let (near, far) = (order.items[rank + 3], order.items[rank + 6])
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
private struct KeyOrder {
  struct Item {
    /// The first bytes after those that all keys share, which spares most comparisons a cache miss.
    var prefix: UInt64 = 0
    let length: UInt32
    let position: UInt32
  }

  private(set) var items: [Item] = []
  private var ends: [Int] = []

  init(capacity: Int) {
    items.reserveCapacity(capacity)
    ends.reserveCapacity(capacity)
  }

  mutating func add(length: UInt32, end: Int) {
    items.append(Item(length: length, position: UInt32(items.count)))
    ends.append(end)
  }

  func range(of item: Item) -> Range<Int> {
    (item.position == 0 ? 0 : ends[Int(item.position) - 1])..<ends[Int(item.position)]
  }

  func prefetchRange(of item: Item) {
    unsafe ends.withUnsafeBufferPointer {
      unsafe cyc_wire_prefetch(UInt(bitPattern: $0.baseAddress! + Int(item.position)))
    }
  }

  /// Returns false if two keys are equal.
  mutating func sort(_ bytes: UnsafeRawBufferPointer) -> Bool {
    var (sorted, shared) = (exchange(&items, with: []), ends[0])
    for item in sorted {
      let key = range(of: item)
      shared =
        (0..<shared).first { unsafe $0 == key.count || bytes[key.lowerBound + $0] != bytes[$0] }
        ?? shared
    }
    for index in sorted.indices {
      for (place, offset) in range(of: sorted[index]).dropFirst(shared).prefix(8).enumerated() {
        sorted[index].prefix |= unsafe UInt64(bytes[offset]) &<< (56 - 8 * place)
      }
    }
    var isDistinct = true
    sorted.sort { [self] a, b in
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
    items = sorted
    return isDistinct
  }
}
