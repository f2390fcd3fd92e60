package import CycladesTransport

extension StatusReport {
  /// Fetches the reports of a node and its connected peers, and merges them. A node knows only the
  /// planned placement of shards that it does not hold.
  ///
  /// - Throws: The errors of `fetch`, for the first node. Others that do not reply are skipped.
  package static func survey(
    from address: SocketAddress
  ) async throws(ServerError) -> StatusReport {
    var report = try await fetch(from: address)
    report.correct(by: [report] + (await report.others()))
    return report
  }

  fileprivate var isDiskStalled: Bool {
    nodes.contains { $0.id == node && $0.diskFault == "stalled" }
  }

  /// The reports of the reporting node's connected peers that reply.
  package func others() async -> [StatusReport] {
    await withTaskGroup(of: StatusReport?.self) { group in
      for other in nodes where other.id != node && other.isConnected {
        guard let text = other.plainAddress, let address = try? SocketAddress(parsing: text) else {
          continue
        }
        group.addTask { try? await StatusReport.fetch(from: address) }
      }
      return await group.reduce(into: []) { if let report = $1 { $0.append(report) } }
    }
  }

  /// Takes the members and leader of each shard, and of the map, from their replicas. A node counts
  /// as connected only if all reports agree, since a leader cannot report what it has not seen.
  package mutating func correct(by reports: [StatusReport]) {
    func corrected(_ shard: Shard) -> Shard {
      var shard = shard
      guard let best = reports.views(of: shard.id).last else {
        // A node without a replica only guesses the leader; keep that only if no other replied.
        if reports.count > 1 { shard.leader = nil }
        return shard
      }
      (shard.members, shard.learners, shard.leader) = (best.members, best.learners, best.leader)
      (shard.secondsAhead, shard.reason) = (best.secondsAhead, best.reason)
      return shard
    }
    shards = shards.map(corrected)
    spares = spares?.map(corrected)
    let mapLeading = reports.first { $0.mapLeader == $0.node }
    // A node that has just joined lacks the groups that automatic shards have added.
    let known = Set((shards + (spares ?? [])).map(\.id))
    let knowsAllGroups = reports.allSatisfy { report in
      (report.shards + (report.spares ?? [])).allSatisfy { known.contains($0.id) }
    }
    isConfirmed =
      knowsAllGroups && mapLeading != nil
      && !reports.contains { $0.hasUnconfirmedMembership == true }
      && (shards + (spares ?? [])).allSatisfy { reports.views(of: $0.id).last?.role == "leader" }
    // A node that has no copy of the map yet may know who leads it, and knows no voter.
    if let best = mapLeading
      ?? reports.first(where: { $0.mapLeader ?? 0 != 0 && $0.mapVoters != [] })
    {
      (mapVoters, mapLearners, mapLeader) = (best.mapVoters, best.mapLearners, best.mapLeader)
    }
    let missed = Set(reports.flatMap(\.nodes).filter { !$0.isConnected }.map(\.id))
    for index in nodes.indices where missed.contains(nodes[index].id) {
      nodes[index].isConnected = false
    }
    setLags(reports.map { $0.nodes.reduce(into: [:]) { $0[$1.id] = $1.lagBytes } })
    for report in reports {
      setBrokenLinks(of: report.node, report.nodes.flatMap { $0.brokenLinks ?? [] })
    }
    waits = correctedWaits
  }
}

extension [StatusReport] {
  /// The replicas' views of a shard, with the most authoritative (the latest leader's) last.
  package func views(of shard: UInt32) -> [StatusReport.Shard] {
    let views = flatMap { report in
      (report.shards + (report.spares ?? [])).filter { $0.id == shard && $0.role != "none" }.map {
        // A node with a stalled disk may have a ballot that never took effect.
        (view: $0, isDoubtful: $0.leader == nil && report.isDiskStalled)
      }
    }
    return views.sorted {
      $0.isDoubtful == $1.isDoubtful ? $0.view.rank < $1.view.rank : $0.isDoubtful
    }.map(\.view)
  }
}

extension StatusReport.Shard {
  fileprivate var rank: (UInt64, UInt64, Int, UInt64) {
    let ballot = ballot.split(separator: ".").map { UInt64($0) ?? 0 }
    return (ballot.first ?? 0, ballot.last ?? 0, role == "leader" ? 1 : 0, commit)
  }
}
