import CycladesPaxos
import Logging

/// Raises the app version of the groups that this node leads, once all nodes have a higher one.
///
/// Each node announces the version of its release in its hellos. A node that is not connected may
/// come back with any release, so it holds the version back.
final class AppUpgrader {
  private let settings: AppSettings
  /// The nodes besides a group's members that may get or read its state; `nil` while unknown.
  var otherNodes: () -> [NodeID]? = { [] }
  private unowned let host: ReplicaHost
  private let gate: ReleaseGate?
  private var dueAt: UInt64 = 0
  /// By group, the time before which no further entry is proposed.
  private var retryAt: [Int: UInt64] = [:]
  private var awaited: [NodeID] = []

  private static let interval: UInt64 = 100_000_000
  private static let retryInterval: UInt64 = 3_000_000_000
  /// The most entries per round, because each makes its group's replicas encode their state.
  private static let entriesMax = 32

  init(_ settings: AppSettings, gate: ReleaseGate?, host: ReplicaHost) {
    self.gate = gate
    self.settings = settings
    self.host = host
  }

  func tick(_ now: UInt64) {
    guard now >= dueAt else { return }
    dueAt = now + Self.interval
    let replicas = host.held.compactMap(host.member).filter { $0.app != nil }
    settings.needsVersionEntry.set(
      replicas.contains { !$0.isAudited && !isBehind($0) }, by: host.configuration.share)
    let led = replicas.filter(\.leads)
    guard !led.isEmpty, let others = otherNodes() else { return }
    var nodes = Set(others)
    for replica in led { nodes.formUnion(replica.core.schedule.newest.members.lazy.map(\.id)) }
    gate?.open(ifSupportedBy: nodes)
    let announced = nodes.sorted().map { (node: $0, app: host.appAnnouncement(of: $0)) }
    report(
      awaited: led.contains(where: isBehind)
        ? announced.filter { $0.app?.version ?? 0 < settings.version }.map(\.node) : [])
    let apps = announced.compactMap(\.app)
    guard apps.count == nodes.count, let lowest = apps.map(\.version).min() else { return }
    // A release that is ahead would leave the audits again at once.
    let isRestartDue =
      apps.contains(where: \.needsVersionEntry) && apps.allSatisfy { $0.version == lowest }
    let mayRise = !apps.contains(where: \.holdsVersion)
    let due = led.filter { replica in
      guard let version = replica.app?.appVersion, now >= retryAt[replica.index] ?? 0 else {
        return false
      }
      return version < lowest && mayRise || version == lowest && isRestartDue
    }
    // Those that have waited longest go first, so that none starves.
    let round = due.sorted { retryAt[$0.index] ?? 0 < retryAt[$1.index] ?? 0 }
    for replica in round.prefix(Self.entriesMax) where replica.propose(appVersion: lowest) {
      retryAt[replica.index] = now + Self.retryInterval
      host.logger.info(
        "setting the app version", metadata: ["group": "\(replica.id)", "version": "\(lowest)"])
    }
  }

  private func isBehind(_ replica: Group) -> Bool {
    replica.app.map { $0.appVersion < settings.version } ?? false
  }

  private func report(awaited nodes: [NodeID]) {
    defer { awaited = nodes }
    guard !nodes.isEmpty, nodes != awaited else { return }
    host.logger.notice(
      "the app version rises once these nodes are upgraded and connected",
      metadata: ["version": "\(settings.version)", "nodes": "\(nodes)"])
  }
}
