internal import CycladesReplication

/// How keys travel from one shard to another when slots move: in parts, each a whole number of records
/// and an entry of the target's log.
///
/// ```
///  gone     | 0 | u32 key bytes | key |                      the source has no such key
///  piece    | 1 | u8 kind | u64 deadline | u64 offset | u32 key bytes | u32 piece bytes | key | piece |
///  sessions | 2 | u64 last session |                         those that follow are all there are
///  client   | 3 | as in a snapshot |
///  watched  | 4 | as in a snapshot |                         behind all keys
/// ```
///
/// Little-endian. A piece holds a key and some of its value: bytes of a string, whole items of a
/// collection. The one at offset 0 takes the place of whatever the key had; each record says by itself
/// where it belongs, so nothing has to be remembered between parts.
enum KeyTransfer {
  enum Record: UInt8 { case gone, piece, sessions, client, watched }

  /// Takes in the records of a part; trusts no byte of them.
  static func take(
    _ part: RawSpan, into shard: inout Shard, _ sessions: inout ClientSessions
  ) throws(StoreError) {
    var reader = SnapshotReader(part)
    while !reader.isAtEnd {
      guard let record = Record(rawValue: try reader.integer()) else {
        throw reader.damage("a record of no kind")
      }
      switch record {
      case .gone:
        let size: UInt32 = try reader.integer()
        _ = shard.table.remove(try reader.bytes(size))
      case .piece: try takePiece(&reader, &shard)
      case .sessions:
        sessions = ClientSessions()
        sessions.lastID = try reader.integer()
      case .client: try sessions.decode(&reader)
      case .watched: shard.table.watched = try WatchedKeys(&reader)
      }
    }
  }

  private static func takePiece(
    _ reader: inout SnapshotReader, _ shard: inout Shard
  ) throws(StoreError) {
    let stored: UInt8 = try reader.integer()
    let ends: UInt64 = try reader.integer()
    let offset: UInt64 = try reader.integer()
    let keyBytes: UInt32 = try reader.integer()
    let pieceBytes: UInt32 = try reader.integer()
    let key = try reader.bytes(keyBytes)
    let piece = try reader.bytes(pieceBytes)
    let kind = ValueKind(stored: stored)
    guard kind.isKnown, kind != .string || stored == 0 && offset <= UInt64(shard.valueBytesMax)
    else { throw reader.damage("a key with impossible values") }
    if offset == 0 {
      _ = shard.table.remove(key)
    } else {
      // It may have come to its end while the rest was on its way.
      guard let begun = shard.table.find(key)?.kind else { return }
      guard ValueKind(stored: begun) == kind else {
        throw reader.damage("a piece that does not fit")
      }
    }
    let deadline = ends == SnapshotFormat.noDeadline ? nil : Optional(ends)
    if kind == .string {
      guard shard.table.find(key)?.value.byteCount ?? 0 == Int(offset),
        Int(offset) + piece.byteCount <= shard.valueBytesMax
      else { throw reader.damage("a piece that does not fit") }
      if offset == 0 {
        shard.table.put(key, piece, deadline: deadline)
      } else if !piece.isEmpty {
        _ = shard.table.write(key, at: Int(offset), piece)
      }
      return
    }
    guard shard.count(of: key) == Int(clamping: offset) else {
      throw reader.damage("a piece that does not fit")
    }
    let count = shard.table.edit(key, kind, creates: true) { edit in
      if stored != kind.rawValue { edit.markLarge() }
      return edit.append(run: piece, isScored: kind == .sortedSet)
    }
    guard count ?? nil != nil else { throw reader.damage("items that are none") }
    if offset == 0, deadline != nil { shard.table.setDeadline(key, deadline) }
  }
}

extension Shard {
  /// Appends the value of a key, or that there is none, from an offset on: about `byteCount` bytes of it,
  /// but at least one item. Returns where to go on; `nil` when that was all.
  func appendPiece(
    of key: RawSpan, from offset: Int, byteCount: Int, to part: inout Reply
  ) -> Int? {
    guard let entry = table.find(key) else {
      part.append(KeyTransfer.Record.gone.rawValue)
      part.append(littleEndian: UInt32(key.byteCount))
      part.append(key)
      return nil
    }
    func append(_ piece: RawSpan) {
      part.append(KeyTransfer.Record.piece.rawValue)
      part.append(entry.kind)
      part.append(littleEndian: entry.deadline ?? SnapshotFormat.noDeadline)
      part.append(littleEndian: UInt64(offset))
      part.append(littleEndian: UInt32(key.byteCount))
      part.append(littleEndian: UInt32(piece.byteCount))
      part.append(key)
      part.append(piece)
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
      next = offset + run.count
      append(run.bytes)
    }
    return next < total ? next : nil
  }
}

extension ClientSessions {
  /// Replies of one session that are passed on, in bytes: beyond it they are taken for too large to be
  /// kept, so that a session fits into an entry of the log.
  private static let repliesMax = 256 << 10

  /// Appends one session as a record.
  func encodeForTransfer(_ index: Int, into part: inout Reply) {
    part.append(KeyTransfer.Record.client.rawValue)
    // The other shard's log has slots of its own, and may be far behind: none of these is the newest there.
    encode(index, into: &part, lastSlot: 0, repliesMax: Self.repliesMax)
  }
}

