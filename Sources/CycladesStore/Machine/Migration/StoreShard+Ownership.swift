internal import CycladesPlanted
internal import CycladesStateMachine

/// Where the keys of a command are, relative to this shard's slots and locks.
struct KeyLocation {
  var isHere = false
  /// A slot of the command that this shard does not own.
  var elsewhere: KeySlot?
  /// The command covers the whole shard, and its sender does not know that some slots have moved.
  var isStale = false
  /// It removes all keys.
  var removesAll = false
  var isLocked = false
  /// Whether the next key is the first of a numbered command, whose hash slot has its session.
  var awaitsSession = false
  /// These two are collected only if they are set: the keys, and when the first of them expires.
  var footprint: Footprint?
  var validUntil: UInt64?
}

// Checks commands against slot ownership during and after a migration, and against locks.
extension StoreShard {
  /// Whether this shard may execute a command; if not, defers it or appends the reply.
  ///
  /// It also records the changes to migrating slots. It is called only on shards that have locks, or
  /// are or were part of a migration, so the others pay nothing.
  func admits(
    _ bytes: RawSpan, _ context: ApplyContext, mayWrite: Bool, _ reply: inout Reply
  ) -> Bool {
    guard let header = PackedCommand.decode(bytes, into: arguments) else { return true }
    switch header.code {
    case PackedCommand.moveCode, PackedCommand.upgradeCode, PackedCommand.subscribersCode,
      PackedCommand.storeScriptCode:
      return true
    case PackedCommand.offerCode where !mayWrite: return true
    // A download outlasts a merge. Its reader checks the slots in the first part.
    case PackedCommand.downloadCode where !mayWrite: return true
    default: break
    }
    var location = KeyLocation(footprint: shard.scope.footprint)
    locate(at: header, Arguments(bytes, arguments), mayWrite: mayWrite, &location)
    if clusterVersion.has(.transactions), header.code != PackedCommand.evictCode,
      header.code != PackedCommand.evictUnchangedCode
    {
      // A session for slots of two shards cannot be opened anywhere.
      let isTorn = header.code == PackedCommand.sessionCode && location.isHere
      let isMulti =
        header.code == PackedCommand.transactionCode
        || header.code == PackedCommand.scriptContextCode
      if location.elsewhere != nil && !isTorn || location.isStale && isMulti {
        shard.deferral = .moved
        return false
      }
      if location.isLocked {
        (shard.deferral, shard.scope.footprint) = (.conflict, location.footprint)
        return false
      }
    }
    if let slot = location.elsewhere, !location.isHere {
      let isScript = header.code == PackedCommand.scriptContextCode
      let command = (isScript ? addingSource(to: Arguments(bytes, arguments)) : nil) ?? bytes.array
      ReturnedCommand.append(
        command.rawSpan, slot: slot, of: context.group, round: shard.ownership.departureRound,
        to: &reply)
      return false
    }
    if location.elsewhere != nil || location.isStale || !shard.ownership.isOwner {
      reply.appendError("TRYAGAIN the shard was just split; not executed")
      return false
    }
    if location.removesAll { shard.restartMigration() }
    return true
  }

