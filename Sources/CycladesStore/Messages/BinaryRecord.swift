internal import CycladesStateMachine

/// A value with a binary encoding for log entries, replies and snapshots.
///
/// Integers are little-endian. An array is a 32-bit count and its elements, an optional a flag byte
/// and its value, and a struct its fields in order.
protocol BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError)
  func encode(to bytes: inout Reply)

  static func decodeAll(_ count: UInt32, from reader: inout ByteReader) throws(RecordError)
    -> [Self]
  static func encodeAll(_ values: [Self], to bytes: inout Reply)
}

extension BinaryRecord {
  static func decodeAll(_ count: UInt32, from reader: inout ByteReader) throws(RecordError)
    -> [Self]
  {
    guard count <= reader.remainingCount else { throw reader.damage(.truncated) }
    var values: [Self] = []
    for _ in 0..<count { values.append(try Self(from: &reader)) }
    return values
  }

  static func encodeAll(_ values: [Self], to bytes: inout Reply) {
    for value in values { value.encode(to: &bytes) }
  }

  var encoded: [UInt8] {
    var bytes = Reply()
    encode(to: &bytes)
    return bytes.bytes
  }

  /// Decodes all bytes from an offset on; `nil` if they are malformed.
  init?(decoding bytes: RawSpan, at offset: Int = 0) {
    guard offset <= bytes.byteCount else { return nil }
    var reader = ByteReader(bytes, at: offset)
    guard let value = try? Self(from: &reader), reader.isAtEnd else { return nil }
    self = value
  }
}

extension BinaryRecord where Self: FixedWidthInteger & BitwiseCopyable {
  init(from reader: inout ByteReader) throws(RecordError) { self = try reader.integer() }
  func encode(to bytes: inout Reply) { bytes.append(littleEndian: self) }
}

extension BinaryRecord where Self: RawRepresentable<UInt8> {
  init(from reader: inout ByteReader) throws(RecordError) {
    guard let value = Self(rawValue: try reader.integer()) else {
      throw reader.damage(.unknownRecord)
    }
    self = value
  }

  func encode(to bytes: inout Reply) { bytes.append(rawValue) }
}

extension UInt32: BinaryRecord {}
extension UInt64: BinaryRecord {}

extension UInt8: BinaryRecord {
  static func decodeAll(_ count: UInt32, from reader: inout ByteReader) throws(RecordError)
    -> [UInt8]
  {
    count == 0 ? [] : try reader.span(count).array
  }

  static func encodeAll(_ values: [UInt8], to bytes: inout Reply) {
    if !values.isEmpty { bytes.append(contentsOf: values) }
  }
}

extension Bool: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self = try reader.integer() as UInt8 != 0
  }
  func encode(to bytes: inout Reply) { bytes.append(UInt8(self ? 1 : 0)) }
}

extension Array: BinaryRecord where Element: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    let count: UInt32 = try reader.integer()
    self = try Element.decodeAll(count, from: &reader)
  }

  func encode(to bytes: inout Reply) {
    bytes.append(littleEndian: UInt32(count))
    Element.encodeAll(self, to: &bytes)
  }
}

extension Optional: BinaryRecord where Wrapped: BinaryRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self = try Bool(from: &reader) ? .some(try Wrapped(from: &reader)) : .none
  }

  func encode(to bytes: inout Reply) {
    (self != nil).encode(to: &bytes)
    if let value = self { value.encode(to: &bytes) }
  }
}

/// A range of hash slots.
extension Range: BinaryRecord where Bound == Int {
  init(from reader: inout ByteReader) throws(RecordError) {
    let (start, end): (UInt16, UInt16) = (try reader.integer(), try reader.integer())
    guard start <= end, end <= KeySlot.count else { throw reader.damage(.invalidOwnership) }
    self = Int(start)..<Int(end)
  }

  func encode(to bytes: inout Reply) {
    bytes.append(littleEndian: UInt16(lowerBound))
    bytes.append(littleEndian: UInt16(upperBound))
  }
}

/// A struct whose encoding is its fields. Their order is fixed, because logs and snapshots have it.
protocol FieldRecord: BinaryRecord {
  init()
  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError)
}

extension FieldRecord {
  init(from reader: inout ByteReader) throws(RecordError) {
    self.init()
    try fields(&reader)
  }

  func encode(to bytes: inout Reply) {
    var record = self
    try? record.fields(&bytes)
  }
}

/// Decodes into fields or encodes them, so that a record lists them once.
protocol FieldCoder: ~Escapable {
  @_lifetime(self: copy self)
  mutating func code(_ field: inout some BinaryRecord) throws(RecordError)
}

extension FieldCoder where Self: ~Escapable {
  @_lifetime(self: copy self)
  mutating func code(_ a: inout some BinaryRecord, _ b: inout some BinaryRecord) throws(RecordError)
  {
    try code(&a)
    try code(&b)
  }

  @_lifetime(self: copy self)
  mutating func code(
    _ a: inout some BinaryRecord, _ b: inout some BinaryRecord, _ c: inout some BinaryRecord
  ) throws(RecordError) {
    try code(&a, &b)
    try code(&c)
  }

  @_lifetime(self: copy self)
  mutating func code(
    _ a: inout some BinaryRecord, _ b: inout some BinaryRecord, _ c: inout some BinaryRecord,
    _ d: inout some BinaryRecord
  ) throws(RecordError) {
    try code(&a, &b, &c)
    try code(&d)
  }
}

extension ByteReader: FieldCoder {
  @_lifetime(self: copy self)
  mutating func code<Field: BinaryRecord>(_ field: inout Field) throws(RecordError) {
    field = try Field(from: &self)
  }
}

extension Reply: FieldCoder {
  mutating func code(_ field: inout some BinaryRecord) { field.encode(to: &self) }
}
