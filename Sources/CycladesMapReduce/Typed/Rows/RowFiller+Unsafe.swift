internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesState
internal import FoundationEssentials
internal import Glibc

/// Makes the rows of a batch as values of a `PlainRecord`, a column at a time.
///
/// A loop for each type takes the cells of the common form. The others are read one by one, by the same
/// methods as for `Codable`, and so give its values and errors.
@usableFromInline @safe final class RowFiller {
  @usableFromInline enum State: UInt8 {
    /// The row has no value, and those of its properties that were made are destroyed.
    case empty
    case filled
    /// The current column's loop has left the cell.
    case irregular
  }

  /// What only the type of a property can do.
  @unsafe private struct Access {
    let decode: (RowReader, _ position: Int, UnsafeMutableRawPointer) throws -> Void
    let destroy: (UnsafeMutableRawPointer) -> Void
  }

  @usableFromInline let states: UnsafeMutablePointer<State>
  private let properties: [RecordColumns.Property]
  private let accesses: [Access]
  private let rows: UnsafeMutableRawPointer
  private let stride: Int
  private let strings = StringCache()
  private let dictionaries: [DictionaryStrings]
  /// For each property that is an enum, the cases of the texts that it has had.
  private var cases: [[String: UInt8]]
  /// What each row has read as missing, if the job asks for that.
  private var gaps: [JoinKeys.Gaps]?

  /// Nil unless the type is a `PlainRecord`.
  @usableFromInline init?(
    _ type: Any.Type, rows: UnsafeMutableRawPointer, stride: Int, notesGaps: Bool
  ) throws {
    guard let columns = try RecordColumns(of: type) else { return nil }
    unsafe states = .allocate(capacity: Batch.capacity)
    properties = columns.properties
    unsafe accesses = properties.map { unsafe Self.access($0.type) }
    unsafe self.rows = rows
    self.stride = stride
    dictionaries = properties.map { _ in DictionaryStrings() }
    cases = properties.map { _ in [:] }
    gaps = notesGaps ? Array(repeating: JoinKeys.Gaps(), count: Batch.capacity) : nil
  }

  deinit { unsafe states.deallocate() }

  private static func access<Value: Decodable>(_ type: Value.Type) -> Access {
    unsafe Access { reader, position, place in
      let value: Value =
        if let optional = type as? any OptionalCell.Type {
          try optional.decode(from: reader, at: position)
        } else {
          try reader.decode(type, at: position)
        }
      unsafe place.assumingMemoryBound(to: type).initialize(to: value)
    } destroy: {
      unsafe $0.assumingMemoryBound(to: type).deinitialize(count: 1)
    }
  }

  /// Afterwards, the caller owns each row whose state is `filled`.
  @usableFromInline func fill(_ reader: RowReader) {
    let count = reader.cells.batch.rows.count
    for row in 0..<count { unsafe states[row] = reader.live[row] == 0 ? .empty : .filled }
    for position in properties.indices {
      if (try? fillCommon(position, reader, count: count)) != true {
        for row in 0..<count where unsafe states[row] == .filled { unsafe states[row] = .irregular }
      }
      var row = 0
      while let found = unsafe UnsafeMutableRawPointer(states + row).firstByte(
        State.irregular.rawValue, count: count - row)
      {
        fillIrregular(position, reader, row: row + found)
        row += found + 1
      }
    }
  }

  /// Makes a filled row the one whose missing values `JoinKeys` sees.
  @usableFromInline func restoreGaps(of row: Int, _ reader: RowReader) {
    guard gaps?[row].isEmpty == false || !reader.cells.gaps.isEmpty else { return }
    reader.cells.gaps = exchange(&gaps![row], with: JoinKeys.Gaps())
  }

  private func fillIrregular(_ position: Int, _ reader: RowReader, row: Int) {
    let (value, property) = unsafe (rows + row * stride, properties[position])
    var made = position
    do {
      // Converting a column may have rejected the row.
      guard unsafe reader.live[row] != 0 else { throw PackReader.malformed }
      reader.move(to: row)
      if let leaf = property.leaf, leaf.isOptional, reader.isNil(at: position, leaf) {
        unsafe leaf.storeNil(in: value)
      } else {
        try unsafe accesses[position].decode(reader, position, value + property.offset)
      }
      made += 1
      try reader.checkDoubt()
      unsafe states[row] = .filled
      guard gaps != nil, !reader.cells.gaps.isEmpty else { return }
      gaps?[row].add(reader.cells.gaps)
    } catch {
      reader.reject(row, reader.explain(error))
      for index in 0..<made { unsafe accesses[index].destroy(value + properties[index].offset) }
      unsafe states[row] = .empty
      gaps?[row] = JoinKeys.Gaps()
    }
  }

