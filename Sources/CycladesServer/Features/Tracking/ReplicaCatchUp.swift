import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Waits until this node's replicas have applied and reported all committed writes.
///
/// A follower learns of a commit up to a heartbeat late. A client that has just enabled NOLOOP
/// would otherwise get invalidations for its own earlier writes, which do not name it.
final class ReplicaCatchUp {
  private let cluster: ClusterView
  private let siblings: Siblings<Tracking>?
  /// The callers, and for how many reactors each still waits.
  private var waiting: [UInt64: (reactorCount: Int, done: () -> Void)] = [:]
  private var lastNumber: UInt64 = 0

  /// A needless invalidation is harmless, so a shard without a leader is not waited for longer.
  private static let timeout = Duration.milliseconds(500)

  init(_ cluster: ClusterView, siblings: Siblings<Tracking>?) {
    self.cluster = cluster
    self.siblings = siblings
  }

  /// Calls `done` in a later iteration.
  func wait(_ done: @escaping () -> Void) {
    lastNumber += 1
    let (number, index) = (lastNumber, cluster.share.index)
    waiting[number] = (cluster.share.count, done)
    cluster.reactor.schedule(after: Self.timeout) { [weak self] in
      self?.waiting.removeValue(forKey: number)?.done()
    }
    waitForOwnReplicas { [weak self] in self?.reactorCaughtUp(number) }
    siblings?.tellOthers { tracking in
      let other = tracking.catchUp
      other.waitForOwnReplicas {
        other.siblings?.tell(index) { $0.catchUp.reactorCaughtUp(number) }
      }
    }
  }

  private func reactorCaughtUp(_ number: UInt64) {
    waiting[number]?.reactorCount -= 1
    if waiting[number]?.reactorCount == 0 { waiting.removeValue(forKey: number)?.done() }
  }

  private func waitForOwnReplicas(_ done: @escaping () -> Void) {
    var outstanding = 1
    let arrived: () -> Void = { [reactor = cluster.reactor] in
      outstanding -= 1
      // Changes are reported at the end of the iteration.
      if outstanding == 0 { reactor.schedule(after: .milliseconds(1)) { done() } }
    }
    if let host = (cluster.host as? SharedHost)?.host ?? cluster.host as? ReplicaHost {
      for group in cluster.table.shards.map({ UInt32($0) })
      where host.shard(group) != nil && host.leader(of: group) != cluster.id {
        outstanding += 1
        host.readHere(group, cluster.register { _, _ in arrived() }, RawSpan())
      }
    }
    arrived()
  }
}
