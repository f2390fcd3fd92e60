import CycladesState

/// The states that a reader of a backup wants. The others cost it no memory.
package enum StateSelection: Sendable {
  case all, none
  case some(type: [UInt8], keyPrefix: [UInt8])

  package init(type: String, keyPrefix: String) {
    self = .some(type: Array(type.utf8), keyPrefix: Array(keyPrefix.utf8))
  }

  /// Reads on to the first item that `take` cannot have or refuses, and returns whether that is the end.
  fileprivate func takeFlatStates(
    from input: inout ByteReader, _ take: (RawSpan, RawSpan) throws -> Bool
  )
    rethrows -> Bool
  {
    var rest = input
    while rest.read(UInt8.self) == ActorRecord.Item.state.rawValue,
      let type = try? rest.fieldSpan(),
      let key = try? rest.fieldSpan(), let bytes = try? rest.fieldSpan(),
      rest.read(UInt32.self) == 0,
      try !contains(type: type, key: key) || take(key, bytes)
    {
      _ = input.readSpan(byteCount: rest.offset - input.offset)
    }
    return input.isAtEnd
  }

  fileprivate func contains(type: RawSpan, key: RawSpan) -> Bool {
    switch self {
    case .all: return true
    case .none: return false
    case .some(let wanted, let prefix):
      return type.hasSameBytes(as: wanted.rawSpan)
        && key.extracting(first: prefix.count).hasSameBytes(as: prefix.rawSpan)
    }
  }
}

/// Reads the items of one shard, a part at a time; see ``ActorRecord``.
package struct ActorItemParser<Value: BackedUpValue> {
  private enum Item {
    case state(Value)
    case record(ActorRecord)
  }

  /// A value whose entries are still to come.
  private struct Open {
    /// `nil` if it is skipped.
    var value: Value?
    let slot: Int
    /// By collection, the entries that are missing.
    var counts: [UInt64]
    var ordinal = 0

    /// Moves to the collection of the next entry.
    mutating func isComplete() -> Bool {
      while ordinal < counts.count, counts[ordinal] == 0 { ordinal += 1 }
      return ordinal == counts.count
    }
  }

  private let name: String
  private let selection: StateSelection
  private let codec: StateCodec<ActorRecord>?
  private var open: [Open] = []
  /// `nil` while a state is skipped.
  private var actor: (type: String, key: String)?

  private static var depthMax: Int { 32 }

  /// - Parameter name: That of the file, for errors.
  package init(name: String, _ selection: StateSelection, readsRecords: Bool) {
    self.name = name
    self.selection = selection
    codec = readsRecords ? .codable() : nil
  }

  /// - Parameter flat: Is first offered each selected state without collections, and returns whether it has taken it.
  package mutating func parse(
    _ part: [UInt8], flat: (_ key: RawSpan, _ bytes: RawSpan) throws -> Bool = { _, _ in false },
    state: (_ type: String, _ key: String, Value) throws -> Void,
    record: (ActorRecord) throws -> Void
  ) throws {
    var input = ByteReader(part.rawSpan)
    while !input.isAtEnd {
      if open.isEmpty, try selection.takeFlatStates(from: &input, flat) { return }
      let item: Item?
      do {
        if !open.isEmpty { try readFlatEntries(&input) }
        if input.isAtEnd { return }
        item = try read(&input)
      } catch { throw malformed("\(error)") }
      switch item {
      case .state(let value): try state(actor!.type, actor!.key, value)
      case .record(let found): try record(found)
      case nil: break
      }
    }
  }

  /// Follows the last part.
  package func finish() throws {
    if !open.isEmpty { throw malformed("a collection is incomplete") }
  }

  /// Reads a run of entries that have no collections, in a loop that looks up no generic metadata. It leaves a
  /// collection's last entry, and errors, to `read`.
  private mutating func readFlatEntries(_ input: inout ByteReader) throws {
    guard open.count <= Self.depthMax, var last = open.popLast() else { return }
    defer { open.append(last) }
    var rest = input
    while last.counts[last.ordinal] > 1, let slot = rest.read(Int64.self),
      let bytes = try? rest.fieldSpan(), rest.read(UInt32.self) == 0
    {
      try last.value?.add(
        Value(bytes: SmallBytes(copying: bytes), collectionCount: 0), at: Int(slot),
        toCollection: last.ordinal)
      last.counts[last.ordinal] -= 1
      _ = input.readSpan(byteCount: rest.offset - input.offset)
    }
  }

  /// Reads one value or record, and returns what is complete with it.
  private mutating func read(_ input: inout ByteReader) throws -> Item? {
    guard open.isEmpty else {
      guard open.count <= Self.depthMax else {
        throw StateCodingError("a collection is nested too deeply")
      }
      return try readValue(&input, at: Int(input.number(Int64.self)))
    }
    switch ActorRecord.Item(rawValue: try input.number()) {
    case .state:
      var names = input
      let type = try input.fieldSpan()
      let key = try input.fieldSpan()
      actor = try selection.contains(type: type, key: key) ? (names.text(), names.text()) : nil
      return try readValue(&input, at: 0)
    case .record:
      let bytes = try input.fieldSpan()
      guard let codec else { return nil }
      return .record(try codec.decode(bytes))
    case nil: throw StateCodingError("an item is of an unknown kind")
    }
  }

  private mutating func readValue(_ input: inout ByteReader, at slot: Int) throws -> Item? {
    let bytes = try input.fieldSpan()
    var last = Open(slot: slot, counts: [])
    for _ in try input.listIndices() { last.counts.append(try input.number()) }
    if actor != nil {
      last.value = Value(bytes: SmallBytes(copying: bytes), collectionCount: last.counts.count)
    }
    while last.isComplete() {
      guard var parent = open.popLast() else { return last.value.map(Item.state) }
      if let entry = last.value {
        try parent.value?.add(entry, at: last.slot, toCollection: parent.ordinal)
      }
      parent.counts[parent.ordinal] -= 1
      last = consume parent
    }
    open.append(last)
    return nil
  }

  private func malformed(_ reason: String) -> ReplicationError {
    ReplicationError(.damagedLog, "\(name) is corrupt: \(reason). Use another copy of the backup")
  }
}
