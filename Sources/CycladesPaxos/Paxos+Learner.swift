import CycladesPlanted

// The learner: deciding slots, announcing decisions, and catching up.

/// The state of a catch-up: the entries that a replica has requested from a peer.
struct Fetch {
  /// The last slot needed. The fetch ends when it is decided.
  var last: Slot = 0
  var source: NodeID?
  /// When to retry, and how many consecutive requests made no progress.
  var retryAt: UInt64 = 0
  var misses = 0
  /// The replica's `commit` and `match` when it sent the last request.
  var commit: Slot = 0
  var match: Slot = 0
  /// Whether the next request waits for the disk.
  var isHeld = false
}

extension Paxos {
  /// The entries that are known to be decided, and are not applied here.
  package var lag: Slot { max(leaderCommit, commit, applied) - applied }

  /// The bytes of entries that a catch-up keeps in memory until they are durable.
  package var fetchedBytes: Int { fetching.last > durable ? window.byteCount : 0 }

  private var isFetchAheadOfDisk: Bool { durable < commit && window.byteCount > fetchedBytesMax }

  /// Decides what a quorum has accepted in the leader's ballot.
  ///
  /// A leader re-proposes all undecided slots before any new value. All entries beyond its commit
  /// index are therefore of its own ballot, and counting replicas is enough.
  mutating func decideByQuorum() {
    precondition(role == .leader)
    if let own { peers[own].match = durableMatch }
    let decided = min(acceptedByQuorum(), match)
    guard decided > commit else { return }
    decide(through: decided)
    openBallot()
    confirmReads()
    broadcastEntries()
  }

  /// Decides up to the leader's commit index, but only entries accepted in the leader's ballot: an
  /// entry of a lower ballot may have lost its slot to another value.
  mutating func decideByLeader() {
    let end = planted("decideAnyBallot") ? matchInAnyBallot : match
    if min(leaderCommit, end) > commit { decide(through: min(leaderCommit, end)) }
    match = max(match, commit)
    if leaderCommit > commit, let leader {
      fetch(from: commit + 1, through: leaderCommit, of: leader)
    }
    releaseSlots()
  }

  /// Applies the slots up to this one; they are in the window.
  private mutating func decide(through end: Slot) {
    precondition(end <= window.last)
    while commit < end {
      let entry = window.entry(commit + 1)
      if role == .leader { proposer.bytes -= entry.payload.byteCount }
      apply(entry)
    }
  }

  /// Applies the entry that follows the last decided slot.
  mutating func apply(_ entry: Entry) {
    precondition(entry.slot == commit + 1)
    commit += 1
    if entry.ballot >= promised { election.hasDecided = true }
    outbox.append(.apply(entry))
    if let membership = entry.payload.membership { decided(membership) }
    advanceSchedule()
  }

  /// Requests missing entries from a peer, unless a request was sent recently: while entries stream
  /// in, every message shows that some are still missing.
  ///
  /// Requests that make no progress go to the other peers in turn, because the link to the leader
  /// may work in one direction only.
  mutating func fetch(from: Slot, through end: Slot, of source: NodeID) {
    if commit >= fetching.last { fetching = Fetch() }
    fetching.last = max(fetching.last, end)
    guard now >= fetching.retryAt, canHold(from) else { return }
    if fetching.isHeld, isFetchAheadOfDisk { return }
    let hasMissed =
      fetching.source != nil && fetching.commit == commit && fetching.match == self.match
    let misses = hasMissed ? fetching.misses + 1 : 0
    ask(misses == 0 ? source : other(than: source, turn: misses), from: from)
    // Back off exponentially: the reply may be large and still in flight.
    fetching.retryAt = now + configuration.timing.heartbeat << UInt64(min(misses, 4))
    fetching.misses = misses
  }

  private func other(than source: NodeID, turn: Int) -> NodeID {
    // The source stays in the rotation: this replica may not know yet that the leader is a member.
    let others = peers.map(\.member.id).filter { $0 != configuration.node && $0 != source }
    return turn % (others.count + 1) == 0 ? source : others[turn % (others.count + 1) - 1]
  }

  mutating func ask(_ source: NodeID, from: Slot) {
    fetching.source = source
    fetching.retryAt = now + configuration.timing.heartbeat
    fetching.commit = commit
    fetching.match = match
    fetching.misses = 0
    fetching.isHeld = false
    let round = source == leader ? leaderRound : 0
    send(.fetch(from: from, round: round), to: source, after: promiseToken)
  }

