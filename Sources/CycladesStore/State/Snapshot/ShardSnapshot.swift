public import CycladesReplication

/// The snapshot format of a shard: a stream of records, cut into parts at record boundaries.
///
/// ```
///  head   | 0 | u8 version | u64 log time | u64 keys | u64 digest | u64 session |
///  key    | 1 | u8 kind | u64 deadline | u32 key bytes | u64 total | u32 piece bytes |
///         |   | key | piece |
///  more   | 2 | u32 piece bytes | piece |                    of the value begun before
///  end    | 3 |
///  client | 4 | u64 session | u64 floor | u64 last slot | u32 count | count x
///         |   | u64 sequence | u8 kept | u32 reply bytes | reply |
///  slots  | 5 | u8 owner | u8 remains | u32 end | u32 leaving | u64 attempt | u64 stream | u64 taken |
///         |   | u64 time |
///  watched| 6 | u64 changes | u64 looked at | u32 count | count x
///         |   | u64 change | u64 until | u32 key bytes | key |
///  seed   | 7 | u64 seed |
///  rounds | 8 | u32 of arrival | u32 of departure |
///  rules  | 9 | u32 cluster version |
/// ```
///
/// Little-endian. The head comes first, and once; nothing follows the end. The key count and the
/// digest are verified at the end, which detects a lost part.
///
/// - Keys come in no particular order. `total` counts the bytes of a string or the items of a
///   collection, whose pieces hold whole items. A value longer than a piece continues in the next
///   records, which may be in the next part.
/// - The head's session is the newest ID. The live sessions follow, sorted by ID.
/// - `seed` precedes all keys. It is missing if the log began before seeds were random.
/// - `slots` is present if the shard took part in a migration, followed by `rounds` unless both are
///   0; see `SlotOwnership`.
/// - `rules` is present above cluster version 1, except in copies for backups and jobs: no log
///   continues from those, and the first release can then read them.
/// - Format 1 had no sessions and format 2 no watched keys. Only builds before the first release
///   wrote them.
enum SnapshotFormat {
  static let version: UInt8 = 3
  static let pieceBytesMax = 1 << 20
  static let noDeadline = UInt64.max

  enum Record: UInt8 { case head, key, more, end, client, slots, watched, seed, rounds, rules }
}

extension StoreShard {
  /// A point-in-time snapshot, which can be read while commands go on.
  ///
  /// It is copy-on-write: a command that changes a key that was not read yet first keeps the old
  /// value for the snapshot. That is free if the value is replaced or removed, and copies that one
  /// value if it is edited in place. Nothing takes time in proportion to the shard.
  ///
  /// At most one snapshot is alive at a time. Releasing it ends it.
  public func snapshot() -> any SnapshotSource {
    // Abort a running export.
    current?.yield()
    let snapshot = ShardSnapshot(self)
    current = snapshot
    return snapshot
  }

  /// Restores the next part of a snapshot. The shard must be new, and have the seed of the one that
  /// wrote the snapshot.
  ///
  /// - Throws: ``StoreError/Code/damagedSnapshot`` if the bytes are corrupt. The shard is then
  ///   unusable.
  public func restore(_ part: RawSpan) throws(StoreError) {
    if restoration == nil {
      guard keyCount == 0 else { throw StoreError(.damagedSnapshot, "the shard is not empty") }
      restoration = Restoration()
    }
    try restoration!.take(part, into: &shard, &sessions)
  }
}

/// Encodes a shard's snapshot from its table, and ends the table's snapshot when it is released.
final class ShardSnapshot: SnapshotSource {
  private let owner: StoreShard
  let head: Table.Sums
  private let sessions: ClientSessions
  private let custody: Custody
  private let watched: WatchedKeys
  private let seed: UInt64?
  private let clusterVersion: ClusterVersion
  private var sessionsWritten = 0
  private var hasBegun = false
  private var hasEnded = false
  /// Whether it was aborted before everything was read.
  private(set) var hasYielded = false
  /// Whether it is an export, and not for the replication layer.
  var isLent = false

  /// Whether the table is free for another snapshot.
  var isOver: Bool { hasEnded }

  init(_ owner: StoreShard) {
    self.owner = owner
    sessions = owner.sessions
    custody = owner.shard.custody
    watched = owner.shard.table.watched
    seed = owner.shard.table.drawnSeed
    clusterVersion = owner.clusterVersion
    head = owner.shard.table.beginSnapshot()
  }

  deinit { yield() }

