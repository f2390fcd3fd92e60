import CycladesStateMachine

/// Rewrites an encoding so that what Swift compares as equal has equal bytes: strings become NFC,
/// and `-0.0` becomes `0.0`. Stored state keeps those differences, and the keys of a job must not.
package enum NormalForm {
  private static let negativeZero: [UInt8] = [
    Format.Tag.double.rawValue, 0, 0, 0, 0, 0, 0, 0, 0x80,
  ]
  /// How the encoding of Foundation's `Decimal` begins.
  private static let decimalPrefix = [Format.Tag.record.rawValue, 5, 6] + Array("length".utf8)

  /// NFC changes no character below U+0300, whose UTF-8 begins with this byte.
  private static var firstCombiningByte: UInt8 { 0xCC }

  package static func isNormal(text bytes: RawSpan) -> Bool {
    for offset in 0..<bytes.byteCount where bytes.byte(at: offset)! >= firstCombiningByte {
      return false
    }
    return true
  }

  package static func normalized(_ text: String) -> [UInt8] {
    var bytes: [UInt8] = []
    // The form by which `String` compares. FoundationEssentials has no normalization.
    text._withNFCCodeUnits { bytes.append($0) }
    return bytes
  }

  /// True if `normalized` has nothing to rewrite in a well-formed encoding. It does not allocate.
  package static func isNormal(_ bytes: RawSpan) -> Bool {
    var offset = 0
    return isNormal(bytes, &offset)
  }

  private static func isNormal(_ bytes: RawSpan, _ offset: inout Int) -> Bool {
    let (start, tag) = (offset, Format.Tag(rawValue: bytes.byte(at: offset)!)!)
    offset += 1
    switch tag {
    case .null, .false, .true: break
    case .unsigned, .negative: _ = bytes.varint(at: &offset)
    case .wideUnsigned, .wideNegative: for _ in 0..<2 { _ = bytes.varint(at: &offset) }
    case .double:
      offset += 8
      return !has(negativeZero, at: start, of: bytes)
    case .string, .bytes: return isNormalText(bytes, &offset) || tag == .bytes
    case .list, .record:
      let count = bytes.varint(at: &offset)
      if count == 5, has(decimalPrefix, at: start, of: bytes) { return false }
      for _ in 0..<count {
        guard tag == .list || isNormalText(bytes, &offset), isNormal(bytes, &offset) else {
          return false
        }
      }
    }
    return true
  }

  @inline(__always) private static func isNormalText(_ bytes: RawSpan, _ offset: inout Int) -> Bool
  {
    let count = bytes.varint(at: &offset)
    offset += count
    return isNormal(text: bytes.extracting(offset - count..<offset))
  }

  private static func has(_ part: [UInt8], at start: Int, of bytes: RawSpan) -> Bool {
    bytes.extracting(droppingFirst: start).extracting(first: part.count).hasSameBytes(
      as: part.rawSpan)
  }

  /// The elements of a set keep their places, so decode the result and encode it again.
  ///
  /// - Parameter decimal: Rewrites a record if it is a `Decimal`.
  package static func normalized(_ bytes: [UInt8], decimal: ([UInt8]) -> [UInt8]?) -> [UInt8] {
    FastEncoder.lend { output in
      write(CodedValue(bytes[...]), to: &output, decimal)
      return output.withBytes { [UInt8](copying: $0) }
    }
  }

  private static func write(
    _ value: CodedValue, to output: inout FastEncoder, _ decimal: ([UInt8]) -> [UInt8]?
  ) {
    var bytes = Array(value.bytes)
    if bytes.starts(with: decimalPrefix), let normal = decimal(bytes) {
      return output.append(normal.rawSpan)
    }
    switch value.tag {
    case .string:
      output.append(.string)
      append(counted: normalized(FastDecoder.decode(bytes.rawSpan) ?? ""), to: &output)
    case .list, .record:
      var children = value.children.map { (name: normalized($0.key.stringValue), value: $0.value) }
      if value.tag == .record {
        children.sort { a, b in
          a.name.count == b.name.count
            ? a.name.lexicographicallyPrecedes(b.name) : a.name.count < b.name.count
        }
      }
      output.append(value.tag)
      output.append(varint: UInt64(children.count))
      for child in children {
        if value.tag == .record { append(counted: child.name, to: &output) }
        write(child.value, to: &output, decimal)
      }
    default:
      if bytes == negativeZero { bytes[8] = 0 }
      output.append(bytes.rawSpan)
    }
  }

  private static func append(counted bytes: [UInt8], to output: inout FastEncoder) {
    output.append(varint: UInt64(bytes.count))
    output.append(bytes.rawSpan)
  }
}
