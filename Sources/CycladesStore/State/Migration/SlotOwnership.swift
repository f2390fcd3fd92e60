internal import CycladesReplication

/// Slot ownership and migration state: which hash slots a shard serves. Replicated with its keys.
///
/// A shard is split by migrating its upper slots to a spare shard, which has none. Each shard has
/// its own log, so the migration is a protocol between two logs, driven by the source's leader
/// (`ShardSplitter`). After a failover the new leader continues from what the two logs say.
///
/// ```
///   source                                   target
///     leave    attempt n: changes are noted
///                                              receive  attempt n: what came before is dropped
///                                              take     keys as they are, part after part,
///     (keys change)                                     and again those that changed
///     freeze   the slots are not served here
///                                              take     what changed last, and sessions;
///                                                       with the last part the slots are its own
///     forget   the keys, a few at a time
/// ```
///
/// The last `take` is the commit point: the target owns the slots if and only if that entry is in
/// its log. Until then the source keeps every key, and the migration can be cancelled:
///
/// ```
///                                              refuse   unless it has the slots, it will not take them
///     resume   they are served here again
/// ```
///
/// So the target's log has the last `take` or `refuse`, never both, and the source follows that
/// decision.
///
/// Stale steps are rejected. A superseded attempt can neither freeze the source nor start at the
/// target, and a part is accepted only in the order of its stream. Each step also names the round
/// of its split (``SlotTable/Split/round``): after a cancellation, the next migration of either
/// shard has a later round.
struct Custody: Equatable {
  /// False for a spare shard until it has received slots.
  var isOwner = true
  /// The slots from here on belong to another shard.
  var end = KeySlot.count
  /// Whether keys of those slots are still in the table.
  var hasRemains = false
  /// The first slot that is being migrated away, and whose changes are recorded; `nil` if none is.
  var leaving: Int?
  /// The latest migration attempt, out of this shard or into it.
  var attempt: UInt64 = 0
  /// The latest stream of parts into this shard, and the number of its parts applied.
  var stream: UInt64 = 0
  var taken: UInt64 = 0
  /// The source's log time at the handover. Keys that had expired there must not reappear here.
  var time: UInt64 = 0
  /// Migrations of earlier rounds into this shard, and out of it, are over. Once the shard has
  /// slots, `arrivalRound` stays at the round that brought them.
  var arrivalRound: UInt32 = 0
  var departureRound: UInt32 = 0

  /// Whether the shard has given slots away.
  var isCut: Bool { end < KeySlot.count }

  /// The first slot that is migrating, or has left keys in the table; `nil` if there is none.
  var departing: Int? { hasRemains ? end : leaving }

  /// Whether a key in the table belongs to this shard's slots.
  func owns(_ key: RawSpan) -> Bool { !hasRemains || KeySlot(key).rawValue < end }
}

/// The keys of migrating slots that were written since the attempt began. Every replica records
/// them, so that a new leader can continue. They are not replicated state: a replica restored from
/// a snapshot has none, and only some replicas have had theirs consumed.
struct ChangedKeys {
  let attempt: UInt64
  let firstSlot: Int
  /// Whether some of the keys were consumed by `take`.
  var isTaken = false
  private var known: Set<[UInt8]> = []
  private var keys: [[UInt8]] = []

  init(attempt: UInt64, firstSlot: Int) {
    self.attempt = attempt
    self.firstSlot = firstSlot
  }

  var count: Int { keys.count }

  func contains(_ key: [UInt8]) -> Bool { known.contains(key) }

  mutating func note(_ key: RawSpan) {
    let key = key.array
    if known.insert(key).inserted { keys.append(key) }
  }

  mutating func take() -> [[UInt8]] {
    defer { (keys, known, isTaken) = ([], [], true) }
    return keys
  }
}

// MARK: - Moving

extension PackedCommand {
  /// The steps of a migration; see ``SlotOwnership``. The reply to each is an array of integers, or
  /// an error if the step is stale.
  package enum Move {
    /// To the source. Replies with the attempt, and 1 if the slots are frozen already; with
    /// `isWhole` it starts a new attempt even then.
    case leave(firstSlot: Int, isWhole: Bool)
    /// To the source.
    case freeze(firstSlot: Int, attempt: UInt64)
    /// To the source, whose slots now end at `end`: deletes leftover keys. An empty list says that
    /// none remain.
    case forget(end: Int, [[UInt8]])
    /// To the target, with the source's hash seed. Replies with the number of the stream, or 0 if
    /// the target owns the slots already.
    case receive(attempt: UInt64, seed: UInt64?)
    /// To the target: one part of a stream, the last with the source's log time. Replies with 1, or
    /// 0 if the target owns the slots already.
    case take(stream: UInt64, part: UInt64, [UInt8], time: UInt64?)
    /// To the target. Replies with 1, or 0 if it owns the slots already.
    case refuse
    /// To the source, after the target has refused: its slots end at `end` again.
    case resume(firstSlot: Int, end: Int)
  }

