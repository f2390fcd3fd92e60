public import HashTreeCollections

// The collections that are coded one element at a time. They take the shapes that their own `Codable`
// conformances give them.

/// An array or a set.
@usableFromInline protocol CodedList: Collection {
  static var isOrdered: Bool { get }
  static func empty(capacity: Int) -> Self
  /// Returns false for a duplicate in a set.
  mutating func add(_ element: Element) -> Bool
}

extension CodedList {
  /// - Parameter element: Writes the element at a position.
  @inlinable func write(
    to encoder: inout FastEncoder, element: (Element, Int, inout FastEncoder) throws -> Void
  ) throws {
    guard Self.isOrdered else {
      return try encoder.encodeSorted(self, as: .list, itemCount: count, key: element) { _, _, _ in
      }
    }
    try encoder.begin(.list, count: count)
    var position = 0
    for next in self {
      try element(next, position, &encoder)
      try encoder.endElement()
      position += 1
    }
    encoder.end()
  }
}

extension Array: CodedList {
  @inlinable static var isOrdered: Bool { true }

  @inlinable static func empty(capacity: Int) -> Self {
    var array = Self()
    array.reserveCapacity(capacity)
    return array
  }

  @inlinable mutating func add(_ element: Element) -> Bool {
    append(element)
    return true
  }
}

extension CodedList where Self: SetAlgebra {
  @inlinable static var isOrdered: Bool { false }
  @inlinable mutating func add(_ element: Element) -> Bool { insert(element).inserted }
}

extension Set: CodedList {
  @inlinable static func empty(capacity: Int) -> Self { Self(minimumCapacity: capacity) }
}

extension TreeSet: CodedList {
  @inlinable static func empty(capacity: Int) -> Self { [] }
}

/// A dictionary: a record if its keys are names, and otherwise a list of keys and values in turn.
@usableFromInline package protocol CodedDictionary: Collection
where Element == (key: Key, value: Value) {
  associatedtype Key: Hashable
  associatedtype Value

  static func empty(capacity: Int) -> Self
  mutating func updateValue(_ value: Value, forKey key: Key) -> Value?
}

extension CodedDictionary {
  @inlinable package static var hasNamedKeys: Bool {
    Key.self == String.self || Key.self == Int.self || Key.self is any CodingKeyRepresentable.Type
  }

  @inlinable package static func name(of key: Key) -> String {
    if Key.self == String.self { return identityCast(key) }
    if Key.self == ExactString.self { return identityCast(key, to: ExactString.self).text }
    if Key.self == Int.self { return String(identityCast(key, to: Int.self)) }
    return (key as! any CodingKeyRepresentable).codingKey.stringValue
  }

  @inlinable package static func key(named name: String) throws -> Key {
    if Key.self == String.self { return identityCast(name) }
    if Key.self == ExactString.self { return identityCast(ExactString(name)) }
    if Key.self == Int.self, let number = Int(name) { return identityCast(number) }
    let type = Key.self as? any CodingKeyRepresentable.Type
    guard let key = type?.init(codingKey: name.codingKey) as? Key else {
      throw FastDecoder.mismatch
    }
    return key
  }

  /// - Parameters:
  ///   - key: Writes a key that is no name, with its position in the list.
  ///   - value: Writes an element's value, with its position in the list or `nil` in a record.
  @inlinable func write(
    to encoder: inout FastEncoder, key: (Key, Int, inout FastEncoder) throws -> Void,
    value: (Element, Int?, inout FastEncoder) throws -> Void
  ) throws {
    let isRecord = Self.hasNamedKeys
    try encoder.encodeSorted(
      self, as: isRecord ? .record : .list, itemCount: isRecord ? count : 2 * count
    ) { element, position, encoder in
      guard isRecord else { return try key(element.key, 2 * position, &encoder) }
      encoder.append(Self.name(of: element.key), isCounted: false)
    } value: { element, position, encoder in
      try value(element, isRecord ? nil : 2 * position + 1, &encoder)
    }
  }
}

extension Dictionary: CodedDictionary {
  @inlinable package static func empty(capacity: Int) -> Self { Self(minimumCapacity: capacity) }
}

extension TreeDictionary: CodedDictionary {
  @inlinable package static func empty(capacity: Int) -> Self { [:] }
}
