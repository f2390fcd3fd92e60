public import CycladesStateMachine

// Integers are little-endian, and bytes and text follow their 32-bit size.

extension Reply {
  package mutating func append(field bytes: [UInt8]) { append(sized: bytes.rawSpan) }

  package mutating func append(field text: String) {
    var text = text
    text.withUTF8 { append(sized: unsafe RawSpan(_unsafeElements: $0)) }
  }

  package mutating func append(field bytes: SmallBytes) { bytes.withBytes { append(sized: $0) } }

  @inlinable package mutating func append<Items: Collection>(
    list items: Items, _ append: (Items.Element, inout Reply) -> Void
  ) {
    self.append(littleEndian: UInt32(items.count))
    for item in items { append(item, &self) }
  }

  /// The bytes that `body` appends to an empty reply.
  package static func bytes(_ body: (inout Reply) -> Void) -> [UInt8] {
    var output = Reply()
    output.reserve(128)
    body(&output)
    return output.bytes
  }
}

extension ByteReader {
  /// The bytes of a field.
  @_lifetime(self: copy self) @_lifetime(copy self) @inline(__always)
  @inlinable package mutating func fieldSpan() throws -> RawSpan {
    guard let size = read(UInt32.self), let bytes = readSpan(byteCount: Int(size)) else {
      throw ReplicationError(.incompatibleVersion, "a record is truncated")
    }
    return bytes
  }

  @usableFromInline static var truncated: StateCodingError {
    StateCodingError("it is truncated", isMalformed: true)
  }

  @_lifetime(self: copy self)
  @inlinable package mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(
    _: Number.Type = Number.self
  ) throws(StateCodingError) -> Number {
    guard let number = read(Number.self) else { throw Self.truncated }
    return number
  }

  @_lifetime(self: copy self) @inline(__always)
  private mutating func field<Value>(_ copy: (RawSpan) -> Value) throws(StateCodingError) -> Value {
    guard let bytes = readSpan(byteCount: Int(try number(UInt32.self))) else {
      throw Self.truncated
    }
    return copy(bytes)
  }

  @_lifetime(self: copy self)
  package mutating func field() throws(StateCodingError) -> [UInt8] {
    try field { [UInt8](copying: $0) }
  }

  @_lifetime(self: copy self)
  package mutating func smallField() throws(StateCodingError) -> SmallBytes {
    try field { SmallBytes(copying: $0) }
  }

  @_lifetime(self: copy self)
  package mutating func text() throws(StateCodingError) -> String {
    try field { bytes in
      bytes.isEmpty
        ? ""
        : unsafe bytes.withUnsafeBytes { unsafe String(utf8: $0.baseAddress!, count: $0.count) }
    }
  }

  /// The count that precedes a list, in which each item has at least one byte.
  @_lifetime(self: copy self)
  package mutating func listIndices() throws(StateCodingError) -> Range<Int> {
    let count = Int(try number(UInt32.self))
    guard count <= remainingCount else { throw Self.truncated }
    return 0..<count
  }
}