  // MARK: Common cells

  /// Stores what `read` gives for each row, which is nil for an irregular cell.
  @inline(__always) private func fill<Value>(_ leaf: Leaf, _ count: Int, _ read: (Int) -> Value?) {
    let (states, stride) = unsafe (states, stride)
    var next = unsafe rows
    for row in 0..<count {
      defer { unsafe next += stride }
      guard unsafe states[row] == .filled else { continue }
      if let value = read(row) {
        unsafe leaf.store(value, in: next)
      } else {
        unsafe states[row] = .irregular
      }
    }
  }

  /// Returns false, or throws, if the column has no loop.
  private func fillCommon(_ position: Int, _ reader: RowReader, count: Int) throws -> Bool {
    let (cell, cells) = (reader.bound[position], reader.cells)
    guard let leaf = properties[position].leaf, cell >= 0, !reader.mayLackKey(cell) else {
      return false
    }
    if leaf.isOptional, !reader.isFound[position] { reader.lookFor(position) }
    switch leaf.kind {
    case .string: return fillStrings(leaf, count, cell, cells, dictionaries[position])
    case .enumeration: return fillCases(position, leaf, count, reader)
    case .signed, .unsigned:
      guard !cells.holdsFloats(cell) else { return false }
      try unsafe fillIntegers(leaf, count, cells.numbers(cell))
    case .fixedDecimal:
      let column = try unsafe cells.numbers(cell)
      fill(leaf, count) { unsafe column.number($0)?.inRange }
    case .decimal:
      let column = try unsafe cells.numbers(cell)
      fill(leaf, count) {
        unsafe column.number($0).flatMap { Decimal(mantissa: $0.mantissa, scale: $0.scale) }
      }
    case .double, .float:
      let column = try unsafe cells.doubles(cell)
      let isText = cells.batch.types[cell] == nil
      @inline(__always) func double(_ row: Int) -> Double? {
        let value = unsafe column.values.assumingMemoryBound(to: Double.self)[row]
        // Only its cell has the sign of zero.
        return unsafe column.isValid(row) && !(isText && value == 0) ? value : nil
      }
      if leaf.kind == .double {
        fill(leaf, count, double)
      } else {
        fill(leaf, count) { double($0).flatMap(Float.init(fitting:)) }
      }
    case .boolean:
      guard let column = unsafe cells.booleans(cell) else { return false }
      fill(leaf, count) { unsafe column.isValid($0) ? column.exact($0) != 0 : nil }
    case .date, .day: return try fillDates(leaf, count, cell, cells)
    case .duration, .uuid: return false
    }
    return true
  }

  private func fillIntegers(_ leaf: Leaf, _ count: Int, _ column: cyc_column) {
    @inline(__always) func fill<Value: FixedWidthInteger>(as _: Value.Type) {
      self.fill(leaf, count) { row -> Value? in
        guard let number = unsafe column.number(row), number.scale == 0 else { return nil }
        return number.narrow.flatMap { Value(exactly: $0) }
      }
    }
    switch (leaf.kind == .signed, leaf.size) {
    case (true, 8): fill(as: Int64.self)
    case (true, 4): fill(as: Int32.self)
    case (true, 2): fill(as: Int16.self)
    case (true, _): fill(as: Int8.self)
    case (false, 8): fill(as: UInt64.self)
    case (false, 4): fill(as: UInt32.self)
    case (false, 2): fill(as: UInt16.self)
    case (false, _): fill(as: UInt8.self)
    }
  }

