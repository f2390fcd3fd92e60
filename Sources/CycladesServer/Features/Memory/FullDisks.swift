import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Tracks which nodes' disks are almost full, and decides whether commands that may need space are
/// refused.
///
/// Nodes hold the same data, so their disks usually fill together. The remaining space is then
/// reserved for deletions and for the snapshots that let logs be truncated. But if one disk stays
/// full while the others have space, it is smaller or something else fills it, and refusing
/// commands does not help. So after a grace period the others go on, if they have a quorum without
/// that node. When its disk is exhausted it falls behind, but still forwards its clients' commands,
/// and it catches up once there is room.
struct FullDisks {
  /// Since when a node has reported a full disk, and when it last did.
  private struct Report {
    var since: Instant
    var heardAt: Instant
    var pressure: DiskPressure
  }

  private var reports: [NodeID: Report] = [:]
  /// The unreachable nodes.
  private var away: Set<NodeID> = []
  /// How many nodes every shard can lose and still have a quorum.
  private var faultTolerance = 0
  /// The nodes that have recently reported an almost full disk.
  private(set) var nodes: Set<NodeID> = []
  /// Whether commands are refused because of them.
  private(set) var refusesCommands = false
  /// Whether deletions are refused too, because a quorum would need an exhausted disk.
  private(set) var refusesDeletions = false

  /// How long a report holds; nodes repeat theirs once a second.
  private static let validity = Duration.seconds(3)
  /// How long all nodes refuse commands for a single full disk.
  private static let grace = Duration.seconds(10)
  /// How long a report is remembered, so that a node in a restart loop does not get a new grace
  /// period each time.
  private static let retention = Duration.seconds(60)

  /// Records how full a node's disk is.
  mutating func note(_ node: NodeID, _ pressure: DiskPressure, now: Instant) {
    if pressure == .normal, reports[node] == nil { return }
    let report = Report(since: reports[node]?.since ?? now, heardAt: now, pressure: pressure)
    reports[node] = pressure == .normal ? nil : report
    update(now)
  }

  /// Records the unreachable nodes and the shards' fault tolerance; call once a second.
  mutating func note(away: Set<NodeID>, faultTolerance: Int, now: Instant) {
    self.away = away
    self.faultTolerance = faultTolerance
    update(now)
  }

  private mutating func update(_ now: Instant) {
    if reports.isEmpty, nodes.isEmpty { return }
    reports = reports.filter { now - $0.value.heardAt < Self.retention }
    let valid = reports.filter { now - $0.value.heardAt < Self.validity }
    nodes = Set(valid.keys)
    refusesCommands =
      !nodes.isEmpty
      && (nodes.union(away).count > faultTolerance
        || valid.values.contains { now - $0.since < Self.grace })
    let exhausted = valid.filter { $0.value.pressure == .exhausted }.keys
    refusesDeletions = !exhausted.isEmpty && away.union(exhausted).count > faultTolerance
  }
}
