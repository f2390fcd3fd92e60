import CycladesPlanted

// Quiescence: an idle group sends no heartbeats and needs no ticks.
//
//   leader                                    followers
//     |  no requests for a while, and all       |
//     |  live members are up to date            |
//     |-- quiesce: commit 70 ------------------>|  up to date: quiesce without replying
//     |  quiesces: no heartbeats, no ticks      |  otherwise: reply, which wakes the leader
//
// One stream of node heartbeats between two nodes replaces the heartbeats of all groups that they
// share. The shell feeds it to a failure detector (`Presence`) and reports nodes that fall silent.
// Any other input wakes a quiescent replica. A follower that wakes up wakes its leader, which wakes
// the other followers. A group therefore quiesces as a whole unless messages are lost, in which
// case a follower that hears no leader starts a pre-vote after the usual election timeout.
//
// Safety does not depend on any of this. Quiescent replicas keep their promises, a leader that was
// replaced without noticing finds no quorum, and its lease expires by its own clock.

extension Paxos {
  /// Quiesces, and asks the followers to do so, if the group is idle.
  mutating func idle(present: [NodeID]) {
    guard role == .leader, !isQuiet, isIdle, present.allSatisfy(isUpToDate),
      !shouldTransfer(to: present), isQuorumPresent(present)
    else { return }
    for index in peers.indices where index != own {
      send(.quiesce(promised, commit: commit), to: peers[index].member.id)
    }
    isQuiet = true
  }

  private var isIdle: Bool {
    let timeout = configuration.timing.quiescence
    // Wait for the second half of the heartbeat interval: by then every follower that acknowledged
    // has had a tick.
    return timeout > 0 && now - proposer.busyAt >= timeout
      && now + configuration.timing.heartbeat / 2 >= proposer.heartbeatAt
      && commit == window.last && commit >= proposer.opening && token == durableToken
      && reads.isEmpty && proposer.transfer == nil && proposer.unprepared == nil
      && schedule.next == nil && improvedMembership == nil
      && hearsQuorum && isAuditComplete
  }

  /// The failure detector reports each node once, and may do so before `hearsQuorum` turns false.
  /// A leader that quiesced in between would never step down.
  private func isQuorumPresent(_ present: [NodeID]) -> Bool {
    isQuorum { $0.member.id == configuration.node || present.contains($0.member.id) }
  }

  /// Whether a live node needs nothing more from this leader.
  private func isUpToDate(_ node: NodeID) -> Bool {
    peers.indices.allSatisfy { index in
      let peer = peers[index]
      if peer.member.id != node || index == own || planted("quietBehind") { return true }
      return isAlive(index) && peer.ackedRound > 0 && peer.match == commit
        && peer.member.kind != .learner
        && (hasConfirmedAudit(node) || peer.member.kind == .witness)
    }
  }

  /// Whether the leadership should still be transferred to a live node.
  private func shouldTransfer(to present: [NodeID]) -> Bool {
    guard isElectable else { return true }
    return configuration.timing.returnDelay > 0
      && schedule.current.members.prefix { $0.id != configuration.node }
        .contains { $0.kind == .voter && present.contains($0.id) }
  }

  mutating func receiveQuiesce(_ ballot: Ballot, commit: Slot, from sender: NodeID) {
    if planted("quietBehind"), leader == sender { return quiesceUnchecked() }
    guard ballot.node == sender, follow(ballot, commit: commit) else { return }
    let isUnsettled =
      followerReads.count > 0 || schedule.next != nil || isStateSuspect
      || audit.digests.hasPending || configuration.lease != nil && grant.isFresh
    let hasAll = self.commit == commit && window.last == commit && token == durableToken
    if hasAll && !isUnsettled {
      isQuiet = true
    } else {
      send(.accepted(ballot, through: durableMatch), to: sender, after: promiseToken)
    }
  }

  /// Leaves quiescence. The clock did not advance meanwhile, so all timeouts restart.
  mutating func wake() {
    isQuiet = false
    diskProgressAt = now
    if role == .leader {
      // Peers that were already down are not presumed alive.
      for index in peers.indices where peers[index].keepsUpSince != nil {
        peers[index].heardAt = now
        peers[index].catchUpRound = nil
      }
      // Send heartbeats on the next tick, not this one: a read that wakes the group would have to
      // wait for that round to end.
      proposer.heartbeatAt = now + 1
      proposer.busyAt = now
    } else {
      leaderHeardAt = now
      resetElectionTimer(timeout: configuration.timing.electionTimeout)
      if let leader {
        send(.accepted(promised, through: durableMatch), to: leader, after: promiseToken)
      }
    }
  }

  /// Handles the failure detector's report of a silent node. A replica that is awake uses its own
  /// timeouts instead.
  mutating func noteSilence(of node: NodeID, at time: UInt64) {
    guard isQuiet, role == .leader || leader == node else { return }
    now = max(now, time)
    wake()
    if role == .follower {
      leader = nil
      leaderHeardAt = nil
      resetElectionTimer(timeout: 0)
    }
  }
}
