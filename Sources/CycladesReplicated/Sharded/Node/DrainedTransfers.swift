import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Makes the planned leadership transfers of a reactor's shards, each after its runtime has drained.
///
/// Without a `drainer` the host transfers at once.
final class DrainedTransfers: ShardMoverHost {
  private struct Handover {
    let successor: NodeID
    let ballot: Ballot
    /// Of the drain, and then of the transfer.
    var deadline: Instant
    var isTransferring = false
  }

  weak var drainer: (any ShardDrainer)?
  private let host: ReplicaHost
  private let shardCount: Int
  private var pending: [UInt32: Handover] = [:]
  private var retryAt: [UInt32: Instant] = [:]
  private var isStopping = false

  private static let pollInterval = Duration.milliseconds(2)
  /// Calls wait during a drain, so one that was in vain is not repeated at once.
  private static let retryDelay = Duration.seconds(1)

  init(_ host: ReplicaHost, shardCount: Int) {
    self.host = host
    self.shardCount = shardCount
  }

  private var now: Instant { host.reactor.now }

  /// Returns shards to their preferred leaders.
  func tick() {
    guard drainer != nil else { return }
    for (shard, successor) in host.deferTransfers(below: shardCount) {
      try? transferLeadership(of: shard, to: successor)
    }
  }

  func propose(members: [Member], of group: UInt32) throws(ReplicationError) {
    try host.propose(members: members, of: group)
  }

  func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError) {
    guard let drainer, group < shardCount else {
      return try host.transferLeadership(of: group, to: node)
    }
    guard !isStopping, pending[group] == nil, retryAt[group] ?? now <= now,
      let ballot = host.ballot(leading: group)
    else { throw ReplicationError(.notDone, "shard \(group) cannot begin to drain now") }
    pending[group] = Handover(successor: node, ballot: ballot, deadline: now + drainer.drainTimeout)
    drainer.setDraining(true, shard: group)
    poll(group)
  }

  private func poll(_ shard: UInt32) {
    guard !isStopping, let drainer, let handover = pending[shard] else { return }
    let isLate = now >= handover.deadline
    guard host.ballot(leading: shard) == handover.ballot, !(handover.isTransferring && isLate)
    else { return end(shard) }
    if !handover.isTransferring, isLate || drainer.isDrained(shard: shard) {
      // The successor may have stopped during the drain, and would hold the shard up until a timeout.
      guard host.isReachable(handover.successor),
        (try? host.transferLeadership(of: shard, to: handover.successor)) != nil
      else {
        return end(shard)
      }
      let timeout = host.configuration.effectiveTiming.electionTimeout
      pending[shard]?.isTransferring = true
      pending[shard]?.deadline = now + .nanoseconds(timeout)
    }
    host.reactor.schedule(after: Self.pollInterval) { [self] in poll(shard) }
  }

  private func end(_ shard: UInt32) {
    pending[shard] = nil
    retryAt[shard] = now + Self.retryDelay
    drainer?.setDraining(false, shard: shard)
  }

  /// Drains and transfers all shards, and waits for the calls that this node has made until then.
  func stop(_ done: @escaping () -> Void) {
    isStopping = true
    guard let drainer else { return host.handOver(done) }
    let deadline = now + drainer.drainTimeout
    for shard in (0..<UInt32(shardCount)).filter(host.configuration.share.has) {
      drainer.setDraining(true, shard: shard)
    }
    host.handOver { [self] group in
      group >= shardCount || now >= deadline || drainer.isDrained(shard: group)
    } _: { [self] in
      wait(while: drainer.pendingCalls(), until: deadline, done)
    }
  }

  private func wait(
    while isPending: @escaping () -> Bool, until deadline: Instant, _ done: @escaping () -> Void
  ) {
    guard !host.isStopping, now < deadline, isPending() else { return done() }
    host.reactor.schedule(after: Self.pollInterval) { [self] in
      // A shard may have returned to this node, as its preferred leader.
      host.handOver { [self] in wait(while: isPending, until: deadline, done) }
    }
  }
}
