import CycladesPaxos

/// A read as every node would forward it at one moment. No leader that it reaches, however late, may
/// serve it from a state that lacks what was decided before.
struct ForwardedRead {
  fileprivate var decided: Slot = 0
  fileprivate var senders: [(node: NodeID, incarnation: UInt64, ballot: Ballot)] = []
}

extension Cluster {
  /// Offers a new forwarded read, and an old one, to every leader.
  func checkForwardedReads() {
    var fresh = ForwardedRead(decided: delayedRead.decided)
    for node in nodes where node.isUp {
      fresh.decided = max(fresh.decided, node.core!.commit)
      fresh.senders.append(
        (node.id, node.core!.configuration.incarnation, node.core!.confirmedBallot))
    }
    for read in [fresh, delayedRead] {
      for node in nodes where node.isUp && node.core!.commit < read.decided {
        for (sender, incarnation, ballot) in read.senders
        where node.core!.mayRead(confirmedBy: sender, incarnation: incarnation, in: ballot) {
          return fail(.order, "node \(node.id) would serve a stale read from node \(sender)")
        }
      }
    }
    if attempts.isMultiple(of: 32) { delayedRead = fresh }
  }
}
