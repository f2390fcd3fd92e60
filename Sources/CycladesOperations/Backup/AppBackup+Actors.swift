import CycladesState

extension AppBackup {
  /// Reads the actors of all shards.
  ///
  /// Messages that were on their way are `waiting` too, after those that had arrived, and in the order
  /// of each sender. So no record is `outgoing` or `delivered`.
  package func readActors<Value: BackedUpValue>(
    progress: (_ completedShards: Int) throws -> Void,
    state: (_ type: String, _ key: String, Value) throws -> Void,
    record: (ActorRecord) throws -> Void
  ) throws {
    var outgoing: [(message: ActorRecord.Message, source: Int, target: Int, index: UInt64)] = []
    var delivered: [Int: [Int: UInt64]] = [:]
    for shard in shards {
      try progress(shard)
      try readActors(of: shard, state: state) {
        switch $0 {
        case .outgoing(let message, let target, let index):
          outgoing.append((message, shard, target, index))
        case .delivered(let source, let index): delivered[shard, default: [:]][source] = index
        default: try record($0)
        }
      }
    }
    for sent in outgoing where sent.index > delivered[sent.target]?[sent.source] ?? 0 {
      try record(.waiting(message: sent.message, failures: nil, crashes: nil))
    }
  }

  /// Reads the file of one shard. What it passes on is verified only once it has returned.
  package func readActors<Value: BackedUpValue>(
    of shard: Int, state: (_ type: String, _ key: String, Value) throws -> Void,
    record: (ActorRecord) throws -> Void
  ) throws {
    var items = ItemReader(try parts(of: shard))
    let codec = StateCodec<ActorRecord>.codable()
    while try items.hasNext() {
      switch try items.read({ ActorRecord.Item(rawValue: try $0.number()) }) {
      case .state:
        let (type, key) = try items.read { (try $0.text(), try $0.text()) }
        try state(type, key, items.readValue(depth: 0))
      case .record: try record(items.read { try codec.decode($0.field()) })
      case nil: throw items.malformed("an item is of an unknown kind")
      }
    }
  }
}

private struct ItemReader {
  private let parts: BackupDirectory.Reader
  private var part: [UInt8] = []
  private var offset = 0

  private static let depthMax = 32

  init(_ parts: BackupDirectory.Reader) { self.parts = parts }

  mutating func hasNext() throws -> Bool {
    while offset == part.count {
      guard let next = try parts.next() else { return false }
      part = next
      offset = 0
    }
    return true
  }

  mutating func read<Value>(_ body: (inout ByteReader) throws -> Value) throws -> Value {
    let part = part
    var input = ByteReader(part.rawSpan, at: offset)
    do {
      let value = try body(&input)
      offset = input.offset
      return value
    } catch {
      throw malformed("\(error)")
    }
  }

  mutating func readValue<Value: BackedUpValue>(depth: Int) throws -> Value {
    var counts: [UInt64] = []
    let bytes = try read { input in
      let bytes = try input.smallField()
      for _ in try input.listIndices() { counts.append(try input.number()) }
      return bytes
    }
    var value = Value(bytes: bytes, collectionCount: counts.count)
    for (ordinal, count) in counts.enumerated() {
      for _ in 0..<count {
        guard depth < Self.depthMax, try hasNext() else {
          throw malformed("a collection is incomplete, or nested too deeply")
        }
        let slot = Int(try read { try $0.number(Int64.self) })
        try value.add(readValue(depth: depth + 1), at: slot, toCollection: ordinal)
      }
    }
    return value
  }

  func malformed(_ reason: String) -> ReplicationError {
    ReplicationError(
      .damagedLog, "\(parts.name) is corrupt: \(reason). Use another copy of the backup")
  }
}
