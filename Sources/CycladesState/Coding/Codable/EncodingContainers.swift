// The views of a `TreeEncoder` that `Codable` asks for. One generic method stands for the overloads
// of all primitive types, and the compiler specializes it for each. Only the 128-bit integers are
// spelled out, because the protocols' defaults for them throw.

/// The encoder of one value, and its single-value container.
struct NodeEncoder: Encoder, SingleValueEncodingContainer {
  let coder: Immortal<TreeEncoder>
  let node: Int

  var codingPath: [any CodingKey] { coder.value.path(to: node) }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
    coder.value.record(type, at: node)
  }

  func unkeyedContainer() -> any UnkeyedEncodingContainer {
    ListEncoder(coder: coder, node: coder.value.open(node, as: .list))
  }

  func singleValueContainer() -> any SingleValueEncodingContainer { self }

  func encodeNil() throws { try coder.value.encodeNil(at: node) }
  func encode(_ value: Int128) throws { try coder.value.encode(value, at: node) }
  func encode(_ value: UInt128) throws { try coder.value.encode(value, at: node) }
  func encode(_ value: some Encodable) throws { try coder.value.encode(value, at: node) }
}

struct RecordEncoder<Key: CodingKey>: KeyedEncodingContainerProtocol {
  let coder: Immortal<TreeEncoder>
  let node: Int

  var codingPath: [any CodingKey] { coder.value.path(to: node) }

  @inline(__always) private func field(_ key: some CodingKey) -> NodeEncoder {
    NodeEncoder(coder: coder, node: coder.value.addField(key.stringValue, to: node))
  }

  private func nested(_ key: Key) -> NodeEncoder {
    NodeEncoder(coder: coder, node: coder.value.findOrAddField(key.stringValue, to: node))
  }

  func encodeNil(forKey key: Key) throws { try field(key).encodeNil() }
  func encode(_ value: Int128, forKey key: Key) throws { try field(key).encode(value) }
  func encode(_ value: UInt128, forKey key: Key) throws { try field(key).encode(value) }

  @inline(__always) func encode(_ value: some Encodable, forKey key: Key) throws {
    try coder.value.encode(value, at: field(key).node)
  }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type, forKey key: Key
  ) -> KeyedEncodingContainer<Nested> {
    nested(key).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
    nested(key).unkeyedContainer()
  }

  func superEncoder() -> any Encoder { field(PathKey.super) }
  func superEncoder(forKey key: Key) -> any Encoder { field(key) }
}

struct ListEncoder: UnkeyedEncodingContainer {
  let coder: Immortal<TreeEncoder>
  let node: Int

  var codingPath: [any CodingKey] { coder.value.path(to: node) }
  var count: Int { coder.value.count(of: node) }

  private func item() -> NodeEncoder {
    NodeEncoder(coder: coder, node: coder.value.addItem(to: node))
  }

  func encodeNil() throws { try item().encodeNil() }
  func encode(_ value: Int128) throws { try item().encode(value) }
  func encode(_ value: UInt128) throws { try item().encode(value) }

  func encode<Value: Encodable>(_ value: Value) throws {
    if Value.self == UInt8.self { return try coder.value.addByte(identityCast(value), to: node) }
    try coder.value.encode(value, at: item().node)
  }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type
  ) -> KeyedEncodingContainer<Nested> {
    item().container(keyedBy: type)
  }

  func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { item().unkeyedContainer() }
  func superEncoder() -> any Encoder { item() }
}