  /// Packs a step, to be submitted as a write. `forget` is valid in any round.
  package static func move(_ step: Move, round: UInt32 = 0) -> [UInt8] {
    func text(_ number: some BinaryInteger) -> [UInt8] { Array(String(number).utf8) }
    var words: [[UInt8]] =
      switch step {
      case .leave(let slot, let isWhole): [[0], text(slot), text(isWhole ? 1 : 0)]
      case .freeze(let slot, let attempt): [[1], text(slot), text(attempt)]
      case .forget(let end, let keys): [[2], text(end)] + keys
      case .receive(let attempt, let seed): [[3], text(attempt)] + (seed.map { [text($0)] } ?? [])
      case .take(let stream, let part, let bytes, let time):
        [[4], text(stream), text(part), bytes, time.map(text) ?? []]
      case .refuse: [[5]]
      case .resume(let slot, let end): [[6], text(slot), text(end)]
      }
    if round > 0 { words[0] += text(round) }
    return pack(code: moveCode, words, .v2)
  }
}

extension StoreShard {
  /// Whether a packed command is a step of a move.
  func isStep(_ bytes: RawSpan) -> Bool {
    PackedCommand.decode(bytes, into: arguments)?.code == PackedCommand.moveCode
  }

  /// Executes a step of a move.
  func performMove(_ parts: Arguments, _ context: ApplyContext, _ reply: inout Reply) {
    guard parts.count > 0, parts[0].byteCount > 0,
      let round = UInt32(exactly: parts[0].extracting(1..<parts[0].byteCount).unsigned ?? 0),
      round < .max
    else { return reply.appendError("ERR malformed command") }
    switch (parts[0].byte(0), parts.count) {
    case (0...1, _) where round < shard.custody.departureRound: stale(&reply)
    case (3...4, _) where round < shard.custody.arrivalRound: stale(&reply)
    case (0, 3): leave(Int(parts.integer(1) ?? 0), isWhole: parts.integer(2) == 1, round, &reply)
    case (1, 3): freeze(Int(parts.integer(1) ?? 0), attempt: parts[2].unsigned ?? 0, &reply)
    case (2, 2...): forget(parts, &reply)
    case (3, 2...3):
      receive(
        attempt: parts[1].unsigned ?? 0, seed: parts.count > 2 ? parts[2].unsigned : nil, round,
        &reply)
    case (4, 5): take(parts, as: context.group, &reply)
    case (5, 1): refuse(round, &reply)
    case (6, 3): resume(Int(parts.integer(1) ?? 0), end: Int(parts.integer(2) ?? 0), round, &reply)
    default: reply.appendError("ERR malformed command")
    }
  }

  private func leave(_ slot: Int, isWhole: Bool, _ round: UInt32, _ reply: inout Reply) {
    let isFrozen = shard.custody.end <= slot
    // Leftover keys of an earlier split would be migrated too.
    guard shard.custody.isOwner, slot > 0, slot < KeySlot.count,
      isFrozen || !shard.custody.hasRemains
    else { return stale(&reply) }
    shard.custody.departureRound = round
    if !isFrozen || isWhole { shard.custody.attempt += 1 }
    if !isFrozen {
      shard.custody.leaving = slot
      shard.changes = ChangedKeys(attempt: shard.custody.attempt, firstSlot: slot)
    }
    reply.append([shard.custody.attempt, isFrozen ? 1 : 0])
  }

  private func freeze(_ slot: Int, attempt: UInt64, _ reply: inout Reply) {
    guard attempt == shard.custody.attempt, slot > 0, slot < KeySlot.count else {
      return stale(&reply)
    }
    if shard.custody.end > slot {
      shard.custody.end = slot
      shard.custody.hasRemains = true
      shard.custody.leaving = nil
    }
    reply.append([1])
  }

  private func forget(_ parts: Arguments, _ reply: inout Reply) {
    guard parts.integer(1) == Int64(shard.custody.end) else { return stale(&reply) }
    for index in 2..<parts.count where !shard.custody.owns(parts[index]) {
      _ = shard.table.remove(parts[index])
    }
    if shard.custody.hasRemains { shard.changes = nil }
    if parts.count == 2 { shard.custody.hasRemains = false }
    reply.append([1])
  }

