import CycladesPaxos
import CycladesReplication
import CycladesStore

/// SENTINEL, with which clients without cluster support find a node, and another when it is lost.
///
/// On the sentinel port, all nodes name the same master. On the plain port, every node names itself
/// under any name, since it serves all keys. A node that cannot vouch for a master names none, and
/// the client asks the next one.
///
/// As in Redis, the cluster port does not have the command: some tools treat any server that
/// answers it as a pure sentinel.
extension ServerCommands {
  static func sentinel(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard client.port != .cluster, !client.isStandalone else {
      return reply.appendUnknownCommand(arguments)
    }
    let view = SentinelView(client)
    let (cluster, version, count) = (client.node.cluster, client.session.version, arguments.count)
    let subcommand = arguments.string(1).uppercased()
    switch subcommand {
    case "GET-MASTER-ADDR-BY-NAME" where count == 3, "GET-PRIMARY-ADDR-BY-NAME" where count == 3:
      guard (try? view.masterName(arguments)) != nil, view.isMasterUp, let address = view.address
      else { return reply.appendNullArray(version) }
      reply.appendArray(2)
      reply.appendBulk(address.host)
      reply.appendBulk(String(address.port))
    case "MASTER" where count == 3, "PRIMARY" where count == 3:
      view.appendMaster(try view.masterName(arguments), &reply)
    case "MASTERS" where count == 2, "PRIMARIES" where count == 2:
      let names = client.node.sentinel.names
      reply.appendArray(names.count)
      for name in names { view.appendMaster(name, &reply) }
    case "SENTINELS" where count == 3:
      _ = try view.masterName(arguments)
      view.appendSentinels(&reply)
    // A client that finds no replicas reads from the master, which any node is.
    case "REPLICAS" where count == 3, "SLAVES" where count == 3:
      _ = try view.masterName(arguments)
      reply.appendArray(0)
    case "CKQUORUM" where count == 3:
      _ = try view.masterName(arguments)
      let usable = "\(view.others.count + 1) usable Sentinels."
      guard client.node.sentinel.state.hasQuorum else {
        throw .other(
          "NOQUORUM \(usable) Not enough available Sentinels to reach the majority and authorize a "
            + "failover")
      }
      reply.append(
        contentsOf: "+OK \(usable) Quorum and failover authorization can be reached\r\n".utf8)
    case "FAILOVER" where count == 3:
      _ = try view.masterName(arguments)
      guard client.node.sentinel.state.hasQuorum, cluster.host.peers.contains(where: \.isConnected)
      else { throw .other("NOGOODSLAVE No suitable replica to promote") }
      client.node.sentinel.failOver()
      reply.appendOK()
    case "IS-MASTER-DOWN-BY-ADDR" where count == 6, "IS-PRIMARY-DOWN-BY-ADDR" where count == 6:
      guard let port = arguments.integer(3), arguments.integer(4) != nil else {
        throw .notAnInteger
      }
      let host = arguments.string(2)
      let isMaster = view.address.map { $0.host == host && Int64($0.port) == port } == true
      reply.appendArray(3)
      reply.appendInteger(isMaster && !view.isMasterUp ? 1 : 0)
      reply.appendBulk("*")
      reply.appendInteger(0)
    // These two concern what a sentinel has discovered or written, and here nothing is kept.
    case "RESET" where count == 3:
      guard !GlobPattern.isTooLong(arguments[2]) else { throw .syntax }
      let pattern = GlobPattern([UInt8](copying: arguments[2]))
      reply.appendInteger(Int64(client.node.sentinel.names.count { pattern.matches($0) }))
    case "FLUSHCONFIG" where count == 2: reply.appendOK()
    case "PENDING-SCRIPTS" where count == 2: reply.appendArray(0)
    case "MONITOR", "REMOVE", "SET", "CONFIG":
      throw .other(
        "ERR SENTINEL \(subcommand) is not supported: this sentinel monitors only its own cluster")
    case "MYID" where count == 2: reply.appendBulk(cluster.directory.clusterID(of: cluster.id))
    case "HELP" where count == 2: reply.appendHelp(sentinelHelp)
    default: throw .badSubcommand
    }
  }

