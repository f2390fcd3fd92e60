import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// CLUSTER and its subcommands. The topology is this node's view; a client that reaches a stale
  /// leader is redirected with MOVED.
  static func cluster(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let (cluster, topology) = (client.node.cluster, ClusterTopology(client.node))
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "SLOTS" where count == 2: topology.appendSlots(for: client, &reply)
    case "SHARDS" where count == 2: topology.appendShards(for: client, &reply)
    case "NODES" where count == 2:
      reply.appendVerbatim(topology.nodesText(for: client.port), client.session.version)
    case "INFO" where count == 2:
      reply.appendVerbatim(topology.clusterInfoText, client.session.version)
    case "MYID" where count == 2: reply.appendBulk(cluster.directory.clusterID(of: cluster.id))
    case "MYSHARDID" where count == 2: reply.appendBulk(topology.shardID)
    case "REPLICAS" where count == 3, "SLAVES" where count == 3:
      let lines = try topology.replicaLines(of: topology.node(arguments.string(2)), client.port)
      reply.appendArray(lines.count)
      for line in lines { reply.appendBulk(line) }
    case "LINKS" where count == 2: topology.appendLinks(client.session.version, &reply)
    case "COUNT-FAILURE-REPORTS" where count == 3:
      // Each node judges its peers alone.
      _ = try topology.node(arguments.string(2))
      reply.appendInteger(0)
    // The cluster map is always on disk.
    case "SAVECONFIG" where count == 2: reply.appendOK()
    case "SLOT-STATS" where count > 3:
      _ = try SlotStatistics(arguments)
      throw .other("ERR CLUSTER SLOT-STATS cannot be part of a transaction")
    case let name where clusterChanges.contains(name):
      throw .other(
        "ERR CLUSTER \(name) is not allowed: the cluster assigns slots and leaders itself. "
          + "Change its nodes with 'cyclades nodes'")
    case "KEYSLOT" where count == 3:
      reply.appendInteger(Int64(KeySlot(arguments[2]).rawValue))
    case "COUNTKEYSINSLOT" where count == 3, "GETKEYSINSLOT" where count == 4:
      reply.appendError(
        "ERR CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT cannot be part of a transaction")
    case "HELP" where count == 2: reply.appendHelp(clusterHelp)
    default:
      throw .badSubcommand
    }
  }

  /// CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT, which are forwarded to the slot's shard and take
  /// time proportional to its number of keys; and SLOT-STATS.
  static func clusterKeys(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool? {
    if arguments.equals(1, "SLOT-STATS") {
      return (try? SlotStatistics(arguments)).map {
        $0.start(for: client)
        return true
      }
    }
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
      client.respond {
        $0.appendError(isNumber ? invalid : "ERR value is not an integer or out of range")
      }
      return true
    }
    return client.node.router.submit(
      .unloggedRead, to: .shard(UInt32(client.node.cluster.table.shard(of: slot))), for: client
    ) {
      PackedCommand.keys(in: slot, limit: limit.map { Int(min($0, 1 << 20)) })
    } != nil
  }

  /// The subcommands with which an operator changes a Redis Cluster.
  private static let clusterChanges: Set<String> = [
    "ADDSLOTS", "ADDSLOTSRANGE", "BUMPEPOCH", "DELSLOTS", "DELSLOTSRANGE", "FAILOVER", "FLUSHSLOTS",
    "FORGET", "MEET", "REPLICATE", "RESET", "SET-CONFIG-EPOCH", "SETSLOT", "SYNCSLOTS",
  ]

  private static let clusterHelp = [
    "CLUSTER <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "SLOTS", "    Return the slot ranges, each with its master and replicas.",
    "SHARDS", "    Return the masters, each with its slots and replicas.",
    "NODES", "    Return the nodes with the slots that each leads.",
    "INFO", "    Return the state of the cluster.",
    "MYID", "    Return the ID of this node.",
    "MYSHARDID", "    Return the ID that this node shares with its master or replicas.",
    "REPLICAS <node-id>", "    Return the replicas of a master.",
    "LINKS", "    Return the connections to other nodes.",
    "COUNT-FAILURE-REPORTS <node-id>", "    Return 0: nodes exchange no failure reports.",
    "SLOT-STATS (SLOTSRANGE <start> <end> | ORDERBY KEY-COUNT [LIMIT <count>] [ASC|DESC])",
    "    Return the number of keys in slots that this node leads.",
    "KEYSLOT <key>", "    Return the slot of a key.",
    "COUNTKEYSINSLOT <slot>", "    Return the number of keys in a slot.",
    "GETKEYSINSLOT <slot> <count>", "    Return keys of a slot.",
  ]
}
