import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Logs what the changes of this reactor's groups wait for. A group's leader does, or every replica
/// if it has none.
final class WaitLog: Feature {
  private let cluster: ClusterView
  private var lasting = LastingWaits()
  /// The status as this reactor knows it.
  var report: (() -> StatusReport)?

  private static let interval = Duration.seconds(1)

  init(_ cluster: ClusterView) { self.cluster = cluster }

  func start() {
    if cluster.rebalancer != nil { tick() }
  }

  func release() { report = nil }

  private func tick() {
    guard let report else { return }
    let waits =
      isAnyGroupChanging
      ? report().findWaits { $0.role == "leader" || $0.role != "none" && $0.leader == nil } : []
    for wait in lasting.update(waits, at: .nanoseconds(cluster.reactor.now.nanoseconds)) {
      cluster.logger.log(level: wait.isBlocked ? .warning : .notice, "\(wait.text)")
    }
    cluster.reactor.schedule(after: Self.interval) { [weak self] in self?.tick() }
  }

  /// Saves a settled cluster the work of a report.
  private var isAnyGroupChanging: Bool {
    guard let map = cluster.map else { return false }
    if map.splits.contains(where: { !$0.isDone }) || map.layout?.merges.isEmpty == false
      || map.nodes.contains(where: \.isDraining)
    {
      return true
    }
    return cluster.host.heldGroups.contains { group in
      let planned =
        group.id == cluster.mapGroup
        ? map.voters().map { NodeID($0) } : cluster.plannedMembers(of: Int(group.id))
      let voters = group.membership?.members.filter { $0.kind != .observer } ?? []
      return !group.forgetful.isEmpty || voters.contains { $0.kind == .learner }
        || Set(voters.map(\.id)) != Set(planned)
    }
  }
}
