import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Waits until this node's replicas have applied and reported all committed writes.
///
/// A follower learns of a commit up to a heartbeat late, and a transaction is acknowledged before all
/// its shards have applied it. Without this wait a reply could overtake an invalidation, and a client
/// that has just enabled NOLOOP would get invalidations for its own earlier writes.
final class ReplicaCatchUp {
  private let cluster: ClusterView
  private let poller: ChangePoller
  private let siblings: Siblings<Tracking>?
  /// The callers, and for how many reactors each still waits. The poller counts as one.
  private var waiting: [UInt64: (reactorCount: Int, done: () -> Void)] = [:]
  private var callers: [() -> Void] = []
  private var caughtUp: [() -> Void] = []
  /// The calls of `hurry` since its wait began.
  private var hurryCount = 0
  private var lastNumber: UInt64 = 0

  /// A needless invalidation is harmless, so a shard without a leader is not waited for longer.
  private static let timeout = Duration.milliseconds(500)

  init(_ cluster: ClusterView, poller: ChangePoller, siblings: Siblings<Tracking>?) {
    self.poller = poller
    self.cluster = cluster
    self.siblings = siblings
  }

  /// False if this reactor has applied all that any client knows of.
  var isNeeded: Bool {
    siblings != nil || cluster.quorum > 1
      || cluster.localShards.contains { $0.openTransactionCount > 0 }
      || !cluster.host.connectedPeers.isEmpty
  }

  /// Calls `done` in a later iteration. The callers of one iteration share the work.
  func wait(_ done: @escaping () -> Void) {
    callers.append(done)
    guard callers.count == 1 else { return }
    cluster.reactor.schedule(after: .zero) { [weak self] in
      guard let self else { return }
      let batch = exchange(&callers, with: [])
      begin { for done in batch { done() } }
    }
  }

  /// A client of this reactor has written. Catches up now, so that idle clients need not wait for a
  /// heartbeat to get their invalidations.
  func hurry() {
    hurryCount += 1
    guard hurryCount == 1 else { return }
    wait { [weak self] in
      guard let self, exchange(&hurryCount, with: 0) > 1 else { return }
      hurry()
    }
  }

  private func begin(_ done: @escaping () -> Void) {
    lastNumber += 1
    let (number, index) = (lastNumber, cluster.share.index)
    waiting[number] = (cluster.share.count + 1, done)
    cluster.reactor.schedule(after: Self.timeout) { [weak self] in
      self?.waiting.removeValue(forKey: number)?.done()
    }
    waitForOwnReplicas { [weak self] in self?.reactorCaughtUp(number) }
    poller.catchUp { [weak self] in self?.reactorCaughtUp(number) }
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

  /// Waits until the transactions that are prepared in this reactor's replicas are applied and reported.
  func waitForCommits(_ done: @escaping () -> Void) {
    cluster.reactor.schedule(after: .zero) { [self] in
      waitForCommits(
        cluster.localShards.compactMap(\.pendingCommits), until: cluster.reactor.now + Self.timeout,
        done)
    }
  }

  private func waitForCommits(
    _ pending: [() -> Bool], until deadline: Instant, _ done: @escaping () -> Void
  ) {
    let pending = pending.filter { $0() }
    guard pending.isEmpty || cluster.reactor.now >= deadline else {
      cluster.reactor.schedule(after: .milliseconds(1)) { [weak self] in
        self?.waitForCommits(pending, until: deadline, done)
      }
      return
    }
    caughtUp.append(done)
  }

  /// Call once the changes of this iteration are reported.
  func iterationEnding() {
    if caughtUp.isEmpty { return }
    let batch = exchange(&caughtUp, with: [])
    cluster.reactor.schedule(after: .zero) { for done in batch { done() } }
  }

  private func waitForOwnReplicas(_ done: @escaping () -> Void) {
    var outstanding = 1
    let arrived: () -> Void = { [self] in
      outstanding -= 1
      guard outstanding == 0 else { return }
      waitForCommits(done)
    }
    if let host = (cluster.host as? SharedHost)?.host ?? cluster.host as? ReplicaHost {
      for group in cluster.table.shards.map({ UInt32($0) })
      where host.shard(group) != nil && host.leader(of: group) ?? cluster.id != cluster.id {
        outstanding += 1
        host.readHere(group, cluster.register { _, _ in arrived() }, RawSpan())
      }
    }
    arrived()
  }
}
