public import CycladesState

/// The values of a typed job in the packs of `ValuePacker`.
///
/// All processes of a job are one build, so scalars and structs of them travel as they are in memory. Other
/// values need `Codable`.
@usableFromInline final class ValueCodec<Value: Codable> {
  /// The size of all values, or 0 if each begins with its own.
  @usableFromInline let fixedBytes: Int
  @usableFromInline let layout: FlatLayout
  /// Set for a type with a codec of its own, such as an array of numbers.
  @usableFromInline let direct: StateCodec<Value>?
  @usableFromInline let strings = StringCache()
  @usableFromInline let tree = ValueTree()

  @inlinable init() where Value: SendableMetatype {
    layout = FlatLayout(of: Value.self)
    fixedBytes = layout.isDense(size: MemoryLayout<Value>.size) ? MemoryLayout<Value>.size : 0
    direct = !layout.isComplete && Value.self is any FastCodable.Type ? .codable() : nil
  }

  @inlinable @inline(__always) func write(_ value: Value, to output: inout ByteWriter) throws {
    if Value.self == String.self { return output.append(counted: sameType(value) as String) }
    if Value.self == FixedDecimal.self {
      return output.append(counted: sameType(value) as FixedDecimal)
    }
    if _isPOD(Value.self), fixedBytes > 0 {
      return unsafe withUnsafeBytes(of: value) { unsafe output.append(RawSpan(_unsafeBytes: $0)) }
    }
    try output.appendCounted { output in
      if layout.isComplete {
        unsafe withUnsafePointer(to: value) { unsafe layout.pack($0, into: &output) }
      } else if let direct {
        try output.append(value, direct)
      } else {
        try tree.pack(value: value, into: &output)
      }
    }
  }

  /// Reads the next value of a pack.
  @inlinable @inline(__always) func read(from pack: inout PackReader) throws -> Value {
    if Value.self == String.self { return sameType(try pack.string(strings)) }
    if Value.self == FixedDecimal.self { return sameType(try pack.fixedDecimal()) }
    if _isPOD(Value.self), fixedBytes > 0 { return try pack.load(Value.self) }
    var bytes = try pack.counted()
    guard layout.isComplete else {
      return try bytes.withRest { try direct?.decode($0) ?? tree.unpack(Value.self, from: $0) }
    }
    return try unsafe withUnsafeTemporaryAllocation(of: Value.self, capacity: 1) { room in
      let value = unsafe room.baseAddress.unsafelyUnwrapped
      try unsafe layout.unpack(&bytes, to: value, strings)
      return unsafe value.move()
    }
  }

  /// The value as a reducer gets it.
  func copy(_ value: Value, in region: Region) throws -> Value {
    var output = ByteWriter(region)
    try write(value, to: &output)
    var pack = PackReader(output.span)
    return try read(from: &pack)
  }
}
