/// A standard collection, which reads back if each of its elements does.
protocol SeparableCollection: ReferableCollection, Codable {
  /// False if it has few elements, or if two keys might decode as the same.
  var isSeparable: Bool { get }
}

private var separableCountMin: Int { 8 }

private func keysStayDistinct(_ type: Any.Type) -> Bool {
  type is any LosslessCodable.Type
    || ["FoundationEssentials.UUID", "Foundation.UUID"].contains(String(reflecting: type))
}

extension Array: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { count >= separableCountMin }
}

extension Set: ReferableCollection, SeparableCollection where Element: Codable {
  package static var shape: CollectionReference.Shape { .list }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { count >= separableCountMin && keysStayDistinct(Element.self) }
}

extension Dictionary: ReferableCollection, SeparableCollection where Key: Codable, Value: Codable {
  package static var shape: CollectionReference.Shape { hasNamedKeys ? .record : .pairs }
  package var identity: UInt? { unsafe unsafeBitCast(self, to: UInt.self) }
  package var plain: Self { self }
  var isSeparable: Bool { count >= separableCountMin && keysStayDistinct(Key.self) }
}

extension RawSpan {
  /// Seeded for each process.
  package var seededHash: Int {
    var hasher = Hasher()
    unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    return hasher.finalize()
  }
}
