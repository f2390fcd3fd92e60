import CycladesPaxos
import CycladesState

/// Identifies an index by its actor's type, its name, the kind of its values, and whether it is unique.
struct IndexID: Hashable, Comparable, Codable, Sendable {
  let rawValue: UInt64

  init(rawValue: UInt64) { self.rawValue = rawValue }

  init(type: String, name: String, kind: String, isUnique: Bool) {
    let bytes = Reply.bytes { for text in [type, name, kind] { $0.append(field: text) } }
    let hash = WireHeader.checksum(ofBody: bytes.rawSpan, cluster: 0).low
    rawValue = hash & ~1 | (isUnique ? 1 : 0)
  }

  /// Of an entry.
  init(of entry: RawSpan) { rawValue = entry.littleEndianInteger(as: UInt64.self) ?? 0 }

  var isUnique: Bool { rawValue & 1 == 1 }

  static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// What the indexes have of one actor. An entry is an `IndexID` and a value, in bytes that sort as the
/// values do. Each follows its 32-bit size.
struct IndexEntries: Sendable {
  var bytes = SmallBytes.empty

  var isEmpty: Bool { bytes.count == 0 }

  func isSame(as other: IndexEntries) -> Bool { bytes.elementsEqual(other.bytes) }

  func contains(_ entry: RawSpan) -> Bool { bytes.withBytes { Self.contains(entry, in: $0) } }

  func forEach(_ body: (RawSpan) -> Void) { bytes.withBytes { Self.forEach(in: $0, body) } }

  /// The entries of unique indexes that `other` does not have.
  func unique(notIn other: IndexEntries = IndexEntries()) -> [[UInt8]] {
    var found: [[UInt8]] = []
    forEach {
      if IndexID(of: $0).isUnique, !other.contains($0) { found.append(.init(copying: $0)) }
    }
    return found
  }

  /// The indexes in which the two have different entries, or only one has any.
  func differingIndexes(from other: IndexEntries) -> [IndexID] {
    var found = Set<IndexID>()
    forEach { if !other.contains($0) { found.insert(IndexID(of: $0)) } }
    other.forEach { if !contains($0) { found.insert(IndexID(of: $0)) } }
    return found.sorted()
  }

  static func forEach(in bytes: RawSpan, _ body: (RawSpan) -> Void) {
    var input = ByteReader(bytes)
    while let size = input.read(UInt32.self), let entry = input.readSpan(byteCount: Int(size)) {
      body(entry)
    }
  }

  static func contains(_ entry: RawSpan, in bytes: RawSpan) -> Bool {
    var isFound = false
    forEach(in: bytes) { if $0.hasSameBytes(as: entry) { isFound = true } }
    return isFound
  }
}

/// Why an actor cannot have its entry in one index.
struct IndexFailure: Codable, Sendable {
  private enum CodingKeys: CodingKey { case index, reason }

  let index: IndexID
  var code = ActorError.Code.duplicateValue
  let reason: String
}

/// How a run changes its actor's entries. In a batch it follows the run's commit, which `apply` could not
/// do without reading the old entries from a run.
///
/// ```
///   15  type  key  old entries  new entries
/// ```
struct IndexChange: Sendable {
  let old: IndexEntries
  let new: IndexEntries

  static let kind: UInt8 = 15

  /// Without the actor's name.
  var byteCount: Int { 9 + old.bytes.count + new.bytes.count }

  func append(name: SmallBytes, to output: inout Reply) {
    output.append(Self.kind)
    name.withBytes { output.append($0) }
    output.append(field: old.bytes)
    output.append(field: new.bytes)
  }
}
