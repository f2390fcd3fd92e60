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
///  slots  | 5 | u8 owner | u8 remains | u32 end | u32 leaving | u64 attempt | u64 stream |
///         |   | u64 taken | u64 time |
///  watched| 6 | u64 changes | u64 swept at | u32 count | count x
///         |   | u64 change | u64 until | u32 key bytes | key |
///  seed   | 7 | u64 seed |
///  rounds | 8 | u32 of arrival | u32 of departure |
///  rules  | 9 | u32 cluster version |
///  waiters|10 | see `WaitQueues.encode` |
///  ttls   |11 | u32 piece bytes | piece |                    of the hash begun before
///  scripts|12 | see `ScriptState.encode` |
///  stored |13 | see `StoredScripts.encode` |
///  place  |14 | `SlotAssignment` |
///  locks  |15 | u32 piece bytes | piece |                    of the `TransactionState`
///  evicted|16 | u64 highest evicted session |
/// ```
///
/// Little-endian. The head comes first, and once; nothing follows the end. The key count and the
/// digest are verified at the end, which detects a lost part.
///
/// - Keys come in the order of their hashes, except those that change while the snapshot is read.
///   Without such changes, all replicas write the same bytes. Readers take keys in any order.
/// - `total` counts the bytes of a string or the items of a collection, whose pieces hold whole items.
///   A value longer than a piece continues in the next records, which may be in the next part.
/// - From cluster version 3, the expiry times of a hash's fields follow the fields in `ttls` records.
///   They count as items of the hash.
/// - The head's session is the newest ID. The live sessions follow, sorted by ID.
/// - `seed` precedes all keys. It is missing if the log began before seeds were random.
/// - `slots` is present if the shard took part in a migration, followed by `rounds` unless both are
///   0; see `SlotOwnership`.
/// - `rules` is present above cluster version 1, except in copies for backups and jobs: no log
///   continues from those, and the first release can then read them.
/// - `waiters` is present once a client has blocked at cluster version 3, except in those copies.
/// - `scripts` is present once scripts have used TIME or subscriber counts at cluster version 3,
///   except in those copies.
/// - `stored` follows it if the shard stores scripts (cluster version 4), except in those copies.
/// - `place` and `locks` are of cluster version 5. Those copies have no `locks`, and `place` only with
///   patterns of `--keep-together`.
/// - `evicted` is of cluster version 6, and not in those copies.
/// - Format 1 had no sessions and format 2 no watched keys. Only builds before the first release
///   wrote them.
enum SnapshotFormat {
  static let version: UInt8 = 3
  static let pieceBytesMax = 1 << 20
  static let noDeadline = UInt64.max

  enum Record: UInt8 {
    case head, key, more, end, client, slots, watched, seed, rounds, rules, waiters, fieldTTLs,
      scripts, storedScripts, assignment, transactions, evicted
  }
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
    current?.abort()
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
    if restorer == nil {
      guard keyCount == 0 else {
        throw StoreError(.damagedSnapshot, "a snapshot can only be restored into an empty shard")
      }
      restorer = SnapshotRestorer()
    }
    do {
      try restorer!.take(part, into: &shard, &sessions)
    } catch {
      throw StoreError(.damagedSnapshot, "the shard's snapshot is corrupt: \(error.description)")
    }
  }
}

/// Encodes a shard's snapshot from its table, and ends the table's snapshot when it is released.
final class ShardSnapshot: SnapshotSource {
  private let owner: StoreShard
  let head: Table.Sums
  private let sessions: ClientSessions
  private let ownership: SlotOwnership
  private let watched: WatchedKeys
  /// Encoded at once, because waiters change in place.
  private var waiters = Reply()
  private let scripts: ScriptState
  /// What is left to write of the encoded transactions.
  private var transactions: ArraySlice<UInt8> = []
  private let seed: UInt64?
  private let clusterVersion: ClusterVersion
  private var sessionsWritten = 0
  private var hasBegun = false
  private var hasEnded = false
  /// Whether it was aborted before everything was read.
  private(set) var wasAborted = false
  /// Whether it is an export, and not for the replication layer.
  var isLent = false

  /// Whether the table is free for another snapshot.
  var isOver: Bool { hasEnded }

