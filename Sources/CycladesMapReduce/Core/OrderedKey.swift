internal import CycladesReplication

/// A key for secondary sort: pairs are grouped by `group`, and the values of a group are sorted by
/// `order`.
///
/// ```swift
/// output.emit(OrderedKey(ByteString(host), Descending(bytes)), line)
/// ```
///
/// The bytes of the group come first, with zero bytes escaped and two zero bytes at the end, so
/// that no group is a prefix of another; then the bytes of the order. Model: the grouping
/// comparator of Hadoop.
public struct OrderedKey<Group: JobKey, Order: JobKey>: JobKey {
  /// The part of the key that selects the group.
  public var group: Group
  /// The part of the key that orders values within the group.
  public var order: Order

  /// Makes a key.
  public init(_ group: Group, _ order: Order) {
    self.group = group
    self.order = order
  }

  /// True: only `group` selects the group.
  @inlinable public static var hasOrder: Bool { true }

  /// Decodes both parts. Throws if the bytes are malformed.
  public init(decodingKey bytes: RawSpan) throws {
    let end = Self.groupByteCount(ofKey: bytes)
    let plain = Self.groupBytes(bytes)
    group = try Group(decodingKey: plain.rawSpan)
    order = try Order(decodingKey: bytes.extracting(end..<bytes.byteCount))
  }

  /// Appends the group, then the order.
  public func encodeKey(into output: inout ByteWriter) {
    let from = output.used
    group.encodeKey(into: &output)
    output.escapeZeros(from: from)
    order.encodeKey(into: &output)
  }

  /// Appends the text of the group only.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    let plain = groupBytes(encoded)
    try Group.writeText(ofKey: plain.rawSpan, into: &output)
  }

  /// Appends the JSON of the group only.
  public static func writeJSON(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    let plain = groupBytes(encoded)
    try Group.writeJSON(ofKey: plain.rawSpan, into: &output)
  }

  /// Returns the length of the encoded group, including its two-byte terminator.
  public static func groupByteCount(ofKey encoded: RawSpan) -> Int {
    var index = 0
    while index + 1 < encoded.byteCount {
      if encoded.byte(index) != 0 {
        index += 1
      } else if encoded.byte(index + 1) == 0 {
        return index + 2
      } else {
        index += 2
      }
    }
    return encoded.byteCount
  }

  private static func groupBytes(_ encoded: RawSpan) -> [UInt8] {
    var bytes: [UInt8] = []
    var index = 0
    while index + 1 < encoded.byteCount {
      let byte = encoded.byte(index)
      if byte == 0 && encoded.byte(index + 1) == 0 { break }
      bytes.append(byte)
      index += byte == 0 ? 2 : 1
    }
    return bytes
  }
}

/// A key in reverse order: the greatest first.
public struct Descending<Key: JobKey>: JobKey {
  /// The wrapped key.
  public var key: Key

  /// Wraps a key. No key's encoding may be a prefix of another's, which always holds for integers.
  public init(_ key: Key) { self.key = key }

  /// Reads what `encodeKey(into:)` wrote.
  public init(decodingKey bytes: RawSpan) throws {
    let plain = Self.inverted(bytes)
    key = try Key(decodingKey: plain.rawSpan)
  }

  /// Appends the key's bytes with every bit inverted.
  public func encodeKey(into output: inout ByteWriter) {
    let from = output.used
    key.encodeKey(into: &output)
    output.invert(from: from)
  }

  /// Appends the text of the wrapped key.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    let plain = inverted(encoded)
    try Key.writeText(ofKey: plain.rawSpan, into: &output)
  }

  private static func inverted(_ bytes: RawSpan) -> [UInt8] { bytes.copied().map { ~$0 } }
}

/// A floating-point key is 8 bytes that sort in numeric order: negative numbers have every bit
/// inverted, others have the sign bit set.
extension Double: JobKey {
  /// Decodes exactly 8 bytes, or throws.
  public init(decodingKey bytes: RawSpan) throws {
    guard bytes.byteCount == 8, let stored = bytes.littleEndianInteger(as: UInt64.self) else {
      throw MapReduceError(
        .job, "cannot decode a floating-point key: expected 8 bytes, got \(bytes.byteCount)")
    }
    let word = stored.byteSwapped
    self.init(bitPattern: word >> 63 == 1 ? word & ~(1 << 63) : ~word)
  }
  /// Appends 8 bytes.
  public func encodeKey(into output: inout ByteWriter) {
    let word = bitPattern >> 63 == 1 ? ~bitPattern : bitPattern | 1 << 63
    output.append(littleEndian: word.byteSwapped)
  }
  /// Appends the shortest decimal form that parses back to the same number.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    output.append(try Double(decodingKey: encoded).description)
  }
}
