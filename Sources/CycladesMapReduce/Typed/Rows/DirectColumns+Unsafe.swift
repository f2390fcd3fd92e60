internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesState

/// The properties whose values a row loads straight from a column, because in this batch all are
/// present and have the property's type. It has no references, whose counting would cost more than
/// the load.
@usableFromInline @safe struct DirectColumns {
  @usableFromInline enum Form: UInt8 {
    /// No row has asked for the property yet, or its cells need a look.
    case unknown, indirect
    case integers, doubles, strings, cells
  }

  @usableFromInline @unsafe struct Entry {
    @usableFromInline var form = Form.unknown
    @usableFromInline var values: UnsafeRawPointer?
    var offsets: UnsafePointer<Int32>?
    var codes: UnsafePointer<Int32>?
    var stride = 0
  }

  @usableFromInline let entries: UnsafeMutablePointer<Entry>
  /// The current row.
  @usableFromInline let row: UnsafeMutablePointer<Int>
  private let count: Int

  init(count: Int) {
    self.count = count
    unsafe entries = .allocate(capacity: count)
    unsafe row = .allocate(capacity: 1)
    reset()
  }

  func deallocate() {
    unsafe entries.deallocate()
    unsafe row.deallocate()
  }

  func reset() { unsafe entries.initialize(repeating: Entry(), count: count) }

  @inline(__always) func move(to number: Int) { unsafe row.pointee = number }

  @inlinable @inline(__always) func isUnknown(_ position: Int) -> Bool {
    unsafe entries[position].form == .unknown
  }

  @inlinable @inline(__always) func value<Value>(_ type: Value.Type, at position: Int) -> Value? {
    let entry = unsafe entries + position
    if type == Int.self, unsafe entry.pointee.form == .integers {
      let all = unsafe entry.pointee.values.unsafelyUnwrapped.assumingMemoryBound(to: Int.self)
      return unsafe .some(sameType(all[row.pointee]))
    }
    if type == Double.self, unsafe entry.pointee.form == .doubles {
      let all = unsafe entry.pointee.values.unsafelyUnwrapped.assumingMemoryBound(to: Double.self)
      // Only its cell has the sign of zero.
      return unsafe all[row.pointee] == 0 ? nil : .some(sameType(all[row.pointee]))
    }
    if type == String.self, let text = string(at: position) { return .some(sameType(text)) }
    return nil
  }

  @usableFromInline func string(at position: Int) -> String? {
    let (entry, number) = unsafe (entries[position], row.pointee)
    guard let values = unsafe entry.values else { return nil }
    if unsafe entry.form == .cells {
      let cell = unsafe values.assumingMemoryBound(to: cyc_cell.self)[number &* entry.stride]
      guard unsafe cell.flags & CYC_CELL_JSON == 0 else { return nil }
      return unsafe String(utf8: cell.bytes.unsafelyUnwrapped, count: Int(cell.length))
    }
    guard let offsets = unsafe entry.offsets else { return nil }
    let index = unsafe entry.codes.map { unsafe Int($0[number]) } ?? number
    let start = unsafe Int(offsets[index])
    return unsafe String(utf8: values + start, count: Int(offsets[index &+ 1]) &- start)
  }

  /// Finds the form of a property in the current batch.
  func load(_ position: Int, as type: Any.Type, _ cell: Int, _ cells: CellReader) {
    var entry = unsafe Entry(form: .indirect)
    defer { unsafe entries[position] = entry }
    let batch = cells.batch
    if type == Int.self, let all = try? unsafe cells.integers(cell, places: 0) {
      unsafe entry = Entry(form: .integers, values: all)
    } else if type == Double.self, let column = try? unsafe cells.doubles(cell),
      unsafe column.validity == nil
    {
      unsafe entry = Entry(form: .doubles, values: column.values)
    } else if type == String.self, cells.mayHaveGaps(cell) {
      return
    } else if type == String.self, batch.types[cell] == nil {
      unsafe entry = Entry(form: .cells, values: batch.cells + cell, stride: batch.width)
    } else if type == String.self, let column = batch.storedColumn(cell), column.type.kind == .text,
      !column.mayHaveNulls
    {
      unsafe entry = Entry(
        form: .strings, values: column.raw.values, offsets: column.raw.offsets,
        codes: column.raw.codes)
    }
  }
}

extension Batch {
  /// An exact column as 64-bit integers. Nil unless all are present, have these places, and fit.
  func narrowed(_ column: cyc_column, places: Int) -> UnsafeMutableRawPointer? {
    guard unsafe column.validity == nil else { return nil }
    let count = count
    var lost = unsafe column.scales == nil ? Int(column.scale) ^ places : 0
    if let scales = unsafe column.scales {
      for row in 0..<count { unsafe lost |= Int(scales[row]) ^ places }
    }
    guard lost == 0, let memory = unsafe cyc_batch_allocate(raw, 8 * count) else { return nil }
    let halves = unsafe column.values.assumingMemoryBound(to: Int.self)
    let values = unsafe memory.assumingMemoryBound(to: Int.self)
    for row in 0..<count {
      let low = unsafe halves[2 &* row]
      unsafe lost |= halves[2 &* row &+ 1] ^ low &>> 63
      unsafe values[row] = low
    }
    return unsafe lost == 0 ? memory : nil
  }
}
