internal import CycladesStateMachine

/// Rebuilds a shard's state from the parts of a snapshot, validating every byte.
struct SnapshotRestorer {
  private var head: (time: UInt64, count: UInt64, digest: UInt64)?
  /// The partly restored value: its key, and how much of its total has arrived.
  private var open: (key: [UInt8], kind: ValueKind, taken: Int, total: Int)?
  /// The key whose value is still incomplete.
  var openKey: [UInt8]? { open?.key }
  private(set) var hasEnded = false
  /// Installed in the table only at the end, so that restoring a key does not count as a change.
  private var watched = WatchedKeys()
  private var transactions: [UInt8] = []
  /// Set at the end, for the shard's participant to take.
  var transactionState: TransactionState?
  /// Those of the last part, also for the participant.
  var workspaceRecords: [[UInt8]] = []

  mutating func take(
    _ part: RawSpan, into shard: inout Shard, _ sessions: inout ClientSessions
  ) throws(RecordError) {
    var reader = ByteReader(part)
    while !reader.isAtEnd {
      guard !hasEnded, let record = SnapshotFormat.Record(rawValue: try reader.integer()) else {
        throw reader.damage(.unknownRecord)
      }
      guard (record == .head) == (head == nil) else { throw reader.damage(.misplacedHead) }
      switch record {
      case .head:
        let version: UInt8 = try reader.integer()
        guard (1...SnapshotFormat.version).contains(version) else {
          throw reader.damage(.unknownFormat)
        }
        shard.ownership = SlotOwnership()
        head = (try reader.integer(), try reader.integer(), try reader.integer())
        shard.table.expect(head?.count ?? 0)
        if version > 1 { sessions.lastID = try reader.integer() }
      case .key:
        try takeKey(&reader, &shard)
      case .more, .fieldTTLs:
        try takeMore(&reader, &shard, isDeadlines: record == .fieldTTLs)
      case .client:
        guard open == nil else { throw reader.damage(.incompleteValue) }
        try sessions.decode(&reader)
      case .evicted:
        sessions.evictedThrough = try reader.integer() as UInt64
      case .slots:
        shard.ownership = try SlotOwnership(&reader)
      case .rounds:
        shard.ownership.arrivalRound = try reader.integer()
        shard.ownership.departureRound = try reader.integer()
      case .assignment:
        shard.ownership.assignment = try SlotAssignment(from: &reader)
      case .transactions:
        transactions += try reader.sizedBytes()
      case .workspace:
        workspaceRecords.append(try reader.sizedBytes())
      case .rules:
        shard.clusterVersion = ClusterVersion(rawValue: try reader.integer())
      case .scripts:
        try shard.scripts.restore(&reader)
      case .storedScripts:
        shard.scripts.stored = try StoredScripts(&reader)
      case .watched:
        watched = try WatchedKeys(&reader)
      case .waiters:
        shard.waiters = try WaitQueues(&reader)
        shard.updateEventRecording()
      case .seed:
        guard shard.table.count == 0 else { throw reader.damage(.misplacedSeed) }
        shard.table.reseed(to: try reader.integer())
      case .end:
        guard open == nil, let head, shard.table.count == head.count,
          shard.table.digest == head.digest
        else { throw reader.damage(.digestMismatch) }
        // Set the time last: the snapshot may hold expired keys that were waiting to be removed.
        shard.table.takeOver(at: head.time)
        shard.table.watched = watched
        if !transactions.isEmpty {
          guard let state = TransactionState(decoding: transactions.rawSpan) else {
            throw reader.damage(.invalidTransaction)
          }
          (transactionState, transactions) = (state, [])
        }
        hasEnded = true
      }
    }
  }

  private mutating func takeKey(
    _ reader: inout ByteReader, _ shard: inout Shard
  ) throws(RecordError) {
    guard open == nil else { throw reader.damage(.incompleteValue) }
    let stored: UInt8 = try reader.integer()
    let expiry: UInt64 = try reader.integer()
    let keyBytes: UInt32 = try reader.integer()
    let total: UInt64 = try reader.integer()
    let pieceBytes: UInt32 = try reader.integer()
    let key = try reader.span(keyBytes)
    let piece = try reader.span(pieceBytes)
    let kind = ValueKind(stored: stored)
    let deadline = expiry == SnapshotFormat.noDeadline ? nil : Optional(expiry)
    guard kind.isKnown, kind == .string ? stored == 0 && total <= shard.valueBytesMax : total > 0
    else { throw reader.damage(.invalidKey) }
    let before = shard.table.count
    let taken: Int
    if kind == .string {
      shard.table.put(key, piece, deadline: deadline)
      taken = piece.byteCount
    } else {
      guard !shard.table.contains(key) else { throw reader.damage(.duplicateKey) }
      taken = try take(piece, key, kind, isLarge: stored != kind.rawValue, &reader, &shard)
      if deadline != nil { shard.table.setDeadline(key, deadline) }
    }
    guard shard.table.count == before + 1 else { throw reader.damage(.duplicateKey) }
    guard taken <= total, taken > 0 || total == 0 else { throw reader.damage(.invalidPiece) }
    if taken < total {
      let copy = (0..<key.byteCount).map { key.byte($0) }
      open = (copy, kind, taken, Int(clamping: total))
    }
  }

  private mutating func takeMore(
    _ reader: inout ByteReader, _ shard: inout Shard, isDeadlines: Bool
  ) throws(RecordError) {
    let pieceBytes: UInt32 = try reader.integer()
    let piece = try reader.span(pieceBytes)
    guard let (key, kind, before, total) = open, !piece.isEmpty, !isDeadlines || kind == .hash
    else {
      throw reader.damage(.orphanPiece)
    }
    var taken = before
    if kind == .string {
      guard piece.byteCount <= total - before else { throw reader.damage(.oversizedPiece) }
      _ = shard.table.write(key.rawSpan, at: before, piece)
      taken += piece.byteCount
    } else if isDeadlines {
      let count = shard.table.edit(key.rawSpan, kind, creates: true, setsTTLs: true) {
        $0.append(deadlines: piece)
      }
      guard let count = count ?? nil else { throw reader.damage(.invalidItems) }
      taken += count
    } else {
      taken += try take(piece, key.rawSpan, kind, isLarge: false, &reader, &shard)
    }
    guard taken <= total else { throw reader.damage(.oversizedPiece) }
    open = taken == total ? nil : (key, kind, taken, total)
  }

  /// Appends items to a collection.
  @_lifetime(reader: copy reader)
  private func take(
    _ piece: RawSpan, _ key: RawSpan, _ kind: ValueKind, isLarge: Bool,
    _ reader: inout ByteReader, _ shard: inout Shard
  ) throws(RecordError) -> Int {
    let count = shard.table.edit(key, kind, creates: true) { edit in
      if isLarge { edit.markLarge() }
      return edit.append(run: piece, isScored: kind == .sortedSet)
    }
    guard let count = count ?? nil else { throw reader.damage(.invalidItems) }
    return count
  }
}
