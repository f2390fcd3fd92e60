internal import CycladesReplication

/// A value that is sent from map to reduce.
public protocol JobValue {
  /// Decodes the output of `encode(into:)`. Throws if the bytes are malformed.
  init(decoding bytes: RawSpan) throws

  /// Appends the value's bytes.
  func encode(into output: inout ByteWriter)

  /// Appends the value as text, for a line of output.
  func writeText(into output: inout ByteWriter)

  /// Appends the value as JSON. The default writes its text as a JSON string.
  func writeJSON(into output: inout ByteWriter)
}

extension JobValue {
  /// Appends the value's text as a JSON string.
  public func writeJSON(into output: inout ByteWriter) {
    output.appendJSONString { writeText(into: &$0) }
  }
}

/// An empty value, for pairs that need only a key. It encodes to zero bytes.
public struct NoValue: JobValue, Hashable, Sendable {
  /// Creates the empty value.
  public init() {}
  /// Reads nothing.
  public init(decoding bytes: RawSpan) {}
  /// Appends nothing.
  public func encode(into output: inout ByteWriter) {}
  /// Appends nothing.
  public func writeText(into output: inout ByteWriter) {}
  /// Appends `null`.
  public func writeJSON(into output: inout ByteWriter) { output.append("null") }
}

/// A fixed-width value that is folded in place in the aggregation table.
///
/// To conform a struct of several numbers, such as minimum, maximum, sum and count, give its size
/// in 64-bit words and convert it to and from them. That provides all of `JobValue` except
/// `writeText(into:)`.
public protocol CombinableValue: JobValue {
  /// The size of the value in 64-bit words, 1 to 8.
  static var wordCount: Int { get }

  /// Reads `wordCount` words.
  init(words: Span<UInt64>)

  /// Writes `wordCount` words.
  func store(in words: inout MutableSpan<UInt64>)
}

extension CombinableValue {
  /// Appends the words, least significant byte first.
  @inlinable @inline(__always)
  public func encode(into output: inout ByteWriter) {
    output.appendWords(Self.wordCount) { store(in: &$0) }
  }

  /// Decodes exactly `wordCount` words, or throws.
  public init(decoding bytes: RawSpan) throws {
    guard bytes.byteCount == Self.wordCount * 8 else {
      throw MapReduceError(
        .job,
        "cannot decode a value of type \(Self.self): expected \(Self.wordCount * 8) bytes, got "
          + "\(bytes.byteCount)")
    }
    var words: [8 of UInt64] = .init(repeating: 0)
    for index in 0..<Self.wordCount {
      words[index] = bytes.littleEndianInteger(at: index * 8, as: UInt64.self) ?? 0
    }
    self.init(words: words.span.extracting(first: Self.wordCount))
  }
}

extension Int: CombinableValue {
  /// One word.
  @inlinable public static var wordCount: Int { 1 }
  /// Reads the two's complement.
  @inlinable public init(words: Span<UInt64>) { self.init(truncatingIfNeeded: words[0]) }
  /// Writes the two's complement.
  @inlinable public func store(in words: inout MutableSpan<UInt64>) {
    words[0] = UInt64(truncatingIfNeeded: self)
  }
  /// Appends the value in decimal.
  public func writeText(into output: inout ByteWriter) { output.append(decimal: self) }
  /// Appends the value as a JSON number.
  public func writeJSON(into output: inout ByteWriter) { output.append(decimal: self) }
}

extension UInt64: CombinableValue {
  /// One word.
  @inlinable public static var wordCount: Int { 1 }
  /// Reads the word.
  @inlinable public init(words: Span<UInt64>) { self = words[0] }
  /// Writes the word.
  @inlinable public func store(in words: inout MutableSpan<UInt64>) { words[0] = self }
  /// Appends the value in decimal.
  public func writeText(into output: inout ByteWriter) { output.append(String(self)) }
  /// Appends the value as a JSON number.
  public func writeJSON(into output: inout ByteWriter) { output.append(String(self)) }
}

extension Double: CombinableValue {
  /// One word.
  @inlinable public static var wordCount: Int { 1 }
  /// Reads the bit pattern.
  @inlinable public init(words: Span<UInt64>) { self.init(bitPattern: words[0]) }
  /// Writes the bit pattern.
  @inlinable public func store(in words: inout MutableSpan<UInt64>) { words[0] = bitPattern }
  /// Appends the shortest decimal form that parses back to the same number.
  public func writeText(into output: inout ByteWriter) { output.append(description) }
  /// Appends a JSON number, or `null` for infinities and NaN.
  public func writeJSON(into output: inout ByteWriter) {
    output.append(isFinite ? description : "null")
  }
}

extension String: JobValue {
  /// Decodes UTF-8. Throws if it is invalid.
  public init(decoding bytes: RawSpan) throws {
    guard let text = String(validating: bytes.copied(), as: UTF8.self) else {
      throw MapReduceError(
        .job, "a String key or value is not valid UTF-8; use ByteString for arbitrary bytes")
    }
    self = text
  }
  /// Appends the UTF-8 bytes.
  public func encode(into output: inout ByteWriter) { output.append(self) }
  /// Appends the string.
  public func writeText(into output: inout ByteWriter) { output.append(self) }
}
