package import HashTreeCollections

/// A standard collection, which reads back if each of its elements does.
protocol SeparableCollection: ReferableCollection, Codable {
  var count: Int { get }
  /// False if two keys might decode as the same, or if it has no identity.
  var isSeparable: Bool { get }
  func elementsPass(_ check: PiecewiseCheck) -> Bool
}

private func keysStayDistinct(_ type: (some Any).Type) -> Bool {
  type is any LosslessCodable.Type || FoundationUUID.isType(type)
}

extension Array: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { true }
  func elementsPass(_ check: PiecewiseCheck) -> Bool { allSatisfy(check.check(for: Element.self)) }
}

extension Set: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { keysStayDistinct(Element.self) }
}

extension Dictionary: ReferableCollection, SeparableCollection where Key: Codable, Value: Codable {
  package static var shape: CollectionReference.Shape { hasNamedKeys ? .record : .pairs }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { keysStayDistinct(Key.self) }
}

extension TreeSet: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { nil }
  package var plain: Self { self }
  var isSeparable: Bool { false }
}

extension TreeDictionary: ReferableCollection, SeparableCollection
where Key: Codable, Value: Codable {
  package static var shape: CollectionReference.Shape { hasNamedKeys ? .record : .pairs }
  package var identity: UInt? { nil }
  package var plain: Self { self }
  var isSeparable: Bool { false }
}

extension CodedList where Self: SetAlgebra, Element: Codable & Equatable {
  func elementsPass(_ check: PiecewiseCheck) -> Bool {
    allSatisfy(check.check(forKeys: Element.self))
  }
}

extension CodedDictionary where Key: Codable, Value: Codable {
  func elementsPass(_ check: PiecewiseCheck) -> Bool {
    let keyPasses: (Key) -> Bool =
      Self.hasNamedKeys && !(Key.self is any LosslessCodable.Type)
      ? { (try? Self.key(named: Self.name(of: $0))) == $0 } : check.check(forKeys: Key.self)
    let valuePasses = check.check(for: Value.self)
    return allSatisfy { keyPasses($0.key) && valuePasses($0.value) }
  }
}

extension RawSpan {
  /// Seeded for each process.
  package var seededHash: Int {
    var hasher = Hasher()
    unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    return hasher.finalize()
  }
}
