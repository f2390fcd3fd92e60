import CycladesPaxos
import CycladesReplication
import CycladesStore

/// CYCLADES NODES: an operator's changes of the cluster map.
struct MapChanges {
  private let node: StoreNode
  private let cluster: ClusterView

  init(_ node: StoreNode) {
    self.node = node
    cluster = node.cluster
  }

  /// Submits a change of the cluster map if the local copy accepts it.
  func submit(_ words: [String], _ reply: inout Reply) {
    guard let rebalancer = cluster.rebalancer, var map = rebalancer.map else {
      return reply.appendError("ERR this node has no cluster map yet; try another node")
    }
    if words[0] == "remove", let id = UInt32(words[1]),
      ClusterStatus(node).isMember(NodeID(rawValue: id))
    {
      return reply.appendError(
        "ERR node \(id) still holds shards or votes on the cluster map; drain it and wait")
    }
    guard words.allSatisfy({ !$0.isEmpty && !$0.contains(where: \.isWhitespace) }) else {
      return reply.appendError("ERR syntax error")
    }
    guard
      ![
        "join", "away", "back", "moved", "kept", "origin", "version", "users", "divide", "merge",
        "merged", "unmerged",
      ].contains(words[0])
    else {
      return reply.appendError("ERR '\(words[0])' is an internal change that only nodes submit")
    }
    var change = words.joined(separator: " ")
    if change == "auto on" {
      change += " \(cluster.mapGroup)"
    } else if words[0] == "auto", change != "auto off" {
      return reply.appendError("ERR CYCLADES NODES AUTO takes ON or OFF")
    } else if words[0] == "split" {
      do {
        change = try split(words, map)
      } catch {
        return reply.appendError("ERR \(error.message)")
      }
    }
    var result = Reply()
    map.apply(
      Array(change.utf8).rawSpan,
      ApplyContext(group: rebalancer.group, slot: 0, time: 0), reply: &result)
    if result.bytes.first == UInt8(ascii: "+") { rebalancer.submit(change) }
    reply.append(contentsOf: result.bytes)
  }

  /// Replies with the placement that the changes would produce, without making them.
  func plan(_ changes: [String], _ reply: inout Reply) {
    guard let rebalancer = cluster.rebalancer, var map = rebalancer.map else {
      return reply.appendError("ERR this node has no cluster map yet; try another node")
    }
    for change in changes {
      var result = Reply()
      map.apply(
        Array(change.utf8).rawSpan,
        ApplyContext(group: rebalancer.group, slot: 0, time: 0), reply: &result)
      if result.bytes.first != UInt8(ascii: "+") {
        return reply.append(contentsOf: result.bytes)
      }
    }
    var report = ClusterStatus(node).report
    for index in report.shards.indices {
      let members = map.plan.members(of: Int(report.shards[index].id))
      report.shards[index].planned = members.compactMap { UInt32($0) }
    }
    reply.appendBulk(report.json())
  }

  /// The map change that splits a shard's slots in half.
  private func split(_ words: [String], _ map: ClusterMap) throws(StoreError) -> String {
    let configuration = cluster.configuration
    let spares =
      map.layout.map { $0.groupCount..<$0.groupCount + 1 } ?? configuration
      .shards..<configuration.shardGroups
    let split = try map.table.halving(words.count == 2 ? Int(words[1]) ?? -1 : -1, spares: spares)
    if map.layout == nil { return "split \(split.source) \(split.target) \(split.slot)" }
    guard let change = cluster.division(of: split.source, at: split.slot, .request) else {
      throw StoreError(
        .badPlacement,
        "a new shard is created on the nodes of shard \(split.source), and one of them is down. "
          + "Start it, or add a node")
    }
    return change
  }
}
