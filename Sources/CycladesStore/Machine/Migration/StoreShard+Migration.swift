internal import CycladesPlanted
internal import CycladesStateMachine

// The steps of a slot migration: their encoding, and how a shard applies them.
extension PackedCommand {
  /// The steps of a migration; see ``SlotOwnership``. The reply to each is an array of integers, or
  /// an error if the step is stale.
  package enum Move {
    /// To the source. Replies with the attempt, and 1 if the slots are frozen already; with
    /// `isWhole` it starts a new attempt even then.
    case leave(firstSlot: Int, isWhole: Bool)
    /// To the source. Replies with 1, or with 0 while transactions hold locks.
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

  /// Packs a step, to be submitted as a write. Below cluster version 5, `forget` is valid in any round.
  package static func move(_ step: Move, round: UInt32 = 0) -> [UInt8] {
    func digits(_ number: some BinaryInteger) -> [UInt8] { Array(String(number).utf8) }
    var words: [[UInt8]] =
      switch step {
      case .leave(let slot, let isWhole): [[0], digits(slot), digits(isWhole ? 1 : 0)]
      case .freeze(let slot, let attempt): [[1], digits(slot), digits(attempt)]
      case .forget(let end, let keys): [[2], digits(end)] + keys
      case .receive(let attempt, let seed):
        [[3], digits(attempt)] + (seed.map { [digits($0)] } ?? [])
      case .take(let stream, let part, let bytes, let time):
        [[4], digits(stream), digits(part), bytes, time.map(digits) ?? []]
      case .refuse: [[5]]
      case .resume(let slot, let end): [[6], digits(slot), digits(end)]
      }
    if round > 0 { words[0] += digits(round) }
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
    replay?.floor = context.slot
    let mayBeReused = clusterVersion.has(.assignedSlots)
    switch (parts[0].byte(0), parts.count) {
    case (2, _) where mayBeReused && round < shard.ownership.departureRound: rejectStale(&reply)
    // A merged shard may be the next target before it has given up its slots.
    case (3...5, _)
    where mayBeReused && shard.ownership.isOwner && round > shard.ownership.arrivalRound:
      rejectStale(&reply)
    case (0...1, _) where round < shard.ownership.departureRound: rejectStale(&reply)
    case (3...4, _) where round < shard.ownership.arrivalRound: rejectStale(&reply)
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
    let isFrozen = shard.ownership.end <= slot
    // Leftover keys of an earlier split would be migrated too.
    guard shard.ownership.isOwner, slot > 0, slot < KeySlot.count,
      isFrozen || !shard.ownership.hasLeftoverKeys
    else { return rejectStale(&reply) }
    shard.ownership.departureRound = round
    if !isFrozen || isWhole { shard.ownership.attempt += 1 }
    if !isFrozen {
      shard.ownership.migratingFrom = slot
      shard.changes = ChangedKeys(attempt: shard.ownership.attempt, firstSlot: slot)
    }
    reply.append([shard.ownership.attempt, isFrozen ? 1 : 0])
  }

  private func freeze(_ slot: Int, attempt: UInt64, _ reply: inout Reply) {
    guard attempt == shard.ownership.attempt, slot > 0, slot < KeySlot.count else {
      return rejectStale(&reply)
    }
    if shard.ownership.end > slot {
      guard shard.locks.isEmpty || planted("splitIgnoresLocks") else {
        participant.claimWholeShard()
        return reply.append([0])
      }
      participant.dropWholeShardClaim()
      shard.ownership.end = slot
      shard.ownership.hasLeftoverKeys = true
      shard.ownership.migratingFrom = nil
    }
    reply.append([1])
  }

  private func forget(_ parts: Arguments, _ reply: inout Reply) {
    guard parts.integer(1) == Int64(shard.ownership.end) else { return rejectStale(&reply) }
    for index in 2..<parts.count where !shard.ownership.owns(parts[index]) {
      _ = shard.table.remove(parts[index])
    }
    if shard.ownership.hasLeftoverKeys { shard.changes = nil }
    if parts.count == 2 { shard.ownership.hasLeftoverKeys = false }
    reply.append([1])
  }

  private func receive(attempt: UInt64, seed: UInt64?, _ round: UInt32, _ reply: inout Reply) {
    guard !shard.ownership.isOwner else { return reply.append([0]) }
    guard attempt >= shard.ownership.attempt else { return rejectStale(&reply) }
    shard.ownership.arrivalRound = round
    if attempt > shard.ownership.attempt {
      shard.ownership.attempt = attempt
      discardReceived()
      // The versions of watched keys depend on it.
      if let seed { shard.table.reseed(to: seed) }
    }
    shard.ownership.stream += 1
    shard.ownership.taken = 0
    reply.append([shard.ownership.stream])
  }

  private func take(_ parts: Arguments, as group: UInt32, _ reply: inout Reply) {
    guard !shard.ownership.isOwner else { return reply.append([0]) }
    guard parts[1].unsigned == shard.ownership.stream, let number = parts[2].unsigned else {
      return rejectStale(&reply)
    }
    if number < shard.ownership.taken { return reply.append([1]) }
    guard number == shard.ownership.taken else { return rejectStale(&reply) }
    do {
      try KeyTransfer.take(parts[3], into: &shard, &sessions)
    } catch {
      // A half-applied part must not pass for a complete one, so only a new attempt can continue.
      shard.ownership.attempt += 1
      shard.ownership.stream += 1
      discardReceived()
      return reply.append(.corruptMigration(error), clusterVersion)
    }
    shard.ownership.taken += 1
    if let time = parts[4].unsigned {
      // First, because the source has announced these expiries.
      shard.table.advance(to: time)
      shard.observers.events.hasInheritedBacklog = hasExpiryBacklog
      shard.ownership.isOwner = true
      shard.ownership.time = time
      // Sessions opened here get IDs that the source never assigns: a client that is unaware of the
      // split may still present one of the source's.
      sessions.lastID = max(sessions.lastID, UInt64(group) << 48)
    }
    reply.append([1])
  }

  private func refuse(_ round: UInt32, _ reply: inout Reply) {
    guard round >= shard.ownership.arrivalRound else { return reply.append([1]) }
    guard !shard.ownership.isOwner else { return reply.append([0]) }
    shard.ownership.arrivalRound = round + 1
    // The next source numbers its own attempts.
    shard.ownership.attempt = 0
    discardReceived()
    reply.append([1])
  }

  private func resume(_ slot: Int, end: Int, _ round: UInt32, _ reply: inout Reply) {
    guard slot < end, end <= KeySlot.count else { return rejectStale(&reply) }
    guard round >= shard.ownership.departureRound else { return reply.append([1]) }
    shard.ownership.departureRound = round + 1
    if shard.ownership.end == slot {
      Coverage.mark(.frozenSplitCancelled)
      shard.ownership.end = end
      if clusterVersion.has(.assignedSlots) { shard.ownership.assignment.renew() }
      shard.ownership.hasLeftoverKeys = false
    }
    shard.ownership.migratingFrom = nil
    shard.changes = nil
    reply.append([1])
  }

  /// Discards the keys and sessions received so far.
  func discardReceived() {
    shard.table.removeAll()
    shard.recentWrites = nil
    sessions.removeAll(clusterVersion)
  }

  private func rejectStale(_ reply: inout Reply) {
    reply.appendError("STALE the step comes too late")
  }
}

extension Reply {
  fileprivate mutating func append(_ numbers: [UInt64]) {
    appendArray(numbers.count)
    for number in numbers { appendInteger(Int64(clamping: number)) }
  }
}
