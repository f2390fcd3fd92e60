import CycladesReplication
import CycladesStore

extension ServerCommands {
  static func ping(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard arguments.count <= 2 else {
      throw .other("ERR wrong number of arguments for 'ping' command")
    }
    if client.session.version == .v2, client.flags.contains(.subscribed) {
      reply.appendArray(2)
      reply.appendBulk("pong")
      reply.appendBulk(arguments.count > 1 ? [UInt8](copying: arguments[1]) : [])
    } else if arguments.count > 1 {
      reply.appendBulk(arguments[1])
    } else {
      reply.appendSimple("PONG")
    }
  }

  static func echo(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    reply.appendBulk(arguments[1])
  }

  /// HELLO [2|3 [AUTH user password] [SETNAME name]]
  static func hello(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    var session = client.session
    if arguments.count > 1 {
      guard let number = arguments.integer(1) else {
        throw .other("ERR Protocol version is not an integer or out of range")
      }
      guard let version = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
        throw .other("NOPROTO unsupported protocol version")
      }
      session.version = version
    }
    var user: User?
    var index = 2
    while index < arguments.count {
      if arguments.equals(index, "SETNAME"), index + 1 < arguments.count {
        session.name = try clientName(arguments[index + 1])
        index += 2
      } else if arguments.equals(index, "AUTH"), index + 2 < arguments.count {
        user = try client.node.access.authenticate(
          arguments.string(index + 1), arguments[index + 2], for: client)
        index += 3
      } else {
        let option = String(arguments.string(index).prefix(128))
        throw .other("ERR Syntax error in HELLO option '\(option)'")
      }
    }
    guard user != nil || client.flags.contains(.authenticated) else {
      if let error = client.node.access.protectedModeError(for: client) { throw .other(error) }
      throw .other(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
          + "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
          + "RESP protocol version at the same time")
    }
    client.session = session
    if let user { client.node.access.setUser(user, of: client) }
    greet(client, &reply)
  }

  private static func greet(_ client: ClientConnection, _ reply: inout Reply) {
    reply.appendMap(client.port == .sentinel ? 6 : 7, client.session.version)
    reply.appendBulk("server")
    reply.appendBulk("redis")
    reply.appendBulk("version")
    reply.appendBulk(client.node.redisVersion)
    reply.appendBulk("proto")
    reply.appendInteger(Int64(client.session.version.rawValue))
    reply.appendBulk("id")
    reply.appendInteger(Int64(client.id))
    reply.appendBulk("mode")
    reply.appendBulk(client.port.mode)
    if client.port != .sentinel {
      reply.appendBulk("role")
      reply.appendBulk("master")
    }
    reply.appendBulk("modules")
    reply.appendArray(0)
  }

  /// AUTH [user] password
  static func auth(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard arguments.count <= 3 else { throw .syntax }
    let user = try client.node.access.authenticate(
      arguments.count == 3 ? arguments.string(1) : nil, arguments[arguments.count - 1], for: client)
    if let user { client.node.access.setUser(user, of: client) }
    reply.appendOK()
  }

  static func select(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    client.session.database = try Databases.selected(by: arguments, on: client.port)
    reply.appendOK()
  }

  static func quit(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    reply.appendOK()
    client.end(isResponding: true)
  }

  static func reset(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    client.node.reset(client)
    reply.appendSimple("RESET")
  }

  static func time(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let (seconds, microseconds) = microsecondsSinceEpoch().quotientAndRemainder(
      dividingBy: 1_000_000)
    reply.appendArray(2)
    reply.appendBulk(String(seconds))
    reply.appendBulk(String(microseconds))
  }

  /// WAIT returns at once with the number of followers in a quorum, because no write is
  /// acknowledged before it is durable on a majority.
  static func wait(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard arguments.integer(1) != nil else { throw .notAnInteger }
    _ = try timeout(arguments, at: 2)
    reply.appendInteger(Int64(client.node.cluster.quorum - 1))
  }

  /// DEBUG accepts the subcommands that only tune Redis internals. It refuses the others, as Redis
  /// does by default: OK would claim a reload or a sleep that never happened.
  static func debug(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let name = arguments.string(1).uppercased()
    if name == "HELP" {
      return reply.appendHelp(
        ["DEBUG <subcommand> [<arg> ...]. These subcommands are accepted and ignored:"] + tunings)
    }
    guard tunings.contains(name) else {
      throw .other("ERR DEBUG command not allowed. DEBUG HELP lists the supported subcommands.")
    }
    reply.appendOK()
  }

  private static let tunings = [
    "CHANGE-REPL-ID", "DICT-RESIZING", "PAUSE-CRON", "QUICKLIST-PACKED-THRESHOLD", "REPLYBUFFER",
    "SET-SKIP-CHECKSUM-VALIDATION",
  ]

  /// ROLE replies as a master without replicas: every node accepts writes, and clients should not
  /// look for replicas.
  static func role(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    reply.appendArray(3)
    reply.appendBulk("master")
    reply.appendInteger(0)
    reply.appendArray(0)
  }

  static func readOnly(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    client.session.isReadOnly = true
    reply.appendOK()
  }

  static func readWrite(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    client.session.isReadOnly = false
    reply.appendOK()
  }

  /// ASKING does nothing: slots change owners atomically, so ASK is never sent.
  static func asking(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    if client.isStandalone { throw clusterDisabled }
    reply.appendOK()
  }

  static func command(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    CommandReplies.append(arguments, client.session.version, to: &reply)
  }
}
