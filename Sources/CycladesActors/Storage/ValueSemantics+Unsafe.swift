import CycladesState
import Synchronization

/// Finds out by reflection whether a copy of a value is independent of the original.
///
/// Reflection shows values and not types, and is slow. So a type is remembered as soon as one value
/// proves that none of them reaches an object. An enum with payloads is looked at each time.
struct ValueSemantics {
  private enum Verdict: Comparable { case reachesObject, thisValue, everyValue }

  private final class Facts: Sendable {
    enum Kind {
      /// A class, or a type that hides its fields.
      case opaque
      /// A library's generic type that holds only values of these types.
      case container([Facts])
      case reflected
    }

    let kind: Kind
    let proven: Atomic<Bool>

    var isProven: Bool {
      if proven.load(ordering: .relaxed) { return true }
      guard case .container(let parts) = kind else { return false }
      return parts.allSatisfy(\.isProven)
    }

    init<Value>(_: Value.Type) {
      let name = String(reflecting: Value.self)
      let isOfLibrary = libraries.contains(name.prefix { $0 != "." })
      var isLeaf = false
      if Value.self is AnyClass {
        kind = .opaque
      } else if let type = Value.self as? any ValueContainer.Type {
        kind = .container(type.partTypes.map(facts))
      } else if isOfLibrary, let type = Value.self as? any Collection.Type,
        Value.self is any Encodable.Type
      {
        kind = .container([facts(of: type.elementType)])
      } else {
        isLeaf = isOfLibrary && Value.self is any Encodable.Type && !name.contains("<")
        kind = Value.self is any CustomReflectable.Type && !isOfLibrary ? .opaque : .reflected
      }
      proven = Atomic(isLeaf || Value.self == Character.self || _isPOD(Value.self))
    }
  }

  /// The modules whose `Codable` structs are values, though they keep their contents in objects.
  private static let libraries: Set<Substring> = [
    "Swift", "Foundation", "FoundationEssentials", "DequeModule", "OrderedCollections",
    "HashTreeCollections", "BitCollections",
  ]
  private static let cache = TypeCache()

  /// The identities of the durable collections that are not looked into.
  private let skipped: Set<UInt?>

  /// - Parameter collections: Those whose entries are judged one by one.
  static func hold<Value>(for value: Value, outside collections: [CommittedCollection] = []) -> Bool
  {
    facts(of: Value.self).isProven
      || Self(skipped: Set(collections.map(\.entries.tree.identity))).judge(value, depth: 0)
        != .reachesObject
  }

  private static func facts(of type: Any.Type) -> Facts {
    func make<Value>(_ type: Value.Type) -> Facts { Facts(type) }
    return cache.object(for: type) { _openExistential(type, do: make) }
  }

  private func judge(any value: Any, depth: Int) -> Verdict {
    func opened<Value>(_ value: Value) -> Verdict { judge(value, depth: depth + 1) }
    return _openExistential(value, do: opened)
  }

  private func judge<Value>(_ value: Value, depth: Int) -> Verdict {
    let facts = Self.facts(of: Value.self)
    if facts.isProven { return .everyValue }
    guard depth < 200 else { return .reachesObject }
    switch facts.kind {
    case .opaque: return .reachesObject
    case .container:
      if Value.self is any DurableCollection.Type,
        skipped.contains((value as! any DurableCollection).identity)
      {
        return .thisValue
      }
      for child in Mirror(reflecting: value).children {
        if judge(any: child.value, depth: depth) == .reachesObject { return .reachesObject }
        if facts.isProven { return .everyValue }
      }
      return .thisValue
    case .reflected:
      let verdict = judgeFields(of: value, depth: depth)
      if verdict == .everyValue { facts.proven.store(true, ordering: .relaxed) }
      return verdict
    }
  }

  private func judgeFields<Value>(of value: Value, depth: Int) -> Verdict {
    let mirror = Mirror(reflecting: value)
    let style = mirror.displayStyle
    // Without fields, it is a closure or lacks reflection metadata.
    guard style != .class, style == .enum || !mirror.children.isEmpty else { return .reachesObject }
    let hasFixedFields = (style == .struct || style == .tuple) && mirror.subjectType == Value.self
    var verdict = hasFixedFields ? Verdict.everyValue : .thisValue
    for child in mirror.children where verdict != .reachesObject {
      verdict = min(verdict, judge(any: child.value, depth: depth))
      if verdict == .everyValue, Self.mayBeExistential(type(of: child.value), in: value) {
        verdict = .thisValue
      }
    }
    return verdict
  }

  /// A mirror shows only the dynamic type of a field. An existential stores that type's address,
  /// except for `any Error`.
  private static func mayBeExistential(_ type: Any.Type, in owner: some Any) -> Bool {
    let address = UInt(bitPattern: ObjectIdentifier(type))
    let isStored = unsafe withUnsafeBytes(of: owner) { bytes in
      (0..<bytes.count / 8).contains {
        unsafe bytes.loadUnaligned(fromByteOffset: 8 * $0, as: UInt.self) == address
      }
    }
    return isStored || type is any Error.Type
  }
}

/// A generic type that is a value if its parts are. Its mirror shows them all.
protocol ValueContainer {
  static var partTypes: [Any.Type] { get }
}

extension Optional: ValueContainer {
  static var partTypes: [Any.Type] { [Wrapped.self] }
}

extension Array: ValueContainer {
  static var partTypes: [Any.Type] { [Element.self] }
}

extension Dictionary: ValueContainer {
  static var partTypes: [Any.Type] { [Key.self, Value.self] }
}

extension Collection {
  fileprivate static var elementType: Any.Type { Element.self }
}
