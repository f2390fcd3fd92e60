import CycladesState

/// A bucket of a `StateTable`: the rows of a few actors, packed into one array.
///
/// A row is a header, the key and the state's bytes. A state that is large or has collections is
/// kept out of line.
struct StatePage: Sendable {
  private struct Header: BitwiseCopyable {
    var hash: UInt32
    var keyCount: UInt32
    /// The size of an inline state, or the complement of an index in `outOfLine`.
    var state: Int32

    static var size: Int { MemoryLayout<Header>.size }
    var stateOffset: Int { Self.size + Int(keyCount) }
    var rowSize: Int { stateOffset + max(0, Int(state)) }
  }

  private var bytes: [UInt8] = []
  private var outOfLine: [StoredState?] = []

  private static var inlineBytesMax: Int { 256 }
  /// What a row takes beside its key and its state.
  static var rowOverhead: Int { Header.size }

  private subscript(row: Int) -> Header {
    get { unsafe bytes.rawSpan.unsafeLoadUnaligned(fromByteOffset: row, as: Header.self) }
    set {
      precondition(row + Header.size <= bytes.count)
      unsafe bytes.withUnsafeMutableBytes {
        unsafe $0.storeBytes(of: newValue, toByteOffset: row, as: Header.self)
      }
    }
  }

  /// Visits the offset and the hash of each row.
  func forEachRow(_ body: (Int, UInt32) throws -> Void) rethrows {
    var row = 0
    while row < bytes.count {
      try body(row, self[row].hash)
      row += self[row].rowSize
    }
  }

  func row(of key: RawSpan, hash: UInt32) -> Int? {
    var row = 0
    while row < bytes.count {
      let header = self[row]
      if header.hash == hash, withKey(at: row, { $0.hasSameBytes(as: key) }) { return row }
      row += header.rowSize
    }
    return nil
  }

  func withKey<Value>(at row: Int, _ body: (RawSpan) -> Value) -> Value {
    body(bytes.rawSpan.extracting(row + Header.size..<row + self[row].stateOffset))
  }

  private func stateRange(at row: Int) -> Range<Int> {
    row + self[row].stateOffset..<row + self[row].rowSize
  }

  func state(at row: Int) -> StoredState {
    if self[row].state < 0 { return outOfLine[Int(~self[row].state)]! }
    return StoredState(bytes: SmallBytes(copying: bytes.rawSpan.extracting(stateRange(at: row))))
  }

  func byteCount(at row: Int) -> Int {
    let header = self[row]
    return header.rowSize + (header.state < 0 ? outOfLine[Int(~header.state)]!.byteCount : 0)
  }

  func writeState(at row: Int, to output: inout FastEncoder) throws {
    if self[row].state < 0 { return try state(at: row).write(to: &output) }
    output.encode(bytes: bytes.rawSpan.extracting(stateRange(at: row)))
  }

  /// Adds a row with an empty state.
  mutating func addRow(_ key: RawSpan, hash: UInt32) -> Int {
    let row = bytes.count
    reserve(Header.size + key.byteCount)
    bytes.append(contentsOf: repeatElement(0, count: Header.size))
    bytes.append(copying: key)
    self[row] = Header(hash: hash, keyCount: UInt32(key.byteCount), state: 0)
    return row
  }

  mutating func addRow(_ row: Int, of other: StatePage) {
    let (header, copy) = (other[row], bytes.count)
    reserve(header.rowSize)
    bytes.append(copying: other.bytes.rawSpan.extracting(row..<row + header.rowSize))
    guard header.state < 0 else { return }
    self[copy].state = ~Int32(outOfLine.count)
    outOfLine.append(other.state(at: row))
  }

  mutating func removeRow(_ row: Int) {
    removeOutOfLineState(at: row)
    bytes.removeSubrange(row..<row + self[row].rowSize)
    if bytes.isEmpty { self = StatePage() }
  }

  mutating func setState(at row: Int, to state: RawSpan) {
    guard state.byteCount <= Self.inlineBytesMax else {
      return updateState(at: row) {
        $0.bytes.assign(state)
        $0.retireCollections()
      }
    }
    removeOutOfLineState(at: row)
    let range = stateRange(at: row)
    reserve(state.byteCount - range.count)
    unsafe state.withUnsafeBytes {
      unsafe bytes.replaceSubrange(range, with: $0.assumingMemoryBound(to: UInt8.self))
    }
    self[row].state = Int32(state.byteCount)
  }

  private mutating func removeOutOfLineState(at row: Int) {
    guard self[row].state < 0 else { return }
    var state = outOfLine[Int(~self[row].state)].take()
    state?.retireCollections()
  }

  /// Moves the state out of line, and changes it in place.
  mutating func updateState(at row: Int, _ change: (inout StoredState) -> Void) {
    if self[row].state >= 0 {
      let index = outOfLine.firstIndex { $0 == nil } ?? outOfLine.count
      if index == outOfLine.count { outOfLine.append(nil) }
      outOfLine[index] = state(at: row)
      bytes.removeSubrange(stateRange(at: row))
      self[row].state = ~Int32(index)
    }
    change(&outOfLine[Int(~self[row].state)]!)
  }

  /// Grows by a quarter, where an array would double.
  private mutating func reserve(_ added: Int) {
    let needed = bytes.count + added
    if needed > bytes.capacity { bytes.reserveCapacity(needed + needed / 4) }
  }
}
