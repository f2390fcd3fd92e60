import CycladesOperations
import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesTransport
import Logging

/// Gives the `ShardMover` the plan of the map, and forgets the nodes that have left.
///
/// Before each round of steps it reads the map linearizably, because acting on a stale plan would move
/// shards back.
final class Rebalancer {
  private let client: GroupClient
  private let tracker: MapTracker
  /// The mover does not retain it.
  private let transfers: DrainedTransfers
  private let forker: Forker?
  private let mover: ShardMover
  private var isSurveying = false

  /// The most groups whose state one node copies to new replicas at a time.
  static let movesMax = 4
  /// The most steps in a round. Each makes all members of its group log a window of entries.
  private static let stepsMax = 4
  private static let idleInterval = Duration.milliseconds(200)
  private static let stepInterval = Duration.milliseconds(40)

  init(
    _ client: GroupClient, _ tracker: MapTracker, _ transfers: DrainedTransfers, _ forker: Forker?,
    logger: Logger
  ) {
    self.forker = forker
    self.client = client
    self.tracker = tracker
    self.transfers = transfers
    mover = ShardMover(
      transfers, node: client.host.configuration.node, movesMax: Self.movesMax, logger: logger,
      level: .debug)
  }

  private var host: ReplicaHost { client.host }

  /// Runs rounds until the host stops.
  func run() {
    forgetDrainedNodes()
    if dueSteps().isEmpty {
      return client.later(after: client.host.reactor.delay(untilMultipleOf: Self.idleInterval), run)
    }
    tracker.refresh { [self] isFresh in
      client.later(after: isFresh && takeSteps() ? Self.stepInterval : Self.idleInterval, run)
    }
  }

  private func dueSteps() -> [ShardMover.Step] {
    mover.dueSteps(of: host.heldGroups, connected: host.reachableNodes) { group, members in
      if forker?.holdsBack(group) == true { return nil }
      return tracker.voters(of: group, current: members).map {
        ShardMove.WantedMember(node: $0, votes: true)
      }
    }
  }

  /// Takes a round of steps; false if the host refused all.
  private func takeSteps() -> Bool {
    var count = 0
    for step in dueSteps() where count < Self.stepsMax && mover.take(step) { count += 1 }
    return count > 0
  }

  /// On the map's leader: removes the leaving nodes that hold nothing any more.
  private func forgetDrainedNodes() {
    let (map, mapGroup) = (tracker.map, client.settings.mapGroup)
    let leaving = map.nodes.filter(\.isLeaving)
    guard !isSurveying, !leaving.isEmpty, host.status(of: mapGroup).role == .leader else { return }
    if planted("forgetsNodeEarly") {
      return client.change(.forget(id: leaving[0].id, epoch: map.epoch))
    }
    isSurveying = true
    client.survey(tracker.groups) { [self, count = tracker.groups.count] reports in
      isSurveying = false
      guard reports.count(where: { $1.epoch >= map.epoch }) == count,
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
    // A voter that is back with an empty folder is about to become a learner.
    let emptied = status.forgetful.filter { host.reachableNodes.contains($0) }
    let voters = members.filter { $0.kind.votes && !emptied.contains($0.id) }.map(\.id)
    let wanted = tracker.voters(of: group, current: members)
    let awaited = wanted.filter { !voters.contains($0) }
    self.init(
      leader: host.configuration.node.rawValue, voters: voters.map(\.rawValue),
      learners: members.filter { !voters.contains($0.id) }.map(\.id.rawValue),
      isChanging: status.nextMembership != nil || status.isMembershipUnconfirmed
        || (host.appMachine(of: group) as? any ForkingMachine)?.forks.isEmpty == false,
      epoch: tracker.map.epoch,
      unreachable: awaited.filter { !host.reachableNodes.contains($0) }.map(\.rawValue),
      wanted: wanted == tracker.plan.members[Int(group)] ? nil : wanted.map(\.rawValue))
  }
}