  /// Aborts the snapshot, unless it was read to the end.
  func yield() {
    guard !hasEnded else { return }
    hasEnded = true
    hasYielded = true
    owner.shard.table.endSnapshot()
  }

  func next(into part: inout Reply, byteCountTarget: Int) -> Bool {
    guard !hasEnded else { return false }
    if !hasBegun {
      hasBegun = true
      part.append(SnapshotFormat.Record.head.rawValue)
      part.append(SnapshotFormat.version)
      part.append(littleEndian: head.time)
      part.append(littleEndian: head.count)
      part.append(littleEndian: head.digest)
      part.append(littleEndian: sessions.lastID)
      if let seed {
        part.append(SnapshotFormat.Record.seed.rawValue)
        part.append(littleEndian: seed)
      }
      if clusterVersion > .v1, !isLent {
        part.append(SnapshotFormat.Record.rules.rawValue)
        part.append(littleEndian: clusterVersion.rawValue)
      }
      if custody != Custody() { custody.encode(into: &part) }
      if watched.hasCounted {
        part.append(SnapshotFormat.Record.watched.rawValue)
        watched.encode(into: &part)
      }
    }
    let pieceBytes = max(1, min(byteCountTarget, SnapshotFormat.pieceBytesMax))
    let start = part.byteCount
    while sessionsWritten < sessions.count, part.byteCount - start < byteCountTarget {
      part.append(SnapshotFormat.Record.client.rawValue)
      sessions.encode(sessionsWritten, into: &part)
      sessionsWritten += 1
    }
    while part.byteCount - start < byteCountTarget {
      let isMore = owner.shard.table.nextPiece(byteCount: pieceBytes) { piece in
        if piece.offset == 0 {
          part.append(SnapshotFormat.Record.key.rawValue)
          part.append(piece.kind)
          part.append(littleEndian: piece.deadline)
          part.append(littleEndian: UInt32(piece.key.byteCount))
          part.append(littleEndian: piece.total)
          part.append(littleEndian: UInt32(piece.bytes.byteCount))
          part.append(piece.key)
        } else {
          part.append(SnapshotFormat.Record.more.rawValue)
          part.append(littleEndian: UInt32(piece.bytes.byteCount))
        }
        part.append(piece.bytes)
      }
      guard isMore else {
        part.append(SnapshotFormat.Record.end.rawValue)
        hasEnded = true
        owner.shard.table.endSnapshot()
        break
      }
    }
    return true
  }
}

/// Rebuilds a shard's state from the parts of a snapshot, validating every byte.
struct Restoration {
  private var head: (time: UInt64, count: UInt64, digest: UInt64)?
  /// The partly restored value: its key, and how much of its total has arrived.
  private var open: (key: [UInt8], kind: ValueKind, taken: Int, total: Int)?
  private(set) var hasEnded = false
  /// Installed in the table only at the end, so that restoring a key does not count as a change.
  private var watched = WatchedKeys()

  mutating func take(
    _ part: RawSpan, into shard: inout Shard, _ sessions: inout ClientSessions
  ) throws(StoreError) {
    var reader = SnapshotReader(part)
    while !reader.isAtEnd {
      guard !hasEnded, let record = SnapshotFormat.Record(rawValue: try reader.integer()) else {
        throw reader.damage("a record of no kind")
      }
      guard (record == .head) == (head == nil) else { throw reader.damage("a head out of place") }
      switch record {
      case .head:
        let version: UInt8 = try reader.integer()
        guard (1...SnapshotFormat.version).contains(version) else {
          throw reader.damage("a version that is not known")
        }
        shard.custody = Custody()
        head = (try reader.integer(), try reader.integer(), try reader.integer())
        if version > 1 { sessions.lastID = try reader.integer() }
      case .key:
        try takeKey(&reader, &shard)
      case .more:
        try takeMore(&reader, &shard)
      case .client:
        guard open == nil else { throw reader.damage("a value cut short") }
        try sessions.decode(&reader)
      case .slots:
        shard.custody = try Custody(&reader)
      case .rounds:
        shard.custody.arrivalRound = try reader.integer()
        shard.custody.departureRound = try reader.integer()
      case .rules:
        shard.clusterVersion = ClusterVersion(rawValue: try reader.integer())
      case .watched:
        watched = try WatchedKeys(&reader)
      case .seed:
        guard shard.table.count == 0 else { throw reader.damage("a seed behind keys") }
        shard.table.draw(seed: try reader.integer())
      case .end:
        guard open == nil, let head, shard.table.count == head.count,
          shard.table.digest == head.digest
        else { throw reader.damage("other keys than the head announced") }
        // Set the time last: the snapshot may hold expired keys that were waiting to be removed.
        shard.table.takeOver(at: head.time)
        shard.table.watched = watched
        hasEnded = true
      }
    }
  }

