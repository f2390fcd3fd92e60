import CycladesPlanted

// The acceptor: promises, accepted entries, and their durability.

extension Paxos {
  /// Promises a ballot, and abandons any role in a lower one.
  ///
  /// Every later message of the ballot waits for `promiseToken`.
  mutating func promise(_ ballot: Ballot) {
    precondition(ballot > promised)
    becomeFollower()
    election.noteBallot()
    // The transfer succeeded, so the next one needs no backoff.
    if proposer.transfer?.target == ballot.node { transferBackoff = 0 }
    promised = ballot
    match = commit
    acknowledged = 0
    leaderCommit = 0
    leaderRound = 0
    audit.rounds = AuditRounds()
    if planted("forgetPromise") { return }
    token += 1
    promiseToken = token
    outbox.append(.persistPromise(ballot, token: token))
  }

  /// Accepts an entry into the window.
  mutating func accept(_ entry: Entry) {
    token += 1
    window.store(entry, token: token)
    durable = min(durable, entry.slot - 1)
    match = max(match, entry.slot)
    outbox.append(.persistEntry(entry, token: token))
  }

  /// Whether the window has room for a slot before the disk and the commit index advance.
  ///
  /// A leader stays within `configuration.window` of the commit index. The rest of the room is for
  /// a disk that lags the decisions of the other replicas.
  func hasRoom(for slot: Slot) -> Bool {
    slot <= min(commit, durable) + Slot(4 * configuration.window)
  }

  /// Whether a follower can accept an entry for a slot. Besides `hasRoom(for:)` there is a limit in
  /// bytes, which does not apply to an entry that replaces another or directly follows the decided,
  /// durable slots.
  func canHold(_ slot: Slot) -> Bool {
    hasRoom(for: slot)
      && (slot <= max(window.last, min(commit, durable) + 1)
        || window.byteCount < 2 * configuration.windowBytes)
  }

  mutating func persisted(_ durableNow: UInt64) {
    precondition(durableNow <= token, "the shell reported a token that was never issued")
    guard durableNow > durableToken else { return }
    durableToken = durableNow
    diskProgressAt = now
    advanceDurable()
    switch role {
    case .follower: acknowledge()
    case .candidate: voteForSelf()
    case .leader:
      decideByQuorum()
      // The disk may be what the ballot waited for.
      openBallot()
      broadcastEntries()
    }
    releaseSlots()
    if role == .follower { resumeFetch() }
  }

  /// Advances `durable` over consecutive durable slots.
  mutating func advanceDurable() {
    while window.holds(durable + 1), window.token(durable + 1) <= durableToken { durable += 1 }
  }

  /// Advances `match` over consecutive slots that were accepted in the promised ballot.
  mutating func advanceMatch() {
    while window.holds(match + 1), window.ballot(match + 1) == promised { match += 1 }
  }

  /// Whether a write has made no progress for the disk timeout.
  var isDiskStalled: Bool { now - diskProgressAt >= configuration.timing.diskTimeout }

  /// The match index that this replica may report: the durable part of `match`.
  var durableMatch: Slot {
    planted("acknowledgeBeforeDurable") ? match : min(durable, match)
  }

  /// Acknowledges all entries that became durable since the last acknowledgement, in one message.
  mutating func acknowledge() {
    guard let leader, durableMatch > acknowledged else { return }
    acknowledged = durableMatch
    send(.accepted(promised, through: acknowledged), to: leader, after: promiseToken)
  }

  mutating func receivePrepare(
    _ ballot: Ballot, from: Slot, after handover: Ballot?, holding: Holding?, sender: NodeID
  ) {
    guard ballot.node == sender else { return }
    // A node that is bound by a lease does not reply; the candidate retries.
    guard ballot < promised || mayPromise(ballot, after: handover) else { return }
    // A candidate that has decided less than this replica would need an unbounded promise, so it
    // must fetch the decided entries first; see `reportableAfter`.
    guard ballot >= promised, from > reportableAfter else {
      // A stalled disk cannot supply those entries, so this replica would only end each election
      // that the others could win without it.
      if ballot < promised || !isDiskStalled { reject(ballot, to: sender) }
      return
    }
    if ballot > promised {
      promise(ballot)
      if handover == grant.ballot { grant = LeaseGrant() }
      resetElectionTimer(timeout: ballotTimeout)
    }
    // A repeated prepare usually means that the promise is large and still in flight. Sending it
    // again would delay all later messages, including the next ballot's.
    if let promiseInFlight, promiseInFlight.ballot == ballot, promiseInFlight.from == from,
      now < promiseInFlight.until
    {
      return
    }
    var entries: [Entry] = []
    if from <= window.last {
      for slot in from...window.last where window.holds(slot) {
        if holding?.supersedes(window.ballot(slot), in: slot) == true { continue }
        entries.append(window.entry(slot))
      }
    }
    if !entries.isEmpty, !planted("electInHaste") {
      promiseInFlight = (ballot, from, until: now + 2 * ballotTimeout)
    }
    let unknown = planted("damageIsNothing") ? nil : window.damage(from: from)
    // Wait for the newest token, so that the reported entries are durable too.
    send(
      .promise(ballot, from: from, commit: commit, entries: entries, unknown: unknown),
      to: sender, after: token)
  }

  /// The slot after which this replica can report to a candidate everything that it accepted.
  ///
  /// This is normally the last slot known to be decided: earlier entries are in the log, and their
  /// number is unbounded. The exception is a damaged slot that is known to be decided. The replicas
  /// that hold its entry may not know that it is decided, so none can supply it until a new ballot
  /// finds out. The few slots from the damage on are then reported.
  var reportableAfter: Slot {
    hasDecidedDamage && window.last - commit <= Slot(4 * configuration.window)
      ? commit : decidedThrough
  }

  mutating func receiveAccept(_ entry: Entry, from sender: NodeID) {
    guard entry.ballot.node == sender else { return }
    if planted("ignorePromise") { lowerPromise(to: entry.ballot) }
    guard follow(entry.ballot, commit: entry.commit) else { return }
    if entry.slot <= match {
      // A retransmission: the acknowledgement may have been lost.
      acknowledged = 0
      acknowledge()
    } else if entry.slot > match + 1 {
      fetch(from: match + 1, through: entry.slot - 1, of: sender)
    } else if canHold(entry.slot) {
      accept(entry)
    }
    decideByLeader()
  }

  /// Follows the leader of a ballot, promising the ballot if necessary. Returns false if a higher
  /// one is promised.
  mutating func follow(_ ballot: Ballot, commit: Slot, round: UInt64 = 0) -> Bool {
    guard ballot >= promised else {
      reject(ballot, to: ballot.node)
      return false
    }
    if ballot > promised { promise(ballot) }
    precondition(role == .follower, "two nodes are leading the same ballot")
    leader = ballot.node
    leaderHeardAt = now
    resetElectionTimer(timeout: configuration.timing.electionTimeout)
    leaderCommit = max(leaderCommit, commit)
    leaderRound = max(leaderRound, round)
    decideByLeader()
    return true
  }

  private mutating func reject(_ ballot: Ballot, to node: NodeID) {
    send(
      .reject(round: ballot.round, promised: promised, commit: decidedThrough), to: node,
      after: promiseToken)
  }
}
