internal import FoundationEssentials

/// Finds the shape of a type by decoding it from placeholders.
final class ShapeProbe {
  fileprivate enum Found {
    case nothing
    case single(ValueShape)
    case members([(name: String, probe: ShapeProbe)], keyCount: Int?)
  }

  private let decimalPlaces: Int
  /// The types that it lies within, to end a recursion.
  private let outer: [ObjectIdentifier]
  fileprivate var found = Found.nothing
  private struct NoPlaceholder: Error {}

  private init(decimalPlaces: Int, outer: [ObjectIdentifier]) {
    self.decimalPlaces = decimalPlaces
    self.outer = outer
  }

  static func shape<Value: Decodable>(of type: Value.Type, decimalPlaces: Int) -> ValueShape {
    ShapeProbe(decimalPlaces: decimalPlaces, outer: []).shape(of: type)
  }

  static func placeholder<Value: Decodable>(of type: Value.Type) -> Value? {
    try? ShapeProbe(decimalPlaces: 0, outer: []).decode(type)
  }

  fileprivate func shape<Value: Decodable>(of type: Value.Type) -> ValueShape {
    let probe = child()
    _ = try? probe.decode(type)
    return probe.shape
  }

  fileprivate func child(within type: Any.Type? = nil) -> ShapeProbe {
    ShapeProbe(
      decimalPlaces: decimalPlaces, outer: outer + (type.map { [ObjectIdentifier($0)] } ?? []))
  }

  private var shape: ValueShape {
    switch found {
    case .single(let shape): shape
    case .members(let all, _) where !all.isEmpty: .record(all.map { ($0.name, $0.probe.shape) })
    default: .json
    }
  }

  private func leaf<Value>(_ type: Value.Type) -> (StoredType, Any)? {
    if type == UUID.self { return (StoredType(kind: .text, detail: "uuid"), UUID()) }
    let leaf = LeafType(type)
    switch leaf {
    case .signed, .unsigned:
      let stored = MemoryLayout<Value>.size > 8 ? StoredType(kind: .decimal, width: 38) : .of(type)
      return leaf.integer(1, as: type).map { (stored, $0) }
    case .string: return (.text, "")
    case .double: return (.double, 1.0)
    case .float: return (StoredType(kind: .float, width: 32), 1 as Float)
    case .boolean: return (.boolean, false)
    case .date: return (Date.storedType, Date(timeIntervalSince1970: 0))
    case .day: return (StoredType(kind: .date), Day(daysSince1970: 0))
    case .decimal:
      return (StoredType(kind: .decimal, width: 38, scale: decimalPlaces), 1 as Decimal)
    case .data: return (StoredType(kind: .binary), Data())
    case .url: return (.text, URL(filePath: "/"))
    case .duration: return (StoredType(kind: .duration, scale: 9), Duration.zero)
    default: return nil
    }
  }
}

extension ShapeProbe: Decoder, WideSingleValueDecoding {
  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
    if case .nothing = found { found = .members([], keyCount: PlainEnum.cases(of: type)?.count) }
    return KeyedDecodingContainer(Members(probe: self))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    found = .single(.json)
    let tree = ValueTree()
    let list = tree.add()
    tree[list].kind = .list
    return try ValueTreeDecoder(tree: tree, node: list).unkeyedContainer()
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }
  func decodeNil() -> Bool { false }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    if let (stored, placeholder) = leaf(type), let value = placeholder as? Value {
      found = .single(.scalar(stored))
      return value
    }
    if let wrapper = type as? any Wrapper.Type, let empty = wrapper.empty as? Value {
      found = .single(wrapper.shape(self))
      return empty
    }
    guard !outer.contains(ObjectIdentifier(type)) else { throw NoPlaceholder() }
    let inner = child(within: type)
    let value = (try? Value(from: inner)) ?? PlainEnum.cases(of: type)?.first
    found = .single(inner.shape)
    if let value { return value }
    // The members after the one that failed are unknown.
    if case .members(let all, let keyCount) = inner.found, all.count != keyCount {
      found = .single(.json)
    }
    throw NoPlaceholder()
  }
}

private struct Members<Key: CodingKey>: WideKeyedDecoding {
  let probe: ShapeProbe

  var codingPath: [any CodingKey] { [] }

  /// An enum asks this for its case.
  var allKeys: [Key] {
    probe.found = .single(.json)
    return Array(PlainEnum.cases(of: Key.self)?.prefix(1) ?? [])
  }

  private func member(_ name: String) -> ShapeProbe {
    guard case .members(let all, let keyCount) = probe.found else { return probe.child() }
    if let known = all.first(where: { $0.name == name }) { return known.probe }
    let child = probe.child()
    probe.found = .members(all + [(name, child)], keyCount: keyCount)
    return child
  }

  func contains(_: Key) -> Bool { true }
  func decodeNil(forKey _: Key) -> Bool { false }

  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try member(key.stringValue).decode(type)
  }

  func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) -> Value? {
    try? decode(type, forKey: key)
  }

  func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key)
    -> KeyedDecodingContainer<Nested>
  {
    member(key.stringValue).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try member(key.stringValue).unkeyedContainer()
  }

  func superDecoder() -> any Decoder { member("super") }
  func superDecoder(forKey key: Key) -> any Decoder { member(key.stringValue) }
}

/// A type that has a value even if its contents have no placeholder.
private protocol Wrapper {
  static var empty: Any { get }
  static func shape(_ probe: ShapeProbe) -> ValueShape
}

extension Optional: Wrapper where Wrapped: Decodable {
  fileprivate static var empty: Any { Self.none as Any }
  fileprivate static func shape(_ probe: ShapeProbe) -> ValueShape { probe.shape(of: Wrapped.self) }
}

extension Array: Wrapper where Element: Decodable {
  fileprivate static var empty: Any { Self() }

  fileprivate static func shape(_ probe: ShapeProbe) -> ValueShape {
    .list(probe.shape(of: Element.self))
  }
}

extension Set: Wrapper where Element: Decodable {
  fileprivate static var empty: Any { Self() }
  fileprivate static func shape(_ probe: ShapeProbe) -> ValueShape { [Element].shape(probe) }
}

extension Dictionary: Wrapper where Value: Decodable {
  fileprivate static var empty: Any { Self() }

  fileprivate static func shape(_ probe: ShapeProbe) -> ValueShape {
    guard Key.self is any CodingKeyRepresentable.Type else { return .json }
    return .map(
      key: .scalar(Key.self == Int.self ? .integer : .text), value: probe.shape(of: Value.self))
  }
}
