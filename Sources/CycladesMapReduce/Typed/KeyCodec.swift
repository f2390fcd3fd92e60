public import CycladesState

/// Strings and numbers are encoded as keys of the span tier, which sort in their natural order.
/// Other types get the encoding of replicated state, which has a normal form.
@usableFromInline struct KeyCodec<Value: Codable & SendableMetatype> {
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
