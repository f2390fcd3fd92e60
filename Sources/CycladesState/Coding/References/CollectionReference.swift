/// Stands in an encoding for a collection whose elements are kept elsewhere.
///
/// It is written as a wide negative integer whose high half is 0, which no number is.
package struct CollectionReference {
  /// How the collection would be encoded in place.
  package enum Shape: Int {
    case list
    /// A dictionary whose keys are names.
    case record
    /// A list of keys and values in turn.
    case pairs
  }

  /// The position among the collections that the encoding refers to.
  package let ordinal: Int
  package let shape: Shape

  func write(to output: inout FastEncoder) {
    output.append(.wideNegative)
    output.append(varint: UInt64(ordinal << 2 | shape.rawValue))
    output.append(varint: 0)
  }
}

extension CollectionReference {
  init?(in bytes: RawSpan, at start: Int) {
    guard bytes.tag(at: start) == .wideNegative else { return nil }
    var offset = start + 1
    let low = bytes.varint(at: &offset)
    guard low >= 0, bytes.byte(at: offset) == 0, let shape = Shape(rawValue: low & 3) else {
      return nil
    }
    self.init(ordinal: low >> 2, shape: shape)
  }

  /// Copies the value at `offset`. `replace` may write something else for a reference, and then
  /// returns true.
  package static func copyValue(
    of bytes: RawSpan, at offset: inout Int, to output: inout FastEncoder,
    replace: (CollectionReference, inout FastEncoder) throws -> Bool
  ) rethrows {
    let (start, tag) = (offset, bytes.tag(at: offset))
    guard tag == .list || tag == .record else {
      bytes.skipValue(at: &offset)
      if let reference = Self(in: bytes, at: start), try replace(reference, &output) { return }
      return output.append(bytes.extracting(start..<offset))
    }
    offset += 1
    let count = bytes.varint(at: &offset)
    output.append(bytes.extracting(start..<offset))
    for _ in 0..<count {
      let name = offset
      if tag == .record { bytes.skipCounted(at: &offset) }
      output.append(bytes.extracting(name..<offset))
      try copyValue(of: bytes, at: &offset, to: &output, replace: replace)
    }
  }
}

/// The collections that an encoder writes as references.
@usableFromInline package enum ReferenceScope: Equatable, Sendable {
  case none
  /// Those that ask for it, with `encodeReferable(to:)`.
  case durable
  /// Also each `SeparableCollection` of this size. Such bytes are never stored.
  case large(countMin: UInt8)
  /// Every collection of several elements, with an ordinal for each occurrence. Never stored either.
  case all
}

/// Supplies the collections that a decoder finds references to.
package protocol ReferenceResolver: AnyObject {
  var scope: ReferenceScope { get }
  /// `nil` if the collection is not of this type.
  func resolve<Value>(_ reference: CollectionReference, as type: Value.Type) throws -> Value?
  /// A type has asked for a container where the reference is. It gets an error, which it may swallow.
  func needsElements(of reference: CollectionReference)
}
