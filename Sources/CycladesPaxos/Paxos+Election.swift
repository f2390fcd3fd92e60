import CycladesPlanted

// Election: prepare, promise, and the transitions between roles.
//
//            election timeout                   a quorum grants it
//   follower ------------------------> pre-vote -------------------> candidate
//      ^  ^                                                              | a quorum has promised
//      |  +---- a higher ballot, too much to fetch, no quorum in time ---+
//      +------- a higher ballot, no quorum heard, disk stalled --------- leader
//
// A node stays a follower during its pre-vote; see `Paxos+PreVote.swift`.

/// The state of a pre-vote or a candidacy.
struct Election {
  /// When a follower starts a pre-vote, or a candidate gives up.
  var deadline: UInt64 = 0
  /// When a candidate resends `prepare` to the peers that have not replied.
  var retryAt: UInt64 = 0
  /// The token of the pre-vote in progress, unique to it; zero when there is none.
  var preVoteToken: UInt64 = 0
  var preVoteCount: UInt64 = 0
  /// Whether a voter that refused had decided more. The pre-vote is then retried once, after
  /// catching up.
  var isCatchingUp = false
  var hasRetriedPreVote = false
  /// The highest round that any voter has reported as promised.
  var highestRound: UInt64 = 0
  /// The ballot of the leader whose TimeoutNow started this candidacy.
  var handover: Ballot?
  /// The entries that this candidate holds itself, which promises leave out.
  var holding: Holding?
  /// The entries reported by the promises so far.
  var promisedEntries = PromisedEntries(from: 1)
  /// The number of consecutive ballots that decided nothing, up to `failedBallotsMax`.
  private(set) var failedBallots: UInt64 = 0
  /// Whether an entry was decided in the promised ballot. Catching up on earlier ballots does not
  /// count.
  var hasDecided = true

  private static let failedBallotsMax: UInt64 = 3

  /// Records that a new ballot was promised.
  mutating func noteBallot() {
    failedBallots = hasDecided ? 0 : min(failedBallots + 1, Self.failedBallotsMax)
    hasDecided = false
  }
}

extension Paxos {
  /// Sets the time at which this node starts a pre-vote unless it hears from a leader.
  mutating func resetElectionTimer(timeout: UInt64) {
    let timing = configuration.timing
    let jitter = timing.jitter == 0 ? 0 : random.next() % timing.jitter
    // Other nodes may have heard the leader one heartbeat later, and would refuse an earlier
    // pre-vote.
    let margin = leader == nil ? 0 : timing.heartbeat
    election.deadline =
      now + timeout + margin + UInt64(rank(after: leader)) * timing.rankDelay + jitter
    election.preVoteToken = 0
  }

  /// How long a ballot may take to make progress: an election timeout, doubled for each consecutive
  /// failed ballot. Large entries may have to be transferred first, in promises and again in the
  /// new ballot.
  var ballotTimeout: UInt64 {
    configuration.timing.electionTimeout
      << (planted("electInHaste") ? 0 : election.failedBallots)
  }

  /// Handles the report that a node's process has exited.
  ///
  /// Its followers skip the election timeout and are free to vote. They start pre-votes in order of
  /// preference, the first after a short delay in which the others get the report too.
  mutating func noteExit(of node: NodeID, at time: UInt64) {
    guard role == .follower, leader == node else { return }
    now = max(now, time)
    if isQuiet { wake() }
    leader = nil
    leaderHeardAt = nil
    let timing = configuration.timing
    election.preVoteToken = 0
    election.deadline =
      grantedLeaseEnd + timing.heartbeat / 5 + UInt64(rank(after: node)) * timing.rankDelay
  }

  /// Whether a leader was heard from within the election timeout, and so is presumed alive.
  var hearsLeader: Bool {
    guard let leaderHeardAt else { return false }
    return now - leaderHeardAt < configuration.timing.electionTimeout
  }

  /// Steps down from any role. The ballot stays promised.
  mutating func becomeFollower() {
    if role == .leader { refuseReads() }
    refuseUnindexedReads()
    role = .follower
    leader = nil
    leaderHeardAt = nil
    election.preVoteToken = 0
    election.promisedEntries = PromisedEntries(from: commit + 1)
    fetching = Fetch()
    releaseSlots()
  }

  mutating func tickFollower() {
    if leader != nil, !hearsLeader { leader = nil }
    repairDecided()
    guard now >= election.deadline else { return }
    guard !isDiskStalled, !hasDecidedDamage else {
      resetElectionTimer(timeout: configuration.timing.electionTimeout)
      return
    }
    startPreVote()
  }

  /// Starts a new ballot. `prepare` is sent only when the candidate's own promise is durable, so
  /// that it never reuses the ballot after a crash.
  mutating func becomeCandidate(after handover: Ballot?) {
    let round = max(promised.round, election.highestRound) + 1
    promise(Ballot(round: round, node: configuration.node))
    role = .candidate
    election.handover = handover
    election.holding = holding
    election.promisedEntries = PromisedEntries(from: commit + 1)
    election.retryAt = now + ballotTimeout / 2
    resetElectionTimer(timeout: ballotTimeout)
    for index in peers.indices {
      peers[index].beginBallot()
      if index != own { sendPrepare(to: index) }
    }
    voteForSelf()
  }

