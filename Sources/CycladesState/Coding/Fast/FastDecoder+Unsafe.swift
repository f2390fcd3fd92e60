/// The bytes from which a ``FastCodable`` value reads itself.
///
/// It accepts only what the type itself would write. On anything else, such as a field of another
/// release, it throws, and `Codable` then decodes the value or explains the error.
@safe public struct FastDecoder: ~Copyable {
  private struct Mismatch: Error {}

  @usableFromInline var next: UnsafeRawPointer
  @usableFromInline let limit: UnsafeRawPointer
  /// How many containers are open.
  @usableFromInline var depth = 0

  /// The error for bytes that are not the expected ones.
  public static var mismatch: any Error { Mismatch() }

  @inlinable @inline(__always) init(_ start: UnsafeRawPointer, byteCount: Int) {
    unsafe next = start
    unsafe limit = start + byteCount
  }

  /// The value that all of `bytes` encode; `nil` on a mismatch.
  @inlinable @inline(__always) static func decode<Value: FastCodable>(_ bytes: RawSpan) -> Value? {
    unsafe bytes.withUnsafeBytes { bytes in
      guard let start = bytes.baseAddress else { return nil }
      var decoder = unsafe FastDecoder(start, byteCount: bytes.count)
      do {
        let value = try Value(fastDecoding: &decoder)
        return decoder.remaining == 0 ? value : nil
      } catch {
        return nil
      }
    }
  }

  package static func reading<Value>(_ bytes: RawSpan, _ body: (inout FastDecoder) throws -> Value)
    throws -> Value
  {
    try unsafe bytes.withUnsafeBytes { bytes in
      guard let start = bytes.baseAddress else { throw mismatch }
      var decoder = unsafe FastDecoder(start, byteCount: bytes.count)
      return try body(&decoder)
    }
  }

  // MARK: Bytes

  @inlinable package mutating func read<Value>(byteCount: Int, _ body: (RawSpan) -> Value) throws
    -> Value
  {
    guard byteCount >= 0, byteCount <= remaining else { throw Self.mismatch }
    let start = unsafe next
    unsafe next += byteCount
    return body(unsafe RawSpan(_unsafeStart: start, byteCount: byteCount))
  }

  @inlinable @inline(__always) var remaining: Int { unsafe limit - next }

  @inlinable @inline(__always)
  mutating func read<Bits: BitwiseCopyable>(bitsOf type: Bits.Type) throws -> Bits {
    guard remaining >= MemoryLayout<Bits>.size else { throw Self.mismatch }
    defer { unsafe next += MemoryLayout<Bits>.size }
    return unsafe next.loadUnaligned(as: type)
  }

  /// Skips a tag, if it comes next.
  @inlinable @inline(__always) package mutating func skip(_ tag: Format.Tag) -> Bool {
    guard remaining > 0, unsafe next.load(as: UInt8.self) == tag.byte else { return false }
    unsafe next += 1
    return true
  }

  @inlinable @inline(__always) mutating func expect(_ tag: Format.Tag) throws {
    guard skip(tag) else { throw Self.mismatch }
  }

  @inlinable @inline(__always) package mutating func readVarint() throws -> UInt64 {
    let first = try read(bitsOf: UInt8.self)
    return first < 0x80 ? UInt64(first) : try readVarint(after: first)
  }

  @inlinable @inline(__always) mutating func readVarint(after first: UInt8) throws -> UInt64 {
    var (value, shift) = (UInt64(first & 0x7F), UInt64(7))
    while true {
      let byte = try read(bitsOf: UInt8.self)
      guard shift < 63 || byte <= 1 else { throw Self.mismatch }
      value |= UInt64(byte & 0x7F) &<< shift
      if byte < 0x80 { return value }
      shift += 7
    }
  }

  /// A number of things that each take at least one of the remaining bytes.
  @inlinable @inline(__always) package mutating func readCount() throws -> Int {
    let count = try readVarint()
    guard count <= UInt64(truncatingIfNeeded: remaining) else { throw Self.mismatch }
    return Int(truncatingIfNeeded: count)
  }

