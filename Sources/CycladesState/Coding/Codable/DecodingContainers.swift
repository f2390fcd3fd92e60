// The views of a `TreeDecoder` that `Codable` asks for. As for encoding, one generic method stands
// for the overloads of all primitive types but the 128-bit integers.

/// The decoder of one value, and its single-value container.
struct NodeDecoder: Decoder, SingleValueDecodingContainer {
  let coder: Immortal<TreeDecoder>
  let node: Int

  var codingPath: [any CodingKey] { coder.value.tree.path(to: node) }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    try coder.value.record(type, at: node)
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer { try coder.value.list(at: node) }
  func singleValueContainer() -> any SingleValueDecodingContainer { self }

  func decodeNil() -> Bool { coder.value.isNil(node) }
  func decode(_ type: Int128.Type) throws -> Int128 { try coder.value.decode(type, at: node) }
  func decode(_ type: UInt128.Type) throws -> UInt128 { try coder.value.decode(type, at: node) }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try coder.value.decode(type, at: node)
  }

  /// The decoder for a superclass, which may have encoded nothing and then reads nothing.
  var forSuperclass: NodeDecoder {
    coder.value.tree.nodes[node].isRead = true
    return self
  }
}

struct RecordDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let coder: Immortal<TreeDecoder>
  let node: Int

  var codingPath: [any CodingKey] { coder.value.tree.path(to: node) }
  var allKeys: [Key] { coder.value.keys(of: node) }

  func contains(_ key: Key) -> Bool { coder.value.tree.field(key.stringValue, of: node) != nil }

  @inline(__always) private func field(_ key: some CodingKey) throws -> NodeDecoder {
    guard let child = coder.value.tree.field(key.stringValue, of: node) else {
      throw DecodingError.keyNotFound(key, coder.value.context(node, "the field is missing"))
    }
    return NodeDecoder(coder: coder, node: child)
  }

  func decodeNil(forKey key: Key) throws -> Bool { try field(key).decodeNil() }
  func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try value(type, key) }
  func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 { try value(type, key) }

  @inline(__always)
  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try value(type, key)
  }

  @inline(__always)
  private func value<Value: Decodable>(_ type: Value.Type, _ key: Key) throws -> Value {
    guard let child = coder.value.tree.field(key.stringValue, of: node) else {
      return try coder.value.missing(type, key, in: node)
    }
    return try coder.value.decode(type, at: child)
  }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type, forKey key: Key
  ) throws -> KeyedDecodingContainer<Nested> {
    try field(key).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try field(key).unkeyedContainer()
  }

  func superDecoder() throws -> any Decoder { try superclass(PathKey.super) }
  func superDecoder(forKey key: Key) throws -> any Decoder { try superclass(key) }

  private func superclass(_ key: some CodingKey) throws -> NodeDecoder {
    do { return try field(key).forSuperclass } catch {
      guard let missing = coder.value.missingSuperclass(of: node) else { throw error }
      return NodeDecoder(coder: coder, node: missing)
    }
  }
}

struct ListDecoder: UnkeyedDecodingContainer {
  let coder: Immortal<TreeDecoder>
  let node: Int
  /// Advances only after a success, so that a caller can try another type.
  var currentIndex = 0

  var codingPath: [any CodingKey] { coder.value.tree.path(to: node) }
  var count: Int? { coder.value.tree.nodes[node].count }
  var isAtEnd: Bool { currentIndex >= coder.value.tree.nodes[node].count }

  private func current() throws -> NodeDecoder {
    guard !isAtEnd else {
      let reason = "the list has only \(currentIndex) items"
      throw DecodingError.valueNotFound(Any.self, coder.value.context(node, reason))
    }
    coder.value.tree.unpack(node)
    return NodeDecoder(coder: coder, node: Int(coder.value.tree.nodes[node].value) + currentIndex)
  }

  @inline(__always)
  private mutating func next<Value>(_ body: (NodeDecoder) throws -> Value) throws -> Value {
    let value = try body(current())
    currentIndex += 1
    return value
  }

  mutating func decodeNil() throws -> Bool {
    guard try current().decodeNil() else { return false }
    currentIndex += 1
    return true
  }

  mutating func decode(_ type: Int128.Type) throws -> Int128 { try next { try $0.decode(type) } }
  mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try next { try $0.decode(type) } }

  mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    if type == UInt8.self, coder.value.tree.nodes[node].tag == .bytes, !isAtEnd {
      defer { currentIndex += 1 }
      return identityCast(
        coder.value.tree.input[Int(coder.value.tree.nodes[node].value) + currentIndex])
    }
    return try next { try $0.decode(type) }
  }

  mutating func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type
  ) throws -> KeyedDecodingContainer<Nested> {
    try next { try $0.container(keyedBy: type) }
  }

  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try next { try $0.unkeyedContainer() }
  }

  mutating func superDecoder() throws -> any Decoder { try next { $0.forSuperclass } }
}
