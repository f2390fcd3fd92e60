internal import CycladesStateMachine

/// Writes values in the oldest RDB encodings that hold them, so that most servers can read them.
struct DumpWriter {
  var bytes: [UInt8] = []
  /// The RDB version that a reader needs: at least 9, of Redis 5.
  private(set) var format: UInt16 = 9

  /// Appends a value's type, the name of its key if it has one, and the value.
  ///
  /// - Parameter time: hash fields that have expired by this log time are left out.
  mutating func append(
    _ entry: borrowing Table.Entry, named name: [UInt8]? = nil, at time: UInt64 = 0
  ) {
    switch ValueKind(stored: entry.kind) {
    case .string:
      begin(type: 0, name)
      append(string: entry.value)
    case .list, .set:
      begin(type: ValueKind(stored: entry.kind) == .list ? 1 : 2, name)
      append(Collection(entry)) { writer, element, _ in writer.append(string: element) }
    case .hash: append(HashFields(entry, at: time), name)
    case .sortedSet:
      begin(type: 5, name)
      append(Collection(entry)) { writer, member, score in
        writer.append(string: member)
        writer.append(littleEndian: score.double.bitPattern)
      }
    default:
      begin(type: 19, name, format: 10)
      append(stream: Collection(entry))
    }
  }

  /// With TTLs, in the encoding of Redis 7.4; see ``ValueDecoder/timedFields(_:)``.
  private mutating func append(_ fields: borrowing HashFields, _ name: [UInt8]?) {
    // Redis rejects later expiry times, which are after the year 10000.
    let latest: UInt64 = 1 << 48 - 1
    let earliest = fields.earliestDeadline.map { min($0, latest) }
    begin(type: earliest == nil ? 4 : 24, name, format: earliest == nil ? 9 : 12)
    if let earliest { append(littleEndian: earliest) }
    append(length: fields.count)
    fields.forEach { field, value in
      if let earliest {
        append(number: fields.deadline(of: field).map { min($0, latest) - earliest + 1 } ?? 0)
      }
      append(string: field)
      append(string: value)
      return true
    }
  }

  mutating func append(function code: [UInt8]) {
    bytes.append(0xf5)
    append(string: code.rawSpan)
  }

  /// The bytes written as a DUMP payload: followed by the RDB version and the checksum.
  mutating func finished() -> [UInt8] {
    append(littleEndian: format)
    var sum = RedisChecksum()
    sum.add(bytes)
    append(littleEndian: sum.value)
    return bytes
  }

  mutating func require(format: UInt16) { self.format = max(self.format, format) }

  private mutating func begin(type: UInt8, _ name: [UInt8]?, format: UInt16 = 9) {
    require(format: format)
    bytes.append(type)
    if let name { append(string: name.rawSpan) }
  }

  private mutating func append(
    _ items: borrowing Collection, _ appendItem: (inout DumpWriter, RawSpan, RawSpan) -> Void
  ) {
    append(length: items.count)
    items.forEach { appendItem(&self, $0, $1) }
  }

  mutating func append(littleEndian number: some FixedWidthInteger) {
    for index in 0..<number.bitWidth / 8 {
      bytes.append(UInt8(truncatingIfNeeded: number >> (8 * index)))
    }
  }

  mutating func append(length: Int) { append(number: UInt64(length)) }

  /// Appends a number in the encoding of lengths.
  mutating func append(number: UInt64) {
    switch number {
    case ..<0x40: bytes.append(UInt8(number))
    case ..<0x4000: bytes.append(bigEndian: 0x4000 | number, byteCount: 2)
    default:
      bytes.append(0x81)
      bytes.append(bigEndian: number)
    }
  }

  mutating func append(string: RawSpan) {
    append(length: string.byteCount)
    bytes += string.array
  }
}
