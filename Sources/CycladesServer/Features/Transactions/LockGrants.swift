import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Carries the grants of lock queues from the shards that this reactor leads to the waiting
/// coordinators. A lost notice costs only time.
///
/// ```
/// | NoticeKind u8 | LockGrant |
/// ```
final class LockGrants: IterationFeature {
  private let cluster: ClusterView
  private let siblings: Siblings<LockGrants>?
  private let signal = KeyEvents.Signal()

  init(_ cluster: ClusterView, siblings: Siblings<LockGrants>?) {
    self.cluster = cluster
    self.siblings = siblings
  }

  var noticeKinds: [NoticeKind] { [.lockGrant] }

  func leadershipChanged(_ group: UInt32) {
    let leads = cluster.host.leader(of: group) == cluster.id
    cluster.host.shard(group)?.signalLockGrants(leads ? signal : nil, of: group)
  }

  func iterationEnding() {
    if signal.shards.isEmpty { return }
    for group in signal.take() {
      for grant in cluster.host.shard(group)?.takeLockGrants() ?? [] { announce(grant) }
    }
  }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    if let grant = LockGrant.decoding(notice.extracting(droppingFirst: 1)) {
      cluster.coordinator.receive(grant)
    }
  }

  private func announce(_ grant: LockGrant) {
    guard NodeID(grant.node) == cluster.id else {
      let notice = [NoticeKind.lockGrant.rawValue] + grant.bytes
      return cluster.host.notify(notice.rawSpan, to: NodeID(grant.node))
    }
    cluster.reactor.schedule(after: .zero) { [weak self] in
      self?.siblings?.tellOthers { $0.cluster.coordinator.receive(grant) }
      self?.cluster.coordinator.receive(grant)
    }
  }
}
