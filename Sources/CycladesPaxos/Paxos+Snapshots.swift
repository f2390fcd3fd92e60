import CycladesPlanted

// Snapshots, as far as they concern the core.
//
// The shell owns the snapshot's bytes, their transfer and the log on disk. It tells the core where
// the log begins (`compacted`) and when a snapshot has replaced the state (`installed`). The core
// asks it to send a snapshot to a peer that needs older slots (`provideSnapshot`).

extension Paxos {
  /// Whether a snapshot of the state after this slot may be installed.
  ///
  /// Call this immediately before replacing the state machine. A leader must not install one,
  /// because it has proposed beyond its applied slots and must apply them itself. A snapshot older
  /// than the applied state would apply slots twice.
  public func canInstall(through slot: Slot) -> Bool {
    role != .leader && slot > commit && slot <= Paxos.slotMax
  }

  mutating func compacted(through slot: Slot) {
    precondition(
      slot <= min(commit, durable), "the log was compacted beyond the decided, durable slots")
    compacted = max(compacted, slot)
  }

  /// Continues after a snapshot as if its slots had been decided here one by one.
  mutating func installed(through slot: Slot, _ schedule: MembershipSchedule?) {
    guard canInstall(through: slot) else { return }
    commit = slot
    replaceState()
    if let schedule, schedule != self.schedule {
      self.schedule = schedule
      // Votes requested from the previous members no longer count.
      if role == .candidate { becomeFollower() }
      election.preVoteToken = 0
      rebuildPeers()
    }
    advanceSchedule()
    compacted = max(compacted, slot)
    // Entries after the snapshot are kept, because they may have been acknowledged.
    if planted("installForgetsAccepted") { forgetAccepted(after: slot) }
    window.skip(through: slot)
    durable = max(durable, slot)
    advanceDurable()
    match = max(match, slot)
    advanceMatch()
    if fetching.last > commit, let source = fetching.source {
      ask(source, from: commit + 1)
    }
    decideByLeader()
    acknowledge()
  }

  /// Answers a peer that requests compacted slots.
  mutating func offerSnapshot(to node: NodeID, _ index: Int?) {
    if audit.isOutvoted { return }
    // All non-members share one rate limit.
    guard now >= index.map({ peers[$0].snapshotAt }) ?? nonMemberSnapshotAt else { return }
    let next = now + configuration.timing.heartbeat
    if let index { peers[index].snapshotAt = next } else { nonMemberSnapshotAt = next }
    outbox.append(.provideSnapshot(to: node))
  }
}