  private static let sentinelHelp = [
    "SENTINEL <subcommand> [<arg> ...]. Subcommands are:",
    "CKQUORUM <name>", "    Check whether this node reaches enough others to fail over.",
    "FAILOVER <name>", "    Make the sentinel ports name another node as the master.",
    "FLUSHCONFIG", "    Has no effect: there is no configuration to write.",
    "GET-MASTER-ADDR-BY-NAME <name>", "    Return the address of the master's plain port.",
    "IS-MASTER-DOWN-BY-ADDR <ip> <port> <epoch> <runid>", "    Check whether the master is down.",
    "MASTER <name>", "    Return the state of the master.",
    "MASTERS", "    Return the same as a list of masters.",
    "MYID", "    Return the ID of this node.",
    "PENDING-SCRIPTS", "    Return an empty list: no scripts are run.",
    "REPLICAS <name>", "    Return an empty list: the master serves reads.",
    "RESET <pattern>", "    Count the matching master names.",
    "SENTINELS <name>", "    Return the other nodes.",
  ]
}

/// The master and the other sentinels, as the port of a client shows them.
struct SentinelView {
  private let cluster: ClusterView
  private let sentinel: Sentinel
  private let isPlain: Bool
  private let version: RESPVersion

  init(_ client: ClientConnection) {
    cluster = client.node.cluster
    sentinel = client.node.sentinel
    isPlain = client.port == .plain
    version = client.session.version
  }

  private var master: NodeID { isPlain ? cluster.id : sentinel.state.term?.master ?? cluster.id }

  var address: ClientAddress? { cluster.directory.address(of: master, for: .plain) }

  var isMasterUp: Bool { isPlain ? cluster.isServing : sentinel.state.master != nil }

  /// The connected nodes that have a port of the same kind.
  var others: [(node: NodeID, address: ClientAddress)] {
    cluster.host.connectedPeers.sorted().compactMap { node in
      let address =
        isPlain ? cluster.directory.address(of: node, for: .plain) : sentinel.address(of: node)
      return address.map { (node, $0) }
    }
  }

  /// The master name in a request, if this port knows it.
  func masterName(_ arguments: borrowing Arguments) throws(CommandError) -> String {
    let name = arguments.string(2)
    guard isPlain || sentinel.names.contains(name) else {
      throw .other("ERR No such master with that name")
    }
    sentinel.noteAsked(name)
    return name
  }

  /// The fields of the Sentinel section of INFO.
  var infoFields: [(String, String)] {
    let state =
      "status=\(isMasterUp ? "ok" : "odown"),address=\(address?.description ?? "?"),slaves=0,"
      + "sentinels=\(others.count + 1)"
    let masters = sentinel.names.enumerated().map { ("master\($0)", "name=\($1),\(state)") }
    return [
      ("sentinel_masters", String(masters.count)), ("sentinel_tilt", "0"),
      ("sentinel_tilt_since_seconds", "-1"), ("sentinel_running_scripts", "0"),
      ("sentinel_scripts_queue_length", "0"), ("sentinel_simulate_failure_flags", "0"),
    ] + masters
  }

  func appendMaster(_ name: String, _ reply: inout Reply) {
    // Until the master has connected, its address is unknown.
    let known = address ?? ClientAddress(host: "?", port: 0)
    let (term, time) = (sentinel.state.term, cluster.host.time)
    let more = [
      ("role-reported", "master"),
      ("role-reported-time", String(time - min(time, term?.time ?? time))),
      ("config-epoch", String(term?.epoch ?? 0)), ("num-slaves", "0"),
      ("num-other-sentinels", String(others.count)),
      ("quorum", String(cluster.knownNodes.count / 2 + 1)),
    ]
    let flags = isMasterUp && address != nil ? "master" : "master,s_down,o_down"
    append(name, master, known, flags, more, &reply)
  }

  func appendSentinels(_ reply: inout Reply) {
    let others = others
    reply.appendArray(others.count)
    for (node, address) in others {
      append(cluster.directory.clusterID(of: node), node, address, "sentinel", [], &reply)
    }
  }

  /// Appends the fields that describe a master or another sentinel.
  private func append(
    _ name: String, _ node: NodeID, _ address: ClientAddress, _ flags: String,
    _ more: [(String, String)], _ reply: inout Reply
  ) {
    let fields = [
      ("name", name), ("ip", address.host), ("port", String(address.port)),
      ("runid", cluster.directory.clusterID(of: node)), ("flags", flags),
    ]
    reply.appendMap(fields.count + more.count, version)
    for (name, value) in fields + more {
      reply.appendBulk(name)
      reply.appendBulk(value)
    }
  }
}
