import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The cluster as Redis Cluster clients see it: a node is the master of the slots that it leads,
/// and a node that leads none is a replica of another.
///
/// If only leaders were listed, clients would have no node to fall back on when one leads all
/// shards and fails. But no node is listed in both roles: clients that keep one role per node
/// (redis-py does) would then ask too few nodes for DBSIZE.
struct ClusterTopology {
  private let cluster: ClusterView
  private let router: Router

  init(_ node: StoreNode) {
    cluster = node.cluster
    router = node.router
  }

  /// The nodes that lead nothing, each with its nominal master: the leader of a shard that it
  /// holds, or else of any shard.
  private var followers: [NodeID: NodeID] {
    let servers = cluster.table.shards.map { ($0, router.advertisedNode(for: $0)) }
    var followers: [NodeID: NodeID] = [:]
    for node in Set(cluster.knownNodes).subtracting(servers.map(\.1)) {
      followers[node] =
        (servers.first { cluster.plannedMembers(of: $0.0).contains(node) } ?? servers[0]).1
    }
    return followers
  }

  func appendSlots(for client: ClientConnection, _ reply: inout Reply) {
    let nodes = addresses(for: client.port)
    let followers = followers.filter { cluster.directory.isConnected(to: $0.key) }
    let ranges = cluster.table.shards.compactMap { shard in
      let server = router.advertisedNode(for: shard)
      let master = nodes.first { $0.0 == server }
      return master.map { (shard, [$0] + nodes.filter { followers[$0.0] == server }) }
    }
    reply.appendArray(ranges.count)
    for (shard, nodes) in ranges {
      let slots = cluster.table.slots(of: shard)
      reply.appendArray(2 + nodes.count)
      reply.appendInteger(Int64(slots.lowerBound))
      reply.appendInteger(Int64(slots.upperBound - 1))
      for (node, address) in nodes {
        reply.appendArray(4)
        reply.appendBulk(address.host)
        reply.appendInteger(Int64(address.port))
        reply.appendBulk(cluster.directory.clusterID(of: node))
        reply.appendArray(0)
      }
    }
  }

  func appendShards(for client: ClientConnection, _ reply: inout Reply) {
    let version = client.session.version
    let (nodes, followers) = (addresses(for: client.port), followers)
    let masters = nodes.filter { followers[$0.0] == nil }
    reply.appendArray(masters.count)
    for master in masters {
      let ranges = slotRanges(servedBy: master.0)
      reply.appendMap(2, version)
      reply.appendBulk("slots")
      reply.appendArray(2 * ranges.count)
      for range in ranges {
        reply.appendInteger(Int64(range.lowerBound))
        reply.appendInteger(Int64(range.upperBound - 1))
      }
      let replicas = nodes.filter { followers[$0.0] == master.0 }
      reply.appendBulk("nodes")
      reply.appendArray(1 + replicas.count)
      for (node, address) in [master] + replicas {
        reply.appendMap(7, version)
        reply.appendBulk("id")
        reply.appendBulk(cluster.directory.clusterID(of: node))
        reply.appendBulk("port")
        reply.appendInteger(Int64(address.port))
        reply.appendBulk("ip")
        reply.appendBulk(address.host)
        reply.appendBulk("endpoint")
        reply.appendBulk(address.host)
        reply.appendBulk("role")
        reply.appendBulk(node == master.0 ? "master" : "replica")
        reply.appendBulk("replication-offset")
        reply.appendInteger(0)
        reply.appendBulk("health")
        reply.appendBulk(cluster.directory.isConnected(to: node) ? "online" : "failed")
      }
    }
  }

  /// The reply to CLUSTER NODES: one line per node.
  func nodesText(for port: ClientPort) -> String {
    nodeLines(for: port).map { $0.line + "\n" }.joined()
  }

  /// The node with a Redis Cluster node ID.
  func node(_ id: String) throws(CommandError) -> NodeID {
    guard let node = cluster.knownNodes.first(where: { cluster.directory.clusterID(of: $0) == id })
    else { throw .other("ERR Unknown node \(id.prefix(128))") }
    return node
  }

