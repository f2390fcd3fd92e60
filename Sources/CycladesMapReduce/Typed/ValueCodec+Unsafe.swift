public import CycladesState
internal import FoundationEssentials

/// The values of a typed job in the packs of `ValuePacker`. All its processes are one build, so a
/// scalar travels as it is in memory.
@usableFromInline final class ValueCodec<Value: Codable & SendableMetatype> {
  /// The size of a scalar, and otherwise 0.
  @usableFromInline let fixedBytes: Int
  /// Set if the type has generated code.
  @usableFromInline let generated: StateCodec<Value>?
  @usableFromInline let tree = ValueTree()

  @inlinable init() {
    fixedBytes = isCopiedScalar(Value.self) ? MemoryLayout<Value>.size : 0
    generated = Value.self is any FastCodable.Type ? .codable() : nil
  }

  @inlinable @inline(__always) func write(_ value: Value, to output: inout ByteWriter) throws {
    if _isPOD(Value.self), fixedBytes > 0 {
      return unsafe withUnsafeBytes(of: value) { unsafe output.append(RawSpan(_unsafeBytes: $0)) }
    }
    let start = output.used
    output.append(littleEndian: UInt32(0))
    if Value.self == String.self {
      output.append(sameType(value) as String)
    } else if let generated {
      try output.append(value, generated)
    } else {
      try tree.pack(value: value, into: &output)
    }
    guard !output.overflowed else { return }
    let size = UInt32(truncatingIfNeeded: output.used &- start &- 4)
    unsafe output.start.storeBytes(of: size, toByteOffset: start, as: UInt32.self)
  }

  /// Reads the first value of a pack, and removes it.
  @inlinable @inline(__always) func read(from pack: inout UnsafeRawBufferPointer) throws -> Value {
    if _isPOD(Value.self), fixedBytes > 0, pack.count >= MemoryLayout<Value>.size {
      defer { unsafe pack = .init(rebasing: pack[MemoryLayout<Value>.size...]) }
      return unsafe pack.loadUnaligned(as: Value.self)
    }
    let end = unsafe pack.count < 4 ? Int.max : 4 + Int(pack.loadUnaligned(as: UInt32.self))
    guard fixedBytes == 0, end <= pack.count else {
      throw MapReduceError(.job, "a shuffled value is malformed; run one version of the job")
    }
    let value = unsafe UnsafeRawBufferPointer(rebasing: pack[4..<end])
    unsafe pack = .init(rebasing: pack[end...])
    let bytes = unsafe RawSpan(_unsafeBytes: value)
    if Value.self == String.self { return sameType(try String(decodingKey: bytes)) }
    if let generated { return try generated.decode(bytes) }
    return try tree.unpack(Value.self, from: bytes)
  }

  /// The value as a reducer gets it.
  func copy(_ value: Value, in region: Region) throws -> Value {
    var output = ByteWriter(region)
    try write(value, to: &output)
    var pack = unsafe UnsafeRawBufferPointer(start: output.start, count: output.used)
    return try unsafe read(from: &pack)
  }
}

@usableFromInline func isCopiedScalar(_ type: Any.Type) -> Bool {
  let scalars: [LeafType] = [.signed, .unsigned, .double, .float, .date, .day, .decimal, .duration]
  return scalars.contains(LeafType(type)) || type == UUID.self
}
