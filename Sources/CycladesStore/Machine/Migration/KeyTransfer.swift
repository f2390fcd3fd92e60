internal import CycladesPlanted
internal import CycladesStateMachine

/// The format in which keys migrate between shards: parts made of whole records, each part one
/// entry of the target's log.
///
/// ```
///  gone     | 0 | u32 key bytes | key |                      the source has no such key
///  piece    | 1 | u8 kind | u64 deadline | u64 offset | u32 key bytes | u32 piece bytes |
///           |   | key | piece |
///  sessions | 2 | u64 last session |                         the target drops its sessions first
///  client   | 3 | as in a snapshot |
///  watched  | 4 | as in a snapshot |                         after all keys
///  fields   | 5 | u8 is first | u64 deadline | u32 key bytes | u32 piece bytes | key |
///           |   | { u64 deadline | u32 field bytes | u32 value bytes | field | value } ... |
///  place    | 6 | `SlotAssignment` |                         from cluster version 5
///  evicted  | 7 | u64 highest evicted session |              from version 6, after `sessions`
/// ```
///
/// Little-endian. A piece holds a key and some of its value: bytes of a string, or whole items of a
/// collection. The piece at offset 0 replaces the key's old value. Each record states where it
/// belongs, so the target keeps no state between parts. From cluster version 3, `fields` records
/// take the place of pieces for a hash with field TTLs.
///
/// Pieces are part of replies that audits compare, so where they end must depend on the value alone.
/// That holds from cluster version 6.
enum KeyTransfer {
  enum Record: UInt8 { case gone, piece, sessions, client, watched, fields, assignment, evicted }

  /// Where the next piece of a value begins.
  enum Position: Equatable {
    /// In bytes or items.
    case offset(Int)
    case field([UInt8])

    static let start = offset(0)
  }

  /// Applies the records of a part, validating every byte.
  static func take(
    _ part: RawSpan, into shard: inout Shard, _ sessions: inout ClientSessions
  ) throws(RecordError) {
    var reader = ByteReader(part)
    while !reader.isAtEnd {
      guard let record = Record(rawValue: try reader.integer()) else {
        throw reader.damage(.unknownRecord)
      }
      switch record {
      case .gone:
        let size: UInt32 = try reader.integer()
        _ = shard.table.remove(try reader.span(size))
      case .piece: try takePiece(&reader, &shard)
      case .fields: try takeFields(&reader, &shard)
      case .sessions:
        sessions.removeAll(lastID: try reader.integer(), shard.clusterVersion)
      case .assignment:
        shard.clusterVersion = max(shard.clusterVersion, VersionGate.assignedSlots.version)
        shard.ownership.assignment = try SlotAssignment(from: &reader)
      case .evicted: sessions.evictedThrough = try reader.integer() as UInt64
      case .client: try sessions.decode(&reader)
      case .watched: shard.table.watched = try WatchedKeys(&reader)
      }
    }
  }

  /// Appends a `piece` record.
  static func append(
    _ piece: RawSpan, of key: RawSpan, kind: UInt8, deadline: UInt64?, at offset: Int,
    to part: inout Reply
  ) {
    part.append(Record.piece.rawValue)
    part.append(kind)
    part.append(littleEndian: deadline ?? SnapshotFormat.noDeadline)
    part.append(littleEndian: UInt64(offset))
    part.append(littleEndian: UInt32(key.byteCount))
    part.append(littleEndian: UInt32(piece.byteCount))
    part.append(key)
    part.append(piece)
  }

