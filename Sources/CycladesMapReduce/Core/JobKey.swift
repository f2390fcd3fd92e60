internal import CycladesReplication

/// A key by which pairs are grouped and sorted.
///
/// Keys are grouped, partitioned and sorted by their encoded bytes, in memcmp order. Equal keys
/// must therefore encode to equal bytes, and the encoding should preserve the natural order.
public protocol JobKey {
  /// Decodes the output of `encodeKey(into:)`. Throws if the bytes are malformed.
  init(decodingKey bytes: RawSpan) throws

  /// Appends the key's bytes.
  func encodeKey(into output: inout ByteWriter)

  /// Appends an encoded key as text, for a line of output.
  static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) throws

  /// Appends an encoded key as JSON. The default writes its text as a JSON string.
  static func writeJSON(ofKey encoded: RawSpan, into output: inout ByteWriter) throws

  /// Whether the key uses secondary sort: its prefix selects the group, and the rest orders the
  /// values within the group. The default is false.
  static var hasOrder: Bool { get }

  /// Returns the length of the prefix that selects the group. Called only if `hasOrder` is true.
  static func groupByteCount(ofKey encoded: RawSpan) -> Int
}

extension JobKey {
  /// Appends the key's text as a JSON string.
  public static func writeJSON(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    try output.appendJSONString { try writeText(ofKey: encoded, into: &$0) }
  }
  /// False: the whole key selects the group.
  @inlinable public static var hasOrder: Bool { false }
  /// Returns the length of the whole key.
  @inlinable public static func groupByteCount(ofKey encoded: RawSpan) -> Int {
    encoded.byteCount
  }
}

/// A byte string with no particular encoding.
///
/// To emit one as a key, pass a `RawSpan` to `Emitter`. That avoids the allocation, and a span into
/// the record is not even copied.
public struct ByteString: Hashable, Sendable {
  /// The bytes.
  public var bytes: [UInt8]

  /// Wraps bytes.
  public init(_ bytes: [UInt8]) { self.bytes = bytes }
}

extension ByteString: JobKey {
  /// Copies the bytes.
  public init(decodingKey bytes: RawSpan) { self.bytes = bytes.copied() }
  /// Appends the bytes.
  public func encodeKey(into output: inout ByteWriter) { output.append(bytes.rawSpan) }
  /// Appends the bytes unchanged.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) {
    output.append(encoded)
  }
}

extension ByteString: JobValue {
  /// Copies the bytes.
  public init(decoding bytes: RawSpan) { self.bytes = bytes.copied() }
  /// Appends the bytes.
  public func encode(into output: inout ByteWriter) { output.append(bytes.rawSpan) }
  /// Appends the bytes unchanged.
  public func writeText(into output: inout ByteWriter) { encode(into: &output) }
}

extension String: JobKey {
  /// Decodes UTF-8. Throws if it is invalid.
  public init(decodingKey bytes: RawSpan) throws { try self.init(decoding: bytes) }
  /// Appends the UTF-8 bytes.
  public func encodeKey(into output: inout ByteWriter) { output.append(self) }
  /// Appends the UTF-8 bytes unchanged.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) {
    output.append(encoded)
  }
}

/// An integer key is 8 big-endian bytes with the sign bit flipped, so that byte order equals
/// numeric order.
extension Int: JobKey {
  /// Decodes exactly 8 bytes, or throws.
  public init(decodingKey bytes: RawSpan) throws {
    guard bytes.byteCount == 8, let stored = bytes.littleEndianInteger(as: UInt64.self) else {
      throw MapReduceError(
        .job, "cannot decode an integer key: expected 8 bytes, got \(bytes.byteCount)")
    }
    self.init(truncatingIfNeeded: stored.byteSwapped ^ 1 << 63)
  }
  /// Appends 8 bytes.
  @inlinable public func encodeKey(into output: inout ByteWriter) {
    output.append(littleEndian: (UInt64(truncatingIfNeeded: self) ^ 1 << 63).byteSwapped)
  }
  /// Appends the key in decimal.
  public static func writeText(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    output.append(decimal: try Int(decodingKey: encoded))
  }
  /// Appends the key as a JSON number.
  public static func writeJSON(ofKey encoded: RawSpan, into output: inout ByteWriter) throws {
    output.append(decimal: try Int(decodingKey: encoded))
  }
}
