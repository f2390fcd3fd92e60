internal import CycladesReplication
internal import FoundationEssentials

extension ValueTree {
  /// Replaces the tree with a value, and returns its root.
  func replace<Value: Encodable>(with value: Value) throws -> Int32 {
    removeAll()
    let root = add()
    try encode(value, at: root)
    return root
  }

  @inline(__always) func encode<Value: Encodable>(_ value: Value, at node: Int32) throws {
    if Value.self == Int.self { return set(node, .number, bits: Int128(sameType(value) as Int)) }
    if Value.self == Double.self { return set(node, .double, double: sameType(value)) }
    if Value.self == String.self { return set(node, text: sameType(value)) }
    let type = types[Value.self]
    guard type == .other, Value.self != [Int].self else {
      return try encode(value, as: type, at: node)
    }
    // A type that encodes nothing is an empty object in JSON.
    self[node].kind = .record
    try value.encode(to: ValueTreeEncoder(tree: self, node: node))
  }

  @inline(never)
  private func encode<Value: Encodable>(_ value: Value, as type: LeafType, at node: Int32) throws {
    switch type {
    case .signed, .unsigned:
      guard let number = type.number(of: value) else {
        return set(node, .digits, bytes: Array("\(value)".utf8).rawSpan)
      }
      set(node, .number, bits: number)
    case .float: set(node, .float, double: Double(sameType(value) as Float))
    case .boolean: set(node, .boolean, bits: sameType(value) ? 1 : 0)
    case .date: set(node, .date, double: (sameType(value) as Date).timeIntervalSinceReferenceDate)
    case .day: set(node, text: (sameType(value) as Day).description)
    case .decimal: set(node, decimal: sameType(value))
    case .fixedDecimal:
      let number = (sameType(value) as FixedDecimal).trimmed
      set(node, .number, bits: number.mantissa, scale: number.scale)
    case .data: set(node, .binary, bytes: [UInt8](sameType(value) as Data).rawSpan)
    case .url: set(node, text: (sameType(value) as URL).absoluteString)
    case .duration: set(node, .duration, bits: (sameType(value) as Duration).attoseconds)
    case .other:
      self[node].kind = .list
      for number in sameType(value) as [Int] { set(add(to: node), .number, bits: Int128(number)) }
    default:
      try value.encode(to: ValueTreeEncoder(tree: self, node: node))
      sort(node, stride: type == .set ? 1 : 2)
    }
  }

  /// Every attempt at a task must write the same bytes, whatever the seed of its hashes.
  private func sort(_ node: Int32, stride: Int) {
    guard self[node].count > 1 else { return }
    let all = children(of: node)
    guard self[node].kind == .list else {
      return setChildren(of: node, to: all.sorted { isName($0, before: $1) })
    }
    let entries = Swift.stride(from: 0, to: all.count, by: stride).map {
      (key: packed(all[$0]), nodes: all[$0...].prefix(stride))
    }
    setChildren(
      of: node, to: entries.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.nodes))
  }
}

private struct ValueTreeEncoder: Encoder {
  let tree: ValueTree
  let node: Int32

  var codingPath: [any CodingKey] { tree.path(to: node) }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  @inline(__always) func container<Key>(keyedBy _: Key.Type) -> KeyedEncodingContainer<Key> {
    tree[node].kind = .record
    guard let held = unsafe tree.encoders.container(for: node, keyedBy: Key.self) else {
      return makeContainer()
    }
    return unsafe Held.value(at: held)
  }

  @inline(never) private func makeContainer<Key>() -> KeyedEncodingContainer<Key> {
    let slot = tree.encoders.addSlot(for: node, keyedBy: Key.self)
    let container = KeyedEncodingContainer(
      Members<Key>(record: RecordReference(tree, node, slot: slot)))
    return slot?.hold(container) ?? container
  }

  func unkeyedContainer() -> any UnkeyedEncodingContainer {
    tree[node].kind = .list
    return Elements(tree: tree, node: node)
  }

  func singleValueContainer() -> any SingleValueEncodingContainer { self }
}

extension ValueTreeEncoder: WideSingleValueEncoding {
  func encodeNil() { tree[node].kind = .null }

  @inline(__always) func encode(_ value: some Encodable) throws { try tree.encode(value, at: node) }
}

private struct Members<Key: CodingKey>: WideKeyedEncoding {
  let record: RecordReference

  @inline(__always) private var tree: ValueTree { record.tree }
  @inline(__always) private var node: Int32 { record.node }

  var codingPath: [any CodingKey] { tree.path(to: node) }

  func encodeNil(forKey key: Key) { _ = tree.add(key.stringValue, to: node) }

  @inline(__always) func encode(_ value: some Encodable, forKey key: Key) throws {
    try record.withTree { try $0.encode(value, at: $0.add(key.stringValue, to: node)) }
  }

  /// Asking again for a key's container continues it, as in `JSONEncoder`.
  @inline(__always) private func member(_ name: String, of tree: ValueTree) -> Int32 {
    if tree[node].count > 0, let known = tree.member(name, of: node) { return known }
    let child = tree.add(name, to: node)
    tree[child].kind = .record
    return child
  }

  private func encoder(_ name: String) -> ValueTreeEncoder {
    ValueTreeEncoder(tree: tree, node: member(name, of: tree))
  }

  func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key)
    -> KeyedEncodingContainer<Nested>
  {
    record.withTree {
      ValueTreeEncoder(tree: $0, node: member(key.stringValue, of: $0)).container(keyedBy: type)
    }
  }

  func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
    encoder(key.stringValue).unkeyedContainer()
  }

  func superEncoder() -> any Encoder { encoder("super") }
  func superEncoder(forKey key: Key) -> any Encoder { encoder(key.stringValue) }
}

private struct Elements: WideUnkeyedEncoding {
  let tree: ValueTree
  let node: Int32

  var codingPath: [any CodingKey] { tree.path(to: node) }
  var count: Int { Int(tree[node].count) }

  func encodeNil() { _ = tree.add(to: node) }

  @inline(__always) func encode(_ value: some Encodable) throws {
    try tree.encode(value, at: tree.add(to: node))
  }

  func nestedContainer<Nested>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
    superEncoder().container(keyedBy: type)
  }

  func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
    superEncoder().unkeyedContainer()
  }

  func superEncoder() -> any Encoder {
    let child = tree.add(to: node)
    tree[child].kind = .record
    return ValueTreeEncoder(tree: tree, node: child)
  }
}
