import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// Validates a client name: printable ASCII without spaces.
  static func clientName(_ bytes: RawSpan) throws(CommandError) -> String {
    for offset in 0..<bytes.byteCount {
      guard (0x21...0x7e).contains(bytes.byte(at: offset)) else { throw .badClientName }
    }
    return String(decoding: bytes)
  }

  /// CLIENT REPLY (ON | OFF | SKIP), which also applies to its own reply.
  static func reply(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool? {
    guard arguments.equals(1, "REPLY"), arguments.count == 3 else { return nil }
    if arguments.equals(2, "ON") {
      client.session.suppressedReplyCount = 0
      client.replies.isSilent = false
      client.respond { $0.appendOK() }
    } else if arguments.equals(2, "OFF") {
      client.session.suppressedReplyCount = .max
    } else if arguments.equals(2, "SKIP") {
      // This command and the next.
      client.session.suppressedReplyCount = max(client.session.suppressedReplyCount, 2)
    } else {
      client.respond { $0.appendError("ERR syntax error") }
    }
    return true
  }

  /// CLIENT and its subcommands.
  static func client(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "ID" where count == 2:
      reply.appendInteger(Int64(client.id))
    case "GETNAME" where count == 2:
      if client.session.name.isEmpty {
        reply.appendNull(client.session.version)
      } else {
        reply.appendBulk(client.session.name)
      }
    case "SETNAME" where count == 3:
      client.session.name = try clientName(arguments[2])
      reply.appendOK()
    case "SETINFO" where count == 4:
      try setInfo(client, arguments)
      reply.appendOK()
    case "INFO" where count == 2:
      reply.appendVerbatim(ClientListing(client).line + "\n", client.session.version)
    case "LIST":
      let lines = ClientListing.sorted(try ClientAction(arguments).complete(for: client))
      reply.appendVerbatim(lines.map { $0 + "\n" }.joined(), client.session.version)
    case "NO-EVICT" where count == 3:
      client.session.isNoEvict = try isOn(arguments)
      reply.appendOK()
    case "NO-TOUCH" where count == 3:
      client.session.isNoTouch = try isOn(arguments)
      reply.appendOK()
    case "UNBLOCK":
      reply.appendInteger(Int64(try ClientAction(arguments).complete(for: client).count))
    case "PAUSE", "UNPAUSE":
      _ = try ClientAction(arguments).complete(for: client)
      reply.appendOK()
    case "TRACKING" where count > 2:
      try track(client, arguments)
      reply.appendOK()
    case "CACHING" where count == 3:
      try cache(client, arguments)
      reply.appendOK()
    case "TRACKINGINFO" where count == 2: appendTracking(of: client, &reply)
    case "GETREDIR" where count == 2: reply.appendInteger(redirection(of: client))
    case "KILL":
      let killed = try ClientAction(arguments).complete(for: client).count
      if count > 3 {
        reply.appendInteger(Int64(killed))
      } else if killed > 0 {
        reply.appendOK()
      } else {
        throw .other("ERR No such client")
      }
    case "REPLY" where count == 3:
      throw .other("ERR CLIENT REPLY cannot be part of a transaction")
    case "HELP" where count == 2:
      reply.appendHelp(clientHelp)
    default:
      throw .badSubcommand
    }
  }

  private static let clientHelp = [
    "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ID", "    Return the ID of the current connection.",
    "GETNAME", "    Return the name of the current connection.",
    "SETNAME <name>", "    Set the name of the current connection.",
    "SETINFO LIB-NAME|LIB-VER <value>", "    Set the client library's name or version.",
    "INFO", "    Describe the current connection.",
    "LIST [<filter> ...]",
    "    Describe the connections of all nodes, or on the cluster port those of this node.",
    "    Filters: ID <id> ..., ADDR <ip:port>, LADDR <ip:port>, TYPE (NORMAL|PUBSUB),",
    "    USER <name>, MAXAGE <seconds>, SKIPME (YES|NO).",
    "KILL <ip:port> | KILL <filter> ...",
    "    Close connections at once, dropping their pending replies.",
    "UNBLOCK <id> [TIMEOUT|ERROR]",
    "    Unblock a client, as if by a timeout or with an error.",
    "PAUSE <milliseconds> [WRITE|ALL]",
    "    Suspend the writes, or all commands, of all clients.",
    "UNPAUSE", "    Resume paused clients.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST [PREFIX <prefix> ...]] [OPTIN|OPTOUT] [NOLOOP]",
    "    Send invalidation messages for client-side caching.",
    "CACHING (YES|NO)", "    Set whether the keys of the next command are tracked.",
    "TRACKINGINFO", "    Return the tracking options of the current connection.",
    "GETREDIR", "    Return the ID of the client that invalidations are redirected to.",
    "REPLY (ON|OFF|SKIP)", "    Turn replies on or off, or skip the next one.",
    "NO-EVICT (ON|OFF)", "    Accepted and ignored: clients are never evicted.",
    "NO-TOUCH (ON|OFF)", "    Accepted and ignored: reads always count as key accesses.",
  ]

  private static func setInfo(
    _ client: ClientConnection, _ arguments: borrowing Arguments
  ) throws(CommandError) {
    let isName = arguments.equals(2, "LIB-NAME")
    guard isName || arguments.equals(2, "LIB-VER") else {
      throw .other("ERR Unrecognized option '\(arguments.string(2).prefix(128))'")
    }
    guard let value = try? clientName(arguments[3]) else {
      let option = isName ? "lib-name" : "lib-ver"
      throw .other("ERR \(option) cannot contain spaces, newlines or special characters.")
    }
    if isName {
      client.session.libraryName = value
    } else {
      client.session.libraryVersion = value
    }
  }

  private static func isOn(_ arguments: borrowing Arguments) throws(CommandError) -> Bool {
    if arguments.equals(2, "ON") { return true }
    guard arguments.equals(2, "OFF") else { throw .syntax }
    return false
  }
}
