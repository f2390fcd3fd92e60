internal import CycladesStateMachine

/// A corrupt record in a part of a snapshot or of a slot migration.
struct RecordError: Error, Equatable {
  enum Kind: String {
    case truncated = "a record is truncated"
    case unknownRecord = "unexpected record type"
    case invalidKey = "a key has an invalid type or size"
    case mismatchedPiece = "a piece does not continue its key's value"
    case invalidItems = "a collection has invalid items"
    case invalidSession = "a client session is invalid"
    case invalidWatch = "a watched key is invalid"
    case invalidWaiter = "a blocked client is invalid"
    case invalidTransaction = "an open transaction is invalid"
    case invalidOwnership = "the slot ownership is invalid"
    case misplacedHead = "the header is missing or repeated"
    case unknownFormat = "unknown format version; it may come from a newer release"
    case incompleteValue = "a value is incomplete"
    case misplacedSeed = "the hash seed comes after keys"
    case digestMismatch = "the key count or digest does not match the header"
    case duplicateKey = "a key occurs twice"
    case invalidPiece = "a piece of a value has an invalid size"
    case orphanPiece = "a piece belongs to no value"
    case oversizedPiece = "a piece is longer than the rest of its value"
  }

  let kind: Kind
  let offset: Int

  var description: String { "\(kind.rawValue) (before byte \(offset) of the part)" }
}

/// Reads the fields of snapshot and migration records, and throws at the end of the input.
extension ByteReader {
  func damage(_ kind: RecordError.Kind) -> RecordError { RecordError(kind: kind, offset: offset) }

  @_lifetime(self: copy self)
  mutating func integer<T: FixedWidthInteger & BitwiseCopyable>() throws(RecordError) -> T {
    // Not `read`, which is not specialized across modules and took a third of a restart.
    try span(UInt32(MemoryLayout<T>.size)).littleEndianInteger(as: T.self)!
  }

  @_lifetime(self: copy self)
  @_lifetime(copy self)
  mutating func span(_ byteCount: UInt32) throws(RecordError) -> RawSpan {
    guard let span = readSpan(byteCount: Int(byteCount)) else { throw damage(.truncated) }
    return span
  }

  /// Reads `| u32 count | bytes |`.
  @_lifetime(self: copy self)
  mutating func sizedBytes() throws(RecordError) -> [UInt8] {
    let count: UInt32 = try integer()
    return try span(count).array
  }
}
