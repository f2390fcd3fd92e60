// Quiescence: a group that has nothing to do costs nothing.
//
//   leader                                    the others
//     |  nothing was asked for a while, and     |
//     |  all who are there have all it has      |
//     |-- quiesce: commit 70 ------------------>|  have all of it: are quiet, and say nothing
//     |  is quiet: no heartbeats, no ticks      |  else: answer, which wakes the leader
//
// What heartbeats told the group, that its leader lives and its members follow, one stream of signs of
// life between two nodes now tells all groups that they share: the shell keeps it (`Presence`), and says
// who falls silent. Everything else that comes to a quiet replica wakes it, and a follower that wakes
// wakes its leader, which wakes the others. So a group is quiet as a whole, but for messages that are
// lost; then somebody who hears of no leader canvasses after an election timeout, as ever.
//
// Safety does not rest on any of this. Quiet replicas have promised what they have promised; a leader
// that was replaced unnoticed finds no quorum, as any other does; its lease runs out by its clock.

extension Paxos {
  /// Becomes quiet, and asks the others to, when the group has nothing to do.
  mutating func idle(present: [NodeID]) {
    guard role == .leader, !isQuiet, hasNothingToDo, present.allSatisfy(hasEverything),
      !isToHandOver(to: present)
    else { return }
    for index in peers.indices where index != own {
      send(.quiesce(promised, commit: commit), to: peers[index].member.id)
    }
    isQuiet = true
  }

  private var hasNothingToDo: Bool {
    let patience = configuration.timing.quiescence
    // In the second half between two heartbeats, whoever echoed has seen its clock since.
    return patience > 0 && now - proposer.busyAt >= patience
      && now + configuration.timing.heartbeat / 2 >= proposer.heartbeatAt
      && commit == window.last && commit >= proposer.opening && token == durableToken
      && reads.isEmpty && proposer.transfer == nil && proposer.unprepared == nil
      && schedule.next == nil && improvedMembership == nil
      && hearsQuorum && isAuditComplete
  }

  /// Whether a node that is there lacks nothing that this leader would have to send it.
  private func hasEverything(_ node: NodeID) -> Bool {
    peers.indices.allSatisfy { index in
      let peer = peers[index]
      if peer.member.id != node || index == own || mutation.contains(.quietBehind) { return true }
      return isAlive(index) && peer.echo > 0 && peer.through == commit
        && peer.member.kind != .learner
        && (hasConfirmedAudit(node) || peer.member.kind == .witness)
    }
  }

  /// Whether the leadership is still to go to somebody who is there.
  private func isToHandOver(to present: [NodeID]) -> Bool {
    guard isElectable else { return true }
    return configuration.timing.returnPatience > 0
      && schedule.current.members.prefix { $0.id != configuration.node }
        .contains { $0.kind == .voter && present.contains($0.id) }
  }

  mutating func receiveQuiesce(_ ballot: Ballot, commit: Slot, from sender: NodeID) {
    if mutation.contains(.quietBehind), leader == sender {
      isQuiet = true
      return
    }
    guard ballot.node == sender, follow(ballot, commit: commit) else { return }
    let isUnsettled =
      followerReads.count > 0 || schedule.next != nil || isStateSuspect
      || audit.digests.hasPending || configuration.lease != nil && grant.isFresh
    let hasAll = self.commit == commit && window.last == commit && token == durableToken
    if hasAll && !isUnsettled {
      isQuiet = true
    } else {
      send(.accepted(ballot, through: acceptedThrough), to: sender, after: promiseToken)
    }
  }

  /// Takes part again. The clock stood still, so everybody's patience begins anew.
  mutating func wake() {
    isQuiet = false
    diskProgressAt = now
    if role == .leader {
      // Who was gone already is not taken for alive.
      for index in peers.indices where peers[index].keepsUpSince != nil {
        peers[index].heardAt = now
        peers[index].lap = nil
      }
      // With the next tick, not this one: a read that wakes the group would wait for this round to end.
      proposer.heartbeatAt = now + 1
      proposer.busyAt = now
    } else {
      leaderHeardAt = now
      awaitLeader(patience: configuration.timing.electionTimeout)
      if let leader {
        send(.accepted(promised, through: acceptedThrough), to: leader, after: promiseToken)
      }
    }
  }

  /// Hears that nothing is heard of a node any more. What is not quiet notices by itself.
  mutating func noteSilence(of node: NodeID, at time: UInt64) {
    guard isQuiet, role == .leader || leader == node else { return }
    now = max(now, time)
    wake()
    if role == .follower {
      leader = nil
      leaderHeardAt = nil
      awaitLeader(patience: 0)
    }
  }
}
