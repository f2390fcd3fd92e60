package import CycladesPaxos
package import CycladesReplication
package import Logging

/// The operations of `ReplicaHost` that move a group.
package protocol ShardMoverHost: AnyObject {
  func propose(members: [Member], of group: UInt32) throws(ReplicationError)
  func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError)
}

extension ReplicaHost: ShardMoverHost {}

/// Moves the groups that a node leads to the nodes that should hold them, for the store and for
/// `Sharded`.
///
/// There is no coordinator and no record of moves in progress. A group's leader compares its members
/// with the wanted ones and takes the next step, so after a failover the next leader continues.
package final class ShardMover {
  package typealias Step = (group: UInt32, move: ShardMove)

  private unowned let host: any ShardMoverHost
  private let node: NodeID
  /// The most groups to which this node adds replicas at a time.
  private let movesMax: Int
  private let logger: Logger
  private let level: Logger.Level
  private var refusals: [UInt32: String] = [:]

  package init(
    _ host: any ShardMoverHost, node: NodeID, movesMax: Int, logger: Logger, level: Logger.Level
  ) {
    self.host = host
    self.node = node
    self.movesMax = movesMax
    self.logger = logger
    self.level = level
  }

  /// The next step of each led group that has one, within the limit on concurrent moves.
  ///
  /// `wanted` gets a group and its members, and returns `nil` to leave it alone.
  package func dueSteps(
    of groups: [GroupStatus], connected: Set<NodeID>,
    wanted: (UInt32, [Member]) -> [ShardMove.WantedMember]?
  ) -> [Step] {
    let led = groups.filter { $0.leader == node && $0.role == .leader }
    // A disconnected learner does not count: it receives nothing, and may never return.
    var moving = led.count { status in
      status.nextMembership != nil
        || status.membership?.members.contains {
          $0.kind == .learner && connected.contains($0.id)
        } == true
    }
    return led.compactMap { status in
      guard status.nextMembership == nil, let members = status.membership?.members,
        let wanted = wanted(status.id, members),
        let move = ShardMove.next(members, wanted: wanted, leader: node, connected: connected)
      else { return nil }
      if case .propose(let proposed) = move, proposed.count > members.count {
        if moving >= movesMax { return nil }
        // Counts even if it is refused: the same change may be proposed but not yet committed.
        moving += 1
      }
      return (status.id, move)
    }
  }

  /// Starts a step; false if the host refuses it.
  package func take(_ step: Step) -> Bool {
    let (group, move) = step
    do {
      switch move {
      case .propose(let members):
        try host.propose(members: members, of: group)
        logger.log(
          level: level, "moving a shard", metadata: ["shard": "\(group)", "members": "\(members)"])
      case .transfer(let node):
        try host.transferLeadership(of: group, to: node)
        logger.log(
          level: level,
          "transferring a shard's leadership", metadata: ["shard": "\(group)", "to": "\(node)"])
      }
      refusals[group] = nil
      return true
    } catch {
      // It will be retried, so each reason is logged once.
      if refusals[group] != error.message {
        logger.log(
          level: level, "shard move postponed",
          metadata: ["shard": "\(group)", "reason": "\(error)"])
      }
      refusals[group] = error.message
      return false
    }
  }
}
