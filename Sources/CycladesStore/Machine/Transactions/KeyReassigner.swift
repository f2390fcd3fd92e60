internal import CycladesPlanted
internal import CycladesStateMachine

/// Runs the transactions that move keys for good: a merge of two shards, and a new pattern of
/// `--keep-together`. The other participants lock themselves and offer the keys, the home adopts them
/// with its decision, and the others surrender them at commit.
struct KeyReassigner {
  let store: StoreShard

  func offer(_ reassignment: Reassignment, bytesMax: Int) throws(StepError) -> [UInt8] {
    guard !reassignment.isMerge || store.usedBytes <= bytesMax else {
      throw .oversized(loanBytes: UInt64(store.usedBytes))
    }
    let records = try store.shard.lend(
      keys(of: reassignment).map { Loan(key: $0) }, bytesMax: bytesMax)
    guard reassignment.isMerge else { return records }
    var values = Reply()
    values.append(store.shard.ownership.assignment.generation)
    values.append(contentsOf: records)
    store.sessions.encodeHeadForTransfer(into: &values)
    for index in 0..<store.sessions.count { store.sessions.encodeForTransfer(index, into: &values) }
    return values.bytes
  }

  /// Sorted, because the order of a scan depends on a replica's history.
  private func keys(of reassignment: Reassignment) -> [[UInt8]] {
    var keys: [[UInt8]] = []
    _ = store.shard.table.scan(from: 0, count: .max) { key, _ in
      if reassignment.isMerge || KeySlot.isKept(key, by: reassignment.patterns) {
        keys.append(key.array)
      }
    }
    return keys.sorted { $0.lexicographicallyPrecedes($1) }
  }

  func adopt(_ reassignment: Reassignment, from participants: [Participant], own: Range<Int>)
    throws(StepError) -> Verdict
  {
    guard reassignment.round < .max,
      !reassignment.isMerge || reassignment.round >= store.shard.ownership.departureRound
    else {
      throw .failed(reply: Array("-STALE the merge is over\r\n".utf8))
    }
    var arriving = ClientSessions()
    _ = store.shard.beginCheckpoint()
    for values in participants.map(\.values) {
      let records = values.rawSpan.extracting(droppingFirst: reassignment.isMerge ? 1 : 0)
      guard (try? KeyTransfer.take(records, into: &store.shard, &arriving)) != nil else {
        store.shard.rollBack()
        throw .malformed
      }
    }
    store.shard.endCheckpoint()
    store.shard.recentWrites = nil
    var ownership = store.shard.ownership
    if reassignment.isMerge {
      if planted("forgetsEvictions") {
        (store.sessions.evictedThrough, arriving.evictedThrough) = (nil, nil)
      }
      store.sessions.formUnion(
        arriving, slots: (own, own.upperBound..<max(own.upperBound, reassignment.slots.upperBound)))
      // Watches from before a split have missed the changes since.
      store.shard.table.watched.remove { ownership.slot(of: $0).rawValue >= own.upperBound }
      ownership.assignment.slots = reassignment.slots
      ownership.assignment.renew(after: participants.first?.values.first ?? 0)
      (ownership.end, ownership.departureRound) = (KeySlot.count, reassignment.round + 1)
    } else {
      ownership.assignment.slots = own
      ownership.assignment.add(reassignment.patterns)
    }
    store.shard.ownership = ownership
    return Verdict(writeBacks: participants.map { WriteBack(shard: $0.shard) })
  }

  func surrender(_ reassignment: Reassignment) {
    guard reassignment.isMerge else {
      for key in keys(of: reassignment) { _ = store.shard.table.remove(key.rawSpan) }
      store.shard.ownership.assignment.slots = reassignment.slots
      return store.shard.ownership.assignment.add(reassignment.patterns)
    }
    store.discardReceived()
    var spare = SlotOwnership()
    (spare.isOwner, spare.stream) = (false, store.shard.ownership.stream)
    (spare.arrivalRound, spare.departureRound) = (reassignment.round &+ 1, reassignment.round &+ 1)
    store.shard.ownership = spare
  }
}
