import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// ACL and its subcommands. Users come from a file that is the same on all nodes, so no command
  /// changes them.
  static func access(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let users = client.node.access.allUsers
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "WHOAMI" where count == 2: reply.appendBulk(client.node.access.userName(of: client))
    case "USERS" where count == 2:
      reply.appendArray(users.count)
      for name in users.keys.sorted() { reply.appendBulk(name) }
    case "LIST" where count == 2:
      reply.appendArray(users.count)
      for name in users.keys.sorted() { reply.appendBulk("user \(name) \(users[name]!.rules)") }
    case "CAT" where count == 2:
      reply.appendArray(Command.accessCategories.count)
      for category in Command.accessCategories { reply.appendBulk(category) }
    case "CAT" where count == 3:
      let category = arguments.string(2).lowercased()
      guard Command.accessCategories.contains(category) else {
        throw .other("ERR Unknown category '\(category.prefix(128))'")
      }
      let names = Command.all.filter { $0.accessCategories.contains(category) }.map(\.name)
      reply.appendArray(names.count)
      for name in names { reply.appendBulk(name) }
    case "DRYRUN" where count > 3: try dryRun(client, arguments, &reply)
    case "HELP" where count == 2: reply.appendHelp(accessHelp)
    case "SETUSER", "DELUSER", "LOAD", "SAVE":
      throw .other(
        "ERR users are defined in --users-file; edit it on all nodes, which reload it within a second"
      )
    default: throw .badSubcommand
    }
  }

  private static func dryRun(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    guard let user = client.node.access.allUsers[arguments.string(2)] else {
      throw .other("ERR User '\(arguments.string(2).prefix(128))' not found")
    }
    let request = arguments.dropFirst(3)
    guard let command = Command.named(request[0]) else {
      throw .other("ERR Command '\(request.string(0).prefix(128))' not found")
    }
    guard command.accepts(argumentCount: request.count) else {
      throw .other("ERR wrong number of arguments for '\(command.name)' command")
    }
    if let refusal = user.permissions?.refusal(of: command, request) {
      reply.appendBulk(refusal.text)
    } else {
      reply.appendOK()
    }
  }

  private static let accessHelp = [
    "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CAT [<category>]", "    List all categories, or the commands of one.",
    "DRYRUN <username> <command> [<arg> ...]", "    Check whether a user may run a command.",
    "LIST", "    Show the users with their rules.", "USERS", "    List the user names.",
    "WHOAMI", "    Return the user name of the current connection.",
  ]
}
