import CycladesState

/// The encoding of an index's values; see `SortableValue`.
struct SortableCoding<Value>: Sendable {
  let kind: String
  let append: @Sendable (Value, inout Reply) -> Void
  let read: @Sendable (inout ByteReader) -> Value?
  /// Whether the bytes are known to sort as `<` does, which a range relies on.
  var followsComparison: @Sendable () -> Bool = { true }

  func bytes(of value: Value) -> [UInt8] { Reply.bytes { append(value, &$0) } }
}

extension SortableCoding where Value: SendableMetatype {
  /// `nil` if the app has conformed a type that cannot be one.
  static func make() -> Self? {
    if let type = Value.self as? any SortableValue.Type { return type.coding() as? Self }
    if let type = Value.self as? any CompoundValue.Type { return type.coding() as? Self }
    return (Value.self as? any (RawRepresentable & IndexValue).Type)?.rawCoding() as? Self
  }
}

extension SortableValue {
  fileprivate static func coding() -> Any {
    SortableCoding<Self>(
      kind: kind, append: { $0.appendSortable(to: &$1) }, read: { Self(sortable: &$0) })
  }
}

private protocol CompoundValue {
  static func coding() -> Any?
}

// Neither part is the beginning of another, so the joined bytes sort as the pair does.
extension IndexPair: CompoundValue {
  fileprivate static func coding() -> Any? {
    guard let first = SortableCoding<First>.make(), let second = SortableCoding<Second>.make()
    else {
      return nil
    }
    return SortableCoding<Self>(
      kind: "(\(first.kind),\(second.kind))",
      append: { pair, output in
        let (head, tail) = (first.bytes(of: pair.first), second.bytes(of: pair.second))
        if !head.isEmpty, !tail.isEmpty { output.append(contentsOf: head + tail) }
      },
      read: { input in
        guard let head = first.read(&input), let tail = second.read(&input) else { return nil }
        return IndexPair(head, tail)
      }, followsComparison: { first.followsComparison() && second.followsComparison() })
  }
}

extension IndexValue where Self: RawRepresentable {
  fileprivate static func rawCoding() -> Any? {
    (RawValue.self as? any IndexValue.Type).flatMap { rawCoding(as: $0) }
  }

  /// - Parameter type: `RawValue` itself.
  private static func rawCoding<Raw: IndexValue>(as type: Raw.Type) -> Any? {
    guard let raw = SortableCoding<Raw>.make() else { return nil }
    return SortableCoding<Self>(
      kind: raw.kind, append: { raw.append($0.rawValue as! Raw, &$1) },
      read: { input in raw.read(&input).flatMap { Self(rawValue: $0 as! RawValue) } },
      followsComparison: {
        guard
          let cases = (Self.self as? any (CaseIterable & Comparable).Type)?.sortedCases as? [Self]
        else { return false }
        let bytes = cases.map { raw.bytes(of: $0.rawValue as! Raw) }
        return zip(bytes, bytes.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) }
      })
  }
}

extension CaseIterable where Self: Comparable {
  fileprivate static var sortedCases: [Any] { allCases.sorted() }
}
