// Thrifty replication: a leader sends promptly only to as many followers as a decision needs.
//
// With three voters, the leader and one follower decide. Sending to the other follower at the same
// time spends its disk writes and messages on a reply that nothing waits for. That follower is
// *spared*: its entries may be delayed briefly, so that it accepts many with one write. This
// affects only timing. Every voter gets every entry, any quorum decides, and a voter that falls
// behind is replaced within a tick by one that keeps up.
//
// The term is from Moraru, Andersen and Kaminsky, "There Is More Consensus in Egalitarian
// Parliaments" (2013), where the other replicas get nothing and a slow quorum has to be detected
// first.

extension Paxos {
  /// Whether an `accept` to this peer may be delayed briefly, because decisions are expected
  /// without it (thrifty replication).
  public func isSpared(_ node: NodeID) -> Bool {
    peers.contains { $0.member.id == node && $0.isSpared }
  }

  /// Spares every peer that a quorum does not need, choosing the quorum from the peers that follow
  /// this node in ID order. A node thus relies on the same follower in all groups that it leads,
  /// and their entries share that follower's writes.
  mutating func sparePeers() {
    guard let own, hasPacedQuorum(countingSpared: true) else {
      for index in peers.indices { peers[index].isSpared = false }
      return
    }
    for index in peers.indices { peers[index].isSpared = index != own }
    for step in 1..<max(peers.count, 2) {
      if hasPacedQuorum(countingSpared: false) { return }
      peers[(own + step) % peers.count].isSpared = false
    }
  }

  private func hasPacedQuorum(countingSpared: Bool) -> Bool {
    isQuorum { (countingSpared || !$0.isSpared) && keepsPace($0) }
  }

  /// Whether the peer is alive and has all decided entries.
  private func keepsPace(_ peer: Peer) -> Bool {
    peer.match >= commit && now - peer.heardAt < configuration.timing.electionTimeout
  }
}