  private func fillDates(_ leaf: Leaf, _ count: Int, _ cell: Int, _ cells: CellReader) throws
    -> Bool
  {
    // A word for a missing value may be a date, such as 9999-12-31.
    guard cells.hasDefaultMissing || !leaf.isOptional else { return false }
    if leaf.kind == .date { try cells.checkCalendar() }
    let (column, scale) = try unsafe cells.dates(cell)
    if leaf.kind == .day {
      let zone = try cells.calendar(cell)
      fill(leaf, count) {
        unsafe column.isValid($0)
          ? Day(Date(instant: column.exact($0), scale: scale), in: zone) : nil
      }
    } else {
      fill(leaf, count) {
        unsafe column.isValid($0) ? Date(instant: column.exact($0), scale: scale) : nil
      }
    }
    return true
  }

  private func fillStrings(
    _ leaf: Leaf, _ count: Int, _ cell: Int, _ cells: CellReader, _ dictionary: DictionaryStrings
  ) -> Bool {
    let strings = strings
    guard let stored = cells.batch.storedColumn(cell) else {
      let (first, width) = unsafe (cells.batch.cells + cell, cells.batch.width)
      for row in cells.batch.find(.missing, in: cell) where unsafe states[row] == .filled {
        unsafe states[row] = .irregular
      }
      fill(leaf, count) { row -> String? in
        let cell = unsafe first[row &* width]
        guard unsafe cell.flags & CYC_CELL_JSON == 0 else { return nil }
        return unsafe strings.string(cell.bytes.unsafelyUnwrapped, count: Int(cell.length))
      }
      return true
    }
    guard cells.batch.types[cell]?.kind == .text, cells.hasDefaultMissing else { return false }
    let column = unsafe stored.raw
    guard let codes = unsafe column.codes else {
      fill(leaf, count) { row -> String? in
        guard unsafe column.isValid(row) else { return nil }
        let bytes = unsafe column.bytes(row)
        return unsafe strings.string(bytes.baseAddress.unsafelyUnwrapped, count: bytes.count)
      }
      return true
    }
    let entries = unsafe dictionary.entries(of: column)
    fill(leaf, count) { row -> String? in
      guard unsafe column.isValid(row) else { return nil }
      let code = unsafe Int(codes[row])
      if unsafe entries[code] == nil { unsafe entries[code] = column.string(row) }
      return unsafe entries[code]
    }
    return true
  }

  /// Decodes each text once, and gives its case to all rows that have it.
  private func fillCases(_ position: Int, _ leaf: Leaf, _ count: Int, _ reader: RowReader) -> Bool {
    let (cell, cells) = (reader.bound[position], reader.cells)
    guard cells.hasDefaultMissing, cells.batch.types[cell]?.kind ?? .text == .text else {
      return false
    }
    for row in cells.batch.find(.missing, in: cell) where unsafe states[row] == .filled {
      unsafe states[row] = .irregular
    }
    let (first, width) = unsafe (cells.batch.cells + cell, cells.batch.width)
    var recent = [(text: String, number: UInt8)](repeating: ("", 0), count: 64)
    for row in 0..<count where unsafe states[row] == .filled {
      let (cell, value) = unsafe (first[row * width], rows + row * stride)
      guard unsafe cell.flags & CYC_CELL_JSON == 0, unsafe cell.length > 0,
        unsafe reader.live[row] != 0
      else {
        unsafe states[row] = .irregular
        continue
      }
      let text = unsafe strings.string(cell.bytes, count: Int(cell.length))
      let slot = unsafe Int(cell.bytes[0] &+ 7 &* cell.bytes[Int(cell.length) - 1]) % 64
      if recent[slot].text != text, let number = cases[position][text] {
        recent[slot] = (text, number)
      }
      if recent[slot].text == text {
        unsafe leaf.store(recent[slot].number, in: value)
        continue
      }
      fillIrregular(position, reader, row: row)
      guard unsafe states[row] == .filled, cases[position].count < 1024 else { continue }
      cases[position][text] = unsafe leaf.load(UInt8.self, from: value)
    }
    return true
  }
}

private protocol OptionalCell {
  /// `Same` is this type.
  static func decode<Same>(from reader: RowReader, at position: Int) throws -> Same
}

extension Optional: OptionalCell where Wrapped: Decodable {
  fileprivate static func decode<Same>(from reader: RowReader, at position: Int) throws -> Same {
    sameType(try reader.decode(Wrapped?.self, at: position))
  }
}

extension UnsafeMutableRawPointer {
  fileprivate func firstByte(_ byte: UInt8, count: Int) -> Int? {
    unsafe memchr(self, Int32(byte), count).map { unsafe $0 - self }
  }
}