  /// The consecutive entries that this replica holds from the first undecided slot on, in that
  /// slot's ballot or higher ones.
  private var holding: Holding? {
    guard window.holds(commit + 1), !planted("electInHaste") else { return nil }
    var holding = Holding(ballot: window.ballot(commit + 1), through: commit + 1)
    while window.holds(holding.through + 1),
      window.ballot(holding.through + 1) >= holding.ballot
    { holding.through += 1 }
    return holding
  }

  mutating func sendPrepare(to index: Int) {
    send(
      .prepare(
        promised, from: election.promisedEntries.from, after: election.handover,
        holding: election.holding),
      to: peers[index].member.id, after: promiseToken)
  }

  mutating func tickCandidate() {
    if now >= election.deadline {
      becomeFollower()
      resetElectionTimer(timeout: 0)
    } else if now >= election.retryAt {
      election.retryAt = now + ballotTimeout / 2
      for index in peers.indices where index != own && !peers[index].hasVoted {
        sendPrepare(to: index)
      }
    }
  }

  /// Counts the candidate's own promise once it is durable, like any other.
  mutating func voteForSelf() {
    guard role == .candidate, promiseToken <= durableToken, let own else { return }
    var slot = election.promisedEntries.from
    while slot <= window.last {
      if window.holds(slot) { election.promisedEntries.add(window.entry(slot)) }
      slot += 1
    }
    peers[own].unknown =
      planted("damageIsNothing") ? nil : window.damage(from: election.promisedEntries.from)
    peers[own].hasVoted = true
    becomeLeaderIfPromised()
  }

  mutating func receivePromise(
    _ ballot: Ballot, from: Slot, commit: Slot, entries: [Entry], unknown: ClosedRange<Slot>?,
    sender index: Int
  ) {
    guard ballot == promised, commit < from, !peers[index].hasVoted,
      isComplete(entries, from: from, ballot: ballot, unknown: unknown)
    else { return }
    if role == .candidate, from == election.promisedEntries.from {
      for entry in entries { election.promisedEntries.add(entry) }
    } else if role == .leader, from == proposer.unprepared {
      for entry in entries { proposer.promisedEntries.add(entry) }
    } else {
      return
    }
    peers[index].hasVoted = true
    peers[index].unknown = unknown
    peers[index].match = max(peers[index].match, commit)
    if role == .candidate { becomeLeaderIfPromised() } else { openIfPrepared() }
  }

  /// Whether `entries` form a complete and valid report of the slots from `from` on.
  private func isComplete(
    _ entries: [Entry], from: Slot, ballot: Ballot, unknown: ClosedRange<Slot>?
  ) -> Bool {
    let limit = 4 * configuration.window
    guard entries.count <= limit else { return false }
    if let unknown {
      guard unknown.lowerBound >= from, unknown.upperBound - from < Slot(limit) else {
        return false
      }
    }
    let held = role == .candidate ? election.holding?.through ?? 0 : 0
    var expected = from
    for entry in entries {
      while expected < entry.slot, expected <= held || unknown?.contains(expected) ?? false {
        expected += 1
      }
      guard entry.slot == expected, entry.ballot < ballot else { return false }
      expected += 1
    }
    return true
  }

  /// Becomes leader once a quorum has reported on every slot in which anything may have been
  /// accepted. A promise does not count for a slot that is damaged on its sender's disk, because
  /// "unknown" is not "empty".
  private mutating func becomeLeaderIfPromised() {
    guard let own, peers[own].hasVoted, isQuorum(for: .election, \.hasVoted) else { return }
    // Entries learned from other ballots must be durable first. Peers get them from the log,
    // because a leader sends `accept` only for entries of its own ballot.
    guard durable >= commit else { return }
    let horizon = election.promisedEntries.horizon(peers)
    var slot = commit + 1
    while slot <= horizon {
      guard isQuorum(for: .election, { $0.hasReported(in: slot) }) else { return }
      slot += 1
    }
    becomeLeader(horizon: horizon)
  }

  mutating func receiveReject(round: UInt64, promised: Ballot, commit: Slot, from sender: NodeID) {
    election.highestRound = max(election.highestRound, promised.round)
    guard role != .follower, round == self.promised.round else { return }
    // New members may already have decided, in a lower ballot, slots that this leader does not know
    // of.
    let isOutrun = role == .candidate || commit >= proposer.unprepared ?? .max
    if promised > self.promised {
      becomeFollower()
      resetElectionTimer(timeout: 0)
    } else if isOutrun, commit > self.commit {
      becomeFollower()
      resetElectionTimer(timeout: 0)
      fetch(from: self.commit + 1, through: commit, of: sender)
    }
  }

  /// Becomes leader: proposes again, in the new ballot, every value that may have been decided,
  /// followed by a no-op. Once the no-op is decided, so is everything that an earlier leader
  /// acknowledged.
  private mutating func becomeLeader(horizon: Slot) {
    precondition(promiseToken <= durableToken, "the leader's own promise is not durable")
    releaseSlots()
    role = .leader
    leader = configuration.node
    proposer = Proposer(
      opening: max(horizon, commit) + 1, promisedEntries: election.promisedEntries, heartbeatAt: now
    )
    election.promisedEntries = PromisedEntries(from: commit + 1)
    for index in peers.indices {
      peers[index].heardAt = now
      peers[index].sent = peers[index].match
      peers[index].unansweredBytes = 0
    }
    openBallot()
    broadcastEntries()
    sendHeartbeats()
  }
}
