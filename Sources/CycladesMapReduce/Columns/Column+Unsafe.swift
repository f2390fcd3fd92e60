internal import CCycladesColumns

/// A typed column. Its buffers belong to a `Batch`, and are valid until that is reset.
@safe struct Column {
  var raw: cyc_column
  var type: StoredType

  /// `CYC_FOREVER`, which Swift cannot import.
  static let forever: Int128 = 1 << 120

  init(_ raw: cyc_column, _ type: StoredType) {
    unsafe self.raw = raw
    self.type = type
  }

  var mayHaveNulls: Bool { unsafe raw.validity != nil }

  func isNull(_ row: Int) -> Bool {
    guard let validity = unsafe raw.validity else { return false }
    return unsafe validity[row >> 3] >> UInt8(row & 7) & 1 == 0
  }

  func exact(_ row: Int) -> Int128 { unsafe raw.values.assumingMemoryBound(to: Int128.self)[row] }
  func isInfinite(_ row: Int) -> Bool { abs(exact(row)) == Self.forever }
  func double(_ row: Int) -> Double { unsafe raw.values.assumingMemoryBound(to: Double.self)[row] }

  /// The column must come from `Batch.nullable`.
  func setNull(_ row: Int, _ isNull: Bool = true) {
    let bit: UInt8 = 1 << UInt8(row & 7)
    unsafe raw.validity[row >> 3] = raw.validity[row >> 3] & ~bit | (isNull ? 0 : bit)
  }

  /// Makes a timestamp `infinity` or `-infinity`. The column must come from `Batch.nullable`.
  func setInfinite(_ row: Int, isNegative: Bool) {
    unsafe raw.values.assumingMemoryBound(to: Int128.self)[row] =
      isNegative ? -Self.forever : Self.forever
    setNull(row, false)
  }

  /// The outcome of comparing a row with the same row of a column of the same type.
  func compare(_ other: Column, at row: Int) -> Outcomes {
    var left = unsafe raw
    var right = unsafe other.raw
    return Outcomes(rawValue: unsafe cyc_compare_row(&left, &right, UInt32(row)))
  }
}

/// Some outcomes of a comparison.
struct Outcomes: OptionSet {
  let rawValue: UInt32

  static let less = Outcomes(rawValue: CYC_LESS)
  static let equal = Outcomes(rawValue: CYC_EQUAL)
  static let greater = Outcomes(rawValue: CYC_GREATER)
  /// A side is null or NaN.
  static let unknown = Outcomes(rawValue: CYC_UNKNOWN)
}