  private static func takePiece(
    _ reader: inout ByteReader, _ shard: inout Shard
  ) throws(RecordError) {
    let stored: UInt8 = try reader.integer()
    let expiry: UInt64 = try reader.integer()
    let offset: UInt64 = try reader.integer()
    let keyBytes: UInt32 = try reader.integer()
    let pieceBytes: UInt32 = try reader.integer()
    let key = try reader.span(keyBytes)
    let piece = try reader.span(pieceBytes)
    let kind = ValueKind(stored: stored)
    guard kind.isKnown, kind != .string || stored == 0 && offset <= UInt64(shard.valueBytesMax)
    else { throw reader.damage(.invalidKey) }
    if offset == 0 {
      _ = shard.table.remove(key)
    } else {
      // The key may have expired while the rest was in transit.
      guard let begun = shard.table.find(key)?.kind else { return }
      guard ValueKind(stored: begun) == kind else {
        throw reader.damage(.mismatchedPiece)
      }
    }
    let deadline = expiry == SnapshotFormat.noDeadline ? nil : Optional(expiry)
    if kind == .string {
      guard shard.table.find(key)?.value.byteCount ?? 0 == Int(offset),
        Int(offset) + piece.byteCount <= shard.valueBytesMax
      else { throw reader.damage(.mismatchedPiece) }
      if offset == 0 {
        shard.table.put(key, piece, deadline: deadline)
      } else if !piece.isEmpty {
        _ = shard.table.write(key, at: Int(offset), piece)
      }
      return
    }
    guard shard.count(of: key) == Int(clamping: offset) else {
      throw reader.damage(.mismatchedPiece)
    }
    let count = shard.table.edit(key, kind, creates: true) { edit in
      if stored != kind.rawValue { edit.markLarge() }
      return edit.append(run: piece, isScored: kind == .sortedSet)
    }
    guard count ?? nil != nil else { throw reader.damage(.invalidItems) }
    if offset == 0, deadline != nil { shard.table.setDeadline(key, deadline) }
  }
}

extension Shard {
  /// Appends about `byteCount` bytes of a key's value from a position, but at least one item, or a
  /// record that the key is missing. Returns the next position; `nil` at the end.
  func appendPiece(
    of key: RawSpan, as name: [UInt8]? = nil, from position: KeyTransfer.Position, byteCount: Int,
    to part: inout Reply
  ) -> KeyTransfer.Position? {
    guard let name else { return appendPiece(of: key, key, position, byteCount, &part) }
    return appendPiece(of: key, name.rawSpan, position, byteCount, &part)
  }

  private func appendPiece(
    of source: RawSpan, _ key: RawSpan, _ position: KeyTransfer.Position, _ byteCount: Int,
    _ part: inout Reply
  ) -> KeyTransfer.Position? {
    guard let entry = table.find(source) else {
      part.append(KeyTransfer.Record.gone.rawValue)
      part.append(littleEndian: UInt32(key.byteCount))
      part.append(key)
      return nil
    }
    guard case .offset(let offset) = position, !entry.hasFieldTTLs else {
      let first: [UInt8]? = if case .field(let name) = position { name } else { nil }
      return appendFields(of: key, entry, from: first, byteCount: byteCount, to: &part)
        .map { .field($0) }
    }
    func append(_ piece: RawSpan) {
      KeyTransfer.append(
        piece, of: key, kind: entry.kind, deadline: entry.deadline, at: offset, to: &part)
    }
    let next: Int
    let total: Int
    if ValueKind(stored: entry.kind) == .string {
      total = entry.value.byteCount
      next = min(total, offset + max(1, byteCount))
      append(entry.value.extracting(offset..<next))
    } else {
      let items = Collection(entry)
      total = items.count
      let run = items.run(from: offset, byteCount: byteCount)
      var (end, size) = (offset + run.count, run.bytes.byteCount)
      append(run.bytes)
      let sizePosition = part.byteCount - size - key.byteCount - 4
      while end < total, clusterVersion.has(.contentOnlyResults), !planted("cutsAtLeaves") {
        let more = items.run(from: end, byteCount: byteCount - size)
        guard size + more.bytes.byteCount <= byteCount else { break }
        Coverage.mark(.pieceOfSeveralLeaves)
        part.append(more.bytes)
        (end, size) = (end + more.count, size + more.bytes.byteCount)
      }
      part.setSize(size, at: sizePosition)
      next = end
    }
    if offset > 0 { Coverage.mark(.valueOfSeveralPieces) }
    return next < total ? .offset(next) : nil
  }
}

extension ClientSessions {
  /// The most bytes of cached replies that migrate with one session, so that it fits into a log
  /// entry. The rest count as evicted.
  private static let repliesMax = 256 << 10

