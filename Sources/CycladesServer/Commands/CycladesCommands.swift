import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// CYCLADES SESSION and CYCLADES ONCE (`SessionCommands.swift`), EXPORT (`ExportCommand.swift`) and ALL
  /// (`Client+Routing.swift`), which shards have to answer; `nil` for any other.
  static func answeredByShards(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    if arguments.equals(1, "SESSION") { return client.openSession(arguments) }
    if arguments.equals(1, "ONCE") { return client.once(arguments) }
    if arguments.equals(1, "EXPORT") { return client.export(arguments) }
    if arguments.equals(1, "ALL") { return client.askAll(arguments) }
    return nil
  }

  /// CYCLADES STATUS: what this node knows about the cluster, as one line of JSON.
  ///
  /// CYCLADES NODES DRAIN|UP|REMOVE id, WEIGHT id hundredths, REPLACE id successor, SPLIT|CANCEL shard: asks
  /// for a change of the cluster map. It is answered as soon as it is submitted; the status shows when it is made.
  ///
  /// CYCLADES NODES PLAN change ...: the status as it is, but with the plan that these changes of the map
  /// would bring, each one a line of ``ClusterMap``.
  static func cyclades(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    switch arguments.string(1).uppercased() {
    case "STATUS" where arguments.count == 2:
      reply.appendBulk(client.node.status.json())
    case "NODES" where arguments.count > 3 && arguments.equals(2, "PLAN"):
      client.node.plan((3..<arguments.count).map { arguments.string($0) }, &reply)
    case "NODES" where (4...5).contains(arguments.count):
      client.node.change((2..<arguments.count).map { arguments.string($0).lowercased() }, &reply)
    case "SESSION", "ONCE", "EXPORT", "ALL":
      throw .other("ERR CYCLADES \(arguments.string(1)) cannot be part of a transaction")
    default:
      throw .badSubcommand
    }
  }
}

extension StoreNode {
  /// Submits a change of the cluster map that the map, as this node has it, would accept.
  func change(_ words: [String], _ reply: inout Reply) {
    guard let rebalancer, var map = rebalancer.map else {
      return reply.appendError("ERR this node has no map of the cluster yet, ask another")
    }
    if words[0] == "remove", let id = UInt32(words[1]), holds(NodeID(rawValue: id)) {
      return reply.appendError(
        "ERR node \(id) still holds shards, or votes on the cluster map: drain it, and wait")
    }
    guard words.allSatisfy({ !$0.isEmpty && !$0.contains(where: \.isWhitespace) }) else {
      return reply.appendError("ERR syntax error")
    }
    guard !["join", "away", "back", "moved", "kept", "origin", "version"].contains(words[0]) else {
      return reply.appendError("ERR nodes see to that by themselves")
    }
    var change = words.joined(separator: " ")
    if words[0] == "split" {
      do {
        change = try split(words, map)
      } catch {
        return reply.appendError("ERR \(error.message)")
      }
    }
    var verdict = Reply()
    map.apply(
      Array(change.utf8).rawSpan,
      ApplyContext(group: rebalancer.group, slot: 0, time: 0), reply: &verdict)
    if verdict.bytes.first == UInt8(ascii: "+") { rebalancer.submit(change) }
    reply.append(contentsOf: verdict.bytes)
  }

  /// Tells where the shards should be if the cluster map were changed.
  func plan(_ changes: [String], _ reply: inout Reply) {
    guard let rebalancer, var map = rebalancer.map else {
      return reply.appendError("ERR this node has no map of the cluster yet, ask another")
    }
    for change in changes {
      var verdict = Reply()
      map.apply(
        Array(change.utf8).rawSpan,
        ApplyContext(group: rebalancer.group, slot: 0, time: 0), reply: &verdict)
      if verdict.bytes.first != UInt8(ascii: "+") {
        return reply.append(contentsOf: verdict.bytes)
      }
    }
    var report = status
    for index in report.shards.indices {
      let members = map.plan.members(of: Int(report.shards[index].id))
      report.shards[index].planned = members.compactMap { UInt32($0) }
    }
    reply.appendBulk(report.json())
  }

  /// The change of the map that halves the slots of a shard.
  private func split(_ words: [String], _ map: ClusterMap) throws(StoreError) -> String {
    let table = SlotTable(foundingCount: table.foundingCount, splits: map.splits)
    let spares = configuration.shards..<configuration.shardGroups
    let split = try table.halving(words.count == 2 ? Int(words[1]) ?? -1 : -1, spares: spares)
    return "split \(split.source) \(split.target) \(split.slot)"
  }

  /// Whether a node is a member of any shard, or votes on the map, as far as this node knows.
  private func holds(_ node: NodeID) -> Bool {
    let parts = parts
    return shardGroups(parts).contains { $0.membership != nil && $0.holders.contains(node) }
      || mapVoters(parts).contains(node)
  }

  /// The nodes that vote on the map of the cluster, or are about to.
  private func mapVoters(_ parts: [NodePart]) -> [NodeID] { mapGroup(parts)?.voters ?? [] }

  private func mapGroup(_ parts: [NodePart]) -> GroupStatus? {
    parts.flatMap(\.groups).first { $0.id == UInt32(configuration.shardGroups) }
  }

  /// The groups of all shards, spare ones included, as the reactors see them that have them.
  private func shardGroups(_ parts: [NodePart]) -> [GroupStatus] {
    parts.flatMap(\.groups).filter { $0.id < UInt32(configuration.shardGroups) }
      .sorted { $0.id < $1.id }
  }

