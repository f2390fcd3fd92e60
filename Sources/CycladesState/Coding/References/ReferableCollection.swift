/// A collection that can be encoded as a `CollectionReference`.
package protocol ReferableCollection {
  associatedtype Plain: Codable

  static var shape: CollectionReference.Shape { get }
  /// The same for copies that share their storage; `nil` for a collection that is always inline.
  var identity: UInt? { get }
  /// The standard collection that is encoded where there are no references.
  var plain: Plain { get }
}

extension ReferableCollection {
  package func encodeReferable(to encoder: any Encoder) throws {
    if let target = encoder as? NodeEncoder {
      return try target.coder.value.encode(referable: self, at: target.node)
    }
    var container = encoder.singleValueContainer()
    try container.encode(plain)
  }

  package static func decodeReferable(from decoder: any Decoder, orConvert convert: (Plain) -> Self)
    throws -> Self
  {
    if let source = decoder as? NodeDecoder,
      let resolved = try source.coder.value.resolve(Self.self, at: source.node)
    {
      return resolved
    }
    return convert(try decoder.singleValueContainer().decode(Plain.self))
  }
}

/// A collection in an encoder's tree. It becomes a reference unless `encode(to:)` adds to it.
struct DeferredReference: EncodableCollection {
  let collection: any ReferableCollection

  static func deferring(_ value: some Any) -> (any EncodableCollection)? { nil }

  func encode(to encoder: any Encoder) throws { try collection.plain.encode(to: encoder) }

  func write(at node: Int, of coder: Immortal<TreeEncoder>, to output: inout FastEncoder) {
    let table = output.references ?? ReferenceTable([])
    output.references = table
    let ordinal =
      output.referenceScope == .all ? table.add(collection) : table.ordinal(of: collection)
    CollectionReference(ordinal: ordinal, shape: type(of: collection).shape).write(to: &output)
  }
}

/// Numbers the collections of one encoding. Copies that share their storage get one ordinal.
@usableFromInline final class ReferenceTable {
  private(set) var collections: [any ReferableCollection]
  /// By identity, for the first `indexedCount` collections. A few are searched instead.
  private var ordinals: [UInt?: Int] = [:]
  private var indexedCount = 0

  init(_ collections: [any ReferableCollection]) { self.collections = collections }

  func ordinal(of collection: any ReferableCollection) -> Int {
    while collections.count - indexedCount > 8 {
      ordinals[collections[indexedCount].identity] = indexedCount
      indexedCount += 1
    }
    let identity = collection.identity
    let known =
      ordinals[identity] ?? collections[indexedCount...].firstIndex { $0.identity == identity }
    return known ?? add(collection)
  }

  func add(_ collection: any ReferableCollection) -> Int {
    collections.append(collection)
    return collections.count - 1
  }
}

extension StateCodec {
  /// Lends the bytes of a value, and the collections that they refer to.
  ///
  /// - Parameter known: Collections that keep their ordinals.
  @inline(__always) package func withBytes<Result>(
    of value: Value, referring scope: ReferenceScope, known: [any ReferableCollection] = [],
    _ body: (RawSpan, [any ReferableCollection]) throws -> Result
  ) throws -> Result {
    try FastEncoder.lend { encoder in
      encoder.limitDepthToCommand()
      encoder.referenceScope = scope
      if !known.isEmpty { encoder.references = ReferenceTable(known) }
      try write(value, &encoder)
      let collections = encoder.references?.collections ?? []
      if encoder.doubts.hasAny { try checkDoubts(in: value, referring: scope, to: collections) }
      return try encoder.withBytes { try body($0, collections) }
    }
  }

  package func decode(_ bytes: RawSpan, resolver: any ReferenceResolver, isFresh: Bool = false)
    throws -> Value
  {
    try read(bytes, .custom(.init(dropped: dropped ?? [], isFresh: isFresh, resolver: resolver)))
  }
}
