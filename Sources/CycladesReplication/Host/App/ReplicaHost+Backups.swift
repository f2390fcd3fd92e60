import CycladesPaxos
package import CycladesTransport
import Logging

extension ReplicaHost {
  /// Has a group's leader queue its commands, and fire no timers, until a time. It still answers reads.
  package func holdProposals(of group: UInt32, until time: Instant) {
    guard let replica = member(Int(group)), replica.heldUntil != time.nanoseconds else { return }
    replica.heldUntil = time.nanoseconds
    // The timer only wakes the event loop.
    reactor.schedule(after: time > reactor.now ? time - reactor.now : .zero) {}
  }

  /// Whether this node's replica has accepted entries that it has not applied yet.
  package func hasEntriesInFlight(in group: UInt32) -> Bool {
    member(Int(group)).map { $0.core.last > $0.appliedSlot } ?? false
  }

  func refusal(ofSourceIn hello: PeerHello) -> String? {
    guard let app else { return nil }
    let (peer, other) = (hello.sender, hello.source)
    guard let reason = folder.identity.source.conflict(of: node, with: other, of: peer) else {
      return nil
    }
    // A founder that has met no peer, and can have no majority, would only wait forever.
    let founders = configuration.founders ?? []
    if founders.contains(peer) { app.conflictingFounders.insert(peer) }
    if folder.identity.peers.isEmpty, 2 * app.conflictingFounders.count >= max(1, founders.count) {
      reactor.schedule(after: .zero) { [self] in
        if isStopping { return }
        fail(
          ReplicationError(.badConfiguration, reason),
          "stopping: the founders disagree on the backup")
      }
    }
    return reason
  }
}
