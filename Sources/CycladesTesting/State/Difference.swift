/// The first place in which two values differ, found by reflection.
///
/// A type's own `==` may ignore fields, so it decides only where reflection cannot: for values
/// without visible parts, and for types whose storage is not their value, such as `Data`.
struct Difference {
  /// The way to the place, such as `.accounts["a"].balance`; empty for the values themselves.
  private(set) var path = ""
  let first: Any
  let second: Any

  /// Ends the descent into objects that refer to each other.
  private static let objectDepthMax = 8

  /// Compares two values; `nil` if they are equal.
  static func between(_ first: Any, _ second: Any, objectDepth: Int = 0) -> Difference? {
    let type = type(of: first)
    let whole = Difference(first: first, second: second)
    guard type == Swift.type(of: second) else { return whole }
    // Types are tested and not values, because a cast would unwrap an optional.
    if let plain = type as? any PlainValue.Type, plain.areEqual(first, second) { return nil }
    if let unordered = type as? any UnorderedCollection.Type {
      return unordered.difference(first, second, objectDepth: objectDepth)
    }
    let (left, right) = (Mirror(reflecting: first), Mirror(reflecting: second))
    let isObject = left.displayStyle == .class
    let isList = left.displayStyle == .collection
    let (parts, others) = (left.parts, right.parts)
    if parts.isEmpty, others.isEmpty {
      return isEqual(first, second) ?? (describe(first) == describe(second)) ? nil : whole
    }
    // `Data` and its like have a mirror of their own, which shows too much or too little.
    if !isList, left.displayStyle != .optional, type is any CustomReflectable.Type,
      let isEqual = isEqual(first, second)
    {
      return isEqual ? nil : whole
    }
    if isObject, objectDepth == objectDepthMax || first as AnyObject === second as AnyObject {
      return nil
    }
    guard parts.count == others.count else { return whole }
    for (index, (part, other)) in zip(parts, others).enumerated() {
      guard part.label == other.label else { return whole }
      let depth = objectDepth + (isObject ? 1 : 0)
      guard let found = between(part.value, other.value, objectDepth: depth) else { continue }
      if left.displayStyle == .optional { return found }
      // One `Decimal` or `URL` can be stored in several ways.
      if String(reflecting: type).hasPrefix("Foundation"), let isEqual = isEqual(first, second) {
        return isEqual ? nil : whole
      }
      return found.inside(part.label.map { $0.hasPrefix(".") ? $0 : ".\($0)" } ?? "[\(index)]")
    }
    return nil
  }

  /// Compares two states like `between`, but skips the fields that the state's own `==` ignores.
  /// That is how a state declares a cache.
  static func betweenStates(_ first: Any, _ second: Any) -> Difference? {
    guard let found = between(first, second) else { return nil }
    guard isEqual(first, second) == true else { return found }
    for (part, other) in zip(Mirror(reflecting: first).parts, Mirror(reflecting: second).parts)
    where isEqual(part.value, other.value) == true {
      // It is the field's `==` that hides this difference, not the state's.
      if let found = between(part.value, other.value) {
        return found.inside(".\(part.label ?? "")")
      }
    }
    return nil
  }

  func inside(_ step: String) -> Difference {
    var outer = self
    outer.path = step + path
    return outer
  }

  /// The result of `==`; `nil` if the type has none. A NaN equals a NaN.
  private static func isEqual(_ first: Any, _ second: Any) -> Bool? {
    func compare<Value: Equatable>(_ type: Value.Type) -> Bool? {
      guard let first = first as? Value, let second = second as? Value else { return nil }
      return first == second || first != first && second != second
    }
    return (type(of: first) as? any Equatable.Type).flatMap { compare($0) }
  }
}

extension Mirror {
  /// The children, with those of the superclasses.
  fileprivate var parts: [Child] {
    let own = Array(children)
    return displayStyle == .class ? (superclassMirror?.parts ?? []) + own : own
  }
}

/// A type whose `==` is known to cover all of it, which is much faster than reflection.
private protocol PlainValue: Equatable {}

extension PlainValue {
  fileprivate static func areEqual(_ first: Any, _ second: Any) -> Bool {
    first as? Self == second as? Self
  }
}

extension Bool: PlainValue {}
extension Double: PlainValue {}
extension Int: PlainValue {}
extension Int64: PlainValue {}
extension String: PlainValue {}
extension UInt8: PlainValue {}
extension UInt64: PlainValue {}
extension Array: PlainValue where Element: PlainValue {}
extension Dictionary: PlainValue where Key: PlainValue, Value: PlainValue {}
extension Optional: PlainValue where Wrapped: PlainValue {}
extension Set: PlainValue where Element: PlainValue {}

/// A collection whose elements are matched by key and not by position.
private protocol UnorderedCollection {
  static func difference(_ first: Any, _ second: Any, objectDepth: Int) -> Difference?
}

extension Dictionary: UnorderedCollection {
  fileprivate static func difference(_ first: Any, _ second: Any, objectDepth: Int) -> Difference? {
    guard let first = first as? Self, let second = second as? Self else { return nil }
    var found: [Difference] = []
    for (key, value) in first {
      let difference =
        second.index(forKey: key).map { index in
          Difference.between(value, second[index].value, objectDepth: objectDepth)
            ?? Difference.between(key, second[index].key, objectDepth: objectDepth)
        } ?? Difference(first: value, second: Missing())
      if let difference { found.append(difference.inside("[\(describe(key))]")) }
    }
    if found.isEmpty, first.count == second.count { return nil }
    for (key, value) in second where first.index(forKey: key) == nil {
      found.append(Difference(first: Missing(), second: value).inside("[\(describe(key))]"))
    }
    // The same one in every process.
    return found.min { $0.path < $1.path }
  }
}

extension Set: UnorderedCollection {
  fileprivate static func difference(_ first: Any, _ second: Any, objectDepth: Int) -> Difference? {
    guard let first = first as? Self, let second = second as? Self else { return nil }
    guard first == second else { return Difference(first: first, second: second) }
    return first.compactMap { element in
      second.firstIndex(of: element).flatMap {
        Difference.between(element, second[$0], objectDepth: objectDepth)?
          .inside("[\(describe(element))]")
      }
    }.min { $0.path < $1.path }
  }
}

/// The value of a key that only one of two dictionaries has.
private struct Missing: CustomStringConvertible {
  var description: String { "missing" }
}
