internal import CycladesReplication

// Transactions that move keys for good: a merge of two shards, and a new pattern of
// `--keep-together`. The other participants lock themselves and offer the keys, the home adopts them
// with its decision, and the others surrender them at commit.
extension StoreShard {
  /// The patterns of `--keep-together` that this shard has committed.
  package var keptPatterns: [[UInt8]] { shard.ownership.assignment.patterns }

  func offer(_ handover: Handover, bytesMax: Int) -> StepResult {
    guard !handover.isMerge || usedBytes <= bytesMax else {
      return StepResult(status: .oversized, number: UInt64(usedBytes))
    }
    var vote = shard.lend(keys(of: handover).map { Loan(key: $0) }, bytesMax: bytesMax)
    guard handover.isMerge, vote.status == .ok else { return vote }
    var values = Reply()
    values.append(shard.ownership.assignment.generation)
    values.append(contentsOf: vote.values)
    sessions.encodeHeadForTransfer(into: &values)
    for index in 0..<sessions.count { sessions.encodeForTransfer(index, into: &values) }
    vote.values = values.bytes
    return vote
  }

  /// Sorted, because the order of a scan depends on a replica's history.
  private func keys(of handover: Handover) -> [[UInt8]] {
    var keys: [[UInt8]] = []
    _ = shard.table.scan(from: 0, count: .max) { key, _ in
      if handover.isMerge || KeySlot.isKept(key, by: handover.patterns) { keys.append(key.array) }
    }
    return keys.sorted { $0.lexicographicallyPrecedes($1) }
  }

  func adopt(_ handover: Handover, from participants: [Participant], own: Range<Int>) -> StepResult
  {
    guard handover.round < .max,
      !handover.isMerge || handover.round >= shard.ownership.departureRound
    else {
      return .failed(Array("-STALE the merge is over\r\n".utf8))
    }
    var arriving = ClientSessions()
    _ = shard.beginCheckpoint()
    for values in participants.map(\.values) {
      let records = values.rawSpan.extracting(droppingFirst: handover.isMerge ? 1 : 0)
      guard (try? KeyTransfer.take(records, into: &shard, &arriving)) != nil else {
        shard.rollBack()
        return .malformed
      }
    }
    shard.endCheckpoint()
    shard.recentWrites = nil
    var ownership = shard.ownership
    if handover.isMerge {
      if plantedBug == .forgetsEvictions {
        (sessions.evictedThrough, arriving.evictedThrough) = (nil, nil)
      }
      sessions.formUnion(
        arriving, slots: (own, own.upperBound..<max(own.upperBound, handover.slots.upperBound)))
      // Watches from before a split have missed the changes since.
      shard.table.watched.remove { ownership.slot(of: $0).rawValue >= own.upperBound }
      ownership.assignment.slots = handover.slots
      ownership.assignment.renew(after: participants.first?.values.first ?? 0)
      (ownership.end, ownership.departureRound) = (KeySlot.count, handover.round + 1)
    } else {
      ownership.assignment.slots = own
      ownership.assignment.add(handover.patterns)
    }
    shard.ownership = ownership
    return StepResult(writeBacks: participants.map { WriteBack(shard: $0.shard) })
  }

  func surrender(_ handover: Handover) {
    guard handover.isMerge else {
      for key in keys(of: handover) { _ = shard.table.remove(key.rawSpan) }
      shard.ownership.assignment.slots = handover.slots
      return shard.ownership.assignment.add(handover.patterns)
    }
    discardReceived()
    var spare = SlotOwnership()
    (spare.isOwner, spare.stream) = (false, shard.ownership.stream)
    (spare.arrivalRound, spare.departureRound) = (handover.round &+ 1, handover.round &+ 1)
    shard.ownership = spare
  }
}
