public import CycladesState

/// Strings and numbers are encoded as keys of the span tier, which sort in their natural order.
/// Other types get the encoding of replicated state.
@usableFromInline struct PairCodec<Value: Codable & SendableMetatype> {
  @usableFromInline let codec: StateCodec<Value>

  @inlinable init() { codec = .codable() }

  @inlinable @inline(__always) func write(_ value: Value, to output: inout ByteWriter) throws {
    if Value.self == String.self { return (value as! String).encodeKey(into: &output) }
    if Value.self == Int.self { return (value as! Int).encodeKey(into: &output) }
    if Value.self == Double.self { return (value as! Double).encodeKey(into: &output) }
    try output.append(value, codec)
  }

  @inlinable @inline(__always) func read(_ bytes: RawSpan) throws -> Value {
    if Value.self == String.self { return try String(decodingKey: bytes) as! Value }
    if Value.self == Int.self { return try Int(decodingKey: bytes) as! Value }
    if Value.self == Double.self { return try Double(decodingKey: bytes) as! Value }
    return try codec.decode(bytes)
  }
}

/// The values of the current group. A sequence cannot throw, so it keeps its error.
@usableFromInline
final class GroupValues<Value: Codable & SendableMetatype>: Sequence, IteratorProtocol {
  @usableFromInline let groups: GroupCursor
  @usableFromInline let codec: PairCodec<Value>
  /// See `ValuePacker`.
  @usableFromInline let isPacked: Bool
  /// Where the next value begins in the current pack; 0 if that is used up.
  @safe @exclusivity(unchecked) @usableFromInline var offset = 0
  @safe @exclusivity(unchecked) @usableFromInline var isOver = false
  @usableFromInline var failure: (any Error)?

  @inlinable init(_ groups: GroupCursor, _ codec: PairCodec<Value>, isPacked: Bool) {
    (self.groups, self.codec, self.isPacked) = (groups, codec, isPacked)
  }

  @usableFromInline func makeIterator() -> GroupValues {
    if isOver {
      failure =
        failure
        ?? MapReduceError(.job, "reduce read its values twice; copy them into an array first")
    }
    return self
  }

  @inlinable func next() -> Value? {
    do {
      if !isOver, try offset > 0 || groups.nextValue() {
        return try groups.withValue { try isPacked ? unpack($0) : codec.read($0) }
      }
    } catch {
      failure = error
    }
    isOver = true
    return nil
  }

  @inlinable func unpack(_ pack: RawSpan) throws -> Value {
    let start = offset + 4
    guard let size = pack.littleEndianInteger(at: offset, as: UInt32.self),
      size <= pack.byteCount - start
    else {
      throw MapReduceError(.job, "a shuffled value is malformed; run one version of the job")
    }
    let end = start + Int(size)
    offset = end == pack.byteCount ? 0 : end
    return try codec.read(pack.extracting(start..<end))
  }
}