  private func receive(attempt: UInt64, seed: UInt64?, _ round: UInt32, _ reply: inout Reply) {
    guard !shard.custody.isOwner else { return reply.append([0]) }
    guard attempt >= shard.custody.attempt else { return stale(&reply) }
    shard.custody.arrivalRound = round
    if attempt > shard.custody.attempt {
      shard.custody.attempt = attempt
      drop()
      // The versions of watched keys depend on it.
      if let seed { shard.table.draw(seed: seed) }
    }
    shard.custody.stream += 1
    shard.custody.taken = 0
    reply.append([shard.custody.stream])
  }

  private func take(_ parts: Arguments, as group: UInt32, _ reply: inout Reply) {
    guard !shard.custody.isOwner else { return reply.append([0]) }
    guard parts[1].unsigned == shard.custody.stream, let number = parts[2].unsigned else {
      return stale(&reply)
    }
    if number < shard.custody.taken { return reply.append([1]) }
    guard number == shard.custody.taken else { return stale(&reply) }
    do {
      try KeyTransfer.take(parts[3], into: &shard, &sessions)
    } catch {
      // A half-applied part must not pass for a complete one, so only a new attempt can continue.
      shard.custody.attempt += 1
      shard.custody.stream += 1
      drop()
      return reply.appendError("ERR \(error.message)")
    }
    shard.custody.taken += 1
    if let time = parts[4].unsigned {
      shard.custody.isOwner = true
      shard.custody.time = time
      shard.table.advance(to: time)
      // Sessions opened here get IDs that the source never assigns: a client that is unaware of the
      // split may still present one of the source's.
      sessions.lastID = max(sessions.lastID, UInt64(group) << 48)
    }
    reply.append([1])
  }

  private func refuse(_ round: UInt32, _ reply: inout Reply) {
    guard round >= shard.custody.arrivalRound else { return reply.append([1]) }
    guard !shard.custody.isOwner else { return reply.append([0]) }
    shard.custody.arrivalRound = round + 1
    // The next source numbers its own attempts.
    shard.custody.attempt = 0
    drop()
    reply.append([1])
  }

  private func resume(_ slot: Int, end: Int, _ round: UInt32, _ reply: inout Reply) {
    guard slot < end, end <= KeySlot.count else { return stale(&reply) }
    guard round >= shard.custody.departureRound else { return reply.append([1]) }
    shard.custody.departureRound = round + 1
    if shard.custody.end == slot {
      shard.custody.end = end
      shard.custody.hasRemains = false
    }
    shard.custody.leaving = nil
    shard.changes = nil
    reply.append([1])
  }

  /// Discards the keys and sessions received so far.
  private func drop() {
    shard.table.removeAll()
    sessions = ClientSessions()
  }

  private func stale(_ reply: inout Reply) { reply.appendError("STALE the step comes too late") }
}

extension Reply {
  fileprivate mutating func append(_ numbers: [UInt64]) {
    appendArray(numbers.count)
    for number in numbers { appendInteger(Int64(clamping: number)) }
  }
}

// MARK: - Refusing

extension StoreShard {
  /// Where the keys of a command are, relative to this shard's slots.
  private struct Reach {
    var isHere = false
    /// A slot of the command that this shard does not own.
    var elsewhere: KeySlot?
    /// The command covers the whole shard, and its sender does not know that some slots have moved.
    var isStale = false
    /// It removes all keys.
    var removesAll = false
  }

  /// Whether this shard may execute a command; if not, appends the reply.
  ///
  /// It also records the changes to migrating slots. It is called only on shards that are or were
  /// part of a migration, so the others pay nothing.
  func admits(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) -> Bool {
    guard let header = PackedCommand.decode(bytes, into: arguments) else { return true }
    if header.code == PackedCommand.moveCode || header.code == PackedCommand.upgradeCode {
      return true
    }
    var reach = Reach()
    look(at: header, Arguments(bytes, arguments), mayWrite: mayWrite, &reach)
    if let slot = reach.elsewhere, !reach.isHere {
      ReturnedCommand.append(
        bytes, slot: slot, of: context.group, round: shard.custody.departureRound, to: &reply)
      return false
    }
    if reach.elsewhere != nil || reach.isStale || !shard.custody.isOwner {
      reply.appendError("TRYAGAIN the shard was just split; not executed")
      return false
    }
    if reach.removesAll, shard.custody.leaving != nil {
      // A flush invalidates all that was sent, and recording every key would cost as much as
      // resending them. Start a new attempt.
      shard.custody.attempt += 1
      shard.custody.leaving = nil
      shard.changes = nil
    }
    return true
  }

