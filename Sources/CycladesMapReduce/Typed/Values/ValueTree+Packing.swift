/// The form of values in the shuffle and between rounds: the kind as a byte, and then
///
///   boolean, number, duration    the scale and the bits as zigzag varints
///   double, float, date          8 bytes
///   digits, decimal, text, ...   a length as a varint, and the bytes
///   list, record                 a count as a varint, and the children, each after any name
extension ValueTree {
  @usableFromInline func pack<Value: Encodable>(value: Value, into output: inout ByteWriter) throws
  {
    pack(try replace(with: value), into: &output)
  }

  @usableFromInline func unpack<Value: Decodable>(_ type: Value.Type, from bytes: RawSpan) throws
    -> Value
  {
    let root = try replace(withPacked: bytes)
    do { return try decode(type, at: root) } catch let error as DecodingError {
      throw MapReduceError(.job, "cannot decode a \(type): \(error.reason)")
    }
  }

  func pack(_ node: Int32, into output: inout some ByteSink & ~Copyable) {
    let kind = self[node].kind
    output.append(kind.rawValue)
    switch kind {
    case .null: break
    case .boolean, .number, .duration:
      output.append(varint: UInt128(self[node].scale))
      output.append(zigzag: self[node].bits)
    case .double, .float, .date: output.append(word: self[node].double.bitPattern)
    case .digits, .decimal, .text, .binary: output.append(counted: bytes(self[node].bytes))
    case .list, .record:
      output.append(varint: UInt128(self[node].count))
      forEachChild(of: node) {
        if kind == .record { output.append(counted: bytes(self[$0].name)) }
        pack($0, into: &output)
      }
    }
  }

  func packed(_ node: Int32) -> [UInt8] {
    var bytes: [UInt8] = []
    pack(node, into: &bytes)
    return bytes
  }

  /// Returns the root.
  func replace(withPacked bytes: RawSpan) throws -> Int32 {
    removeAll()
    let root = add()
    // Names and text then need no copy each: they are at their offsets in the input.
    _ = store(bytes)
    var reader = VarintReader(bytes)
    try unpack(&reader, at: root)
    return root
  }

  private func unpack(_ reader: inout VarintReader, at node: Int32) throws {
    guard let kind = Kind(rawValue: try reader.byte()) else { throw VarintReader.malformed }
    self[node].kind = kind
    switch kind {
    case .null: break
    case .boolean, .number, .duration:
      self[node].scale = Int16(truncatingIfNeeded: try reader.varint())
      self[node].bits = try reader.zigzag()
    case .double, .float, .date: self[node].bits = Int128(try reader.word())
    case .digits, .decimal, .text, .binary: self[node].bytes = try reader.skipCounted()
    case .list, .record:
      for _ in 0..<(try reader.count()) {
        let child = add(to: node)
        if kind == .record { self[child].name = try reader.skipCounted() }
        try unpack(&reader, at: child)
      }
    }
  }
}

protocol ByteSink: ~Copyable {
  mutating func append(_ byte: UInt8)
  mutating func append(_ bytes: RawSpan)
  mutating func append(word: UInt64)
}

extension ByteWriter: ByteSink {
  mutating func append(word: UInt64) { append(littleEndian: word) }
}

extension [UInt8]: ByteSink {
  mutating func append(_ bytes: RawSpan) { append(span: bytes) }

  mutating func append(word: UInt64) {
    for index in 0..<8 { append(UInt8(truncatingIfNeeded: word >> (8 * index))) }
  }
}

extension ByteSink where Self: ~Copyable {
  @inline(__always) mutating func append(varint value: UInt128) {
    var rest = value
    while rest >= 0x80 {
      append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    append(UInt8(truncatingIfNeeded: rest))
  }

  @inline(__always) mutating func append(zigzag value: Int128) {
    append(varint: UInt128(truncatingIfNeeded: (value << 1) ^ (value >> 127)))
  }

  @inline(__always) mutating func append(counted bytes: RawSpan) {
    append(varint: UInt128(bytes.byteCount))
    append(bytes)
  }
}

/// Reads what a `ByteSink` was given.
struct VarintReader: ~Escapable {
  private let bytes: RawSpan
  private var offset = 0

  static let malformed = MapReduceError(.job, "a value is malformed; run one version of the job")

  @_lifetime(copy bytes) init(_ bytes: RawSpan) { self.bytes = bytes }

  @_lifetime(self: copy self) @inline(__always) mutating func byte() throws -> UInt8 {
    guard offset < bytes.byteCount else { throw Self.malformed }
    offset += 1
    return bytes.byte(offset - 1)
  }

  @_lifetime(self: copy self) @inline(__always) mutating func varint() throws -> UInt128 {
    let first = try byte()
    if first < 0x80 { return UInt128(first) }
    var (value, shift) = (UInt128(first & 0x7F), 7 as UInt128)
    while true {
      let next = try byte()
      value |= UInt128(next & 0x7F) &<< shift
      if next < 0x80 { return value }
      shift += 7
    }
  }

  @_lifetime(self: copy self) @inline(__always) mutating func zigzag() throws -> Int128 {
    let value = try varint()
    return Int128(truncatingIfNeeded: value >> 1) ^ -Int128(value & 1)
  }

  /// A number of bytes or values that follow.
  @_lifetime(self: copy self) @inline(__always) mutating func count() throws -> Int {
    let count = try varint()
    guard count <= UInt128(bytes.byteCount - offset) else { throw Self.malformed }
    return Int(truncatingIfNeeded: count)
  }

  @_lifetime(self: copy self) @inline(__always) mutating func word() throws -> UInt64 {
    guard offset + 8 <= bytes.byteCount else { throw Self.malformed }
    offset += 8
    return bytes.word(at: offset - 8)
  }

  @_lifetime(copy self) @_lifetime(self: copy self) @inline(__always)
  mutating func counted() throws -> RawSpan {
    let length = try count()
    offset += length
    return bytes.extracting(offset - length..<offset)
  }

  /// Returns the offsets of what `counted` would return.
  @_lifetime(self: copy self) @inline(__always) mutating func skipCounted() throws -> Range<Int32> {
    let length = try count()
    offset += length
    return Int32(offset - length)..<Int32(offset)
  }
}
