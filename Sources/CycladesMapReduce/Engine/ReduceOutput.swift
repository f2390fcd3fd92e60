/// The destination of a reducer's records.
public struct ReduceOutput: ~Copyable {
  @usableFromInline var text: ByteWriter
  /// The current group's key, in the output format.
  @usableFromInline var key: ByteWriter
  /// Scratch space for encoding a value.
  @usableFromInline var value: ByteWriter
  @usableFromInline let format: OutputFormat
  let memory: PairMemory
  let task: TaskMemory
  /// Set if the output is a table.
  let rows: RowWriter?
  /// Set by a reducer that has waited or written much, to return to the event loop.
  @usableFromInline var endsStep = false
  @usableFromInline let overflow: OverflowFlag
  let part: PartWriter
  private var recordCount = 0
  /// Bytes already written to the part.
  private var writtenBytes = 0
  private var failure: (any Error)?

  /// Output is flushed to the part at this size, because one key may produce more than fits in
  /// memory.
  private static let pieceBytes = 1 << 20

  init(
    _ memory: TaskMemory, format: OutputFormat, rows: RowWriter? = nil, to part: PartWriter,
    text: Region? = nil
  ) {
    self.text = ByteWriter(text ?? memory.text)
    overflow = memory.pairs.overflow
    key = ByteWriter(memory.keyText)
    value = ByteWriter(memory.pairs.keyRegion)
    self.format = rows == nil ? format : .textPairs
    self.rows = rows
    self.memory = memory.pairs
    task = memory
    self.part = part
  }

  /// Bytes emitted so far.
  var byteCount: Int { writtenBytes + text.byteCount }

  /// Flushes the remaining output, and throws the first write error if there was one.
  mutating func finish() throws {
    writePiece()
    if let failure { throw failure }
  }

  private mutating func writePiece() {
    defer {
      writtenBytes += text.byteCount
      text.removeAll()
      recordCount = 0
    }
    if failure != nil { return }
    do { try part.write(text, records: recordCount) } catch { failure = error }
  }

  @inlinable mutating func begin<Key: JobKey>(_: Key.Type, _ encoded: RawSpan) throws {
    key.removeAll()
    switch format {
    case .text, .textPairs: try Key.writeText(ofKey: encoded, into: &key)
    case .jsonLines: try Key.writeJSON(ofKey: encoded, into: &key)
    case .pairs: key.append(encoded)
    }
  }

  /// Writes one record: the key of the group and the value.
  public mutating func emit(_ value: some JobValue) {
    if let rows { return emitRow(value, rows) }
    switch format {
    case .text:
      text.append(contentsOf: key)
      endText(value)
    case .jsonLines:
      text.append("{\"key\":")
      text.append(contentsOf: key)
      text.append(",\"value\":")
      value.writeJSON(into: &text)
      text.append("}\n")
    case .pairs, .textPairs:
      self.value.removeAll()
      if format == .pairs {
        value.encode(into: &self.value)
      } else {
        value.writeText(into: &self.value)
      }
      text.append(littleEndian: UInt32(truncatingIfNeeded: 4 + key.used + self.value.used))
      text.append(littleEndian: UInt32(truncatingIfNeeded: key.used))
      text.append(contentsOf: key)
      text.append(contentsOf: self.value)
    }
    endRecord()
  }

  private mutating func emitRow(_ value: some JobValue, _ rows: RowWriter) {
    rows.write(0, contentsOf: key, into: &text)
    if rows.columns.count > 1 {
      self.value.removeAll()
      if rows.isJSON {
        value.writeJSON(into: &self.value)
      } else {
        value.writeText(into: &self.value)
      }
      rows.write(1, contentsOf: self.value, isLiteral: rows.isJSON, into: &text)
    }
    rows.end(&text)
    endRecord()
  }

  /// Counts the records that were appended to `text`.
  mutating func endRecord(count: Int = 1) {
    // The record is incomplete if its key or value overflowed.
    if key.overflowed || value.overflowed { text.overflowed = true }
    recordCount += count
    if text.byteCount >= Self.pieceBytes { writePiece() }
  }

  /// Adds to a counter of the job.
  public mutating func count(_ counter: JobCounter, by amount: Int = 1) {
    memory.count(counter, amount)
  }

  /// Writes one record whose key is written straight from its bytes.
  @inlinable mutating func write<Key: JobKey>(
    _: Key.Type, _ encoded: RawSpan, _ value: some JobValue
  ) throws {
    if format == .text {
      try Key.writeText(ofKey: encoded, into: &text)
      endText(value)
      countRecord()
    } else {
      try begin(Key.self, encoded)
      emit(value)
    }
  }

  @usableFromInline mutating func countRecord() { recordCount &+= 1 }

  @inlinable mutating func endText<Value: JobValue>(_ value: Value) {
    // A record without a value gets no tab.
    if Value.self != NoValue.self {
      text.append(UInt8(ascii: "\t"))
      value.writeText(into: &text)
    }
    text.append(UInt8(ascii: "\n"))
  }
}

/// The values of one key, in input order or, with an `OrderedKey`, in the key's secondary order.
public struct Values<Value: JobValue>: ~Copyable {
  @usableFromInline let groups: GroupCursor

  @inlinable init(_ groups: GroupCursor) { self.groups = groups }

  /// The next value, or nil after the last.
  @inlinable public mutating func next() throws -> Value? {
    guard try groups.nextValue() else { return nil }
    return try groups.withValue { try Value(decoding: $0) }
  }
}
