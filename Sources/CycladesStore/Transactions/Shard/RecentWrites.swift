internal import CycladesReplication

/// The log slot of the last change to each bucket of keys, by which reads across shards are validated.
///
/// It is not replicated. A replica keeps it only while it answers such reads.
final class RecentWrites {
  /// The log slot of the entry that is being applied.
  var slot: UInt64
  var lastReadAt: UInt64 = 0
  /// Any key may have changed up to this log slot.
  private var floor: UInt64
  private var buckets = [UInt64](repeating: 0, count: 1 << 14)

  init(slot: UInt64) { (self.slot, floor) = (slot, slot) }

  func note(_ key: RawSpan) { buckets[bucket(Footprint.hash(key))] = slot }

  func noteAll() { floor = slot }

  func mayHaveChanged(_ hash: UInt64, after slot: UInt64) -> Bool {
    max(floor, buckets[bucket(hash)]) > slot
  }

  private func bucket(_ hash: UInt64) -> Int { Int(truncatingIfNeeded: hash) & (buckets.count - 1) }
}

extension StoreShard {
  func read(_ read: ShareRead, _ context: ApplyContext) -> StepResult {
    if let slot = read.unchangedSince { return validate(read.share, since: slot) }
    shard.scope.horizon = read.horizon
    guard let location = survey(read.share, mayWrite: false) else { return moved }
    if location.footprint?.whole == .unused {
      if shard.recentWrites == nil { shard.recentWrites = RecentWrites(slot: context.slot) }
      shard.recentWrites?.slot = context.slot
      shard.recentWrites?.lastReadAt = context.time
    } else if location.isLocked {
      return StepResult(status: .conflict)
    }
    let run = run(read.share, context, mayWrite: false)
    return run.failure.map(StepResult.failed) ?? StepResult(replies: run.replies.bytes)
  }

  private func validate(_ share: Share, since slot: UInt64) -> StepResult {
    // Keys that have expired but are not removed yet have left no trace.
    guard let recent = shard.recentWrites, !shard.table.hasExpiredKeys else {
      return StepResult(status: .conflict)
    }
    var marks: [UInt8] = []
    let commands = share.commands
    _ = SizedItems.forEach(commands.rawSpan) { bytes in
      guard let header = PackedCommand.decode(bytes, into: inner),
        let command = Command.coded(header.code)
      else { return }
      let arguments = Arguments(bytes, inner)
      var isValid = true
      for position in command.keyPositions(ofPacked: arguments) {
        let hash = Footprint.hash(arguments[position])
        if recent.mayHaveChanged(hash, after: slot)
          || shard.transactions.locks.blocks(hash, isWrite: false)
        {
          isValid = false
        } else if shard.isMoving,
          !shard.ownership.serves(shard.ownership.slot(of: arguments[position]))
        {
          isValid = false
        }
      }
      marks.append(isValid ? 0 : 1)
    }
    return StepResult(values: marks)
  }
}
