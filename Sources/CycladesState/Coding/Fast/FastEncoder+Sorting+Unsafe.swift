// Writes sets and dictionaries in canonical order. Only the keys are held in memory for that, so a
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
    var (indices, index) = (ContiguousArray<Elements.Index>(), elements.startIndex)
    indices.reserveCapacity(elements.count)
    for _ in 0..<elements.count {
      indices.append(index)
      elements.formIndex(after: &index)
    }
    try appendSorted(
      count: indices.count, isRecord: tag == .record, keepsValues: tag == .list && sink == nil,
      key: { try key(elements[indices[$0]], $0, &$1) },
      value: { try value(elements[indices[$0]], $0, &$1) })
  }

  /// - Parameter keepsValues: Whether to sort whole elements, and not only their keys.
  @usableFromInline mutating func appendSorted(
    count elementCount: Int, isRecord: Bool, keepsValues: Bool,
    key: (Int, inout FastEncoder) throws -> Void, value: (Int, inout FastEncoder) throws -> Void
  ) throws {
    try FastEncoder.lend { keys in
      (keys.depth, keys.threshold) = (depth, sink == nil ? threshold : .max)
      var order = KeyOrder(capacity: elementCount)
      for position in 0..<elementCount {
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
          count: elementCount, isRecord: false, keepsValues: true, key: key, value: value)
      }
      for item in order.items {
        if isRecord { append(varint: UInt64(item.length)) }
        unsafe append(UnsafeRawBufferPointer(rebasing: bytes[order.range(of: item)]))
        if !keepsValues { try value(Int(item.position), &self) }
        try endElement()
      }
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
