package import CycladesStateMachine

// Integers are little-endian, and bytes and text follow their 32-bit size.

extension Reply {
  package mutating func append(field bytes: [UInt8]) { append(sized: bytes.rawSpan) }

  package mutating func append(field text: String) {
    append(littleEndian: UInt32(text.utf8.count))
    append(contentsOf: text.utf8)
  }

  package mutating func append<Items: Collection>(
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
  private static var truncated: StateCodingError {
    StateCodingError("it is truncated", isMalformed: true)
  }

  @_lifetime(self: copy self)
  package mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(
    _: Number.Type = Number.self
  ) throws(StateCodingError) -> Number {
    guard let number = read(Number.self) else { throw Self.truncated }
    return number
  }

  @_lifetime(self: copy self)
  package mutating func field() throws(StateCodingError) -> [UInt8] {
    guard let bytes = read(byteCount: Int(try number(UInt32.self))) else { throw Self.truncated }
    return bytes
  }

  @_lifetime(self: copy self)
  package mutating func text() throws(StateCodingError) -> String {
    String(decoding: try field(), as: UTF8.self)
  }

  /// The count that precedes a list, in which each item has at least one byte.
  @_lifetime(self: copy self)
  package mutating func listIndices() throws(StateCodingError) -> Range<Int> {
    let count = Int(try number(UInt32.self))
    guard count <= remainingCount else { throw Self.truncated }
    return 0..<count
  }
}
