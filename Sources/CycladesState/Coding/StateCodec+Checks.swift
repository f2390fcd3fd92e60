import CycladesStateMachine
import HashTreeCollections

// Checks of bytes that this program has just encoded, before they are stored.

extension StateCodec {
  /// Throws unless the bytes read back as the value that they were encoded from.
  ///
  /// The bytes of an app's own codec are opaque, so they only have to decode.
  package func checkReadable(_ bytes: RawSpan) throws(StateCodingError) {
    if isLossless { return }
    let value = try decodeFresh(bytes)
    guard isIncremental else { return }
    if (try? withBytes(of: value) { $0.hasSameBytes(as: bytes) }) == true { return }
    let path = try CodedValue([UInt8](copying: bytes)[...]).firstChange(
      in: CodedValue(encode(value)[...]), repeated: CodedValue(encode(value)[...]),
      ignoring: dropped ?? [])
    guard let path else { return }
    throw StateCodingError(
      field: path.fieldName,
      "it decodes to another value; make init(from:) restore what encode(to:) writes")
  }

  /// Like `decode`, but also throws if a field that is never decoded gets another value.
  @inlinable @inline(__always) func decodeFresh(_ bytes: RawSpan) throws(StateCodingError) -> Value
  {
    if let fastRead, let value = fastRead(bytes) { return value }
    return try readFresh(bytes)
  }

  @usableFromInline func readFresh(_ bytes: RawSpan) throws(StateCodingError) -> Value {
    let mode = dropped.map { TreeDecoder.Mode.custom(.init(dropped: $0, isFresh: true)) } ?? .fresh
    do { return try read(bytes, mode) } catch {
      throw StateCodingError(error)
    }
  }
}

/// A type whose every encoding decodes to the same value.
package protocol LosslessCodable {}

extension Bool: LosslessCodable {}
extension String: LosslessCodable {}
extension Double: LosslessCodable {}
extension Float: LosslessCodable {}
extension Int: LosslessCodable {}
extension Int8: LosslessCodable {}
extension Int16: LosslessCodable {}
extension Int32: LosslessCodable {}
extension Int64: LosslessCodable {}
extension UInt: LosslessCodable {}
extension UInt8: LosslessCodable {}
extension UInt16: LosslessCodable {}
extension UInt32: LosslessCodable {}
extension UInt64: LosslessCodable {}
extension Optional: LosslessCodable where Wrapped: LosslessCodable {}
extension Array: LosslessCodable where Element: LosslessCodable {}
extension Set: LosslessCodable where Element: LosslessCodable {}
extension TreeSet: LosslessCodable where Element: LosslessCodable {}
extension Dictionary: LosslessCodable where Key: LosslessCodable, Value: LosslessCodable {}
extension TreeDictionary: LosslessCodable where Key: LosslessCodable, Value: LosslessCodable {}
