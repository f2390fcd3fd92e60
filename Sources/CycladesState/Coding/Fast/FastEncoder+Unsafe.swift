/// The buffer into which a ``FastCodable`` value writes its encoding.
@safe public struct FastEncoder: ~Copyable {
  /// Thrown when an encoder without a sink passes its threshold.
  struct LimitExceeded: Error {}

  @usableFromInline var start: UnsafeMutableRawPointer
  @usableFromInline var capacity: Int
  @usableFromInline var count = 0
  @usableFromInline var ownsBuffer = false
  /// How many containers are open.
  @usableFromInline var depth = 0
  /// Above this size, the bytes go to `sink` after the next element of a collection.
  @usableFromInline var threshold = Int.max
  @usableFromInline var sink: ((RawSpan) throws -> Void)?
  /// Whether only the size matters, so that nothing is sorted.
  @usableFromInline var isMeasuring = false
  /// The collections that are written as references.
  @usableFromInline var referenceScope = ReferenceScope.none
  /// Made for the first reference.
  @usableFromInline var references: ReferenceTable?
  @usableFromInline var doubts = Doubts()

  @inlinable @inline(__always) init(_ buffer: UnsafeMutableRawBufferPointer) {
    unsafe start = buffer.baseAddress.unsafelyUnwrapped
    capacity = buffer.count
  }

  /// Lends an empty encoder, which allocates only for a large value.
  @inlinable @inline(__always)
  package static func lend<Value>(_ body: (inout FastEncoder) throws -> Value) rethrows -> Value {
    try unsafe withUnsafeTemporaryAllocation(byteCount: 512, alignment: 8) { buffer in
      var encoder = unsafe FastEncoder(buffer)
      defer { if encoder.ownsBuffer { unsafe encoder.start.deallocate() } }
      return try body(&encoder)
    }
  }