  /// The reply to CLUSTER MYSHARDID. A Redis shard is a master with its replicas, so it is the ID
  /// of the master.
  var shardID: String { cluster.directory.clusterID(of: followers[cluster.id] ?? cluster.id) }

  /// The reply to CLUSTER REPLICAS.
  func replicaLines(of master: NodeID, _ port: ClientPort) throws(CommandError) -> [String] {
    let followers = followers
    guard followers[master] == nil else { throw .other("ERR The specified node is not a master") }
    return nodeLines(for: port).filter { followers[$0.node] == master }.map(\.line)
  }

  /// The reply to CLUSTER LINKS, without Redis' times and buffer sizes.
  func appendLinks(_ version: RESPVersion, _ reply: inout Reply) {
    let peers = cluster.host.connectedPeers.sorted()
    reply.appendArray(2 * peers.count)
    for peer in peers {
      for direction in ["to", "from"] {
        reply.appendMap(2, version)
        for word in ["direction", direction, "node", cluster.directory.clusterID(of: peer)] {
          reply.appendBulk(word)
        }
      }
    }
  }

  private func nodeLines(for port: ClientPort) -> [(node: NodeID, line: String)] {
    let followers = followers
    return addresses(for: port).map { node, address in
      let (isConnected, master) = (cluster.directory.isConnected(to: node), followers[node])
      let flags = [
        node == cluster.id ? "myself" : nil, master == nil ? "master" : "slave",
        isConnected ? nil : "fail",
      ]
      let peerPort = cluster.peerAddress(of: node)?.port ?? 0
      // Redis writes IPv6 hosts without brackets here; clients split at the last colon.
      var fields = [
        cluster.directory.clusterID(of: node), "\(address.host):\(address.port)@\(peerPort)",
        flags.compactMap(\.self).joined(separator: ","),
        master.map(cluster.directory.clusterID) ?? "-",
      ]
      // The times of the last ping and pong, and the configuration epoch, are not tracked.
      fields += ["0", "0", "0", isConnected ? "connected" : "disconnected"]
      fields += slotRanges(servedBy: node).map { "\($0.lowerBound)-\($0.upperBound - 1)" }
      return (node, fields.joined(separator: " "))
    }
  }

  /// The nodes whose client addresses are known, in ascending order.
  private func addresses(for port: ClientPort) -> [(NodeID, ClientAddress)] {
    cluster.knownNodes.compactMap { node in
      cluster.directory.address(of: node, for: port).map { (node, $0) }
    }
  }

  /// The slots advertised for a node, with adjacent shards merged.
  private func slotRanges(servedBy node: NodeID) -> [Range<Int>] {
    var ranges: [Range<Int>] = []
    for shard in cluster.table.shards where router.advertisedNode(for: shard) == node {
      let slots = cluster.table.slots(of: shard)
      if let last = ranges.last, last.upperBound == slots.lowerBound {
        ranges[ranges.count - 1] = last.lowerBound..<slots.upperBound
      } else {
        ranges.append(slots)
      }
    }
    return ranges
  }

  var clusterInfoText: String {
    var led = 0
    var leaders: Set<NodeID> = []
    for shard in cluster.table.shards {
      guard let leader = cluster.host.leader(of: UInt32(shard)) else { continue }
      led += cluster.table.slots(of: shard).count
      leaders.insert(leader)
    }
    let epoch = String(cluster.map?.epoch ?? 0)
    let fields = [
      ("cluster_enabled", "1"), ("cluster_state", cluster.isServing ? "ok" : "fail"),
      ("cluster_slots_assigned", String(KeySlot.count)), ("cluster_slots_ok", String(led)),
      ("cluster_slots_pfail", "0"), ("cluster_slots_fail", String(KeySlot.count - led)),
      ("cluster_known_nodes", String(cluster.knownNodes.count)),
      ("cluster_size", String(leaders.count)), ("cluster_current_epoch", epoch),
      ("cluster_my_epoch", epoch),
    ]
    return fields.map { "\($0):\($1)\r\n" }.joined()
  }
}