  /// Appends the records that precede the sessions.
  func encodeHeadForTransfer(into part: inout Reply) {
    part.append(KeyTransfer.Record.sessions.rawValue)
    part.append(littleEndian: lastID)
    guard let evictedThrough else { return }
    part.append(KeyTransfer.Record.evicted.rawValue)
    part.append(littleEndian: evictedThrough)
  }

  /// Appends one session as a record.
  func encodeForTransfer(_ index: Int, into part: inout Reply) {
    part.append(KeyTransfer.Record.client.rawValue)
    // The target's log has its own slot numbers, which may be far lower. With 0, no migrated
    // session looks newer than those opened there.
    encode(index, into: &part, lastSlot: 0, repliesMax: Self.repliesMax)
  }
}

/// Reads the keys of migrating slots part by part, while the shard keeps changing.
///
/// The first pass reads every key, in hash order. Each later pass reads the keys that changed
/// meanwhile.
package struct DepartingKeys {
  private let firstSlot: Int
  /// The scan cursor of the first pass; `nil` once that is complete.
  private var position: UInt64?
  private var queue: ArraySlice<[UInt8]> = []
  /// The number of passes over changed keys so far.
  private(set) var passCount = 0
  /// How much of the first key in the queue was read.
  private var read = KeyTransfer.Position.start
  /// The sessions as of the moment when the keys stopped changing, and how many of them were read.
  /// The source goes on opening sessions for the slots that stay.
  private var departing: (sessions: ClientSessions, readCount: Int)?

  /// The keys per scan, and the most scans per part: most keys may not be migrating.
  private static let keysPerScan = 256
  private static let scansMax = 16

  /// - Parameter isWhole: whether to begin with all keys rather than only the changed ones.
  package init(firstSlot: Int, isWhole: Bool) {
    self.firstSlot = firstSlot
    position = isWhole ? 0 : nil
  }

  /// Whether all keys were read once, and no more than `count` have changed since.
  package func isNearEnd(of store: StoreShard, count: Int) -> Bool {
    position == nil && (passCount > 0 || queue.isEmpty)
      && queue.count + (store.shard.changes?.count ?? 0) <= count
  }

  /// The next part, of about `byteCountTarget` bytes; empty if there is nothing to send right now.
  package mutating func next(of store: StoreShard, byteCountTarget: Int) -> [UInt8] {
    var part = Reply()
    var scans = 0
    while part.byteCount < byteCountTarget {
      guard let key = queue.first else {
        guard scans < Self.scansMax, refill(from: store) else { break }
        scans += 1
        continue
      }
      // A key that changed while it was being read is sent again from the start.
      if read != .start, store.shard.changes?.contains(key) == true {
        Coverage.mark(.keyChangedWhileMigrating)
        (read, queue) = (.start, queue.dropFirst())
        continue
      }
      let next = store.shard.appendPiece(
        of: key.rawSpan, from: read, byteCount: byteCountTarget, to: &part)
      read = next ?? .start
      if next == nil { queue = queue.dropFirst() }
    }
    return part.bytes
  }

  /// The next part once the slots are frozen: the remaining keys, then the client sessions.
  /// `isLast` is true if nothing follows. `end` is the end of the migrating slots.
  package mutating func nextOfLast(
    of store: StoreShard, byteCountTarget: Int, end: Int? = nil
  ) -> (part: [UInt8], isLast: Bool) {
    var part = Reply()
    if departing == nil {
      part.append(contentsOf: next(of: store, byteCountTarget: byteCountTarget))
      // Watched keys may take 8 MiB, which would not fit after a long element.
      guard isNearEnd(of: store, count: 0), part.byteCount <= byteCountTarget else {
        return (part.bytes, false)
      }
      if let end, store.clusterVersion.has(.assignedSlots) {
        var assignment = store.shard.ownership.assignment
        assignment.slots = firstSlot..<end
        part.append(KeyTransfer.Record.assignment.rawValue)
        assignment.encode(to: &part)
      }
      part.append(KeyTransfer.Record.watched.rawValue)
      store.shard.table.watched.encode(from: firstSlot, into: &part)
      store.sessions.encodeHeadForTransfer(into: &part)
      departing = (store.sessions, 0)
    }
    guard let (sessions, first) = departing else { preconditionFailure("set above") }
    var index = first
    while index < sessions.count, part.byteCount < byteCountTarget {
      sessions.encodeForTransfer(index, into: &part)
      index += 1
    }
    departing!.readCount = index
    return (part.bytes, index == sessions.count)
  }

  private mutating func refill(from store: StoreShard) -> Bool {
    guard let start = position else {
      queue = (store.shard.changes?.take() ?? [])[...]
      if queue.isEmpty { return false }
      passCount += 1
      return true
    }
    var found: [[UInt8]] = []
    let ownership = store.shard.ownership
    let next = store.shard.table.scan(from: start, count: Self.keysPerScan) { key, _ in
      if ownership.slot(of: key).rawValue >= firstSlot { found.append(key.array) }
    }
    position = next == 0 ? nil : next
    queue = found[...]
    return true
  }
}

