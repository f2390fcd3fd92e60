/// Hashes whose fields can expire.
extension ValueDecoder {
  /// The fields of a hash that have not expired.
  struct TimedFields {
    /// Fields and values, alternating.
    fileprivate(set) var pairs: [[UInt8]] = []
    /// For each field, in milliseconds since 1970.
    fileprivate(set) var deadlines: [UInt64?] = []
  }

  /// Reads a value of the types 22 to 25.
  mutating func timedFields(_ type: UInt8) throws -> TimedFields {
    var fields = TimedFields()
    switch type {
    case 22 where isValkey: try readValkeyHash(into: &fields)
    // Release candidates of Redis 7.4 wrote these two without the earliest expiry.
    case 22 where keepsFieldTTLs: try readHashTable(earliest: 1, into: &fields)
    case 23 where keepsFieldTTLs && !isValkey: try readListpack(into: &fields)
    case 24 where !isValkey:
      try readHashTable(earliest: try reader.littleEndian(UInt64.self), into: &fields)
    case 25 where !isValkey:
      _ = try reader.littleEndian(UInt64.self)
      try readListpack(into: &fields)
    default: throw unknown(type)
    }
    return fields
  }

  /// `length | { field | value | i64 expiry, or -1 } ...`.
  private mutating func readValkeyHash(into fields: inout TimedFields) throws {
    for _ in 0..<(try reader.length()) {
      let pair = [try reader.string(), try reader.string()]
      let expiry = try reader.littleEndian(UInt64.self)
      try add(pair, expiringAt: expiry == .max ? nil : expiry, to: &fields)
    }
  }

  /// `length | { expiry - earliest + 1, or 0 | field | value } ...`.
  private mutating func readHashTable(earliest: UInt64, into fields: inout TimedFields) throws {
    for _ in 0..<(try reader.length()) {
      let delay = try reader.number()
      let pair = [try reader.string(), try reader.string()]
      if keepsFieldTTLs, delay > 0, earliest.addingReportingOverflow(delay - 1).overflow {
        throw expiryOutOfRange
      }
      try add(pair, expiringAt: delay == 0 ? nil : earliest &+ delay &- 1, to: &fields)
    }
  }

  /// A listpack of `{ field | value | expiry, or 0 } ...`. A hash keeps this encoding after its last
  /// TTL was removed.
  private mutating func readListpack(into fields: inout TimedFields) throws {
    let elements = try packed(PackedList.listpack)
    guard elements.count.isMultiple(of: 3) else {
      throw reader.damage("a hash field is incomplete")
    }
    for index in stride(from: 0, to: elements.count, by: 3) {
      guard let expiry = UInt64(String(decoding: elements[index + 2], as: UTF8.self)) else {
        throw reader.damage("the expiry of a hash field is not a number")
      }
      try add(
        Array(elements[index..<index + 2]), expiringAt: expiry == 0 ? nil : expiry, to: &fields)
    }
  }

  private var expiryOutOfRange: DumpReader.Damage {
    reader.damage("the expiry of a hash field is out of range")
  }

  private mutating func add(
    _ pair: [[UInt8]], expiringAt expiry: UInt64?, to fields: inout TimedFields
  ) throws {
    if let expiry {
      guard expiry > now else { return }
      guard keepsFieldTTLs else { return try markUnsupported("has hash fields with a TTL") }
      guard expiry <= UInt64(Int64.max) else { throw expiryOutOfRange }
    }
    fields.pairs += pair
    fields.deadlines.append(expiry)
  }
}