  private mutating func takeKey(
    _ reader: inout SnapshotReader, _ shard: inout Shard
  ) throws(StoreError) {
    guard open == nil else { throw reader.damage("a value cut short") }
    let stored: UInt8 = try reader.integer()
    let ends: UInt64 = try reader.integer()
    let keyBytes: UInt32 = try reader.integer()
    let total: UInt64 = try reader.integer()
    let pieceBytes: UInt32 = try reader.integer()
    let key = try reader.bytes(keyBytes)
    let piece = try reader.bytes(pieceBytes)
    let kind = ValueKind(stored: stored)
    let deadline = ends == SnapshotFormat.noDeadline ? nil : Optional(ends)
    guard kind.isKnown, kind == .string ? stored == 0 && total <= shard.valueBytesMax : total > 0
    else { throw reader.damage("a key with impossible values") }
    let before = shard.table.count
    let taken: Int
    if kind == .string {
      shard.table.put(key, piece, deadline: deadline)
      taken = piece.byteCount
    } else {
      guard !shard.table.contains(key) else { throw reader.damage("a key that comes twice") }
      taken = try take(piece, key, kind, isLarge: stored != kind.rawValue, &reader, &shard)
      if deadline != nil { shard.table.setDeadline(key, deadline) }
    }
    guard shard.table.count == before + 1 else { throw reader.damage("a key that comes twice") }
    guard taken <= total, taken > 0 || total == 0 else { throw reader.damage("an odd piece") }
    if taken < total {
      let copy = (0..<key.byteCount).map { key.byte($0) }
      open = (copy, kind, taken, Int(clamping: total))
    }
  }

  private mutating func takeMore(
    _ reader: inout SnapshotReader, _ shard: inout Shard
  ) throws(StoreError) {
    let pieceBytes: UInt32 = try reader.integer()
    let piece = try reader.bytes(pieceBytes)
    guard let (key, kind, before, total) = open, !piece.isEmpty else {
      throw reader.damage("a piece of no value")
    }
    var taken = before
    if kind == .string {
      guard piece.byteCount <= total - before else { throw reader.damage("a piece too long") }
      _ = shard.table.write(key.rawSpan, at: before, piece)
      taken += piece.byteCount
    } else {
      taken += try take(piece, key.rawSpan, kind, isLarge: false, &reader, &shard)
    }
    guard taken <= total else { throw reader.damage("a piece too long") }
    open = taken == total ? nil : (key, kind, taken, total)
  }

  /// Appends items to a collection.
  private func take(
    _ piece: RawSpan, _ key: RawSpan, _ kind: ValueKind, isLarge: Bool,
    _ reader: inout SnapshotReader, _ shard: inout Shard
  ) throws(StoreError) -> Int {
    let count = shard.table.edit(key, kind, creates: true) { edit in
      if isLarge { edit.markLarge() }
      return edit.append(run: piece, isScored: kind == .sortedSet)
    }
    guard let count = count ?? nil else { throw reader.damage("items that are none") }
    return count
  }
}

/// Reads the fields of records, and refuses to read past the end.
struct SnapshotReader: ~Escapable {
  private let bytes: RawSpan
  private var position = 0

  @_lifetime(copy bytes)
  init(_ bytes: RawSpan) { self.bytes = bytes }

  var isAtEnd: Bool { position == bytes.byteCount }

  func damage(_ what: String) -> StoreError {
    StoreError(.damagedSnapshot, "a snapshot's part holds \(what), before byte \(position)")
  }

  @_lifetime(self: copy self)
  mutating func integer<T: FixedWidthInteger>() throws(StoreError) -> T {
    guard bytes.byteCount - position >= T.bitWidth / 8 else { throw damage("half a record") }
    var value: T = 0
    for index in 0..<T.bitWidth / 8 {
      value |= T(truncatingIfNeeded: bytes.byte(position + index)) << (8 * index)
    }
    position += T.bitWidth / 8
    return value
  }

  @_lifetime(self: copy self)
  @_lifetime(copy self)
  mutating func bytes(_ count: UInt32) throws(StoreError) -> RawSpan {
    guard bytes.byteCount - position >= Int(count) else { throw damage("half a record") }
    let start = position
    position += Int(count)
    return bytes.extracting(start..<position)
  }
}