/// What the leader of a shard needs to know to move slots.
extension StoreShard {
  /// Whether this shard has stopped serving the slots from this one on.
  package func isFrozen(from slot: Int) -> Bool { shard.ownership.end <= slot }

  /// The end of the shard's slots while keys of migrated slots are left in the table; otherwise
  /// `nil`.
  package var endWithLeftoverKeys: Int? {
    shard.ownership.hasLeftoverKeys ? shard.ownership.end : nil
  }

  /// The end of the shard's slots if it has given some away; otherwise `nil`.
  package var endOfSlots: Int? { shard.ownership.wasSplit ? shard.ownership.end : nil }

  /// False if the shard knows that its slots are others.
  package func mayOwn(exactly slots: Range<Int>) -> Bool { shard.ownership.mayBe(slots) }

  /// Whether the shard owns any slots. A spare shard does not.
  package var hasSlots: Bool { shard.ownership.isOwner }

  /// The round of the split that brought its slots, if one did.
  package var arrivalRound: UInt32 { shard.ownership.arrivalRound }

  /// The round from which its slots may next be split or merged.
  package var departureRound: UInt32 { shard.ownership.departureRound }

  package var slotsRound: UInt32 { max(arrivalRound, departureRound) }

  /// The slots that it last acquired, from cluster version 5.
  package var assignedSlots: Range<Int>? { shard.ownership.assignment.slots }

  /// The random hash seed from this shard's log, or inherited from the shard it was split from.
  var randomSeed: UInt64? { shard.table.randomSeed }

  /// The time of the log, in milliseconds since 1970.
  package var logTime: UInt64 { shard.table.sums.time }

  /// Whether this replica has recorded every change since an attempt began, and none was consumed.
  package func knowsChanges(since attempt: UInt64) -> Bool {
    shard.changes?.attempt == attempt && shard.changes?.isTaken == false
  }

  /// Whether changes are being recorded for an attempt.
  package func notesChanges(for attempt: UInt64) -> Bool { shard.changes?.attempt == attempt }

  /// Counts some more of the migrating keys; returns false when all are counted. Call it
  /// periodically during a migration: ``ownBytes`` and ``keyCounts`` subtract what was counted.
  package func countDeparting() -> Bool { shard.table.countDeparting(256) }

  /// Scans from a cursor for leftover keys of migrated slots; returns some, and the next cursor.
  package func leftoverKeys(from position: UInt64, count: Int) -> (keys: [[UInt8]], next: UInt64) {
    var (keys, byteCount, next) = ([[UInt8]](), 0, position)
    // A few at a time, because all of them must fit into one log entry.
    for _ in 0..<max(1, count / 16) where byteCount < 1 << 20 {
      next = shard.table.scan(from: next, count: 16) { key, _ in
        guard !shard.ownership.owns(key) else { return }
        keys.append(key.array)
        byteCount += key.byteCount
      }
      if next == 0 { break }
    }
    return (keys, next)
  }
}
