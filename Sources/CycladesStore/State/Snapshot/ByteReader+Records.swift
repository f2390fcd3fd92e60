internal import CycladesReplication

/// Reads the fields of snapshot and migration records, and throws at the end of the input.
extension ByteReader {
  func damage(_ what: String) -> StoreError {
    StoreError(.damagedSnapshot, "a snapshot's part holds \(what), before byte \(offset)")
  }

  @_lifetime(self: copy self)
  mutating func integer<T: FixedWidthInteger & BitwiseCopyable>() throws(StoreError) -> T {
    guard let value = read(T.self) else { throw damage("half a record") }
    return value
  }

  @_lifetime(self: copy self)
  @_lifetime(copy self)
  mutating func span(_ byteCount: UInt32) throws(StoreError) -> RawSpan {
    guard let span = readSpan(byteCount: Int(byteCount)) else { throw damage("half a record") }
    return span
  }
}
