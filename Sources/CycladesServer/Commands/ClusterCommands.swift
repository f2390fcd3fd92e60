import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// CLUSTER and its subcommands. Topology is what this node knows; clients that meet a stale leader
  /// are sent on with MOVED.
  static func cluster(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    let node = client.node
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "SLOTS" where count == 2: node.appendSlots(for: client, &reply)
    case "SHARDS" where count == 2: node.appendShards(for: client, &reply)
    case "NODES" where count == 2:
      reply.appendVerbatim(node.nodesText(for: client.port), client.session.version)
    case "INFO" where count == 2:
      reply.appendVerbatim(node.clusterInfoText, client.session.version)
    case "MYID" where count == 2: reply.appendBulk(node.directory.clusterID(of: node.id))
    case "KEYSLOT" where count == 3:
      reply.appendInteger(Int64(KeySlot(arguments[2]).rawValue))
    case "COUNTKEYSINSLOT" where count == 3, "GETKEYSINSLOT" where count == 4:
      reply.appendError("ERR keys of slots are not listed inside a transaction")
    case "HELP" where count == 2: reply.appendHelp(clusterHelp)
    default:
      throw .badSubcommand
    }
  }

  /// CLUSTER COUNTKEYSINSLOT slot and CLUSTER GETKEYSINSLOT slot count: asked of the slot's shard,
  /// wherever that is led. Takes time in proportion to the shard's keys.
  static func clusterKeys(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    let isCount = arguments.equals(1, "COUNTKEYSINSLOT") && arguments.count == 3
    guard isCount || arguments.equals(1, "GETKEYSINSLOT") && arguments.count == 4 else {
      return nil
    }
    let limit = isCount ? nil : arguments.integer(3)
    guard let number = arguments.integer(2), let slot = UInt16(exactly: number),
      let slot = KeySlot(rawValue: slot), isCount || limit.map({ $0 >= 0 }) == true
    else {
      let isNumber = arguments.integer(2) != nil && (isCount || limit != nil)
      let invalid = isCount ? "ERR Invalid slot" : "ERR Invalid slot or number of keys"
      client.answer {
        $0.appendError(isNumber ? invalid : "ERR value is not an integer or out of range")
      }
      return true
    }
    return client.submit(.unloggedRead, to: UInt32(client.node.table.shard(of: slot))) {
      PackedCommand.keys(in: slot, limit: limit.map { Int(min($0, 1 << 20)) })
    } != nil
  }

  private static let clusterHelp = [
    "CLUSTER <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "SLOTS", "    Return slot ranges with the nodes that lead them, and those that follow these.",
    "SHARDS", "    Return nodes with the slots that each leads, and those that follow it.",
    "NODES", "    Return the nodes with the slots that each leads.",
    "INFO", "    Return the state of the cluster.",
    "MYID", "    Return the id of this node.",
    "KEYSLOT <key>", "    Return the slot of a key.",
    "COUNTKEYSINSLOT <slot>", "    Return the number of keys in a slot.",
    "GETKEYSINSLOT <slot> <count>", "    Return keys of a slot.",
  ]
}

/// The cluster as its clients see it: a node is the master of the slots that it leads, and one that leads none is a
/// replica of another.
///
/// Clients that know nobody but the leaders would have nowhere to turn when one leads all and fails. But nobody is
/// filed as both: as each node leads some shards and follows in others, clients that keep one role for a node
/// (redis-py does) would ask too few of them for DBSIZE.
extension StoreNode {
  /// Whom to ask for a shard: its leader, or while there is none, a member that may become it: this node, if it
  /// is one, since it knows then that it was named.
  private func server(of shard: Int) -> NodeID {
    if let leader = host.leader(of: UInt32(shard)) { return leader }
    let members = members(of: shard)
    if members.contains(id) {
      tenures.named(UInt32(shard), reactor.now)
      return id
    }
    return members.first { directory.isConnected(to: $0) } ?? members[0]
  }

  private func members(of shard: Int) -> [NodeID] {
    (rebalancer?.plan ?? shards).members(of: shard).map(NodeID.init(member:))
  }

