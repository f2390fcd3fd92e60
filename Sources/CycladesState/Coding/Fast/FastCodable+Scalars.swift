extension Int: FastCodable {}
extension Int8: FastCodable {}
extension Int16: FastCodable {}
extension Int32: FastCodable {}
extension Int64: FastCodable {}
extension UInt: FastCodable {}
extension UInt8: FastCodable {}
extension UInt16: FastCodable {}
extension UInt32: FastCodable {}
extension UInt64: FastCodable {}

extension FastCodable where Self: FixedWidthInteger {
  /// Writes a varint, of the complement if the number is negative.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    encoder.append(self < 0 ? .negative : .unsigned)
    encoder.append(varint: UInt64(self < 0 ? ~self : self))
  }

  /// Reads an integer that fits the type.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    let isNegative = !decoder.skip(.unsigned)
    guard !isNegative || Self.isSigned && decoder.skip(.negative),
      let magnitude = Self(exactly: try decoder.readVarint())
    else { throw FastDecoder.mismatch }
    self = isNegative ? ~magnitude : magnitude
  }
}

extension Bool: FastCodable {
  /// Writes only a tag.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    encoder.append(self ? .true : .false)
  }

  /// Reads a tag.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    self = decoder.skip(.true)
    if !self { try decoder.expect(.false) }
  }
}

extension Double: FastCodable {
  /// Writes eight bytes, which are the same for every NaN.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    encoder.append(.double)
    encoder.append(bitsOf: canonicalBits.littleEndian)
  }

  /// Reads eight bytes.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    try decoder.expect(.double)
    self.init(bitPattern: UInt64(littleEndian: try decoder.read(bitsOf: UInt64.self)))
  }

  /// Processors differ in the sign and payload of the NaN that they produce.
  @inlinable var canonicalBits: UInt64 { isNaN ? 0x7FF8_0000_0000_0000 : bitPattern }
}

extension Float: FastCodable {
  /// Writes the number as a `Double`.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    try Double(self).fastEncode(to: &encoder)
  }

  /// Reads a `Double` that fits exactly.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    let value = try Double(fastDecoding: &decoder)
    self.init(value)
    guard isNaN || Double(self) == value else { throw FastDecoder.mismatch }
  }
}

extension String: FastCodable {
  /// Writes a length and UTF-8.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    encoder.append(.string)
    encoder.append(self, isCounted: true)
  }

  /// Reads UTF-8, and replaces what is invalid.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    try decoder.expect(.string)
    self = try decoder.readString()
  }
}

extension Optional: FastCodable where Wrapped: FastCodable {
  /// Writes the wrapped value, or the tag of `nil`.
  @inlinable @inline(__always) public func fastEncode(to encoder: inout FastEncoder) throws {
    guard let self else { return encoder.append(.null) }
    let start = encoder.count
    try self.fastEncode(to: &encoder)
    if encoder.hasOnlyNil(since: start) { encoder.noteNestedNil() }
  }

  /// Reads the tag of `nil`, or the wrapped value.
  @inlinable @inline(__always) public init(fastDecoding decoder: inout FastDecoder) throws {
    self = decoder.skip(.null) ? .none : .some(try Wrapped(fastDecoding: &decoder))
  }
}
