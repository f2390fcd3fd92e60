import CycladesStatus
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Commands for administering a Redis server. Those that have no meaning here fail as they do on a
/// master without replicas or modules.
extension ServerCommands {
  /// WAITAOF returns at once, like WAIT: every acknowledged write has been synced by a quorum, of
  /// which one node counts as the local one.
  static func waitForSync(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard let local = arguments.integer(1) else { throw .notAnInteger }
    guard (0...1).contains(local) else {
      throw .other("ERR value is out of range, value must between 0 and 1")
    }
    guard arguments.integer(2) ?? -1 >= 0 else {
      throw .other("ERR value is out of range, must be positive")
    }
    _ = try timeout(arguments, at: 3)
    reply.appendArray(2)
    reply.appendInteger(1)
    reply.appendInteger(Int64(client.node.cluster.quorum - 1))
  }

  /// Parses a timeout in milliseconds.
  static func timeout(
    _ arguments: borrowing Arguments, at index: Int
  ) throws(CommandError) -> Duration {
    guard let timeout = arguments.integer(index) else {
      throw .other("ERR timeout is not an integer or out of range")
    }
    guard timeout >= 0 else { throw .other("ERR timeout is negative") }
    guard timeout <= .max - Int64(microsecondsSinceEpoch() / 1000) else {
      throw .other("ERR timeout is out of range")
    }
    return .milliseconds(timeout)
  }

  /// LOLWUT [VERSION version], without a picture, as in Redis for a version that has none.
  static func lolwut(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    if arguments.count > 2, arguments.equals(1, "VERSION"), arguments.integer(2) == nil {
      throw .notAnInteger
    }
    reply.appendVerbatim(
      "Cyclades ver. \(ServerVersion.cyclades)\nRedis ver. \(client.node.redisVersion)\n",
      client.session.version)
  }

  /// REPLICAOF and SLAVEOF.
  static func replicaOf(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard client.port != .cluster else {
      throw .other("ERR REPLICAOF not allowed in cluster mode.")
    }
    if arguments.equals(1, "NO"), arguments.equals(2, "ONE") { return reply.appendOK() }
    guard arguments.integer(2).flatMap({ UInt16(exactly: $0) }) != nil else {
      throw .other("ERR Invalid master port")
    }
    throw .other(
      "ERR a node cannot be the replica of another server; copy its data with 'cyclades import'")
  }

  /// FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]
  static func failOver(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard client.port != .cluster else { throw .other("ERR FAILOVER not allowed in cluster mode.") }
    if arguments.count == 2, arguments.equals(1, "ABORT") {
      throw .other("ERR No failover in progress.")
    }
    var index = 1
    while index < arguments.count {
      let option = arguments.string(index).uppercased()
      guard let valueCount = ["TO": 2, "TIMEOUT": 1, "FORCE": 0][option],
        index + valueCount < arguments.count
      else { throw .syntax }
      if valueCount > 0 {
        guard let number = arguments.integer(index + valueCount) else { throw .notAnInteger }
        guard option == "TO" || number > 0 else {
          throw .other("ERR FAILOVER timeout must be greater than 0")
        }
      }
      index += 1 + valueCount
    }
    throw .other("ERR FAILOVER requires connected replicas.")
  }

  /// SHUTDOWN stops this node as SIGTERM does. Its options change nothing, because every
  /// acknowledged write is on disk already. As in Redis, success has no reply.
  static func shutDown(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    let options = Set((1..<arguments.count).map { arguments.string($0).uppercased() })
    let node = client.node
    if options == ["ABORT"] {
      client.respond { $0.appendError("ERR No shutdown in progress.") }
    } else if !options.isSubset(of: ["NOSAVE", "SAVE", "NOW", "FORCE"])
      || options.isSuperset(of: ["NOSAVE", "SAVE"])
    {
      client.respond { $0.appendError("ERR syntax error") }
    } else if let stop = node.stop {
      node.cluster.logger.notice(
        "stopping on SHUTDOWN", metadata: ["client.address": "\(client.address)"])
      client.end(isResponding: true)
      client.reactor.schedule(after: .zero, stop)
      node.siblings?.tellOthers { $0.stop?() }
    } else {
      client.respond { $0.appendError("ERR Errors trying to SHUTDOWN. Check logs.") }
    }
    return true
  }

  /// MODULE LIST | LOAD | LOADEX | UNLOAD | HELP
  static func module(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "LIST" where count == 2:
      // Valkey 9.1 lists its built-in Lua engine in the same way.
      reply.appendArray(Script.isSupported ? 1 : 0)
      guard Script.isSupported else { return }
      reply.appendMap(4, client.session.version)
      for word in ["name", "lua", "ver"] { reply.appendBulk(word) }
      reply.appendInteger(1)
      for word in ["path", "lua", "args"] { reply.appendBulk(word) }
      reply.appendArray(0)
    case "LOAD" where count > 2, "LOADEX" where count > 2, "UNLOAD" where count == 3:
      throw .other("ERR MODULE command not allowed. This server cannot load modules.")
    case "HELP" where count == 2:
      reply.appendHelp([
        "MODULE <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "LIST", "    Return the built-in scripting engine. No other module can be loaded.",
      ])
    default: throw .badSubcommand
    }
  }
}
