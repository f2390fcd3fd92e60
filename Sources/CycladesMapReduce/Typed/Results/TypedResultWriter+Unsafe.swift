/// The columns of a key or result that is a scalar, or a `PlainRecord` of scalars.
@usableFromInline @safe struct PlainSide {
  @unsafe struct Member {
    let leaf: Leaf
    /// Encodes the leaf of the value at an address.
    let encode: (UnsafeRawPointer, ValueTree, _ node: Int32) throws -> Void
  }

  let members: [Member]
  let stringOffsets: [Int]

  /// Nil for any other type.
  init?(_ type: any Codable.Type, _ shape: ValueShape) throws {
    var properties: [RecordColumns.Property] = []
    if case .record(let columns) = shape {
      let all = try RecordColumns(of: type)?.properties ?? []
      properties = columns.compactMap { column in all.first { $0.name == column.name } }
      guard properties.count == columns.count, !all.isEmpty || type == NoKey.self else {
        return nil
      }
    } else {
      guard case .scalar = shape else { return nil }
      properties = [.init(name: "", offset: 0, type: type, leaf: Leaf(type, at: 0))]
    }
    func member<Value: Encodable>(_: Value.Type, _ leaf: Leaf) -> Member {
      unsafe Member(leaf: leaf) { try unsafe $1.encode(leaf.load(Value.self, from: $0), at: $2) }
    }
    let members = unsafe properties.compactMap { property in
      unsafe property.leaf.map { unsafe member(property.type, $0) }
    }
    guard unsafe members.count == properties.count else { return nil }
    unsafe self.members = members
    stringOffsets = properties.filter { $0.leaf?.kind == .string }.map(\.offset)
  }
}

/// Writes the results of one task. It holds those that have plain columns until they fill a batch.
@usableFromInline @safe final class TypedResultWriter<Key: Codable, Output: Codable> {
  @usableFromInline let writer: ResultWriter
  @usableFromInline let keys: UnsafeMutablePointer<Key>
  @usableFromInline let values: UnsafeMutablePointer<Output>
  @safe @exclusivity(unchecked) @usableFromInline var count = 0
  @safe @exclusivity(unchecked) @usableFromInline var byteCount = 0
  @usableFromInline let hasBatches: Bool
  @usableFromInline let hasCodedSide: Bool
  /// The offsets of the strings of plain sides.
  @usableFromInline let keyStrings: UnsafeMutableBufferPointer<Int>
  @usableFromInline let valueStrings: UnsafeMutableBufferPointer<Int>

  @inlinable init(_ name: String, _ layout: ResultLayout, _ setup: TypedSetup) throws {
    let writer = try ResultWriter(name, layout, key: Key.self, value: Output.self, setup)
    self.writer = writer
    hasBatches = writer.hasBatches
    hasCodedSide = writer.plain.contains { $0 == nil }
    unsafe keyStrings = writer.stringOffsets(of: 0)
    unsafe valueStrings = writer.stringOffsets(of: 1)
    unsafe keys = .allocate(capacity: ResultWriter.capacity)
    unsafe values = .allocate(capacity: ResultWriter.capacity)
  }

  @inlinable deinit {
    unsafe keys.deinitialize(count: count).deallocate()
    unsafe values.deinitialize(count: count).deallocate()
    unsafe keyStrings.deallocate()
    unsafe valueStrings.deallocate()
  }

  @inlinable @inline(__always) func write(
    _ key: Key, _ value: Output, into output: inout ReduceOutput
  )
    throws
  {
    guard hasBatches else { return try writer.write(key, value, into: &output) }
    if try hold(key, value) { try flush(into: &output) }
  }

  /// Adds a result to the batch, and returns whether that is full.
  @inlinable @inline(__always) func hold(_ key: Key, _ value: Output) throws -> Bool {
    if hasCodedSide { byteCount &+= try writer.setCodedCells(key, value, row: count) }
    unsafe (keys + count).initialize(to: key)
    unsafe (values + count).initialize(to: value)
    if !_isPOD(Key.self) { unsafe measure(keys + count, keyStrings) }
    if !_isPOD(Output.self) { unsafe measure(values + count, valueStrings) }
    count &+= 1
    return count == ResultWriter.capacity || byteCount >= 256 << 10
  }

  /// A string can be read as an optional one.
  @inlinable @inline(__always) func measure(
    _ value: UnsafeRawPointer, _ offsets: UnsafeMutableBufferPointer<Int>
  ) {
    for index in 0..<offsets.count {
      let text = unsafe (value + offsets[index]).assumingMemoryBound(to: String?.self)
      byteCount &+= unsafe text.pointee?.utf8.count ?? 0
    }
  }

  @inlinable @inline(never) func flush(into output: inout ReduceOutput) throws {
    guard count > 0 else { return }
    defer {
      unsafe keys.deinitialize(count: count)
      unsafe values.deinitialize(count: count)
      count = 0
      byteCount = 0
    }
    try unsafe writer.writeBatch(
      [ValueRows(keys, count: count), ValueRows(values, count: count)], key: { unsafe keys[$0] },
      into: &output)
  }
}

extension ResultWriter {
  /// The caller owns the buffer.
  @usableFromInline func stringOffsets(of side: Int) -> UnsafeMutableBufferPointer<Int> {
    let offsets = plain[side]?.stringOffsets ?? []
    let buffer = UnsafeMutableBufferPointer<Int>.allocate(capacity: offsets.count)
    _ = unsafe buffer.initialize(fromContentsOf: offsets)
    return unsafe buffer
  }

  /// Sets the columns of the plain sides, and writes the batch.
  @usableFromInline func writeBatch(
    _ sides: [ValueRows], key: (Int) -> any Encodable, into output: inout ReduceOutput
  ) throws {
    var column = 0
    for (side, rows) in sides.enumerated() {
      let shapes = memberShapes(of: side)
      defer { column += shapes.count }
      guard let members = unsafe plain[side]?.members else { continue }
      for index in unsafe members.indices {
        let (member, cells) = unsafe (members[index], cells[column + index])
        try unsafe cells.fill(member.leaf, of: rows) { row in
          tree.removeAll()
          let node = tree.add()
          do {
            try unsafe member.encode(rows[row], tree, node)
            try set(cells, row, to: node, shapes[index])
          } catch {
            throw unwritable(key(row), error)
          }
        }
      }
    }
    try write(rowCount: sides[0].count, into: &output)
  }
}
