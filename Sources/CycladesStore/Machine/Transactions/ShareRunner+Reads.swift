internal import CycladesStateMachine

extension ShareRunner {
  func read(_ read: ShareRead, _ context: ApplyContext) -> StepResult {
    if let slot = read.unchangedSince { return validate(read.share, since: slot, context) }
    store.shard.scope.horizon = read.horizon
    // A pipeline has only commands with keys, whose locks the validation checks.
    let isOwned = read.share.form == .pipeline && !store.shard.isMoving
    guard
      let location = isOwned
        ? KeyLocation(footprint: Footprint()) : survey(read.share, mayWrite: false)
    else { return moved }
    if location.footprint?.whole == .unused {
      if store.shard.recentWrites == nil {
        store.shard.recentWrites = RecentWrites(slot: context.slot)
      }
      store.shard.recentWrites?.slot = context.slot
      store.shard.recentWrites?.lastReadAt = context.time
    } else if location.isLocked {
      return StepResult(status: .conflict)
    }
    store.slowLog?.beginStep(of: read.request, in: context.group)
    let run = run(read.share, context, mayWrite: false)
    return run.failure.map(StepResult.failed) ?? StepResult(replies: run.replies.bytes)
  }

  func lend(_ request: LoanRead, _ context: ApplyContext) -> StepResult {
    let result = read(ShareRead(share: request.share), context)
    guard result.status == .ok else { return result }
    return store.shard.lend(request.share.loans, bytesMax: Int(request.loanBytesMax))
  }

  /// Runs a read on borrowed values. Only this replica does, so they must stay out of its table.
  func combine(_ request: LoanRead, _ context: ApplyContext) -> StepResult {
    store.shard.scope.borrowed = Set(request.borrowed)
    guard let location = survey(request.share, mayWrite: false) else { return moved }
    if location.isLocked, store.plantedBug != .combinesLockedKeys {
      return StepResult(status: .conflict)
    }
    // Its time stays 0, because the owners decide what has expired.
    let scratch = StoreShard(
      seed: request.request.digest, valueBytesMax: store.shard.valueBytesMax, isAlone: true)
    scratch.shard.clusterVersion = store.clusterVersion
    guard scratch.shard.install(request.values) else { return .malformed }
    let commands = request.share.commands
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      for key in UnpackedCommand(bytes.array, store.inner)?.keys ?? []
      where !scratch.shard.table.contains(key.rawSpan) {
        if !store.shard.scope.borrowed.contains(key), store.shard.table.contains(key.rawSpan) {
          // A copy of a collection shares its nodes.
          _ = scratch.shard.table.copy(key.rawSpan, from: store.shard.table)
        } else if store.shard.needsLookups {
          store.shard.lookUp(key.rawSpan, reads: true, writes: false)
        }
      }
    }
    scratch.slowLog = store.slowLog
    scratch.slowLog?.beginStep(of: request.request, in: context.group)
    scratch.shard.observers.keyspaceStats.isCounting = true
    let run = ShareRunner(store: scratch).run(request.share, context, mayWrite: false)
    store.shard.observers.keyspaceStats += scratch.shard.observers.keyspaceStats
    return run.failure.map(StepResult.failed) ?? StepResult(replies: run.replies.bytes)
  }

  private func validate(_ share: Share, since slot: UInt64, _ context: ApplyContext) -> StepResult {
    // Keys that have expired but are not removed yet have left no trace.
    guard let recent = store.shard.recentWrites, !store.shard.table.hasExpiredKeys else {
      return StepResult(status: .conflict)
    }
    var marks: [UInt8] = []
    let commands = share.commands
    if slot == context.slot, store.shard.locks.isEmpty {
      return StepResult(values: Array(repeating: 0, count: SizedItems.count(commands.rawSpan) ?? 0))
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
    return StepResult(values: marks)
  }
}
