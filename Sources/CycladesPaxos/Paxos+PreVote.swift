// Pre-vote: before a follower starts a ballot, it asks whether a quorum would vote for it.
//
// The messages are `Message.canvass` and `Message.canvassReply`. A pre-vote promises nothing, and a
// node that still hears its leader refuses it. A node that returns from a partition therefore
// cannot depose a leader that a quorum still hears. Only TimeoutNow (`Paxos+Transfer.swift`) skips
// it.

extension Paxos {
  /// Asks all members for their pre-vote. A node that is not electable asks too: the replies may
  /// lead it to a membership change that it has missed.
  mutating func startPreVote() {
    resetElectionTimer(timeout: configuration.timing.electionTimeout / 2)
    election.isCatchingUp = false
    election.hasRetriedPreVote = false
    election.preVoteCount += 1
    election.preVoteToken = election.preVoteCount | (doubtsState ? Audit.doubtFlag : 0)
    for index in peers.indices {
      peers[index].hasVoted = index == own
      guard index != own else { continue }
      send(.canvass(commit: commit, token: election.preVoteToken), to: peers[index].member.id)
    }
    becomeCandidateIfPreVoteWon()
  }

  /// Repeats the pre-vote once this replica has fetched the decided entries that it lacked.
  mutating func retryPreVote() {
    guard role == .follower, election.preVoteToken != 0, election.isCatchingUp,
      commit >= fetching.last
    else { return }
    startPreVote()
    election.hasRetriedPreVote = true
  }

  mutating func receivePreVote(commit: Slot, token: UInt64, from sender: NodeID) {
    // The group may be unable to elect a leader without this node, which regains its vote by
    // catching up with the sender.
    guard !hasForgotten else {
      if commit >= forgotten { fetch(from: self.commit + 1, through: commit, of: sender) }
      return
    }
    let isBetterCandidate =
      token & Audit.doubtFlag != 0 && !doubtsState && isElectable && !hasDecidedDamage
    // A node whose disk is stalled could not persist the promise that follows.
    let granted =
      role != .leader && !hearsLeader && commit >= reportableAfter && !isDiskStalled
      && !isBoundByLease
      && !isBetterCandidate
    send(
      .canvassReply(
        granted: granted, promised: promised, commit: decidedThrough, token: token), to: sender)
  }

  mutating func receivePreVoteReply(
    granted: Bool, promised: Ballot, commit: Slot, token: UInt64, from sender: NodeID,
    _ index: Int?
  ) {
    guard role == .follower, election.preVoteToken != 0, token == election.preVoteToken else {
      return
    }
    election.highestRound = max(election.highestRound, promised.round)
    if commit > self.commit {
      fetch(from: self.commit + 1, through: commit, of: sender)
      if !granted, !election.hasRetriedPreVote { election.isCatchingUp = true }
    }
    guard granted, let index else { return }
    peers[index].hasVoted = true
    becomeCandidateIfPreVoteWon()
  }

  private mutating func becomeCandidateIfPreVoteWon() {
    if isElectable, !isBoundByLease, isQuorum(for: .election, \.hasVoted) {
      becomeCandidate(after: nil)
    }
  }
}
