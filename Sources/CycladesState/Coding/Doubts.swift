/// A part of a value that its bytes may not tell whole: an instance of a subclass, or a `nil` inside
/// another optional. A conformance of the app may preserve both, so only a round trip decides.
@usableFromInline struct Doubt {
  enum Kind: Hashable {
    case subclass(ObjectIdentifier)
    /// With the number of values that wrap it.
    case nestedNil(Int)
  }

  let kind: Kind
  let field: String
  let reason: String

  static func subclass(_ actual: Any.Type, of declared: Any.Type, field: String) -> Doubt {
    Doubt(
      kind: .subclass(ObjectIdentifier(actual)), field: field,
      reason: "its \(actual) would be read back as its base class \(declared); use an enum")
  }

  static func nestedNil(depth: Int, field: String) -> Doubt {
    Doubt(
      kind: .nestedNil(depth), field: field,
      reason: "its .some(nil) would be read back as nil; use an enum for a value that can be set, "
        + "cleared or left alone")
  }
}

/// The doubts of one encoding. Naming them is slow, so the first pass only notices that there are any.
@usableFromInline struct Doubts {
  @usableFromInline var hasAny = false
  /// Set to collect them.
  var all: [Doubt]?

  @usableFromInline init() {}

  @inline(__always) mutating func note(_ doubt: @autoclosure () -> Doubt) {
    hasAny = true
    if all != nil { all?.append(doubt()) }
  }
}

extension FastEncoder {
  @usableFromInline mutating func noteNestedNil() { doubts.note(.nestedNil(depth: 0, field: "")) }
}

extension StateCodec {
  /// Like `encode`, but throws if a doubtful part would not survive decoding.
  func encodeFaithfully(_ value: Value) throws -> [UInt8] {
    try FastEncoder.lend { encoder in
      try write(value, &encoder)
      if encoder.doubts.hasAny { try checkDoubts(in: value) }
      return encoder.withBytes { [UInt8](copying: $0) }
    }
  }

  /// Throws if the value's doubtful parts do not all survive decoding.
  @usableFromInline func checkDoubts(in value: Value) throws {
    try checkDoubts(in: value, referring: .none, to: [])
  }

  /// - Parameter collections: Those that are written as references, and checked on their own.
  func checkDoubts(
    in value: Value, referring scope: ReferenceScope, to collections: [any ReferableCollection]
  ) throws {
    func encode(_ value: Value) throws -> (bytes: [UInt8], doubts: [Doubt]) {
      try FastEncoder.lend { encoder in
        encoder.doubts.all = []
        encoder.referenceScope = scope
        encoder.references = ReferenceTable(collections)
        try write(value, &encoder)
        return (encoder.withBytes { [UInt8](copying: $0) }, encoder.doubts.all ?? [])
      }
    }
    let (bytes, doubts) = try encode(value)
    let resolver = KnownCollections(collections, scope: scope)
    // Other checks name a value that does not decode at all.
    guard let copy = try? decode(bytes.rawSpan, resolver: resolver) else { return }
    var counts = Dictionary(try encode(copy).doubts.map { ($0.kind, 1) }, uniquingKeysWith: +)
    for doubt in doubts {
      counts[doubt.kind, default: 0] -= 1
      if counts[doubt.kind]! < 0 { throw StateCodingError(field: doubt.field, doubt.reason) }
    }
  }
}

private final class KnownCollections: ReferenceResolver {
  let scope: ReferenceScope
  private let collections: [any ReferableCollection]

  init(_ collections: [any ReferableCollection], scope: ReferenceScope) {
    self.collections = collections
    self.scope = collections.isEmpty ? .none : scope
  }

  func resolve<Value>(_ reference: CollectionReference, as _: Value.Type) -> Value? {
    guard reference.ordinal < collections.count, case let known = collections[reference.ordinal],
      type(of: known) == Value.self
    else { return nil }
    return known as? Value
  }

  func needsElements(of reference: CollectionReference) {}
}
