import CycladesStateMachine

extension StateCodec {
  /// Throws as `decodeFresh` would for the encoding of a value that is known to encode.
  func checkDecodable(_ value: Value) throws {
    let check = PiecewiseCheck(dropped: dropped ?? [])
    if let value = value as? any Codable, check.decodes(value) { return }
    _ = try withBytes(of: value) { try decodeFresh($0) }
  }
}

/// Shows that a large value decodes, without holding its encoding or a second value.
///
/// Its outline is decoded with the real collections, as in `IncrementalCheck`. Their elements are then
/// checked in the same way, one at a time. A failure only means that the whole has to be decoded.
struct PiecewiseCheck {
  /// A value of up to this size is decoded whole.
  private static let pieceByteCountMax = 64 << 10

  let dropped: Set<String>

  func decodes<Value: Codable>(_ value: Value) -> Bool { check(for: Value.self)(value) }

  /// A function, so that the conformances of a collection's elements are looked up once.
  func check<Value: Codable>(for type: Value.Type) -> (Value) -> Bool {
    if type is any LosslessCodable.Type { return { _ in true } }
    let copy = copier(for: type)
    return { value in
      do { return try copy(value) != nil || decodesByOutline(value) } catch { return false }
    }
  }

  /// Like `check(for:)`, but a value must also come back equal, or two keys could become one.
  func check<Key: Codable & Equatable>(forKeys type: Key.Type) -> (Key) -> Bool {
    if type is any LosslessCodable.Type { return { _ in true } }
    let copy = copier(for: type)
    return { key in (try? copy(key)) == .some(key) }
  }

  /// A function that encodes and decodes a value, or returns `nil` for a large one.
  private func copier<Value: Codable>(for type: Value.Type) -> (Value) throws -> Value? {
    func fastCodec<Fast: FastCodable>(_: Fast.Type) -> StateCodec<Value> {
      identityCast(DefaultCodec<Fast>.shared.codec)
    }
    let fast = (type as? any FastCodable.Type).map { fastCodec($0) }
    let mode: TreeDecoder.Mode =
      dropped.isEmpty ? .fresh : .custom(.init(dropped: dropped, isFresh: true))
    return { value in
      try FastEncoder.lend { encoder -> Value? in
        encoder.threshold = Self.pieceByteCountMax
        do {
          if let fast { try fast.write(value, &encoder) } else { try encoder.encode(value) }
        } catch is FastEncoder.LimitExceeded {
          return nil
        }
        return try encoder.withBytes { bytes -> Value in
          if let read = fast?.fastRead, let copy = read(bytes) { return copy }
          return try TreeDecoder.pool.lend { try $0.value.decode(type, from: bytes, mode) }
        }
      }
    }
  }

  private func decodesByOutline<Value: Codable>(_ value: Value) throws -> Bool {
    let outline = try FastEncoder.lend { encoder in
      encoder.referenceScope = .all
      try encoder.encode(value)
      let outline = Outline(encoder.references?.collections ?? [])
      let options = TreeDecoder.Options(dropped: dropped, isFresh: true, resolver: outline)
      _ = try encoder.withBytes { bytes in
        try TreeDecoder.pool.lend { try $0.value.decode(Value.self, from: bytes, .custom(options)) }
      }
      return outline
    }
    return outline.isComplete && outline.collections.allSatisfy { elementsDecode(of: $0) }
  }

  private func elementsDecode(of collection: some ReferableCollection) -> Bool {
    (collection as? any SeparableCollection)?.elementsPass(self) ?? decodes(collection.plain)
  }
}

/// Supplies the collections of an outline, and notes which of them were asked for.
private final class Outline: ReferenceResolver {
  let collections: [any ReferableCollection]
  private var unresolved: Set<Int>
  private var lacksElements = false

  init(_ collections: [any ReferableCollection]) {
    self.collections = collections
    unresolved = Set(collections.indices)
  }

  var scope: ReferenceScope { .all }
  /// A collection that is written and never read may come back different, which no reference shows.
  var isComplete: Bool { unresolved.isEmpty && !lacksElements }

  func resolve<Value>(_ reference: CollectionReference, as _: Value.Type) -> Value? {
    let collection = collections[reference.ordinal]
    guard type(of: collection) == Value.self else { return nil }
    unresolved.remove(reference.ordinal)
    return collection as? Value
  }

  func needsElements(of reference: CollectionReference) { lacksElements = true }
}