  private func look(
    at header: PackedCommand.Header, _ given: Arguments, mayWrite: Bool, _ reach: inout Reach
  ) {
    switch header.code {
    case PackedCommand.onceCode:
      guard given.count == 4, let inside = PackedCommand.decode(given[3], into: wrapped) else {
        return
      }
      look(at: inside, Arguments(given[3], wrapped), mayWrite: mayWrite, &reach)
    case PackedCommand.transactionCode:
      let watched = given.count > 0 ? Int(clamping: given.integer(0) ?? 0) : 0
      guard given.count > 0, watched >= 0, watched <= (given.count - 1) / 2 else { return }
      for index in 0..<watched { note(given[1 + 2 * index], mayWrite: mayWrite, &reach) }
      for index in (1 + 2 * watched)..<given.count {
        guard let inside = PackedCommand.decode(given[index], into: inner) else { return }
        look(at: inside, Arguments(given[index], inner), mayWrite: mayWrite, &reach)
      }
    case PackedCommand.watchCode, PackedCommand.endsCode:
      for index in 0..<given.count { note(given[index], mayWrite: false, &reach) }
    case PackedCommand.evictCode:
      for index in 0..<given.count { note(given[index], mayWrite: mayWrite, &reach) }
    case PackedCommand.slotCode: note(slot: 0, of: given, &reach)
    case PackedCommand.sessionCode:
      // A shard's slots are contiguous, so both ends suffice. Every shard that later gets some of
      // them must know the session.
      for index in 0..<2 { note(slot: index, of: given, &reach) }
    case PackedCommand.wideCode:
      guard given.count == 2, let inside = PackedCommand.decode(given[1], into: wrapped) else {
        return
      }
      look(at: inside, Arguments(given[1], wrapped), mayWrite: mayWrite, &reach)
      // The sender states where it believes the shard's slots end, and asks another shard for the
      // rest.
      reach.isStale = given.integer(0) != Int64(shard.custody.end)
    default:
      guard let command = Command.coded(header.code) else { return }
      if case .everyShard = command.scope {
        reach.isHere = true
        reach.isStale = shard.custody.isCut
        reach.removesAll = mayWrite && !command.isReadOnly
      }
      if command.scope == .scan, given.count > 0, let cursor = ScanCursor(given[0]) {
        note(KeySlot(clamping: cursor.slot), &reach)
        // Within a transaction, SCAN must return all remaining keys at once.
        if given[given.count - 1].byteCount == 0 { reach.isStale = shard.custody.isCut }
      }
      for position in command.keyPositions(ofPacked: given) {
        note(given[position], mayWrite: mayWrite, &reach)
      }
    }
  }

  private func note(_ key: RawSpan, mayWrite: Bool, _ reach: inout Reach) {
    let slot = KeySlot(key)
    note(slot, &reach)
    if mayWrite, let first = shard.changes?.firstSlot, slot.rawValue >= first {
      shard.changes?.note(key)
    }
  }

  private func note(slot index: Int, of given: Arguments, _ reach: inout Reach) {
    let slot = given.count > index ? given.integer(index) : nil
    note(KeySlot(clamping: Int(clamping: slot ?? 0)), &reach)
  }

  private func note(_ slot: KeySlot, _ reach: inout Reach) {
    if shard.custody.isOwner, slot.rawValue < shard.custody.end {
      reach.isHere = true
    } else {
      reach.elsewhere = slot
    }
  }
}

// MARK: - Snapshots

extension Custody {
  /// Appends the records that follow a snapshot's head; see ``SnapshotFormat``.
  func encode(into part: inout Reply) {
    part.append(SnapshotFormat.Record.slots.rawValue)
    part.append(isOwner ? 1 : 0)
    part.append(hasRemains ? 1 : 0)
    part.append(littleEndian: UInt32(end))
    part.append(littleEndian: UInt32(leaving ?? 0))
    for number in [attempt, stream, taken, time] { part.append(littleEndian: number) }
    guard arrivalRound > 0 || departureRound > 0 else { return }
    part.append(SnapshotFormat.Record.rounds.rawValue)
    for round in [arrivalRound, departureRound] { part.append(littleEndian: round) }
  }

  /// Decodes the first record that `encode` wrote, after its tag.
  init(_ reader: inout SnapshotReader) throws(StoreError) {
    let flags: (UInt8, UInt8) = (try reader.integer(), try reader.integer())
    let end: UInt32 = try reader.integer()
    let leaving: UInt32 = try reader.integer()
    guard flags.0 <= 1, flags.1 <= 1, end > 0, end <= UInt32(KeySlot.count), leaving < end else {
      throw reader.damage("slots that cannot be")
    }
    (isOwner, hasRemains, self.end) = (flags.0 == 1, flags.1 == 1, Int(end))
    self.leaving = leaving == 0 ? nil : Int(leaving)
    attempt = try reader.integer()
    stream = try reader.integer()
    taken = try reader.integer()
    time = try reader.integer()
  }
}
