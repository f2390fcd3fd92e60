import HashTreeCollections

/// A collection whose elements a `TreeEncoder` encodes only when it writes them.
protocol EncodableCollection: Encodable {
  /// `value`, which has this type, unless it is better encoded as a tree.
  static func deferring(_ value: some Any) -> (any EncodableCollection)?
  func write(at node: Int, of coder: Immortal<TreeEncoder>, to output: inout FastEncoder) throws
}

/// A collection whose elements a `TreeDecoder` parses one at a time.
protocol DecodableCollection {
  init(elements: inout ElementDecoder) throws
}

extension CodedList where Self: EncodableCollection, Element: Encodable {
  static func deferring(_ value: some Any) -> (any EncodableCollection)? {
    let list: Self = identityCast(value)
    return isOrdered && list.count <= Format.treeElementsMax ? nil : list
  }

  func write(at node: Int, of coder: Immortal<TreeEncoder>, to output: inout FastEncoder) throws {
    try write(to: &output) { try coder.value.write($0, in: node, position: $1, to: &$2) }
  }
}

extension CodedList where Element: Decodable {
  init(elements: inout ElementDecoder) throws {
    guard !elements.isRecord else { throw FastDecoder.mismatch }
    self = .empty(capacity: elements.count)
    for _ in 0..<elements.count where !add(try elements.next(Element.self)) {
      throw FastDecoder.mismatch
    }
  }
}

extension CodedDictionary where Self: EncodableCollection, Key: Encodable, Value: Encodable {
  static func deferring(_ value: some Any) -> (any EncodableCollection)? {
    identityCast(value, to: Self.self)
  }

  func write(at node: Int, of coder: Immortal<TreeEncoder>, to output: inout FastEncoder) throws {
    try write(to: &output) {
      try coder.value.write($0, in: node, position: $1, to: &$2)
    } value: { element, position, output in
      let name = position == nil ? Self.name(of: element.key) : ""
      try coder.value.write(element.value, in: node, position: position, name: name, to: &output)
    }
  }
}

extension CodedDictionary where Key: Decodable, Value: Decodable {
  init(elements: inout ElementDecoder) throws {
    let isRecord = elements.isRecord
    guard isRecord == Self.hasNamedKeys, isRecord || elements.count.isMultiple(of: 2) else {
      throw FastDecoder.mismatch
    }
    let count = isRecord ? elements.count : elements.count / 2
    self = .empty(capacity: count)
    for _ in 0..<count {
      if isRecord {
        let value = try elements.next(Value.self)
        _ = updateValue(value, forKey: try Self.key(named: elements.name))
      } else {
        let key = try elements.next(Key.self)
        _ = updateValue(try elements.next(Value.self), forKey: key)
      }
    }
  }
}

extension Array: EncodableCollection where Element: Encodable {}
extension Array: DecodableCollection where Element: Decodable {}
extension Set: EncodableCollection where Element: Encodable {}
extension Set: DecodableCollection where Element: Decodable {}
extension TreeSet: EncodableCollection where Element: Encodable {}
extension TreeSet: DecodableCollection where Element: Decodable {}
extension Dictionary: EncodableCollection where Key: Encodable, Value: Encodable {}
extension Dictionary: DecodableCollection where Key: Decodable, Value: Decodable {}
extension TreeDictionary: EncodableCollection where Key: Encodable, Value: Encodable {}
extension TreeDictionary: DecodableCollection where Key: Decodable, Value: Decodable {}

/// Decodes the children of a collapsed node in order, and keeps none of their nodes.
struct ElementDecoder {
  let coder: Immortal<TreeDecoder>
  var cursor: ParsedTree.Cursor

  var count: Int { coder.value.tree.nodes[cursor.parent].count }
  var isRecord: Bool { cursor.isRecord }
  /// The name of the last field.
  var name: String { get throws { try coder.value.tree.input.key(cursor.name) } }

  mutating func next<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let tree = coder.value.tree
    let node = tree.nodes.count
    defer { tree.nodes.truncate(to: node) }
    try tree.appendChild(&cursor, depth: 0)
    let value = try coder.value.decode(type, at: node)
    try coder.value.finish(from: node)
    return value
  }
}