/// The keys of slots that are leaving, read out part by part while the shard changes.
///
/// First every key once, in the order of their hashes; then those that changed meanwhile, and again.
package struct DepartingKeys {
  private let firstSlot: Int
  /// Where to go on among all keys; `nil` when all were visited.
  private var position: UInt64?
  private var queue: ArraySlice<[UInt8]> = []
  /// How often those that had changed meanwhile were taken into the queue, after all were read once.
  private(set) var passCount = 0
  /// How much of the first key in the queue was read.
  private var offset = 0
  /// The sessions as they were when no key changed any more, and how many of them were read. Others begin
  /// meanwhile, for the slots that stay.
  private var departing: (sessions: ClientSessions, readCount: Int)?

  /// Keys that are looked at together, and how often for one part: most may not be leaving.
  private static let keysPerLook = 256
  private static let looksMax = 16

  /// - Parameter isWhole: whether to begin with all keys, and not with those that changed.
  package init(firstSlot: Int, isWhole: Bool) {
    self.firstSlot = firstSlot
    position = isWhole ? 0 : nil
  }

  /// Whether all keys were read once, and no more than `count` have changed since.
  package func isNearEnd(of store: StoreShard, count: Int) -> Bool {
    position == nil && (passCount > 0 || queue.isEmpty)
      && queue.count + (store.shard.changes?.count ?? 0) <= count
  }

  /// The next part, of about `byteCountTarget` bytes; empty when there is nothing to tell just now.
  package mutating func next(of store: StoreShard, byteCountTarget: Int) -> [UInt8] {
    var part = Reply()
    var looks = 0
    while part.byteCount < byteCountTarget {
      guard let key = queue.first else {
        guard looks < Self.looksMax, refill(from: store) else { break }
        looks += 1
        continue
      }
      // What has changed since it was begun comes again, from its beginning.
      if offset > 0, store.shard.changes?.contains(key) == true {
        (offset, queue) = (0, queue.dropFirst())
        continue
      }
      let next = store.shard.appendPiece(
        of: key.rawSpan, from: offset, byteCount: byteCountTarget, to: &part)
      offset = next ?? 0
      if next == nil { queue = queue.dropFirst() }
    }
    return part.bytes
  }

  /// The next part when nothing changes any more: the rest of the keys, then the sessions of clients.
  /// `isLast` when nothing follows.
  package mutating func nextOfLast(
    of store: StoreShard, byteCountTarget: Int
  ) -> (part: [UInt8], isLast: Bool) {
    var part = Reply()
    if departing == nil {
      part.append(contentsOf: next(of: store, byteCountTarget: byteCountTarget))
      // Watched keys may take 8 MiB, for which there is no room behind a long element.
      guard isNearEnd(of: store, count: 0), part.byteCount <= byteCountTarget else {
        return (part.bytes, false)
      }
      part.append(KeyTransfer.Record.watched.rawValue)
      store.shard.table.watched.encode(from: firstSlot, into: &part)
      part.append(KeyTransfer.Record.sessions.rawValue)
      part.append(littleEndian: store.sessions.lastID)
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
    let next = store.shard.table.scan(from: start, count: Self.keysPerLook) { key, _ in
      if KeySlot(key).rawValue >= firstSlot { found.append(key.array) }
    }
    position = next == 0 ? nil : next
    queue = found[...]
    return true
  }
}

/// What the leader of a shard needs to know to move slots.
extension StoreShard {
  /// Whether the slots from one on are not served here any more.
  package func isFrozen(from slot: Int) -> Bool { shard.custody.end <= slot }

  /// Where the slots end that are left, when keys of others still are, too; `nil` when none are.
  package var endBeforeRemains: Int? { shard.custody.hasRemains ? shard.custody.end : nil }

  /// Where the slots end of a shard that has given some away; `nil` of any other.
  package var endOfSlots: Int? { shard.custody.isCut ? shard.custody.end : nil }

  /// Whether any slots are here: not of a spare shard that nothing was handed to.
  package var hasSlots: Bool { shard.custody.isOwner }

  /// The round of the split that brought them, if one did.
  package var arrivalRound: UInt32 { shard.custody.arrivalRound }

  /// What the shard's log, or that of a shard which it was a part of, began with, if it did.
  var drawnSeed: UInt64? { shard.table.drawnSeed }

  /// The time of the log, in milliseconds since 1970.
  package var logTime: UInt64 { shard.table.sums.time }

  /// Whether everything that changed since an attempt began is known here, and nobody took any of it.
  package func knowsChanges(since attempt: UInt64) -> Bool {
    shard.changes?.attempt == attempt && shard.changes?.isTaken == false
  }

  /// Whether changes are noted for an attempt.
  package func notesChanges(for attempt: UInt64) -> Bool { shard.changes?.attempt == attempt }

  /// Counts some more of the keys that leave; false when there is nothing left to count. To be called now and
  /// then while slots move: ``ownBytes`` and ``keyCounts`` reckon with what was counted.
  package func countDeparting() -> Bool { shard.table.countDeparting(256) }

  /// Some keys of slots that went to another shard, found from a position on, and where to go on.
  package func remains(from position: UInt64, count: Int) -> (keys: [[UInt8]], next: UInt64) {
    var (keys, byteCount, next) = ([[UInt8]](), 0, position)
    // A few at a time, for all of them have to fit into one entry of the log.
    for _ in 0..<max(1, count / 16) where byteCount < 1 << 20 {
      next = shard.table.scan(from: next, count: 16) { key, _ in
        guard !shard.custody.owns(key) else { return }
        keys.append(key.array)
        byteCount += key.byteCount
      }
      if next == 0 { break }
    }
    return (keys, next)
  }
}
