import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport

/// One call that adds, updates or removes a node: changes the map, then watches the moves.
///
/// The moves do not depend on it. They continue if the call is cancelled or its node stops.
final class NodeChange {
  enum Kind: Sendable {
    case add(address: String, resolved: SocketAddress, zone: String?, weight: Double?)
    case update(zone: String?, weight: Double?)
    case remove
  }

  private let node: NodeID
  private let kind: Kind
  private let client: GroupClient
  private let tracker: MapTracker
  private let peers: PeerKeeper
  private let timeout: Duration
  private let startedAt: Instant
  private var completion: ((ReplicationError?) -> Void)?
  /// Whether the command may have reached the map.
  private var isSubmitted = false
  /// The groups that were not finished at `epoch` when last asked.
  private var unfinished: [UInt32] = []
  private var epoch: UInt64?
  /// The group that has to fork next, if the map asks for more groups.
  private var forking: UInt32?
  /// Since when a group has had no leader, or has waited for an unreachable node.
  private var blockedSince: [UInt32: Instant] = [:]

  private static let pollInterval = Duration.milliseconds(100)
  /// A refusal may stem from an earlier process of the node, until the new one has connected.
  private static let refusalDelay = Duration.seconds(2)

  init(
    _ kind: Kind, of node: NodeID, timeout: Duration, _ client: GroupClient, _ tracker: MapTracker,
    _ peers: PeerKeeper, completion: @escaping (ReplicationError?) -> Void
  ) {
    self.kind = kind
    self.node = node
    self.timeout = timeout
    self.client = client
    self.tracker = tracker
    self.peers = peers
    self.completion = completion
    startedAt = client.host.reactor.now
  }

  var isFinished: Bool { completion == nil }

  /// The node that this call is trying to reach, before it is in the map.
  var joiningNode: NodeID? { isSubmitted ? nil : node }

  private var host: ReplicaHost { client.host }
  private var elapsed: Duration { host.reactor.now - startedAt }
  private var requestTimeout: Duration {
    .nanoseconds(host.configuration.limits.timeoutNanoseconds)
  }

  func start() {
    switch kind {
    case .add(let address, let resolved, let zone, let weight):
      let known = tracker.map[node]?.address ?? ""
      let current =
        host.peers.first { $0.node == node }?.address ?? host.configuration.peers[node]
      if !host.reachableNodes.contains(node) {
        host.setPeer(node, resolved)
      } else if !known.isEmpty, known != address, current != resolved {
        return fail(.notDone, "that ID is in use at \(known); give the new node another ID")
      }
      awaitConnection(
        at: address, then: .add(id: node.rawValue, address: address, zone: zone, weight: weight))
    case .update(let zone, let weight):
      submit(.update(id: node.rawValue, zone: zone, weight: weight))
    case .remove: submit(.drain(id: node.rawValue))
    }
  }

  /// Stops waiting, because of a timeout, a cancellation or a shutdown.
  func abandon(_ reason: String) { fail(isSubmitted ? .unknown : .notDone, reason) }

  /// A node is only added once it has passed the handshake, or shards would wait for it.
  private func awaitConnection(at address: String, then command: ShardMap.Command) {
    if isFinished { return }
    if host.reachableNodes.contains(node) { return submit(command) }
    if elapsed >= min(Self.refusalDelay, timeout), let refusal = peers.refusal(of: node) {
      return fail(refusal.code, refusal.message)
    }
    if elapsed >= min(requestTimeout, timeout) {
      return fail(
        .notDone,
        "it is not reachable at \(address); start it first, with this cluster's name and secret or TLS"
      )
    }
    client.later(after: Self.pollInterval) { self.awaitConnection(at: address, then: command) }
  }

  private func submit(_ command: ShardMap.Command) {
    isSubmitted = true
    client.change(command) { [self] error in
      if let error { fail(error.code, error.message) } else { poll() }
    }
  }

  private func poll() {
    if isFinished { return }
    tracker.refresh { [self] isFresh in
      guard isFresh else { return abandon("the list of nodes has no leader") }
      let (map, plan) = (tracker.map, tracker.plan)
      if case .remove = kind {
        guard let entry = map[node] else { return finish(nil) }
        if !entry.isLeaving { return fail(.notDone, "another call has added it again") }
      } else if map[node] == nil {
        return fail(.notDone, "another call has removed it")
      } else if case .add = kind, map[node]?.isLeaving == true {
        return fail(.notDone, "another call is removing it")
      }
      // After a removal's last move, the map's leader needs an answer from every group once more.
      if epoch != map.epoch || unfinished.isEmpty { unfinished = groups(in: plan) }
      epoch = map.epoch
      forking =
        tracker.groupCount < tracker.groupTarget
        ? ShardLayout.parent(of: UInt32(tracker.groupCount)) : nil
      if let forking, !unfinished.contains(forking) { unfinished.append(forking) }
      client.survey(unfinished) { [self] in review($0, plan, epoch: map.epoch) }
    }
  }

  /// The groups that the change may affect.
  private func groups(in plan: ShardPlan) -> [UInt32] {
    let all = tracker.groups
    guard case .add = kind else { return all }
    return all.filter { plan.members[Int($0)].contains(node) }
  }

  private func review(_ reports: [UInt32: GroupReport], _ plan: ShardPlan, epoch: UInt64) {
    let isRemoval = if case .remove = kind { true } else { false }
    unfinished.removeAll { group in
      guard let report = reports[group], report.epoch >= epoch, group != forking else {
        return false
      }
      return isRemoval ? report.isWithout(node) : report.isSettled(on: plan.members[Int(group)])
    }
    if unfinished.isEmpty, !isRemoval { return finish(nil) }
    let now = host.reactor.now
    var blocked: [UInt32: Instant] = [:]
    for group in unfinished {
      guard let obstacle = obstacle(reports[group]) else { continue }
      let since = blockedSince[group] ?? now
      // A stand-in may yet take the place of an unreachable node.
      let patience = requestTimeout + (reports[group] == nil ? .zero : StandIns.delay)
      if now - since >= patience {
        return abandon("\(client.settings.name(of: group)) \(obstacle)")
      }
      blocked[group] = since
    }
    blockedSince = blocked
    if elapsed >= timeout {
      return abandon("\(unfinished.count) groups were still moving after the timeout of \(timeout)")
    }
    client.later(after: Self.pollInterval, poll)
  }

  private func obstacle(_ report: GroupReport?) -> String? {
    guard let report else {
      return "has no leader; start a majority of its replicas, or call `recover` if they are lost"
    }
    return report.unreachable.first.map {
      "waits for node \($0), which is not reachable; start or remove that node"
    }
  }

  private func fail(_ code: ReplicationError.Code, _ reason: String) {
    let verb =
      switch kind {
      case .add: "added"
      case .update: "updated"
      case .remove: "removed"
      }
    let message =
      code == .unknown
      ? "node \(node) may not be \(verb) yet (unknown): \(reason). Moves that have begun continue; "
        + "repeat the call to wait for them"
      : "node \(node) was not \(verb) (not done): \(reason)"
    finish(ReplicationError(code, message))
  }

  private func finish(_ error: ReplicationError?) { completion.take()?(error) }
}
