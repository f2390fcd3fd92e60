extension StateCodec {
  /// The bytes of the `Codable` encoding without a coder, for the commonest output.
  ///
  /// - Parameter general: Reads what is not plainly an `Int`, to explain the error.
  static func integer(_ general: StateCodec) -> StateCodec {
    StateCodec(
      write: { value, body in
        let integer = identityCast(value, to: Int.self)
        var rest = UInt(integer < 0 ? ~integer : integer)
        try unsafe withUnsafeTemporaryAllocation(byteCount: 16, alignment: 1) { bytes in
          unsafe bytes[0] = (integer < 0 ? Format.Tag.negative : .unsigned).rawValue
          var count = 1
          repeat {
            unsafe bytes[count] = UInt8(truncatingIfNeeded: rest) | (rest < 0x80 ? 0 : 0x80)
            (rest, count) = (rest >> 7, count + 1)
          } while rest > 0
          let used = unsafe UnsafeRawBufferPointer(rebasing: bytes[..<count])
          try body(unsafe RawSpan(_unsafeBytes: used))
        }
      },
      read: { bytes, _ in
        guard let integer = plainInteger(bytes) else { return try general.read(bytes, nil) }
        return identityCast(integer)
      })
  }
}

private func plainInteger(_ bytes: RawSpan) -> Int? {
  // Nine bytes of a varint always fit in an `Int`.
  guard let tag = bytes.byte(at: 0).flatMap(Format.Tag.init), tag == .unsigned || tag == .negative,
    bytes.byteCount <= 1 + (Int.bitWidth - 1) / 7
  else { return nil }
  var (magnitude, offset) = (0, 1)
  while let byte = bytes.byte(at: offset) {
    magnitude |= Int(byte & 0x7F) &<< (7 * (offset - 1))
    offset += 1
    guard byte < 0x80 else { continue }
    return offset == bytes.byteCount ? (tag == .negative ? ~magnitude : magnitude) : nil
  }
  return nil
}
