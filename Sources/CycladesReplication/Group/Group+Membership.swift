import CycladesPaxos
import CycladesTransport

// Who leads, who may vote, and when this node has left.

extension Group {
  /// A non-member that hears of no leader for this long, in nanoseconds, drops its replica.
  static let silenceMax: UInt64 = 5_000_000_000

  /// Starts a leadership transfer.
  func transferLeadership(to node: NodeID) throws(PaxosError) {
    wake()
    try core.transferLeadership(to: node, into: &effects.value)
    runEffects()
  }

  /// Steps down and tells another voter to start an election at once (TimeoutNow).
  func abdicate() {
    wake()
    core.abdicate(into: &effects.value)
    runEffects()
  }

  func declineTransfers() { core.declinesTransfers = true }

  /// Stops automatic transfers, and returns the target of one that is due.
  func deferTransfers() -> NodeID? {
    core.defersTransfers = true
    return core.dueSuccessor
  }

  /// Sets the preferred leader, which may be this node.
  func favour(_ node: NodeID?) { core.favourite = node }

  func noteSlowDisks(of nodes: [NodeID]) { core.slowDisks = nodes }

  /// Whether the replica knows less than it did when this node last dropped the group.
  ///
  /// The entries that it had accepted are gone, so it does not vote until it has all of them back
  /// as decided. Meanwhile it accepts entries and fetches missing ones.
  var isVotingSuspended: Bool { core.hasForgotten }

  /// Whether a leader's message comes from a node that cannot lead this group, such as one that
  /// lost its folder and founded a group of its own. A member's folder changes only by a decision,
  /// which that member knows. So a leader that has decided no more than this node must have a
  /// folder that is known here.
  private func isOfAnotherGroup(
    _ message: Message, from peer: NodeID, _ incarnation: UInt64
  ) -> Bool {
    let commit: Slot
    switch message {
    case .accept(let entry): commit = entry.commit
    case .heartbeat(_, let decided, _, _), .quiesce(_, let decided): commit = decided
    default: return false
    }
    return commit <= core.commit
      && !core.schedule.has(peer) { $0.incarnation == 0 || $0.incarnation == incarnation }
      && core.schedule.has(peer)
  }

  /// Handles a peer's Paxos message.
  func received(_ message: Message, from peer: NodeID, incarnation: UInt64) {
    if isOfAnotherGroup(message, from: peer, incarnation) { return }
    if isVotingSuspended {
      switch message {
      case .prepare, .stand, .quiesce: return
      // Entries must not overtake the snapshot that replaces a diverged state.
      case .learn where host.isReceivingSnapshot(index): return
      // It may have forgotten that it is a member, and must not leave while it catches up.
      case .canvass(let commit, _) where commit >= core.forgotten:
        heardAt = reactor.now.nanoseconds
      case .audit(let ballot, let slot, _, _) where ballot > promisedAtStart:
        // The leader was elected without this node's vote, so it has applied everything that this
        // node's forgotten votes may have decided.
        core.forgotten = min(core.forgotten, slot)
      default: break
      }
    }
    guard case .learn(let entries) = message else {
      return step(.received(message, from: peer, incarnation: incarnation))
    }
    let (commit, now) = (core.commit, reactor.now.nanoseconds)
    let isNext = fetcher.append(
      entries, after: commit, from: peer, incarnation: incarnation, now: now)
    // A core that is too far ahead of its disk asks for them later.
    if isNext, core.fetchedBytes <= max(0, core.fetchedBytesMax) { replayFetched() }
  }

  /// Gives the core the next of the entries that were fetched ahead.
  func replayFetched() {
    if isVotingSuspended, host.isReceivingSnapshot(index) { return }
    let commit = core.commit
    if let batch = fetcher.batch(after: commit) { step(batch) }
  }

  /// Whether this node is no longer a member, as far as it knows at `now`.
  ///
  /// A node that is joining or rejoining replays memberships that exclude it, but hears from a
  /// leader meanwhile.
  func hasLeft(now: UInt64) -> Bool {
    // Its vote may be needed until the change is in force.
    if !isExcluded || core.schedule.next != nil { heardAt = now }
    return now - heardAt > Self.silenceMax
  }

  /// Whether this node is not in the newest membership and knows no leader, so will not learn of
  /// one.
  var isExcluded: Bool {
    leader == nil && !core.schedule.newest.members.contains(where: isSelf)
  }

  func isSelf(_ member: Member) -> Bool { member.id == node }
}
