// The rest of the API of `Dictionary`.

extension DurableDictionary: ExpressibleByDictionaryLiteral {
  /// Makes a dictionary from a literal, whose keys must be distinct.
  public init(dictionaryLiteral elements: (Key, Value)...) {
    self.init(uniqueKeysWithValues: elements)
  }

  /// Makes an empty dictionary. There is no capacity to reserve.
  public init(minimumCapacity: Int) { self.init() }

  /// Copies a `Dictionary`.
  public init(_ dictionary: [Key: Value]) {
    self.init()
    for (key, value) in dictionary { updateValue(value, forKey: key) }
  }

  /// Makes a dictionary from pairs, whose keys must be distinct.
  public init(uniqueKeysWithValues pairs: some Sequence<(Key, Value)>) {
    self.init(pairs) { _, _ in preconditionFailure("Duplicate values for a key") }
  }

  /// Makes a dictionary from pairs, and combines the values of equal keys.
  public init(
    _ pairs: some Sequence<(Key, Value)>, uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows {
    self.init()
    try merge(pairs, uniquingKeysWith: combine)
  }

  /// Groups elements by a key.
  public init<Elements: Sequence>(
    grouping elements: Elements, by key: (Elements.Element) throws -> Key
  ) rethrows
  where Value == [Elements.Element] {
    self.init(try Dictionary(grouping: elements, by: key))
  }

  /// Sets the value of a key, and returns the previous one.
  @discardableResult public mutating func updateValue(_ value: Value, forKey key: Key) -> Value? {
    exchange(&self[key], with: .some(value))
  }

  /// Removes the first entry, and returns it.
  public mutating func popFirst() -> Element? { isEmpty ? nil : remove(at: startIndex) }

  /// Removes all entries. There is no capacity to keep.
  public mutating func removeAll(keepingCapacity: Bool = false) { self = Self() }

  /// Does nothing, because the storage grows with each entry.
  public mutating func reserveCapacity(_ minimumCapacity: Int) {}

  /// Adds pairs. For a key that is present, `combine` gets the current value and the new one.
  public mutating func merge(
    _ pairs: some Sequence<(Key, Value)>, uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows {
    for (key, value) in pairs {
      updateValue(try self[key].map { try combine($0, value) } ?? value, forKey: key)
    }
  }

  /// Adds the entries of a `Dictionary`.
  public mutating func merge(
    _ other: [Key: Value], uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows {
    try merge(other.lazy.map { ($0, $1) }, uniquingKeysWith: combine)
  }

  /// Adds the entries of another durable dictionary.
  public mutating func merge(
    _ other: Self, uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows {
    try merge(other.lazy.map { ($0, $1) }, uniquingKeysWith: combine)
  }

  /// A copy to which pairs are added.
  public func merging(
    _ pairs: some Sequence<(Key, Value)>, uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows -> Self {
    var result = self
    try result.merge(pairs, uniquingKeysWith: combine)
    return result
  }

  /// A copy to which the entries of a `Dictionary` are added.
  public func merging(
    _ other: [Key: Value], uniquingKeysWith combine: (Value, Value) throws -> Value
  ) rethrows -> Self {
    try merging(other.lazy.map { ($0, $1) }, uniquingKeysWith: combine)
  }

  /// A copy to which the entries of another durable dictionary are added.
  public func merging(_ other: Self, uniquingKeysWith combine: (Value, Value) throws -> Value)
    rethrows -> Self
  {
    try merging(other.lazy.map { ($0, $1) }, uniquingKeysWith: combine)
  }

  /// The entries that satisfy a predicate. Stored in place of the original, it commits only removals.
  public func filter(_ isIncluded: (Element) throws -> Bool) rethrows -> Self {
    var result = self
    for index in indices where try !isIncluded(self[index]) { result.remove(at: index) }
    return result
  }

  /// The same keys with transformed values.
  public func mapValues<Other>(_ transform: (Value) throws -> Other) rethrows -> DurableDictionary<
    Key, Other
  > {
    try compactMapValues { .some(try transform($0)) }
  }

  /// The keys whose transformed values are not `nil`, with those values.
  public func compactMapValues<Other>(_ transform: (Value) throws -> Other?) rethrows
    -> DurableDictionary<Key, Other>
  {
    var result = DurableDictionary<Key, Other>()
    for (key, value) in self { result[key] = try transform(value) }
    return result
  }
}

extension DurableDictionary: CustomStringConvertible, CustomReflectable {
  /// As that of a `Dictionary`.
  public var description: String { plain.description }
  /// Shows the entries.
  public var customMirror: Mirror {
    Mirror(self, unlabeledChildren: self, displayStyle: .dictionary)
  }
}

extension DurableDictionary: Equatable where Value: Equatable {
  /// Whether both have the same keys with equal values.
  public static func == (a: Self, b: Self) -> Bool {
    a.identity == b.identity || a.count == b.count && a.allSatisfy { b[$0.key] == .some($0.value) }
  }
}

extension DurableDictionary: Hashable where Value: Hashable {
  /// Hashes the entries, whatever their order.
  public func hash(into hasher: inout Hasher) { hasher.combine(plain) }
}

extension Dictionary where Key: Codable & Sendable, Value: Codable & Sendable {
  /// Copies a ``DurableDictionary``.
  public init(_ durable: DurableDictionary<Key, Value>) {
    self.init(minimumCapacity: durable.count)
    for (key, value) in durable { updateValue(value, forKey: key) }
  }
}
