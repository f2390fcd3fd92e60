/// A standard collection, which reads back if each of its elements does.
protocol SeparableCollection: ReferableCollection, Codable {
  var count: Int { get }
  /// False if two keys might decode as the same.
  var isSeparable: Bool { get }
}

private func keysStayDistinct(_ type: (some Any).Type) -> Bool {
  type is any LosslessCodable.Type || FoundationUUID.isType(type)
}

extension Array: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { true }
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

extension RawSpan {
  /// Seeded for each process.
  package var seededHash: Int {
    var hasher = Hasher()
    unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    return hasher.finalize()
  }
}
