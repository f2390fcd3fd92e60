import CycladesPlanted
public import CycladesStateMachine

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
    guard exchange(&restorer!.workspaceRecords, with: []).allSatisfy(participant.workspaces.restore)
    else {
      throw StoreError(.damagedSnapshot, "the shard's snapshot has a corrupt staged value")
    }
    if let state = restorer!.transactionState.take() { participant.restore(state) }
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
  private var workspaces: Workspaces.Snapshot?
  private let seed: UInt64?
  private let clusterVersion: ClusterVersion
  private var sessionsWritten = 0
  private var hasBegun = false
  private var hasEnded = false
  /// Whether it was aborted before everything was read.
  private(set) var wasAborted = false
  /// Whether it is an export, and not for the replication layer.
  var isExport = false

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
    let open = owner.participant.snapshot()
    if !open.isEmpty, !planted("snapshotOmitsLocks") {
      var encoded = Reply()
      open.encode(to: &encoded)
      transactions = encoded.bytes[...]
    }
    workspaces = owner.participant.workspaces.snapshot()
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
    workspaces = nil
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
      if clusterVersion.has(.recordedVersion), !isExport {
        part.append(SnapshotFormat.Record.rules.rawValue)
        part.append(littleEndian: clusterVersion.rawValue)
      }
      if let evictedThrough = sessions.evictedThrough, !isExport {
        part.append(SnapshotFormat.Record.evicted.rawValue)
        part.append(littleEndian: evictedThrough)
      }
      if scripts.isUsed, !isExport {
        part.append(SnapshotFormat.Record.scripts.rawValue)
        scripts.encode(into: &part)
      }
      if !scripts.stored.isEmpty, !isExport {
        part.append(SnapshotFormat.Record.storedScripts.rawValue)
        scripts.stored.encode(into: &part)
      }
      if ownership != SlotOwnership() { ownership.encode(into: &part) }
      if isExport
        ? !ownership.assignment.patterns.isEmpty : ownership.assignment != SlotAssignment()
      {
        part.append(SnapshotFormat.Record.assignment.rawValue)
        ownership.assignment.encode(to: &part)
      }
      if watched.hasCounted {
        part.append(SnapshotFormat.Record.watched.rawValue)
        watched.encode(into: &part)
      }
      if waiters.byteCount > 0, !isExport {
        part.append(SnapshotFormat.Record.waiters.rawValue)
        part.append(waiters)
      }
    }
    let pieceBytes = max(1, min(byteCountTarget, SnapshotFormat.pieceBytesMax))
    let start = part.byteCount
    while !isExport, !transactions.isEmpty, part.byteCount - start < byteCountTarget {
      part.append(SnapshotFormat.Record.transactions.rawValue)
      part.append(sized: Array(transactions.prefix(pieceBytes)))
      transactions = transactions.dropFirst(pieceBytes)
    }
    if isExport { workspaces = nil }
    while part.byteCount - start < byteCountTarget,
      let record = workspaces?.next(byteCountTarget: pieceBytes)
    {
      part.append(SnapshotFormat.Record.workspace.rawValue)
      part.append(sized: record)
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
