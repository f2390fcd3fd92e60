internal import CycladesPlanted
internal import CycladesStateMachine

extension ShareRunner {
  func read(_ read: ShareRead, _ context: ApplyContext) throws(StepError) -> ShareRead.Answer {
    var answer = ShareRead.Answer(slot: context.slot)
    if let operands = read.operands {
      answer.replies = try combine(read, operands, context)
    } else if !read.onlyValidates {
      answer.replies = try replies(to: read, context)
      answer.values = try store.shard.lend(read.share.loans, bytesMax: Int(read.loanBytesMax))
    }
    if let slot = read.unchangedSince { answer.marks = validate(read.share, since: slot, context) }
    return answer
  }

  private func replies(to read: ShareRead, _ context: ApplyContext) throws(StepError) -> [UInt8] {
    store.shard.scope.horizon = read.horizon
    // A pipeline has only commands with keys, whose locks the validation checks.
    let isOwned = read.share.form == .pipeline && !store.shard.isMoving
    guard
      let location = isOwned
        ? KeyLocation(footprint: Footprint()) : survey(read.share, mayWrite: false)
    else { throw moved }
    if location.footprint?.whole == .unused {
      if store.shard.recentWrites == nil {
        store.shard.recentWrites = RecentWrites(slot: context.slot)
      }
      store.shard.recentWrites?.slot = context.slot
      store.shard.recentWrites?.lastReadAt = context.time
    } else if location.isLocked {
      throw .pendingWrites(horizon: context.slot)
    }
    store.slowLog?.beginStep(of: read.request, in: context.group)
    return try replies(of: read.share, context)
  }

  func replies(of share: Share, _ context: ApplyContext) throws(StepError) -> [UInt8] {
    let run = run(share, context, mayWrite: false)
    if let failure = run.failure { throw .failed(reply: failure) }
    return run.replies.bytes
  }

  /// Runs a read on borrowed values. Only this replica does, so they must stay out of its table.
  private func combine(_ read: ShareRead, _ operands: ShareRead.Operands, _ context: ApplyContext)
    throws(StepError) -> [UInt8]
  {
    store.shard.scope.borrowed = Set(operands.keys)
    guard let location = survey(read.share, mayWrite: false) else { throw moved }
    let lockedAt = operands.holder.flatMap(store.participant.time)
    if operands.holder != nil, lockedAt == nil { throw .aborted }
    if location.isLocked, lockedAt == nil, !planted("combinesLockedKeys") {
      throw .conflict
    }
    let scratch = StoreShard(scratchFor: read.request ?? TransactionID(), store.clusterVersion)
    guard scratch.shard.install(operands.values) else { throw .malformed }
    at(lockedAt ?? store.logTime, context) { _ in copyKeys(of: read.share.commands, to: scratch) }
    scratch.slowLog = store.slowLog
    scratch.slowLog?.beginStep(of: read.request, in: context.group)
    scratch.shard.observers.keyspaceStats.isCounting = true
    defer { store.shard.observers.keyspaceStats += scratch.shard.observers.keyspaceStats }
    return try ShareRunner(store: scratch).replies(of: read.share, context)
  }

  private func copyKeys(of commands: [UInt8], to scratch: StoreShard) {
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      for key in UnpackedCommand(bytes.array, store.inner)?.keys ?? []
      where !scratch.shard.table.contains(key.rawSpan) {
        if !store.shard.scope.borrowed.contains(key), store.shard.table.noteUse(of: key.rawSpan) {
          // A copy of a collection shares its nodes.
          _ = scratch.shard.table.copy(key.rawSpan, from: store.shard.table)
        } else if store.shard.needsLookups {
          store.shard.lookUp(key.rawSpan, reads: true, writes: false)
        }
      }
    }
  }

  private func validate(_ share: Share, since slot: UInt64, _ context: ApplyContext) -> [UInt8] {
    // Keys that have expired but are not removed yet have left no trace.
    guard let recent = store.shard.recentWrites, !store.shard.table.hasExpiredKeys,
      slot <= context.slot
    else { return [] }
    var marks: [UInt8] = []
    let commands = share.commands
    if slot == context.slot, store.shard.locks.isEmpty {
      return Array(repeating: 0, count: SizedItems.count(commands.rawSpan) ?? 0)
    }
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard let header = PackedCommand.decode(bytes, into: store.inner),
        let command = Command.coded(header.code)
      else { return }
      let arguments = Arguments(bytes, store.inner)
      var isValid = true
      for position in command.keyPositions(ofPacked: arguments) {
        let hash = Footprint.hash(arguments[position])
        if recent.mayHaveChanged(hash, after: slot)
          || store.shard.locks.blocks(arguments[position], hash, isWrite: false)
        {
          isValid = false
        } else if store.shard.isMoving,
          !store.shard.ownership.serves(store.shard.ownership.slot(of: arguments[position]))
        {
          isValid = false
        }
      }
      marks.append(isValid ? 0 : 1)
    }
    return marks
  }
}

extension StoreShard {
  /// A shard for copies of other shards' keys. Its time is 0, because their owners decide what has expired.
  convenience init(scratchFor id: TransactionID, _ version: ClusterVersion) {
    self.init(seed: id.digest, valueBytesMax: StoreLimits.largestValueByteCount)
    shard.clusterVersion = version
    shard.scope.slots = 0..<0
  }
}