  /// The nodes that lead nothing, each with the one whose replica it counts as: the leader of a shard that it holds,
  /// or of any.
  private var followers: [NodeID: NodeID] {
    let servers = table.shards.map { ($0, server(of: $0)) }
    var followers: [NodeID: NodeID] = [:]
    for node in Set(knownNodes).subtracting(servers.map(\.1)) {
      followers[node] = (servers.first { members(of: $0.0).contains(node) } ?? servers[0]).1
    }
    return followers
  }

  func appendSlots(for client: Client, _ reply: inout Reply) {
    let nodes = addresses(for: client.port)
    let followers = followers.filter { directory.isConnected(to: $0.key) }
    let ranges = table.shards.compactMap { shard in
      let server = server(of: shard)
      let master = nodes.first { $0.0 == server }
      return master.map { (shard, [$0] + nodes.filter { followers[$0.0] == server }) }
    }
    reply.appendArray(ranges.count)
    for (shard, nodes) in ranges {
      let slots = table.slots(of: shard)
      reply.appendArray(2 + nodes.count)
      reply.appendInteger(Int64(slots.lowerBound))
      reply.appendInteger(Int64(slots.upperBound - 1))
      for (node, address) in nodes {
        reply.appendArray(4)
        reply.appendBulk(address.host)
        reply.appendInteger(Int64(address.port))
        reply.appendBulk(directory.clusterID(of: node))
        reply.appendArray(0)
      }
    }
  }

  func appendShards(for client: Client, _ reply: inout Reply) {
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
        reply.appendBulk(directory.clusterID(of: node))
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
        reply.appendBulk(directory.isConnected(to: node) ? "online" : "failed")
      }
    }
  }

  /// One line a node.
  func nodesText(for port: Client.Port) -> String {
    var text = ""
    let followers = followers
    for (node, address) in addresses(for: port) {
      let (isConnected, master) = (directory.isConnected(to: node), followers[node])
      let flags = [
        node == id ? "myself" : nil, master == nil ? "master" : "slave", isConnected ? nil : "fail",
      ]
      let peerPort = peerAddress(of: node)?.port ?? 0
      // Redis writes IPv6 hosts without brackets here; clients split at the last colon.
      var fields = [
        directory.clusterID(of: node), "\(address.host):\(address.port)@\(peerPort)",
        flags.compactMap(\.self).joined(separator: ","),
        master.map(directory.clusterID) ?? "-",
      ]
      // When it was last pinged and heard, and its configuration epoch: not kept.
      fields += ["0", "0", "0", isConnected ? "connected" : "disconnected"]
      fields += slotRanges(servedBy: node).map { "\($0.lowerBound)-\($0.upperBound - 1)" }
      text += fields.joined(separator: " ") + "\n"
    }
    return text
  }

  /// The nodes whose client addresses are known, by number.
  private func addresses(for port: Client.Port) -> [(NodeID, ClientAddress)] {
    knownNodes.compactMap { node in
      directory.address(of: node, for: port).map { (node, $0) }
    }
  }

  /// The slots to ask a node for, neighbouring shards merged.
  private func slotRanges(servedBy node: NodeID) -> [Range<Int>] {
    var ranges: [Range<Int>] = []
    for shard in table.shards where server(of: shard) == node {
      let slots = table.slots(of: shard)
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
    for shard in table.shards {
      guard let leader = host.leader(of: UInt32(shard)) else { continue }
      led += table.slots(of: shard).count
      leaders.insert(leader)
    }
    let epoch = String(rebalancer?.map?.epoch ?? 0)
    let fields = [
      ("cluster_enabled", "1"), ("cluster_state", isServing ? "ok" : "fail"),
      ("cluster_slots_assigned", String(KeySlot.count)), ("cluster_slots_ok", String(led)),
      ("cluster_slots_pfail", "0"), ("cluster_slots_fail", String(KeySlot.count - led)),
      ("cluster_known_nodes", String(knownNodes.count)),
      ("cluster_size", String(leaders.count)), ("cluster_current_epoch", epoch),
      ("cluster_my_epoch", epoch),
    ]
    return fields.map { "\($0):\($1)\r\n" }.joined()
  }
}
