import CycladesState

/// Finds out whether copies of a type's values are independent: whether it consists of only structs,
/// enums and tuples, and not of a class, a closure or an existential.
///
/// It reads the reflection metadata of the Swift ABI. `Mirror` shows values and not types, so it would
/// have to visit every enum in a state, which takes longer than encoding it. Whatever is not
/// understood counts as a class, which only costs time.
@safe struct ValueSemantics {
  private final class Verdict: Sendable {
    let holds: Bool
    init(_ holds: Bool) { self.holds = holds }
  }

  /// The modules whose structs are values, though they keep their contents in objects.
  private static let libraries: Set = [
    "Swift", "Foundation", "FoundationEssentials", "DequeModule", "OrderedCollections",
    "HashTreeCollections", "BitCollections", "CycladesActors",
  ]
  private static let verdicts = TypeCache()

  /// The addresses of descriptors, which end the recursion of a recursive type.
  private var visited: Set<UInt> = []

  static func hold(for type: Any.Type) -> Bool {
    verdicts.object(for: type) {
      var search = ValueSemantics()
      return Verdict(
        unsafe search.isValue(metadata: unsafeBitCast(type, to: UnsafeRawPointer.self)))
    }.holds
  }

  /// Metadata begins with a kind, a descriptor and the generic arguments.
  private mutating func isValue(metadata: UnsafeRawPointer) -> Bool {
    let structEnumOrOptional = 0x200...0x202
    guard unsafe structEnumOrOptional.contains(metadata.load(as: Int.self)) else { return false }
    let words = unsafe metadata.assumingMemoryBound(to: UnsafeRawPointer.self)
    let type = unsafe TypeDescriptor(start: words[1])
    guard isValue(type), let count = type.argumentCount else { return false }
    return (0..<count).allSatisfy { unsafe isValue(metadata: words[2 + $0]) }
  }

  /// Its generic parameters pass, because their arguments are judged where they are given.
  private mutating func isValue(_ type: TypeDescriptor) -> Bool {
    guard type.isStructOrEnum else { return false }
    guard unsafe visited.insert(UInt(bitPattern: type.start)).inserted else { return true }
    if Self.libraries.contains(type.module) {
      return !["Any", "Unsafe", "Opaque"].contains { type.name.hasPrefix($0) }
    }
    return type.fieldTypes?.allSatisfy { field in
      field.nominalTypes()?.allSatisfy { isValue($0) } == true
    } == true
  }
}