  private mutating func readCounted() throws -> UnsafeBufferPointer<UInt8> {
    let count = try readCount()
    defer { unsafe next += count }
    return unsafe UnsafeBufferPointer(start: next.assumingMemoryBound(to: UInt8.self), count: count)
  }

  @inlinable @inline(__always) mutating func readString() throws -> String {
    let count = try readCount()
    defer { unsafe next += count }
    return unsafe String(utf8: next, count: count)
  }

  @usableFromInline mutating func readBytes() throws -> [UInt8] { try unsafe Array(readCounted()) }

  /// Reads the names of a record, which must be in order. `value` reads what follows each.
  @usableFromInline mutating func readFields(
    count: Int, value: (String, inout FastDecoder) throws -> Void
  ) throws {
    var last = unsafe UnsafeBufferPointer<UInt8>(start: nil, count: 0)
    for position in 0..<count {
      let name = try unsafe readCounted()
      guard
        unsafe position == 0 || last.count < name.count
          || last.count == name.count && last.lexicographicallyPrecedes(name)
      else { throw Self.mismatch }
      unsafe last = name
      try value(unsafe String(key: name), &self)
    }
  }

  // MARK: Values

  @inlinable @inline(__always) package mutating func begin(_ tag: Format.Tag) throws -> Int {
    guard skip(tag), depth < Format.depthMax else { throw Self.mismatch }
    depth &+= 1
    return try readCount()
  }

  /// Begins a record, and returns the number of its fields.
  @inlinable @inline(__always) public mutating func beginRecord() throws -> Int {
    try begin(.record)
  }

  /// If one of `unread` fields comes next and has this name, skips the name and counts the field.
  @inlinable @inline(__always)
  public mutating func beginField(_ name: StaticString, _ unread: inout Int) -> Bool {
    let count = name.utf8CodeUnitCount
    guard unread > 0, count < 0x80, remaining > count, unsafe next.load(as: UInt8.self) == count
    else { return false }
    let isEqual =
      count >= 8
      ? matches(name, by: UInt64.self)
      : count >= 4 ? matches(name, by: UInt32.self) : count == 0 || matches(name, by: UInt8.self)
    guard isEqual else { return false }
    unsafe next += count &+ 1
    unread &-= 1
    return true
  }

  /// Compares a name of at least one word with the bytes after its length. The last word may overlap.
  @inlinable @inline(__always)
  func matches<Word: BitwiseCopyable & Equatable>(_ name: StaticString, by word: Word.Type) -> Bool
  {
    let (found, wanted) = unsafe (next + 1, UnsafeRawPointer(name.utf8Start))
    var offset = name.utf8CodeUnitCount
    while offset > 0 {
      offset = max(0, offset &- MemoryLayout<Word>.size)
      guard
        unsafe (found + offset).loadUnaligned(as: word) == (wanted + offset).loadUnaligned(as: word)
      else { return false }
    }
    return true
  }

  /// Ends the innermost record. Throws if it has unread fields.
  @inlinable @inline(__always) public mutating func end(_ unread: Int = 0) throws {
    guard unread == 0 else { throw Self.mismatch }
    depth &-= 1
  }

  /// Reads a value.
  @inlinable @inline(__always)
  public mutating func decode<Value: FastCodable>(_ type: Value.Type) throws -> Value {
    try Value(fastDecoding: &self)
  }

  /// Reads a value through `Codable`.
  public mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let (start, byteCount, depth) = unsafe (next, remaining, depth)
    var end = 0
    defer { unsafe next += end }
    return try TreeDecoder.pool.lend {
      let rest = unsafe RawSpan(_unsafeStart: start, byteCount: byteCount)
      return try $0.value.decode(type, atStartOf: rest, depth: depth, end: &end)
    }
  }
}

extension String {
  /// A dictionary's key. It must be valid UTF-8, because repairs could make two keys equal.
  init(key bytes: UnsafeBufferPointer<UInt8>) throws {
    unsafe self.init(utf8: bytes.baseAddress.unsafelyUnwrapped, count: bytes.count)
    guard unsafe bytes.allSatisfy({ $0 < 128 }) || bytes.elementsEqual(utf8) else {
      throw FastDecoder.mismatch
    }
  }
}