  /// The nodes that should hold a shard; `nil` while this node has no map.
  private func planned(_ shard: UInt32) -> [UInt32]? {
    rebalancer?.plan?.members(of: Int(shard)).compactMap { UInt32($0) }
  }

  /// The nodes of the cluster, by number.
  var knownNodes: [NodeID] {
    if let map = rebalancer?.map { return map.nodes.map { NodeID(rawValue: $0.id) } }
    return Set(configuration.peers.keys).union(host.peers.map(\.node)).union([id]).sorted()
  }

  /// Where a node listens for its peers; `nil` while that is not known.
  func peerAddress(of node: NodeID) -> SocketAddress? {
    host.peers.first { $0.node == node }?.address ?? configuration.peers[node]
  }

  private func status(
    of group: GroupStatus, _ keyCounts: [UInt32: Int]
  ) -> StatusReport.Shard {
    let slots = table.slots(of: Int(group.id))
    let split = table.split(of: Int(group.id))
    return StatusReport.Shard(
      id: group.id, firstSlot: slots.lowerBound, lastSlot: slots.upperBound - 1,
      members: group.membership == nil
        ? planned(group.id) ?? group.members.map(\.rawValue) : group.holders.map(\.rawValue),
      learners: group.learners.isEmpty ? nil : group.learners.map(\.rawValue),
      planned: planned(group.id), leader: group.leader?.rawValue,
      role: group.role.map { "\($0)" } ?? "none",
      ballot: "\(group.ballot.round).\(group.ballot.node.rawValue)",
      commit: group.commit, applied: group.applied, lag: group.commit - group.applied,
      keys: keyCounts[group.id] ?? 0, splitsAt: split?.slot,
      splitsInto: split.map { UInt32($0.target) },
      secondsAhead: group.secondsAhead > 0 ? group.secondsAhead : nil)
  }

  /// What this node knows about the cluster.
  var status: StatusReport {
    let parts = parts
    let keyCounts = parts.reduce(into: [:]) { $0.merge($1.keyCounts) { $1 } }
    let groups = shardGroups(parts)
    let used = Set(table.shards.map(UInt32.init))
    let clockErrors = host.clockErrors
    return StatusReport(
      cluster: configuration.cluster,
      origin: rebalancer?.map?.origin.map { String($0, radix: 16) }, epoch: rebalancer?.map?.epoch,
      ring: rebalancer?.map?.ringDigest,
      node: id.rawValue,
      version: ServerVersion.cyclades, clusterVersion: rebalancer?.map?.version.rawValue,
      uptimeSeconds: uptimeSeconds, clients: parts.total(\.clientCount),
      founders: configuration.founders.map(\.rawValue).sorted(),
      nodes: knownNodes.map { node in
        StatusReport.Node(
          id: node.rawValue, peerAddress: peerAddress(of: node)?.description ?? "",
          weight: rebalancer?.map?.node(node.rawValue)?.weight ?? 100,
          isDraining: rebalancer?.map?.node(node.rawValue)?.isDraining ?? false,
          isAway: rebalancer?.map?.node(node.rawValue)?.isAway,
          zone: rebalancer?.map?.node(node.rawValue)?.zone,
          clusterAddress: directory.address(of: node, for: .cluster)?.description,
          plainAddress: directory.address(of: node, for: .plain)?.description,
          isConnected: directory.isConnected(to: node),
          isDiskFull: memory.disks.nodes.contains(node) ? true : nil,
          clockError: clockErrors[node],
          supportedVersion: replicaHost?.compatibility(of: node)?.supportedVersion)
      },
      foundingShards: configuration.shards,
      shards: groups.filter { used.contains($0.id) }.map { status(of: $0, keyCounts) },
      spares: groups.filter { !used.contains($0.id) }.map { status(of: $0, keyCounts) },
      mapVoters: mapVoters(parts).map(\.rawValue),
      mapLearners: mapGroup(parts)?.learners.map(\.rawValue),
      mapLeader: mapGroup(parts)?.leader?.rawValue ?? 0,
      log: StatusReport.Log(
        bytes: parts.total(\.log.byteCount), segments: parts.total(\.log.segmentCount),
        syncs: parts.total(\.log.writes)),
      memory: StatusReport.Memory(
        usedBytes: parts.total(\.usedBytes), limitBytes: memory.limit,
        residentBytes: residentBytes()))
  }
}

extension GroupStatus {
  /// The members, and behind them those who will be none when the newest change is in force: until then
  /// the group may need their votes.
  fileprivate var holders: [NodeID] {
    members + (membership?.members.map(\.id) ?? []).filter { !members.contains($0) }
  }

  /// Those without whom the group has to do for now: a promoted one until its vote is in force, and one that lost
  /// its data folder from the moment in which it is back.
  var learners: [NodeID] {
    let members = [membership, nextMembership].flatMap { $0?.members ?? [] }
    return Set(members.filter { $0.kind == .learner }.map(\.id) + forgetful).sorted()
  }

  /// Those of them who vote now or will, be it when they have caught up.
  fileprivate var voters: [NodeID] {
    let members = [membership, nextMembership].flatMap { $0?.members ?? [] }
    return Set(members.filter { $0.kind != .observer }.map(\.id)).sorted()
  }
}
