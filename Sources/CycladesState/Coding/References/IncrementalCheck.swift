import CycladesStateMachine

extension StateCodec where Value: Codable {
  /// Like `checkReadable(_:)`, but does not decode the elements of collections that are referred to,
  /// or that `previous` has too.
  ///
  /// - Parameter previous: An earlier encoding that is readable, or no bytes.
  package func checkReadable(
    _ value: Value, encoded bytes: RawSpan, referringTo collections: [any ReferableCollection],
    previous: RawSpan
  ) throws {
    if isLossless { return }
    let isLarge = isIncremental && bytes.byteCount >= 512
    if isLarge, IncrementalCheck(collections, dropped).passes(value, bytes, previous: previous) {
      return
    }
    if collections.isEmpty { return try checkReadable(bytes) }
    if IncrementalCheck(collections, dropped).readsBack(Value.self, from: bytes, .durable) {
      return
    }
    try withBytes(of: value) { try checkReadable($0) }
  }
}

/// Shows that a value is readable in two steps: its *outline*, in which references stand for large
/// collections, and the new elements of those. The outline is decoded with the real collections, so
/// an `init(from:)` that validates them sees them whole. A failure only means that a full check is due.
private final class IncrementalCheck: ReferenceResolver {
  private var collections: [any ReferableCollection]
  private let dropped: Set<String>
  private(set) var scope = ReferenceScope.none
  private var lacksElements = false

  init(_ collections: [any ReferableCollection], _ dropped: Set<String>?) {
    self.collections = collections
    self.dropped = dropped ?? []
  }

  func resolve<Value>(_ reference: CollectionReference, as _: Value.Type) -> Value? {
    let collection = collections[reference.ordinal]
    return type(of: collection) == Value.self ? collection as? Value : nil
  }

  func needsElements(of reference: CollectionReference) { lacksElements = true }

  func passes<Value: Codable>(_ value: Value, _ bytes: RawSpan, previous: RawSpan) -> Bool {
    // In a large value, a collection of few elements stays in the outline, to reach those in them.
    let scope = ReferenceScope.large(countMin: bytes.byteCount < 32 << 10 ? 2 : 8)
    guard let outline = encode(value, scope), readsBack(Value.self, from: outline.rawSpan, scope)
    else { return false }
    return newElementsReadBack(outline: outline.rawSpan, bytes, previous)
  }

  func readsBack<Value: Codable>(_ type: Value.Type, from bytes: RawSpan, _ scope: ReferenceScope)
    -> Bool
  {
    self.scope = scope
    let knownCount = collections.count
    let options = TreeDecoder.Options(dropped: dropped, isFresh: true, resolver: self)
    guard
      let copy = try? TreeDecoder.pool.lend({
        try $0.value.decode(type, from: bytes, .custom(options))
      }),
      !lacksElements, let again = encode(copy, scope)
    else { return false }
    if again.rawSpan.hasSameBytes(as: bytes) { return true }
    guard let repeated = encode(copy, scope) else { return false }
    return CodedValue([UInt8](copying: bytes)[...]).firstChange(
      in: CodedValue(again[...]), repeated: CodedValue(repeated[...]), ignoring: dropped) == nil
      && collections.count == knownCount
  }

  private func encode(_ value: some Encodable, _ scope: ReferenceScope) -> [UInt8]? {
    try? FastEncoder.lend { encoder in
      let table = ReferenceTable(collections)
      encoder.referenceScope = scope
      encoder.references = table
      try encoder.encode(value)
      collections = table.collections
      return encoder.withBytes { [UInt8](copying: $0) }
    }
  }

  /// Descends the three encodings of one value together.
  private func newElementsReadBack(outline: RawSpan, _ bytes: RawSpan, _ previous: RawSpan) -> Bool
  {
    if outline.hasSameBytes(as: bytes) || previous.hasSameBytes(as: bytes) { return true }
    let tag = bytes.tag(at: 0)
    guard tag == .list || tag == .record else { return outline.tag(at: 0) == tag }
    let previous = previous.extracting(first: previous.byte(at: 0) == tag.byte ? .max : 0)
    if let reference = CollectionReference(in: outline, at: 0) {
      guard let type = type(of: collections[reference.ordinal]) as? any SeparableCollection.Type
      else { return false }
      if type is any LosslessCodable.Type { return true }
      let added = Self.elements(
        of: bytes, notIn: previous, width: reference.shape == .pairs ? 2 : 1)
      return readsBack(type, from: added.rawSpan, .durable)
    }
    guard outline.tag(at: 0) == tag else { return false }
    let (outlines, parts, earlier) = (
      Part.all(in: outline), Part.all(in: bytes), Part.all(in: previous)
    )
    guard outlines.count == parts.count else { return false }
    for (index, part) in parts.enumerated() {
      // Optional fields come and go, which moves the others.
      let nearby = earlier.dropFirst(tag == .list ? index : max(0, index - 8)).prefix(16)
      let match = nearby.first {
        previous.extracting($0.name).hasSameBytes(as: bytes.extracting(part.name))
      }
      guard
        newElementsReadBack(
          outline: outline.extracting(outlines[index].value), bytes.extracting(part.value),
          previous.extracting(match?.value ?? 0..<0))
      else { return false }
    }
    return true
  }

  /// The encoding of a collection without the elements that another has.
  private static func elements(of bytes: RawSpan, notIn previous: RawSpan, width: Int) -> [UInt8] {
    func same(_ new: Part, _ old: Part) -> Bool {
      bytes.extracting(new.whole).hasSameBytes(as: previous.extracting(old.whole))
    }
    let old = Part.all(in: previous, width: width)
    var positions: [Int: Int] = [:]
    var next = 0
    var added: [Part] = []
    for part in Part.all(in: bytes, width: width) {
      var match = (next..<min(next + 4, old.count)).first { same(part, old[$0]) }
      if match == nil, added.count >= 4 {
        if positions.isEmpty {
          for index in old.indices {
            positions[previous.extracting(old[index].whole).seededHash] = index
          }
        }
        if let index = positions[bytes.extracting(part.whole).seededHash], same(part, old[index]) {
          match = index
        }
      }
      if let match { next = match + 1 } else { added.append(part) }
    }
    return FastEncoder.lend { output in
      output.append(bytes.tag(at: 0))
      output.append(varint: UInt64(added.count * width))
      for part in added { output.append(bytes.extracting(part.whole)) }
      return output.withBytes { [UInt8](copying: $0) }
    }
  }

  /// A field of a record, or `width` items of a list.
  private struct Part {
    let name: Range<Int>
    let end: Int

    var value: Range<Int> { name.upperBound..<end }
    var whole: Range<Int> { name.lowerBound..<end }

    static func all(in bytes: RawSpan, width: Int = 1) -> [Part] {
      if bytes.isEmpty { return [] }
      let isRecord = bytes.tag(at: 0) == .record
      var offset = 1
      return (0..<bytes.varint(at: &offset) / width).map { _ in
        let start = offset
        if isRecord { bytes.skipCounted(at: &offset) }
        let name = start..<offset
        for _ in 0..<width { bytes.skipValue(at: &offset) }
        return Part(name: name, end: offset)
      }
    }
  }
}
