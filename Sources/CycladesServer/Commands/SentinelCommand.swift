import CycladesPaxos
import CycladesReplication
import CycladesStore

/// SENTINEL, as far as clients use it for service discovery.
///
/// Such a client has a list of sentinels and the name of a master, and asks again when it loses its
/// connection. Here every node is a sentinel and names itself as the master, since it serves all
/// keys. So a client without cluster support fails over to another node. A node that lacks a leader
/// for some shard names no master, and the client asks the next one.
///
/// As in Redis, the cluster port does not have the command: some tools treat any server that
/// answers it as a pure sentinel.
extension ServerCommands {
  static func sentinel(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard client.port == .plain else { return reply.appendUnknownCommand(arguments) }
    let node = client.node.cluster
    let version = client.session.version
    switch arguments.string(1).uppercased() {
    case "GET-MASTER-ADDR-BY-NAME" where arguments.count == 3:
      guard node.isServing, let address = node.directory.address(of: node.id, for: .plain) else {
        return reply.appendNullArray(version)
      }
      reply.appendArray(2)
      reply.appendBulk(address.host)
      reply.appendBulk(String(address.port))
    case "MASTER" where arguments.count == 3:
      node.appendMaster(arguments.string(2), version, &reply)
    case "MASTERS" where arguments.count == 2:
      // Any name works, but a list needs some: the cluster's, and the usual default of clients.
      let names = Set([node.configuration.cluster, "mymaster"]).sorted()
      reply.appendArray(names.count)
      for name in names { node.appendMaster(name, version, &reply) }
    case "SENTINELS" where arguments.count == 3:
      let others = node.otherSentinels
      reply.appendArray(others.count)
      for (id, address) in others {
        node.appendState(
          node.directory.clusterID(of: id), id, address, "sentinel", [], version, &reply)
      }
    // A client that finds no replicas reads from the master, which any node is.
    case "REPLICAS" where arguments.count == 3, "SLAVES" where arguments.count == 3:
      reply.appendArray(0)
    case "MYID" where arguments.count == 2: reply.appendBulk(node.directory.clusterID(of: node.id))
    case "HELP" where arguments.count == 2: reply.appendHelp(sentinelHelp)
    default: throw .badSubcommand
    }
  }

  private static let sentinelHelp = [
    "SENTINEL <subcommand> [<arg> ...]. Subcommands are:",
    "GET-MASTER-ADDR-BY-NAME <name>", "    Return the address of this node's plain port.",
    "MASTER <name>", "    Return the state of this node as a master.",
    "MASTERS", "    Return the same as a list of masters.",
    "MYID", "    Return the ID of this node.",
    "REPLICAS <name>", "    Return an empty list: any node serves reads.",
    "SENTINELS <name>", "    Return the other nodes.",
  ]
}

extension ClusterView {
  fileprivate var otherSentinels: [(NodeID, ClientAddress)] {
    host.peers.filter(\.isConnected).map(\.node).sorted().compactMap { node in
      directory.address(of: node, for: .plain).map { (node, $0) }
    }
  }

  fileprivate func appendMaster(_ name: String, _ version: RESPVersion, _ reply: inout Reply) {
    guard let address = directory.address(of: id, for: .plain) else {
      return reply.appendNullArray(version)
    }
    let more = [
      ("role-reported", "master"), ("num-slaves", "0"),
      ("num-other-sentinels", String(otherSentinels.count)),
      ("quorum", String(configuration.replicas / 2 + 1)),
    ]
    let flags = isServing ? "master" : "master,s_down,o_down"
    appendState(name, id, address, flags, more, version, &reply)
  }

  /// Appends the fields that describe a master or another sentinel.
  fileprivate func appendState(
    _ name: String, _ node: NodeID, _ address: ClientAddress, _ flags: String,
    _ more: [(String, String)], _ version: RESPVersion, _ reply: inout Reply
  ) {
    let fields = [
      ("name", name), ("ip", address.host), ("port", String(address.port)),
      ("runid", directory.clusterID(of: node)), ("flags", flags),
    ]
    reply.appendMap(fields.count + more.count, version)
    for (name, value) in fields + more {
      reply.appendBulk(name)
      reply.appendBulk(value)
    }
  }
}