  /// The last slot known to be decided. Slots up to it may be damaged on this replica.
  public var decidedThrough: Slot { max(commit, recoveredCommit) }

  /// The last slot up to which the local log holds only decided entries. In later slots a decided
  /// entry may still be on its way to the disk, while the log holds the entry that it replaces.
  ///
  /// Slots up to it may be damaged.
  public var durablyDecided: Slot { max(min(commit, durable), recoveredCommit) }

  /// Whether a damaged slot is known to be decided. Until it is repaired this replica does not
  /// campaign, because the promises would have to report an unbounded number of later slots.
  var hasDecidedDamage: Bool { commit < recoveredCommit }

  /// Fetches the decided entries that are damaged on this replica from any peer that has them.
  mutating func repairDecided() {
    guard hasDecidedDamage,
      let source = leader ?? peers.first(where: { $0.member.id != configuration.node })?.member.id
    else { return }
    fetch(from: commit + 1, through: recoveredCommit, of: source)
  }

  /// Resumes a fetch that was paused for the disk to catch up.
  mutating func resumeFetch() {
    guard fetching.isHeld, fetching.last > commit, canHold(commit + 1), !isFetchAheadOfDisk,
      let source = fetching.source
    else { return }
    ask(source, from: commit + 1)
  }

  mutating func receiveFetch(from: Slot, round: UInt64, sender: NodeID, _ index: Int?) {
    if role == .leader, let index, from > window.floor, from <= match + 1 {
      // Connections are ordered, so the last retransmission is still in flight until the peer has
      // seen a heartbeat sent after it. On a slow link a duplicate would delay later entries and
      // cause further fetches.
      let last = peers[index].resent
      if round > 0, round <= last.round, from >= last.from { return }
      resend(from: from, to: index)
    } else if from <= compacted {
      offerSnapshot(to: sender, index)
    } else {
      // Recovered entries are served even if earlier slots are damaged, so that replicas with
      // damage in different slots repair each other.
      let end = durablyDecided
      if from <= end { outbox.append(.provide(to: sender, from: from, through: end)) }
    }
  }

  mutating func receiveHeartbeat(
    _ ballot: Ballot, commit: Slot, last: Slot, round: UInt64, from sender: NodeID
  ) {
    guard ballot.node == sender, follow(ballot, commit: commit, round: round) else { return }
    // Connections are ordered, so entries proposed before this heartbeat that are missing were
    // dropped.
    if last > match { fetch(from: match + 1, through: last, of: sender) }
    let isConfirmed = grantLease()
    send(
      .heartbeatReply(ballot, through: durableMatch, round: isConfirmed ? round : 0), to: sender,
      after: promiseToken)
  }

  mutating func receiveLearn(_ entries: [Entry], from sender: NodeID) {
    // A leader has everything that was decided before its ballot, and decides the rest itself.
    guard role != .leader else { return }
    let before = commit
    for entry in entries where entry.slot == commit + 1 {
      guard canHold(entry.slot) else {
        fetching.isHeld = true
        break
      }
      // The same ballot means the same entry, which need not be written again.
      if !window.holds(entry.slot) || window.ballot(entry.slot) != entry.ballot {
        accept(entry)
      }
      match = max(match, entry.slot)
      decide(through: entry.slot)
    }
    guard commit > before else { return }
    if isFetchAheadOfDisk {
      fetching.isHeld = true
      fetching.source = sender
    }
    if !fetching.isHeld, fetching.last > commit { ask(sender, from: commit + 1) }
    decideByLeader()
    acknowledge()
    retryPreVote()
  }
}

extension Array {
  /// The largest `number` that at least `quorum` of the elements selected by `counts` have reached.
  ///
  /// - Complexity: O(*n*²), without allocating; groups are small.
  package func highest(
    by quorum: Int, _ number: (Element) -> UInt64, where counts: (Element) -> Bool = { _ in true }
  ) -> UInt64 {
    var highest: UInt64 = 0
    for index in indices where counts(self[index]) {
      let candidate = number(self[index])
      if candidate > highest, count(where: { counts($0) && number($0) >= candidate }) >= quorum {
        highest = candidate
      }
    }
    return highest
  }
}
