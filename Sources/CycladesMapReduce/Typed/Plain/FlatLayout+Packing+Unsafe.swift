internal import CycladesState

// A value in the shuffle is its leaves in order, without their padding, so that equal values have equal bytes.
// An optional begins with a byte that is 1 for nil.
extension FlatLayout {
  /// Whether all bytes of a value belong to leaves for which any bits are valid.
  @usableFromInline func isDense(size: Int) -> Bool {
    unsafe isComplete && leaves.reduce(0) { $0 + $1.size } == size
      && leaves.allSatisfy {
        !$0.isOptional && !$0.isCase && $0.kind != .string && $0.kind != .fixedDecimal
      }
  }

  @usableFromInline func pack(_ value: UnsafeRawPointer, into output: inout ByteWriter) {
    for index in unsafe leaves.indices {
      let leaf = unsafe leaves[index]
      if leaf.isOptional {
        let isNil = unsafe leaf.isNil(in: value)
        output.append(isNil ? 1 : 0)
        if isNil { continue }
      }
      if leaf.kind == .string {
        unsafe output.append(counted: leaf.load(String.self, from: value))
      } else if leaf.kind == .fixedDecimal {
        unsafe output.append(counted: leaf.load(FixedDecimal.self, from: value))
      } else if leaf.size == 8 {
        unsafe output.append(littleEndian: leaf.load(UInt64.self, from: value))
      } else {
        unsafe output.append(RawSpan(_unsafeStart: value + leaf.offset, byteCount: leaf.size))
      }
    }
  }

  /// Initializes a value.
  @usableFromInline func unpack(
    _ reader: inout PackReader, to value: UnsafeMutableRawPointer, _ strings: StringCache
  ) throws {
    for index in unsafe leaves.indices {
      let leaf = unsafe leaves[index]
      if leaf.isOptional, try reader.load(UInt8.self) != 0 {
        unsafe leaf.storeNil(in: value)
      } else if leaf.kind == .string {
        try unsafe leaf.store(reader.string(strings), in: value)
      } else if leaf.kind == .fixedDecimal {
        try unsafe leaf.store(reader.fixedDecimal(), in: value)
      } else if leaf.size == 8 {
        try unsafe leaf.store(reader.load(UInt64.self), in: value)
      } else if leaf.isCase {
        let number = try reader.load(UInt8.self)
        guard number < leaf.caseCount else { throw PackReader.malformed }
        unsafe leaf.store(number, in: value)
      } else {
        try unsafe (value + leaf.offset).copyMemory(
          from: reader.take(leaf.size), byteCount: leaf.size)
        unsafe leaf.markPresent(in: value)
      }
    }
  }
}

extension ByteWriter {
  /// Appends what `body` does, after its length: one byte, or 255 and 32 bits.
  @inlinable @inline(__always) mutating func appendCounted(_ body: (inout Self) throws -> Void)
    rethrows
  {
    let first = used
    append(0)
    try body(&self)
    let count = used &- first &- 1
    guard count < 255, !overflowed else { return widenCount(at: first) }
    unsafe start.storeBytes(
      of: UInt8(truncatingIfNeeded: count), toByteOffset: first, as: UInt8.self)
  }

  @usableFromInline mutating func widenCount(at first: Int) {
    guard !overflowed, reserve(4) else { return }
    let count = used - first - 1
    unsafe (start + first + 5).copyMemory(from: start + first + 1, byteCount: count)
    unsafe start.storeBytes(of: 255, toByteOffset: first, as: UInt8.self)
    unsafe start.storeBytes(of: UInt32(count), toByteOffset: first + 1, as: UInt32.self)
    used += 4
  }

  @usableFromInline @inline(__always) mutating func append(counted text: String) {
    guard reserve(1), let count = unsafe text.storeIfInline(at: start + used + 1) else {
      return appendCounted { $0.append(text) }
    }
    unsafe start.storeBytes(
      of: UInt8(truncatingIfNeeded: count), toByteOffset: used, as: UInt8.self)
    used &+= 1 &+ count
  }

  /// Appends the length, the scale, and a mantissa of 4, 8 or 16 bytes.
  @inlinable @inline(__always) mutating func append(counted number: FixedDecimal) {
    guard reserve(18) else { return }
    let size = number.narrow.map { Int32(exactly: $0) == nil ? 8 : 4 } ?? 16
    let at = unsafe start + used
    unsafe at.storeBytes(of: UInt8(truncatingIfNeeded: size &+ 1), as: UInt8.self)
    unsafe (at + 1).storeBytes(of: UInt8(truncatingIfNeeded: number.scale), as: UInt8.self)
    unsafe (at + 2).storeBytes(of: number.low, as: UInt64.self)
    unsafe (at + 10).storeBytes(of: number.high, as: Int64.self)
    used &+= 2 &+ size
  }
}

/// Reads the bytes of shuffled values or of a key, which their owner keeps meanwhile.
@usableFromInline @safe struct PackReader {
  @usableFromInline var next: UnsafeRawPointer?
  @usableFromInline var count = 0

  @usableFromInline static var malformed: MapReduceError { VarintReader.malformed }

  @inlinable init() {}

  @inlinable @inline(__always) init(_ start: UnsafeRawPointer?, count: Int) {
    unsafe next = start
    self.count = count
  }

  @inlinable @inline(__always) init(_ bytes: RawSpan) {
    self = unsafe bytes.withUnsafeBytes { unsafe PackReader($0.baseAddress, count: $0.count) }
  }

  @inlinable @inline(__always) mutating func take(_ byteCount: Int) throws -> UnsafeRawPointer {
    guard byteCount <= count else { throw Self.malformed }
    let first = unsafe next.unsafelyUnwrapped
    unsafe next = first + byteCount
    count &-= byteCount
    return unsafe first
  }

  @inlinable @inline(__always) mutating func load<Value>(_ type: Value.Type) throws -> Value {
    try unsafe take(MemoryLayout<Value>.size).loadUnaligned(as: type)
  }

  /// The bytes of `ByteWriter.appendCounted`.
  @inlinable @inline(__always) mutating func counted() throws -> PackReader {
    var byteCount = Int(try load(UInt8.self))
    if byteCount == 255 { byteCount = Int(try load(UInt32.self)) }
    return try unsafe PackReader(take(byteCount), count: byteCount)
  }

  @inlinable @inline(__always) func withRest<Result>(_ body: (RawSpan) throws -> Result) rethrows
    -> Result
  {
    let bytes = unsafe UnsafeRawBufferPointer(start: next, count: count)
    return try unsafe body(RawSpan(_unsafeBytes: bytes))
  }

  @inlinable @inline(__always) mutating func string(_ strings: StringCache) throws -> String {
    let text = try counted()
    return unsafe strings.string(text.next.unsafelyUnwrapped, count: text.count)
  }

  @inlinable @inline(__always) mutating func fixedDecimal() throws -> FixedDecimal {
    var bytes = try counted()
    let scale = Int(try bytes.load(UInt8.self))
    guard scale <= FixedDecimal.scaleMax else { throw Self.malformed }
    let mantissa =
      switch bytes.count {
      case 4: Int128(try bytes.load(Int32.self))
      case 8: Int128(try bytes.load(Int64.self))
      default: try bytes.load(Int128.self)
      }
    return FixedDecimal(mantissa: mantissa, scale: scale)
  }
}
