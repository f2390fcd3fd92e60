import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Makes the planned leadership transfers and the forks of a reactor's groups, each after its runtime has
/// drained.
///
/// Without a `drainer` the host transfers at once.
final class DrainedTransfers: ShardMoverHost {
  private enum Successor {
    case node(NodeID)
    /// A new group, for some of the shards.
    case fork(UInt32)
  }

  private struct Handover {
    let successor: Successor
    let ballot: Ballot
    var drain: GroupDrain
    /// Set once the drain has ended: when the handover is given up.
    var deadline: Instant?
  }

  weak var drainer: (any ShardDrainer)?
  private let host: ReplicaHost
  private let layout: KnownLayout
  private var pending: [UInt32: Handover] = [:]
  private var retryAt: [UInt32: Instant] = [:]
  private var isStopping = false

  private static let pollInterval = Duration.milliseconds(2)
  /// Calls wait during a drain, so one that was in vain is not repeated at once.
  private static let retryDelay = Duration.seconds(1)

  init(_ host: ReplicaHost, _ layout: KnownLayout) {
    self.host = host
    self.layout = layout
  }

  private var now: Instant { host.reactor.now }
  private var shardCount: Int { layout.current.shardCount }

  /// Returns groups to their preferred leaders.
  func tick() {
    guard drainer != nil else { return }
    for (group, successor) in host.deferTransfers(below: shardCount) {
      try? transferLeadership(of: group, to: successor)
    }
  }

  func propose(members: [Member], of group: UInt32) throws(ReplicationError) {
    try host.propose(members: members, of: group)
  }

  func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError) {
    guard drainer != nil, group < shardCount else {
      return try host.transferLeadership(of: group, to: node)
    }
    guard begin(.node(node), in: group, shards: layout.current.shards(of: group)) else {
      throw ReplicationError(.notDone, "group \(group) cannot begin to drain now")
    }
  }

  /// Does nothing if the parent cannot begin to drain now.
  func fork(_ group: UInt32, from parent: UInt32) {
    guard host.foundersOfFork(from: parent) != nil else { return }
    let shards = ShardLayout(shardCount: shardCount, groupCount: Int(group) + 1).shards(of: group)
    _ = begin(.fork(group), in: parent, shards: shards)
  }

  /// Whether the drain of a group has ended, and its handover has not.
  func isHandingOver(_ group: UInt32) -> Bool { pending[group]?.deadline != nil }

  private func begin(_ successor: Successor, in group: UInt32, shards: [UInt32]) -> Bool {
    guard let drainer, !isStopping, pending[group] == nil, retryAt[group] ?? now <= now,
      let ballot = host.ballot(leading: group)
    else { return false }
    pending[group] = Handover(
      successor: successor, ballot: ballot, drain: GroupDrain(shards, drainer, at: now))
    poll(group)
    return true
  }

  private func poll(_ group: UInt32) {
    guard !isStopping, let drainer, let handover = pending[group] else { return }
    if case .fork(let child) = handover.successor, child < layout.current.groupCount {
      return pending.removeValue(forKey: group)!.drain.end(drainer)
    }
    guard host.ballot(leading: group) == handover.ballot,
      handover.deadline.map({ now < $0 }) ?? true
    else { return end(group) }
    if handover.deadline == nil, pending[group]!.drain.advance(drainer, at: now) {
      guard handOver(group, to: handover.successor) else { return end(group) }
      pending[group]?.deadline =
        now + .nanoseconds(host.configuration.effectiveTiming.electionTimeout)
    }
    host.reactor.schedule(after: Self.pollInterval) { [self] in poll(group) }
  }

  private func handOver(_ group: UInt32, to successor: Successor) -> Bool {
    switch successor {
    case .node(let node):
      // The successor may have stopped during the drain, and would hold the group up until a timeout.
      return host.isReachable(node) && (try? host.transferLeadership(of: group, to: node)) != nil
    case .fork(let child):
      guard let founders = host.foundersOfFork(from: group) else { return false }
      return host.propose(own: GroupCommand.fork(child, founders: founders).encoded, in: group)
    }
  }

  private func end(_ group: UInt32) {
    retryAt[group] = now + Self.retryDelay
    pending.removeValue(forKey: group)?.drain.end(drainer)
  }

  /// Drains and transfers all groups, and waits for the calls that this node has made until then.
  func stop(_ done: @escaping () -> Void) {
    isStopping = true
    guard let drainer else { return host.handOver(done) }
    let (deadline, layout) = (now + drainer.drainTimeout, layout.current)
    var drains: [UInt32: GroupDrain] = [:]
    for group in (0..<UInt32(layout.groupCount)).filter(host.configuration.share.has) {
      drains[group] = GroupDrain(layout.shards(of: group), drainer, at: now)
    }
    host.handOver { [self] group in
      drains[group]?.advance(drainer, at: now) ?? true
    } _: { [self] in
      wait(while: drainer.pendingCalls(), until: deadline, done)
    }
  }

  private func wait(
    while isPending: @escaping () -> Bool, until deadline: Instant, _ done: @escaping () -> Void
  ) {
    guard !host.isStopping, now < deadline, isPending() else { return done() }
    host.reactor.schedule(after: Self.pollInterval) { [self] in
      // A group may have returned to this node, as its preferred leader.
      host.handOver { [self] in wait(while: isPending, until: deadline, done) }
    }
  }
}
