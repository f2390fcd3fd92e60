package import CycladesSupport

/// The figures of a node from which problems follow.
package protocol NodeHealth {
  var usedBytes: Int { get }
  var limitBytes: Int? { get }
  var divergences: Int { get }
  /// Seconds since 1970.
  var certificateExpiry: Int? { get }
}

extension ClusterSurvey {
  private static let certificateWarningSeconds = 14 * 86_400

  /// The problems, critical ones first.
  ///
  /// - Parameter time: Milliseconds since 1970.
  package func problems<Figures: NodeHealth>(figures: [UInt32: Figures], waits: [Wait], time: Int)
    -> [Problem]
  {
    let nodes = report.nodes
    let shards = corrected.shards
    var problems: [Problem] = []
    func add(
      _ severity: Problem.Severity, _ noun: String, _ ids: [UInt32], _ one: String, _ many: String,
      _ rest: String
    ) {
      if ids.isEmpty { return }
      let subject =
        switch ids.count {
        case 1: "\(noun) \(ids[0]) \(one)"
        case ...8: "\(noun)s \(ids.map(String.init).joined(separator: ", ")) \(many)"
        default: "\(ids.count) \(noun.lowercased())s \(many)"
        }
      problems.append(Problem(severity, "\(subject) \(rest)"))
    }
    func ids(_ isAffected: (Figures) -> Bool) -> [UInt32] {
      nodes.filter { figures[$0.id].map(isAffected) ?? false }.map(\.id)
    }
    let down = nodes.filter { !$0.isConnected }.map(\.id)

    add(
      .critical, "Shard", shards.filter { spareVotes($0) < 0 }.map(\.id), "has", "have",
      "no quorum. Reads and writes there fail until a majority of the replicas is back.")
    add(
      .critical, "Shard", shards.filter { spareVotes($0) >= 0 && $0.leader == nil }.map(\.id),
      "has", "have", "no leader. Commands there wait for an election.")
    add(
      .critical, "Node", report.nodes.filter { $0.isDiskFull == true }.map(\.id), "has", "have",
      "almost no disk space left. Writes may be refused: free some, or enlarge the disk.")
    add(
      .critical, "Node", nodes.filter { $0.diskFault == "stalled" }.map(\.id), "has", "have",
      "a stalled disk, and cannot help to commit writes. Do not stop another node.")
    add(
      .warning, "Node", nodes.filter { $0.diskFault == "slow" }.map(\.id), "has", "have",
      "a slow disk: writes take about half a second or more. Check it, and what else uses it.")
    add(
      .warning, "Node", down, "is", "are", "down, or unreachable from node \(report.node).")
    add(
      .warning, "Shard",
      shards.filter { spareVotes($0) == 0 && $0.members.contains(where: down.contains) }.map(\.id),
      "is", "are", "one failure away from losing the quorum. Do not stop another node.")
    if let links = report.brokenLinks {
      problems.append(
        Problem(
          .warning,
          "These links are broken, and other nodes relay them: \(links). Do not stop a node."))
    }
    add(
      .warning, "Node", nodes.filter { state(of: $0) == "silent" }.map(\.id), "is", "are",
      "connected but slow to answer. Look for a long command or an overloaded machine.")
    add(
      .warning, "Node", nodes.map(\.id).filter { lag(of: $0) > Self.lagMax }, "is", "are",
      "more than \(Self.lagMax) log entries behind.")
    add(
      .warning, "Node", nodes.map(\.id).filter { isBehind($0) && lag(of: $0) <= Self.lagMax }, "is",
      "are", "catching up. Do not stop another node.")
    add(
      .warning, "Node", ids { $0.usedBytes >= ($0.limitBytes ?? .max) / 10 * 9 }, "uses", "use",
      "over 90 % of the memory limit, at which writes are refused.")
    add(
      .warning, "Node", ids { $0.divergences > 0 }, "has", "have",
      "found a replica that differed from the others. Read the log, and check the hardware.")
    add(
      .warning, "Node", report.nodes.filter { $0.clockError != nil }.map(\.id), "has", "have",
      "a wrong clock. Synchronise it, for example with NTP.")
    add(
      .warning, "Node",
      ids { $0.certificateExpiry ?? .max < time / 1000 + Self.certificateWarningSeconds }, "has",
      "have", "a TLS certificate that expires within 14 days, or has expired. Renew it.")
    let shortage = report.hasLostNodes ? report.replicaShortage : nil
    for text in waits.filter(\.isBlocked).map(\.text) + [shortage].compactMap(\.self) {
      problems.append(Problem(.warning, text.prefix(1).uppercased() + text.dropFirst() + "."))
    }
    if report.mapLeader != nil, mapLeader == nil {
      problems.append(
        Problem(.warning, "The cluster map has no leader, so nodes cannot join or leave."))
    }
    return problems
  }
}