  init(_ owner: StoreShard) {
    self.owner = owner
    sessions = owner.sessions
    ownership = owner.shard.ownership
    watched = owner.shard.table.watched
    if owner.shard.waiters.hasCounted { owner.shard.waiters.encode(into: &waiters) }
    if !owner.shard.waiters.isEmpty { Coverage.mark(.snapshotWithBlockedClient) }
    if owner.openTransactionCount > 0 { Coverage.mark(.snapshotWithOpenTransaction) }
    scripts = owner.shard.scripts
    if !owner.shard.transactions.isEmpty, owner.plantedBug != .snapshotOmitsLocks {
      var encoded = Reply()
      owner.shard.transactions.encode(to: &encoded)
      transactions = encoded.bytes[...]
    }
    seed = owner.shard.table.randomSeed
    clusterVersion = owner.clusterVersion
    head = owner.shard.table.beginSnapshot()
  }

  deinit { abort() }

  /// Aborts the snapshot, unless it was read to the end.
  func abort() {
    guard !hasEnded else { return }
    hasEnded = true
    wasAborted = true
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
      if let evictedThrough = sessions.evictedThrough, !isLent {
        part.append(SnapshotFormat.Record.evicted.rawValue)
        part.append(littleEndian: evictedThrough)
      }
      if scripts.isUsed, !isLent {
        part.append(SnapshotFormat.Record.scripts.rawValue)
        scripts.encode(into: &part)
      }
      if !scripts.stored.isEmpty, !isLent {
        part.append(SnapshotFormat.Record.storedScripts.rawValue)
        scripts.stored.encode(into: &part)
      }
      if ownership != SlotOwnership() { ownership.encode(into: &part) }
      if isLent ? !ownership.assignment.patterns.isEmpty : ownership.assignment != SlotAssignment()
      {
        part.append(SnapshotFormat.Record.assignment.rawValue)
        ownership.assignment.encode(to: &part)
      }
      if watched.hasCounted {
        part.append(SnapshotFormat.Record.watched.rawValue)
        watched.encode(into: &part)
      }
      if waiters.byteCount > 0, !isLent {
        part.append(SnapshotFormat.Record.waiters.rawValue)
        part.append(waiters)
      }
    }
    let pieceBytes = max(1, min(byteCountTarget, SnapshotFormat.pieceBytesMax))
    let start = part.byteCount
    while !isLent, !transactions.isEmpty, part.byteCount - start < byteCountTarget {
      part.append(SnapshotFormat.Record.transactions.rawValue)
      part.append(sized: Array(transactions.prefix(pieceBytes)))
      transactions = transactions.dropFirst(pieceBytes)
    }
    while sessionsWritten < sessions.count, part.byteCount - start < byteCountTarget {
      part.append(SnapshotFormat.Record.client.rawValue)
      sessions.encode(sessionsWritten, into: &part)
      sessionsWritten += 1
    }
    // The table's pieces end with the leaves of a tree, which differ between replicas. So a record takes
    // further pieces until it is full, or its value ends.
    var open: (sizePosition: Int, isDeadlines: Bool, room: Int)?
    while open != nil || part.byteCount - start < byteCountTarget {
      let isMore = owner.shard.table.nextPiece(byteCount: open?.room ?? pieceBytes) { piece in
        let continued = open?.isDeadlines == piece.isDeadlines ? open : nil
        let position = continued?.sizePosition ?? Self.beginRecord(of: piece, in: &part)
        let room = (continued?.room ?? pieceBytes) - piece.bytes.byteCount
        part.append(piece.bytes)
        part.setSize(pieceBytes - room, at: position)
        open = room > 0 && !piece.isLast ? (position, piece.isDeadlines, room) : nil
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

  /// Appends a record without its piece, and returns the position of the piece's size.
  private static func beginRecord(of piece: borrowing Table.Piece, in part: inout Reply) -> Int {
    guard piece.offset == 0 else {
      part.append((piece.isDeadlines ? SnapshotFormat.Record.fieldTTLs : .more).rawValue)
      return part.beginSized()
    }
    part.append(SnapshotFormat.Record.key.rawValue)
    part.append(piece.kind)
    part.append(littleEndian: piece.deadline)
    part.append(littleEndian: UInt32(piece.key.byteCount))
    part.append(littleEndian: piece.total)
    let position = part.beginSized()
    part.append(piece.key)
    return position
  }
}