  private func locate(
    at header: PackedCommand.Header, _ given: Arguments, mayWrite: Bool,
    _ location: inout KeyLocation
  ) {
    switch header.code {
    case PackedCommand.onceCode:
      guard given.count == 4, let inside = PackedCommand.decode(given[3], into: wrapped) else {
        return
      }
      if clusterVersion.has(.anchoredSessions),
        let anchor = SessionID.anchor(of: given.integer(0) ?? 0)
      {
        locate(anchor, &location)
      } else {
        location.awaitsSession = true
      }
      locate(at: inside, Arguments(given[3], wrapped), mayWrite: mayWrite, &location)
    case PackedCommand.scriptContextCode:
      let list = ArgumentList()
      guard given.count >= 2, let inside = PackedCommand.decode(given[1], into: list) else {
        return
      }
      locate(at: inside, Arguments(given[1], list), mayWrite: mayWrite, &location)
    case PackedCommand.transactionCode:
      let watched = given.count > 0 ? Int(clamping: given.integer(0) ?? 0) : 0
      guard given.count > 0, watched >= 0, watched <= (given.count - 1) / 2 else { return }
      for index in 0..<watched { locate(given[1 + 2 * index], mayWrite: false, &location) }
      for index in (1 + 2 * watched)..<given.count {
        guard let inside = PackedCommand.decode(given[index], into: inner) else { return }
        locate(at: inside, Arguments(given[index], inner), mayWrite: mayWrite, &location)
      }
    case PackedCommand.watchCode, PackedCommand.lastIDsCode:
      for index in 0..<given.count { locate(given[index], mayWrite: false, &location) }
    case PackedCommand.evictCode:
      for index in 0..<given.count { locate(given[index], mayWrite: mayWrite, &location) }
    case PackedCommand.evictUnchangedCode:
      for index in (0..<given.count).dropFirst() {
        locate(given[index], mayWrite: mayWrite, &location)
      }
    case PackedCommand.slotCode: locate(slot: 0, of: given, &location)
    case PackedCommand.sessionCode:
      // A shard's slots are contiguous, so both ends suffice. Every shard that later gets some of
      // them must know the session.
      for index in 0..<2 { locate(slot: index, of: given, &location) }
      // A merge has taken a copy of the sessions.
      location.isLocked = participant.isReassigning
    case PackedCommand.everyShardCode:
      guard given.count == 2, let inside = PackedCommand.decode(given[1], into: wrapped) else {
        return
      }
      locate(at: inside, Arguments(given[1], wrapped), mayWrite: mayWrite, &location)
      // The sender states where it believes the shard's slots end, and asks another shard for the
      // rest.
      location.isStale = given.integer(0) != Int64(shard.ownership.end)
    default:
      guard let command = Command.coded(header.code)?.known(at: clusterVersion) else { return }
      if !command.hasKeySpec { locateWhole(isWrite: !command.isReadOnly, &location) }
      if case .everyShard = command.scope {
        location.isHere = true
        location.isStale = shard.ownership.wasSplit
        location.removesAll = mayWrite && !command.isReadOnly
      }
      if command.scope == .scan, given.count > 0, let cursor = ScanCursor(given[0]) {
        locate(KeySlot(clamping: cursor.slot), &location)
        // Within a transaction, SCAN cannot go on in another shard.
        if given[given.count - 1].byteCount == 0 { location.isStale = shard.ownership.wasSplit }
      }
      locateKeys(of: command, given, mayWrite: mayWrite, &location)
    }
  }

  func locateKeys(
    of command: Command, _ given: Arguments, mayWrite: Bool, _ location: inout KeyLocation
  ) {
    for position in command.keyPositions(ofPacked: given) {
      locate(given[position], mayWrite: mayWrite && !command.isReadOnly, &location)
    }
  }

  func locate(_ key: RawSpan, mayWrite: Bool, _ location: inout KeyLocation) {
    if location.footprint != nil, !shard.scope.borrowed.isEmpty,
      shard.scope.borrowed.contains(key.array)
    {
      return
    }
    if shard.isMoving {
      locate(shard.ownership.slot(of: key), &location)
      if location.awaitsSession { locate(KeySlot(key), &location) }
      location.awaitsSession = false
      if mayWrite { shard.noteChange(of: key) }
    }
    if location.footprint == nil, shard.locks.isEmpty { return }
    let hash = Footprint.hash(key)
    location.footprint?.add(hash, isWrite: mayWrite)
    if shard.locks.blocks(key, hash, isWrite: mayWrite) { location.isLocked = true }
    if let time = location.validUntil { location.validUntil = min(time, shard.nextExpiry(of: key)) }
  }

  func locateWhole(isWrite: Bool, _ location: inout KeyLocation) {
    location.footprint?.addWhole(isWrite: isWrite)
    guard shard.locks.blocksWhole(isWrite: isWrite) else { return }
    if isWrite
      || participant.hasWriters(upTo: shard.scope.horizon) && !planted("scanIgnoresLocks")
    {
      location.isLocked = true
    }
  }

  private func locate(slot index: Int, of given: Arguments, _ location: inout KeyLocation) {
    let slot = given.count > index ? given.integer(index) : nil
    locate(KeySlot(clamping: Int(clamping: slot ?? 0)), &location)
  }

  private func locate(_ slot: KeySlot, _ location: inout KeyLocation) {
    if shard.ownership.serves(slot) {
      location.isHere = true
    } else {
      location.elsewhere = slot
    }
  }
}
