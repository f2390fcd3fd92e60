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
