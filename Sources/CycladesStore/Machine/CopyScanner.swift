internal import CycladesStateMachine

/// Reads what the copy of a shard says about its hash slots, without restoring it.
///
/// It skips the rest of a part that it cannot parse. Corruption is for the restore to detect.
package struct CopyScanner {
  /// The keys so far that are not in the expected slots.
  package private(set) var foreignKeyCount = 0
  private let slots: Range<Int>
  private var ownership = SlotOwnership()

  /// - Parameter slots: the slots that are taken from the copy.
  package init(slots: Range<Int>) { self.slots = slots }

  /// The patterns of `--keep-together`. Like the next two, this is known after the first part.
  package var keptPatterns: [[UInt8]] { ownership.assignment.patterns }

  /// Whether the copy has keys that a split has moved, and that the shard had not deleted yet.
  package var hasLeftoverKeys: Bool { ownership.hasLeftoverKeys }

  /// False if the shard knew that its slots were others.
  package func mayOwn(exactly slots: Range<Int>) -> Bool { ownership.mayBe(slots) }

  package mutating func take(_ part: [UInt8]) { try? scan(part.rawSpan) }

  private mutating func scan(_ part: RawSpan) throws(RecordError) {
    var reader = ByteReader(part)
    var sessions = ClientSessions()
    while !reader.isAtEnd {
      switch SnapshotFormat.Record(rawValue: try reader.integer()) {
      case .head:
        let version: UInt8 = try reader.integer()
        _ = try reader.span(version > 1 ? 32 : 24)
      case .seed, .rounds: _ = try reader.span(8)
      case .slots: ownership = try SlotOwnership(&reader)
      case .assignment: ownership.assignment = try SlotAssignment(from: &reader)
      case .watched: _ = try WatchedKeys(&reader)
      case .client:
        sessions.lastID = .max
        try sessions.decode(&reader)
      case .key:
        _ = try reader.span(9)
        let keyBytes: UInt32 = try reader.integer()
        _ = try reader.span(8)
        let pieceBytes: UInt32 = try reader.integer()
        let key = try reader.span(keyBytes)
        if !slots.contains(Int(ownership.slot(of: key).rawValue)) { foreignKeyCount += 1 }
        _ = try reader.span(pieceBytes)
      case .more, .fieldTTLs:
        let pieceBytes: UInt32 = try reader.integer()
        _ = try reader.span(pieceBytes)
      default: return
      }
    }
  }
}

extension StoreShard {
  /// The number of keys in some slots, without those that a split has left behind.
  ///
  /// - Complexity: O(*n*).
  package func ownKeyCount(inSlots includes: (Int) -> Bool) -> Int {
    var count = 0
    let ownership = shard.ownership
    _ = shard.table.scan(from: 0, count: .max) { key, _ in
      if ownership.owns(key), includes(Int(ownership.slot(of: key).rawValue)) { count += 1 }
    }
    return count
  }
}