  @inlinable @inline(__always)
  package func withBytes<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
    try body(unsafe RawSpan(_unsafeStart: start, byteCount: count))
  }

  /// For a value that goes into the log, which nodes of every release must be able to decode.
  @inlinable @inline(__always) mutating func limitDepthToCommand() {
    depth = Format.depthMax - Format.commandDepthMax
  }

  // MARK: Bytes

  package var byteCount: Int { count }

  /// Whether a `nil` is all that was written since the encoder had so many bytes.
  @inlinable @inline(__always) func hasOnlyNil(since offset: Int) -> Bool {
    unsafe count == offset &+ 1
      && start.load(fromByteOffset: offset, as: UInt8.self) == Format.Tag.null.byte
  }

  @inlinable @inline(__always) mutating func reserve(_ byteCount: Int) {
    if byteCount > capacity &- count { grow(by: byteCount) }
  }

  @usableFromInline mutating func grow(by byteCount: Int) {
    capacity = 2 * capacity + byteCount
    let larger = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 8)
    unsafe larger.copyMemory(from: start, byteCount: count)
    if ownsBuffer { unsafe start.deallocate() }
    unsafe start = larger
    ownsBuffer = true
  }

  @inlinable @inline(__always) mutating func append(bitsOf value: some BitwiseCopyable) {
    unsafe Swift.withUnsafeBytes(of: value) { unsafe append($0) }
  }

  @inlinable @inline(__always) mutating func append(_ bytes: UnsafeRawBufferPointer) {
    guard let source = bytes.baseAddress else { return }
    reserve(bytes.count)
    let (start, end) = unsafe (start, count)
    unsafe (start + end).copyMemory(from: source, byteCount: bytes.count)
    count = end &+ bytes.count
  }

  @inlinable package mutating func append(_ bytes: RawSpan) {
    unsafe bytes.withUnsafeBytes { unsafe append($0) }
  }

  @inlinable @inline(__always) package mutating func append(varint: UInt64) {
    reserve(10)
    let start = unsafe start
    var (rest, end) = (varint, count)
    while rest >= 0x80 {
      unsafe (start + end).storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
      (rest, end) = (rest &>> 7, end &+ 1)
    }
    unsafe (start + end).storeBytes(of: UInt8(truncatingIfNeeded: rest), as: UInt8.self)
    count = end &+ 1
  }

  @inlinable @inline(__always) package mutating func append(_ tag: Format.Tag) {
    append(bitsOf: tag.byte)
  }

  /// Appends a string's UTF-8, after its length if `isCounted`.
  @inlinable @inline(__always) mutating func append(_ string: String, isCounted: Bool) {
    guard let small = SmallString(string) else { return append(long: string, isCounted: isCounted) }
    reserve(17)
    let (target, offset) = unsafe (start + count, isCounted ? 1 : 0)
    count &+= offset &+ small.count
    unsafe target.storeBytes(of: UInt8(truncatingIfNeeded: small.count), as: UInt8.self)
    unsafe small.store(at: target + offset)
  }

  @usableFromInline mutating func append(long string: String, isCounted: Bool) {
    var string = string
    string.withUTF8 { bytes in
      if isCounted { append(varint: UInt64(truncatingIfNeeded: bytes.count)) }
      unsafe append(UnsafeRawBufferPointer(bytes))
    }
  }

  /// Marks a place between two elements, where the bytes so far are final.
  @inlinable @inline(__always) package mutating func endElement() throws {
    if count > threshold { try drain() }
  }

  /// Gives up early if this many bytes would pass the threshold of an encoder without a sink.
  @inlinable package mutating func expect(byteCountMin: Int) throws {
    if sink == nil, byteCountMin > threshold { try drain() }
  }

  /// Takes back the last bytes of an encoder without a sink.
  package mutating func truncate(to byteCount: Int) {
    precondition((0...count).contains(byteCount))
    count = byteCount
  }

  /// Writes bytes as `[UInt8]` does.
  package mutating func encode(bytes: RawSpan) {
    append(bytes.isEmpty ? .list : .bytes)
    append(varint: UInt64(bytes.byteCount))
    append(bytes)
  }

  @usableFromInline mutating func drain() throws {
    guard let sink else { throw LimitExceeded() }
    try withBytes(sink)
    count = 0
  }

  // MARK: Values

  @inlinable @inline(__always) package mutating func begin(_ tag: Format.Tag, count: Int) throws {
    guard depth < Format.depthMax else { throw Self.tooDeep }
    depth &+= 1
    append(tag)
    append(varint: UInt64(truncatingIfNeeded: count))
  }

  @usableFromInline static var tooDeep: StateCodingError { StateCodingError(Format.tooDeep) }

  /// Begins a record. Its fields must follow in order of the length of their names, then by bytes.
  @inlinable @inline(__always) public mutating func beginRecord(fieldCount: Int) throws {
    try begin(.record, count: fieldCount)
  }

  /// Writes the name of the next field.
  @inlinable @inline(__always) public mutating func beginField(_ name: StaticString) {
    append(varint: UInt64(truncatingIfNeeded: name.utf8CodeUnitCount))
    unsafe append(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount))
  }

  /// Ends the innermost record.
  @inlinable @inline(__always) public mutating func end() { depth &-= 1 }

  /// Writes a value.
  @inlinable @inline(__always) public mutating func encode(_ value: some FastCodable) throws {
    try value.fastEncode(to: &self)
  }

  /// Writes a value through `Codable`.
  public mutating func encode(_ value: some Encodable) throws {
    try TreeEncoder.pool.lend { try $0.value.encode(value, to: &self) }
  }
}

extension StateCodec {
  /// Writes a value to a buffer, and returns its size. Bytes that may not fit go to `overflow`
  /// instead, and the result is then 0.
  @inlinable @inline(__always) package func encode(
    _ value: Value, into buffer: UnsafeMutableRawBufferPointer, overflow: (RawSpan) -> Void
  ) throws -> Int {
    var encoder = unsafe FastEncoder(buffer)
    defer { if encoder.ownsBuffer { unsafe encoder.start.deallocate() } }
    try write(value, &encoder)
    guard encoder.ownsBuffer else { return encoder.count }
    encoder.withBytes(overflow)
    return 0
  }
}

extension Format.Tag {
  /// The raw value, which other modules can inline.
  @inlinable @inline(__always) var byte: UInt8 { unsafe unsafeBitCast(self, to: UInt8.self) }
}

/// The error for a value that does not encode. `Codable` repeats it with the path of the field.
@usableFromInline func explain(_ error: any Error, encoding value: some Encodable) -> any Error {
  guard error is StateCodingError else { return error }
  do { try FastEncoder.lend { try $0.encode(value) } } catch { return error }
  return error
}
