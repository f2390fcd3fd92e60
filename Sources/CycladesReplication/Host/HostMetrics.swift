package import CycladesPaxos
package import CycladesTransport

/// The replication figures of one reactor at one moment.
package struct HostMetrics: Sendable {
  fileprivate struct Member: Sendable {
    let status: GroupStatus
    let hasLeader: Bool
    let lag: Int
  }

  fileprivate let members: [Member]
  fileprivate let counters: HostCounters
  fileprivate let log: LogStatus
  fileprivate let fsyncTimes: DurationHistogram
  fileprivate let disk: DiskSpace
  /// Whether each of the other members of this reactor's groups is connected.
  package let peers: [NodeID: Bool]
  fileprivate let tls: TLS?

  package let diskFault: DiskFault?
  package let quorums: Quorums
  /// The peers that are reached through another node.
  fileprivate let relayed: [NodeID]

  /// Call on the host's reactor.
  package init(_ host: ReplicaHost) {
    let reachable = Set(host.connected + [host.node])
    var peers: [NodeID: Bool] = [:]
    members = host.heldGroups.compactMap { status in
      guard let core = host.member(Int(status.id))?.core, status.members.contains(host.node)
      else { return nil }
      for peer in status.members where peer != host.node { peers[peer] = reachable.contains(peer) }
      return Member(
        status: status, hasLeader: core.leader.map(reachable.contains) ?? false,
        lag: Int(core.lag))
    }
    self.peers = peers
    quorums = host.quorums
    relayed = host.peerDirectory.relayed
    diskFault = host.diskFault
    (counters, log, disk) = (host.counters, host.logStatus, host.snapshots.space)
    fsyncTimes = host.storage.counters.writeTimes
    tls = host.reactor.ownFrameTLS
  }
}

/// How many of a node's groups have a leader and a quorum that the node can reach.
package struct Quorums: Sendable {
  fileprivate var reached = 0
  fileprivate var missing = 0

  package var hasAll: Bool { missing == 0 }
  /// Whether the node can serve anything. A node without groups only forwards.
  package var hasAny: Bool { reached > 0 || missing == 0 }

  /// The sum over a node's reactors.
  package init(_ parts: [Quorums] = []) {
    for part in parts {
      reached += part.reached
      missing += part.missing
    }
  }
}

extension ReplicaHost {
  /// Counts the groups that this node is a member of.
  package var quorums: Quorums {
    func isReachable(_ other: NodeID) -> Bool { other == node || peerDirectory.isConnected(other) }
    var quorums = Quorums()
    for group in held {
      guard let replica = member(group),
        replica.core.schedule.newest.members.contains(where: { $0.id == node })
      else { continue }
      let membership = replica.core.schedule.current
      if replica.core.leader.map(isReachable) == true,
        membership.members.count(where: { $0.kind.votes && isReachable($0.id) })
          >= membership.quorum
      {
        quorums.reached += 1
      } else {
        quorums.missing += 1
      }
    }
    return quorums
  }

  /// The app version that a node's release declares; `nil` if it is not connected.
  package func declaredAppVersion(of node: NodeID) -> Int? { appAnnouncement(of: node)?.version }
}

extension MetricSet {
  /// The metrics of a node with these reactors. The names follow etcd's.
  package init(_ hosts: [HostMetrics]) {
    self.init()
    addConsensus(hosts)
    addDisk(hosts)
    let peers = hosts.reduce(into: [NodeID: Bool]()) { $0.merge($1.peers) { $0 && $1 } }
    gauge("network_known_peers", "Other nodes that share a group with this one.", peers.count)
    gauge("network_active_peers", "Known peers that are connected.", peers.count { $0.value })
    gauge(
      "network_relayed_peers", "Peers that are reachable only through another node.",
      Set(hosts.flatMap(\.relayed)).count)
    if let expiry = hosts.first?.tls?.expiry {
      gauge("tls_certificate_expiry_timestamp_seconds", "When the certificate expires.", expiry)
    }
  }

  private mutating func addConsensus(_ hosts: [HostMetrics]) {
    let members = hosts.flatMap(\.members)
    let led = members.count { $0.status.role == .leader }
    gauge(
      "server_has_leader", "Whether all groups of this node have a leader.",
      members.allSatisfy(\.hasLeader))
    gauge(
      "server_has_quorum", "Whether all groups of this node have a leader and a reachable quorum.",
      hosts.allSatisfy(\.quorums.hasAll))
    gauge("server_is_leader", "Whether this node leads any group.", led > 0)
    gauge("server_groups", "Paxos groups with a replica on this node.", members.count)
    gauge("server_groups_led", "Paxos groups that this node leads.", led)
    gauge(
      "server_proposals_pending", "Log entries that are accepted and not yet committed.",
      members.reduce(0) { $0 + max(0, Int($1.status.last) - Int($1.status.commit)) })
    gauge(
      "server_replication_lag_entries", "The most entries by which a replica trails its leader.",
      members.map(\.lag).max() ?? 0)
    let counters: [(String, String, KeyPath<HostCounters, UInt64>)] = [
      ("leader_changes_seen", "Leader changes in the groups of this node.", \.leaderChanges),
      ("proposals_committed", "Log entries committed while this node led.", \.decisions),
      ("proposals_applied", "Log entries applied on this node.", \.applied),
      ("proposals_failed", "Commands that were not done or have an unknown outcome.", \.failures),
      ("divergences", "Replicas rebuilt because they differed from a quorum.", \.audits.begunAnew),
      ("audit_ties", "Audits in which states differed and no quorum agreed.", \.audits.undecided),
    ]
    for (name, help, figure) in counters {
      counter("server_\(name)_total", help, hosts.total { $0.counters[keyPath: figure] })
    }
  }

  private mutating func addDisk(_ hosts: [HostMetrics]) {
    histogram(
      "disk_wal_fsync_duration_seconds", "The latency of durable writes to the log.",
      hosts.reduce(into: DurationHistogram()) { $0.add($1.fsyncTimes) })
    counter(
      "disk_wal_write_bytes_total", "Bytes written to the log.", hosts.total(\.log.writtenBytes))
    gauge("disk_wal_bytes", "The size of the log.", hosts.total(\.log.byteCount))
    gauge("disk_snapshot_bytes", "The size of the snapshots.", hosts.total(\.log.snapshotBytes))
    gauge("disk_full", "Whether the disk is almost full.", hosts.contains(where: \.log.isDiskFull))
    let fault = hosts.compactMap(\.diskFault).max()
    gauge(
      "disk_slow", "Whether writes to the log take about half a second or more.", fault == .slow)
    gauge("disk_stalled", "Whether a write to the log has taken over 4 seconds.", fault == .stalled)
    guard let disk = hosts.first?.disk, disk.total != .max else { return }
    gauge("disk_free_bytes", "Free space on the disk of the data folder.", disk.free)
    gauge("disk_size_bytes", "The size of the disk of the data folder.", disk.total)
  }
}

extension [HostMetrics] {
  fileprivate func total<Number: AdditiveArithmetic>(_ figure: (Element) -> Number) -> Number {
    reduce(.zero) { $0 + figure($1) }
  }
}
