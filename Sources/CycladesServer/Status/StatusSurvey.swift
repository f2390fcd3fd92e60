package import CycladesTransport

extension StatusReport {
  /// Asks a node, then the nodes that it is connected to, and has the members of each shard say who they are
  /// and who leads them: of a shard that it does not hold, a node knows only where it should be.
  ///
  /// - Throws: As `fetch` does, for the first node. Others that do not answer are left out.
  package static func survey(
    from address: SocketAddress
  ) async throws(ServerError) -> StatusReport {
    var report = try await fetch(from: address)
    report.correct(by: [report] + (await report.others()))
    return report
  }

  /// The reports of the nodes that the reporting one is connected to, as far as they answer.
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

  /// Takes over from those who hold a shard, or the map, who its members are, and who leads it. And a node is
  /// connected only when all others find it: what a leader has not heard of yet, it cannot tell.
  package mutating func correct(by reports: [StatusReport]) {
    func corrected(_ shard: Shard) -> Shard {
      var shard = shard
      guard let best = reports.views(of: shard.id).last else {
        // What a node without a copy says is a guess: good enough only where no other node can be asked.
        if reports.count > 1 { shard.leader = nil }
        return shard
      }
      (shard.members, shard.learners, shard.leader) = (best.members, best.learners, best.leader)
      shard.secondsAhead = best.secondsAhead
      return shard
    }
    shards = shards.map(corrected)
    spares = spares?.map(corrected)
    let mapLeading = reports.first { $0.mapLeader == $0.node }
    isConfirmed =
      mapLeading != nil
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
  }
}

extension [StatusReport] {
  /// What those who hold a shard say of it; last the one whose word is worth most, the latest leader.
  package func views(of shard: UInt32) -> [StatusReport.Shard] {
    flatMap { $0.shards + ($0.spares ?? []) }.filter { $0.id == shard && $0.role != "none" }
      .sorted { $0.rank < $1.rank }
  }
}

extension StatusReport.Shard {
  fileprivate var rank: (UInt64, UInt64, Int, UInt64) {
    let ballot = ballot.split(separator: ".").map { UInt64($0) ?? 0 }
    return (ballot.first ?? 0, ballot.last ?? 0, role == "leader" ? 1 : 0, commit)
  }
}
