internal import CCycladesColumns
internal import CycladesState
internal import FoundationEssentials

/// One column of the next batch of a typed job's results. Its rows are set in order.
@safe final class ResultCells {
  /// Nested values, binary and decimals are text, unless the output is Parquet.
  let type: StoredType
  private let values = UnsafeMutablePointer<Int128>.allocate(capacity: capacity)
  private let scales = UnsafeMutablePointer<Int16>.allocate(capacity: capacity)
  private let validity = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity / 8 + slack)
  private let offsets = UnsafeMutablePointer<Int32>.allocate(capacity: capacity + 1)
  private let literals = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
  @exclusivity(unchecked) private var bytes = unsafe cyc_bytes()
  @safe @exclusivity(unchecked) private var hasNulls = false
  /// Whether a column of text holds numbers, each with its scale, which are printed later.
  private var holdsNumbers = false
  private let layout: cyc_layout

  private static var capacity: Int { ResultWriter.capacity }
  private static let slack = Int(CYC_COLUMN_SLACK)

  init(_ type: StoredType) {
    self.type = type
    layout = type.layout
    unsafe validity.initialize(repeating: 0xFF, count: Self.capacity / 8 + Self.slack)
    unsafe offsets[0] = 0
    unsafe cyc_bytes_reserve(&bytes, 0)
  }

  deinit {
    unsafe values.deallocate()
    unsafe scales.deallocate()
    unsafe validity.deallocate()
    unsafe offsets.deallocate()
    unsafe literals.deallocate()
    unsafe cyc_bytes_free(&bytes)
  }

  private var doubles: UnsafeMutablePointer<Double> {
    unsafe UnsafeMutableRawPointer(values).assumingMemoryBound(to: Double.self)
  }

  var column: Column {
    var raw = unsafe cyc_column()
    unsafe raw.layout = holdsNumbers ? CYC_EXACT : layout
    unsafe raw.validity = hasNulls ? validity : nil
    unsafe raw.values = UnsafeMutableRawPointer(values)
    unsafe raw.scale = Int32(type.scale)
    unsafe raw.is_single = layout == CYC_FLOAT && type.width < 64
    if holdsNumbers {
      unsafe raw.scales = scales
    } else if layout == CYC_BYTES {
      unsafe raw.values = UnsafeMutableRawPointer(bytes.bytes)
      unsafe raw.offsets = offsets
      unsafe raw.literals = literals
      unsafe raw.has_invalid = true
    }
    return unsafe Column(raw, holdsNumbers ? .number : type)
  }

  func removeAll() {
    if hasNulls { unsafe validity.update(repeating: 0xFF, count: Self.capacity / 8) }
    hasNulls = false
    unsafe bytes.length = 0
  }

  // MARK: Single cells

  func setNull(_ row: Int) {
    hasNulls = true
    unsafe validity[row >> 3] &= ~(1 << UInt8(row & 7))
    if layout == CYC_FLOAT { unsafe doubles[row] = 0 } else { unsafe values[row] = 0 }
    unsafe scales[row] = 0
    end(row, isLiteral: false)
  }

  func set(_ row: Int, double: Double) { unsafe doubles[row] = double }
  func set(_ row: Int, exact: Int128) { unsafe values[row] = exact }

  /// A literal is JSON as it stands.
  func set(_ row: Int, bytes text: RawSpan, isLiteral: Bool) {
    unsafe text.withUnsafeBytes { unsafe cyc_bytes_append(&bytes, $0.baseAddress, $0.count) }
    end(row, isLiteral: isLiteral)
  }

  @inline(__always) private func end(_ row: Int, isLiteral: Bool) {
    unsafe offsets[row &+ 1] = Int32(bytes.length)
    unsafe literals[row] = isLiteral ? 1 : 0
  }

  // MARK: Whole columns

  /// Sets all rows to a leaf of some values. `other` sets a row whose value needs `Codable`.
  func fill(_ leaf: Leaf, of rows: ValueRows, other: (Int) throws -> Void) rethrows {
    @inline(__always) func forEach(_ set: (Int, UnsafeRawPointer) -> Bool) throws {
      for row in 0..<rows.count {
        let value = unsafe rows[row]
        if unsafe leaf.isNil(in: value) {
          setNull(row)
        } else if unsafe !set(row, value) {
          try other(row)
        }
      }
    }
    let (values, doubles, scales) = unsafe (values, doubles, scales)
    @inline(__always) func forEach(exact read: (UnsafeRawPointer) -> Int128?) throws {
      try unsafe forEach { row, value in
        guard let exact = unsafe read(value) else { return false }
        unsafe values[row] = exact
        return true
      }
    }
    switch leaf.kind {
    case .signed where leaf.size == 8:
      try unsafe forEach(exact: { unsafe Int128(leaf.load(Int64.self, from: $0)) })
    case .signed, .unsigned, .boolean: try unsafe forEach(exact: { unsafe leaf.integer(in: $0) })
    case .double, .float:
      try unsafe forEach { row, value in
        unsafe doubles[row] =
          leaf.kind == .double
          ? leaf.load(Double.self, from: value) : Double(leaf.load(Float.self, from: value))
        return true
      }
    case .date:
      try unsafe forEach(exact: {
        unsafe leaf.load(Date.self, from: $0).microseconds.flatMap {
          $0.magnitude < 1 << 63 ? $0 : nil
        }
      })
    case .day:
      try unsafe forEach(exact: {
        let day = unsafe leaf.load(Day.self, from: $0)
        return abs(day.daysSince1970) < 300_000_000 ? Int128(day.daysSince1970) : nil
      })
    case .fixedDecimal where layout == CYC_EXACT:
      let (places, limit) = (type.scale, FixedDecimal.power(FixedDecimal.scaleMax).magnitude)
      try unsafe forEach(exact: {
        let mantissa = unsafe leaf.load(FixedDecimal.self, from: $0).mantissa(places: places)
        return mantissa.flatMap { $0.magnitude < limit ? $0 : nil }
      })
    case .fixedDecimal:
      holdsNumbers = true
      try unsafe forEach { row, value in
        let number = unsafe leaf.load(FixedDecimal.self, from: value).trimmed
        unsafe values[row] = number.mantissa
        unsafe scales[row] = Int16(number.scale)
        return true
      }
    case .string:
      // Each of them has room for a string that is stored inline.
      unsafe cyc_bytes_reserve(&bytes, 16 * rows.count)
      try unsafe forEach { row, value in
        if let count = unsafe leaf.load(String.self, from: value).storeIfInline(
          at: bytes.bytes + bytes.length)
        {
          unsafe bytes.length &+= count
        } else {
          var text = unsafe leaf.load(String.self, from: value)
          text.withUTF8 { unsafe cyc_bytes_append(&bytes, $0.baseAddress, $0.count) }
          unsafe cyc_bytes_reserve(&bytes, 16 * (rows.count - row))
        }
        end(row, isLiteral: false)
        return true
      }
    case .duration, .uuid, .decimal, .enumeration: try unsafe forEach { _, _ in false }
    }
  }
}

/// Some values of one type, one after another in memory.
@usableFromInline @safe struct ValueRows {
  @usableFromInline let start: UnsafeRawPointer
  @usableFromInline let stride: Int
  @usableFromInline let count: Int

  @inlinable init<Value>(_ values: UnsafeMutablePointer<Value>, count: Int) {
    unsafe start = UnsafeRawPointer(values)
    stride = MemoryLayout<Value>.stride
    self.count = count
  }

  @inline(__always) subscript(row: Int) -> UnsafeRawPointer { unsafe start + row &* stride }
}
