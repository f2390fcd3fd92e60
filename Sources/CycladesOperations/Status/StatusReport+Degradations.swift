extension StatusReport {
  /// A node that lacks more is catching up. A slow link carries this much in under a second.
  static let lagBytesMax = 1 << 20

  /// The shards without a leader, in words; `nil` if there are none.
  package var outage: String? {
    let leaderless = shards.filter { $0.leader == nil }.map(\.id)
    if leaderless.isEmpty { return nil }
    return "\(leaderless.count) of \(shards.count) shards have no leader: \(list(leaderless))"
      + (diskFaults.map { "; " + $0 } ?? "")
  }

  /// What else makes it unsafe to stop a node.
  package var degradations: [String] {
    let away = nodes.filter { !$0.isConnected }.map(\.id)
    let full = nodes.filter { $0.isDiskFull == true }.map(\.id)
    let lags = nodes.filter { $0.isConnected && $0.lagBytes ?? 0 > Self.lagBytesMax }.map {
      "node \($0.id) by \(($0.lagBytes ?? 0) / 1_000_000) MB"
    }
    return [
      mapLeader == 0 ? "the cluster map has no leader" : nil,
      away.isEmpty ? nil : "out of reach: node \(list(away))",
      voteless.isEmpty ? nil : "without a vote yet: node \(list(voteless))",
      lags.isEmpty ? nil : "catching up: \(lags.joined(separator: ", "))",
      brokenLinks.map { "broken links, which depend on a third node: \($0)" },
      diskFaults,
      full.isEmpty ? nil : "disk almost full: node \(list(full)) (make room there, or stop it)",
    ].compactMap { $0 }
  }

  /// The links that are relayed, in words; `nil` if there are none.
  var brokenLinks: String? {
    let links = nodes.flatMap { node in (node.brokenLinks ?? []).map { "\(node.id) to \($0)" } }
    return links.isEmpty ? nil : links.joined(separator: ", ")
  }

  private var diskFaults: String? {
    let faults = nodes.compactMap { node in node.diskFault.map { "\($0) on node \(node.id)" } }
    return faults.isEmpty ? nil : "the disk is \(faults.joined(separator: ", "))"
  }

  /// Sets each node's lag to the sum of what the leaders report, each by node.
  package mutating func setLags(_ parts: [[UInt32: Int]]) {
    for index in nodes.indices {
      let id = nodes[index].id
      let sum = parts.reduce(0) { $0 &+ ($1[id] ?? 0) }
      nodes[index].lagBytes = sum > 0 ? sum : nil
    }
  }

  /// Records the peers that a node's reactors reach only through a relay.
  package mutating func setBrokenLinks(of node: UInt32, _ peers: [UInt32]) {
    guard let index = nodes.firstIndex(where: { $0.id == node }) else { return }
    let members = nodes.map(\.id).filter(peers.contains)
    nodes[index].brokenLinks = members.isEmpty ? nil : members
  }

  private func list(_ numbers: [UInt32]) -> String {
    numbers.map(String.init).joined(separator: ", ")
  }
}
