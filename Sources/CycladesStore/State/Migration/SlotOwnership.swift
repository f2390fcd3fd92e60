internal import CycladesReplication

/// Which slots a shard answers for: replicated state beside its keys. And how slots change hands.
///
/// A shard is split by moving its upper slots into a spare shard, which has none. Each has a log of
/// its own, so the move is a conversation between two, carried on by whoever leads the source
/// (`ShardSplitter`); any successor can go on from what the two logs say.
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
/// The last `take` is the one point at which the slots change hands: the target has them if and only
/// if that entry is in its log. Until then the source keeps every key, and the move can be cancelled:
///
/// ```
///                                              refuse   unless it has the slots, it will not take them
///     resume   they are served here again
/// ```
///
/// So the target's log has the last `take` or `refuse`, never both, and the source follows what it has.
///
/// What comes too late is void. An attempt that another one followed cannot freeze the source, nor
/// begin at the target; a part counts only in the order of its stream. And each step names the round of its
/// split (``SlotTable/Split/round``): the next move of either shard after a cancelled one has a later round.
struct Custody: Equatable {
  /// False of a spare shard until slots were handed to it.
  var isOwner = true
  /// Slots from here on went to another shard.
  var end = KeySlot.count
  /// Keys of such slots are still in the table.
  var hasRemains = false
  /// Slots from here on are to leave, and what changes in them is noted; `nil` when none are.
  var leaving: Int?
  /// The last attempt to move slots, out of this shard or into it.
  var attempt: UInt64 = 0
  /// The last stream of parts into this shard, and how many of them it took.
  var stream: UInt64 = 0
  var taken: UInt64 = 0
  /// The source's log time when slots were handed over: what had ended there is not to come back.
  var time: UInt64 = 0
  /// Moves of earlier rounds into this shard, and out of it, are over. Once it has slots the first stays the
  /// round that brought them.
  var arrivalRound: UInt32 = 0
  var departureRound: UInt32 = 0

  /// Whether slots went to another shard.
  var isCut: Bool { end < KeySlot.count }

  /// Slots from here on are to leave, or left keys behind; `nil` when none did.
  var departing: Int? { hasRemains ? end : leaving }

  /// Whether a key in the table is the shard's own.
  func owns(_ key: RawSpan) -> Bool { !hasRemains || KeySlot(key).rawValue < end }
}

/// The keys of slots that are to leave, written to since that began. Every replica notes them, so that
/// a new leader can go on. But they are no part of the state: a replica that began with a snapshot has
/// none, and what any of them has was taken from it or not.
struct ChangedKeys {
  let attempt: UInt64
  let firstSlot: Int
  /// Whether somebody has taken some of the keys.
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
  /// The steps of a move; see ``Custody``. Each is answered with an array of integers, or with an error
  /// when it comes too late.
  package enum Move {
    /// To the source; answered with the attempt, and 1 when the slots are frozen already. With `isWhole`
    /// that begins another attempt, too.
    case leave(firstSlot: Int, isWhole: Bool)
    /// To the source.
    case freeze(firstSlot: Int, attempt: UInt64)
    /// To the source, whose slots end at `end` now: keys of others; none when no more are left.
    case forget(end: Int, [[UInt8]])
    /// To the target, with the seed that was drawn for the source; answered with the number of the stream, or 0
    /// when the slots are its own already.
    case receive(attempt: UInt64, seed: UInt64?)
    /// To the target, one part of a stream; the last one with the time of the source's log. Answered with
    /// 1, or 0 when the slots are its own already.
    case take(stream: UInt64, part: UInt64, [UInt8], time: UInt64?)
    /// To the target; answered with 1, or 0 when the slots are its own already.
    case refuse
    /// To the source, when the target has refused: its slots end at `end`, as before.
    case resume(firstSlot: Int, end: Int)
  }

  /// A step of a move, to be submitted as a write. Keys are forgotten in any round.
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

  /// Carries out a step of a move.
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
    // What an earlier split left behind would go along.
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
      // What is half taken in must not be taken for whole: only another attempt can go on.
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
      // Sessions that begin here have numbers that the source never gives out: a client that does not know
      // of the split may still bring one of those.
      sessions.lastID = max(sessions.lastID, UInt64(group) << 48)
    }
    reply.append([1])
  }

  private func refuse(_ round: UInt32, _ reply: inout Reply) {
    guard round >= shard.custody.arrivalRound else { return reply.append([1]) }
    guard !shard.custody.isOwner else { return reply.append([0]) }
    shard.custody.arrivalRound = round + 1
    // The next source counts its own.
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

  /// Forgets what was taken in.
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
  /// What the keys of a command have to do with the slots that are here.
  private struct Reach {
    var isHere = false
    /// A slot that is not.
    var elsewhere: KeySlot?
    /// It changes, or looks for, any key of the shard, and was sent by somebody who does not know that
    /// some have left.
    var isStale = false
    /// It removes all keys.
    var removesAll = false
  }

  /// Whether a command may be carried out here; when not, it is answered.
  ///
  /// Notes what changes in slots that are about to leave. Asked only of shards that are, or were, part
  /// of a move, so others pay nothing for it.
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
      // What was sent is void, and noting every key would take as long as sending them.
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
      // A shard's slots are without a gap. Heirs of all of them are to know the session.
      for index in 0..<2 { note(slot: index, of: given, &reach) }
    case PackedCommand.wideCode:
      guard given.count == 2, let inside = PackedCommand.decode(given[1], into: wrapped) else {
        return
      }
      look(at: inside, Arguments(given[1], wrapped), mayWrite: mayWrite, &reach)
      // Whoever sends it knows where the shard's slots end, and that another one has the rest.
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
        // Within a transaction all that is left is to come at once.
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
  /// Appends the records behind a snapshot's head; see ``SnapshotFormat``.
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

  /// Reads the first record that `encode` wrote, behind its mark.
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
