import CycladesPaxos
import CycladesReplication
import CycladesTransport
import Logging

/// Moves the groups that this node leads to the nodes of the plan.
///
/// There is no coordinator and no record of moves in progress. A group's leader compares its
/// members with the plan and takes the next step, so after a failover or a restart the next leader
/// continues. Before each round of steps it reads the map linearizably, because acting on a stale
/// plan would move shards back.
final class Rebalancer {
  private let client: GroupClient
  private let tracker: MapTracker
  private let logger: Logger
  /// The groups that this node has proposed a learner for, with their membership's number then.
  private var growing: [UInt32: UInt32] = [:]
  private var isSurveying = false

  /// The most groups whose state one node copies to new replicas at a time.
  static let movesMax = 4
  /// The most steps in a round. Each makes all members of its group log a window of entries.
  private static let stepsMax = 4
  private static let idleInterval = Duration.milliseconds(200)
  private static let stepInterval = Duration.milliseconds(40)

  init(_ client: GroupClient, _ tracker: MapTracker, logger: Logger) {
    self.client = client
    self.tracker = tracker
    self.logger = logger
  }

  private var host: ReplicaHost { client.host }

  /// Runs rounds until the host stops.
  func run() {
    forgetDrainedNodes()
    if dueMoves().isEmpty { return client.later(after: Self.idleInterval, run) }
    tracker.refresh { [self] isFresh in
      client.later(after: isFresh && takeSteps() ? Self.stepInterval : Self.idleInterval, run)
    }
  }

  /// The next step of each led group that has one, within the limit on concurrent moves.
  private func dueMoves() -> [(group: UInt32, number: UInt32, move: ShardMove)] {
    let led = host.groups.filter { $0.role == .leader }
    let connected = host.reachableNodes
    growing = growing.filter { group, number in
      led.contains { $0.id == group && $0.membership?.number == number }
    }
    // An unreachable learner does not count: it receives nothing, and may never return.
    var moving = Set(growing.keys).union(
      led.filter { status in
        (status.nextMembership ?? status.membership)?.members.contains {
          $0.kind == .learner && connected.contains($0.id)
        } == true
      }.map(\.id))
    return led.compactMap { status in
      guard status.nextMembership == nil, let membership = status.membership,
        let move = ShardMove.next(
          membership.members, planned: tracker.plan.members[Int(status.id)],
          leader: host.configuration.node, connected: connected)
      else { return nil }
      if case .grow = move, !moving.contains(status.id) {
        if moving.count >= Self.movesMax { return nil }
        moving.insert(status.id)
      }
      return (status.id, membership.number, move)
    }
  }

  /// Takes a round of steps; false if the host refused all.
  private func takeSteps() -> Bool {
    var count = 0
    for (group, number, move) in dueMoves() where count < Self.stepsMax {
      do {
        switch move {
        case .grow(let members):
          try host.propose(members: members, of: group)
          growing[group] = number
        case .change(let members): try host.propose(members: members, of: group)
        case .transfer(let node): try host.transferLeadership(of: group, to: node)
        }
        count += 1
        logger.debug("moving a shard", metadata: ["group": "\(group)", "step": "\(move)"])
      } catch {
        logger.debug("shard move postponed", metadata: ["reason": "\(error)"])
      }
    }
    return count > 0
  }

  /// On the map's leader: removes the leaving nodes that hold nothing any more.
  private func forgetDrainedNodes() {
    let (map, mapGroup) = (tracker.map, client.settings.mapGroup)
    let leaving = map.nodes.filter(\.isLeaving)
    guard !isSurveying, !leaving.isEmpty, host.status(of: mapGroup).role == .leader else { return }
    if host.configuration.plantedBug == .forgetsNodeEarly {
      return client.change(.forget(id: leaving[0].id, epoch: map.epoch))
    }
    isSurveying = true
    client.survey(Array(0...mapGroup)) { [self] reports in
      isSurveying = false
      guard reports.count(where: { $1.epoch >= map.epoch }) > mapGroup,
        let node = leaving.first(where: { node in
          reports.values.allSatisfy { $0.isWithout(NodeID(node.id)) }
        })
      else { return }
      client.change(.forget(id: node.id, epoch: map.epoch))
    }
  }
}

extension GroupReport {
  /// The report of a group that this node leads.
  init?(of group: UInt32, _ host: ReplicaHost, _ tracker: MapTracker) {
    let status = host.status(of: group)
    guard let members = status.membership?.members else { return nil }
    let voters = members.filter(\.kind.votes).map(\.id)
    let awaited = tracker.plan.members[Int(group)].filter { !voters.contains($0) }
    self.init(
      leader: host.configuration.node.rawValue, voters: voters.map(\.rawValue),
      learners: members.filter { !$0.kind.votes }.map(\.id.rawValue),
      isChanging: status.nextMembership != nil || status.isMembershipUnconfirmed,
      epoch: tracker.map.epoch,
      unreachable: awaited.filter { !host.reachableNodes.contains($0) }.map(\.rawValue))
  }
}
