import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// SCRIPT LOAD | EXISTS | FLUSH | KILL | DEBUG | HELP
  static func script(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard Script.isSupported else { throw .other(Refusals.withoutScripts) }
    let count = arguments.count
    if arguments.equals(1, "LOAD") {
      guard count == 3 else { throw .badSubcommand }
      if let flaw = client.node.scripts.refusal(of: arguments[2])
        ?? Script.compileError(in: arguments[2])
      {
        throw .other(flaw)
      }
      reply.appendBulk(client.node.scripts.directory.load(arguments[2]))
    } else if arguments.equals(1, "EXISTS") {
      guard count > 2 else { throw .badSubcommand }
      reply.appendArray(count - 2)
      for index in 2..<count {
        reply.appendInteger(
          client.node.scripts.directory.source(named: arguments[index]) == nil ? 0 : 1)
      }
    } else if arguments.equals(1, "FLUSH") {
      let hasMode = count == 3 && (arguments.equals(2, "SYNC") || arguments.equals(2, "ASYNC"))
      guard count == 2 || hasMode else {
        throw .other("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
      }
      client.node.scripts.directory.flush()
      reply.appendOK()
    } else if arguments.equals(1, "KILL") {
      guard count == 2 else { throw .badSubcommand }
      // Scripts cannot be killed: all replicas stop one by themselves, at the same instruction.
      throw .other("NOTBUSY No scripts in execution right now.")
    } else if arguments.equals(1, "DEBUG") {
      guard count == 3 else { throw .badSubcommand }
      if arguments.equals(2, "YES") || arguments.equals(2, "SYNC") {
        throw .other("ERR the Lua debugger is not supported, because every replica runs a script")
      }
      guard arguments.equals(2, "NO") else { throw .other("ERR Use SCRIPT DEBUG YES/SYNC/NO") }
      reply.appendOK()
    } else if arguments.equals(1, "HELP"), count == 2 {
      reply.appendHelp(scriptHelp)
    } else {
      throw .badSubcommand
    }
  }

  private static let scriptHelp = [
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "LOAD <script>", "    Cache a script without running it, and return its SHA-1.",
    "EXISTS <sha1> [<sha1> ...]", "    Return which scripts are cached.",
    "FLUSH [ASYNC|SYNC]", "    Empty the script cache on all nodes.",
    "KILL", "    Has no effect: scripts stop at their step limit.",
    "DEBUG NO", "    Has no effect: there is no debugger.",
  ]

  static func evaluateByName(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool?
  {
    client.node.scripts.evaluateByName(arguments, for: client)
  }

  /// Replies to a call by name that could not be resolved when its transaction queued it.
  static func refuseCall(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    _ = try client.node.scripts.resolve(arguments)
    throw Scripts.notFound(arguments)
  }

  /// Pauses SCRIPT EXISTS while other nodes are asked for unknown scripts.
  static func findScripts(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool? {
    guard arguments.equals(1, "EXISTS") else { return nil }
    let directory = client.node.scripts.directory
    let missing = directory.missing(arguments, positions: 2..<max(arguments.count, 2))
    return client.pausesForLookup(unless: missing.isEmpty) { directory.lookUp(missing, $0) }
      ? false : nil
  }
}
