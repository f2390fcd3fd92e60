import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// ACL and its subcommands. Users are those of a file, which is the same on all nodes, so none is changed
  /// through a connection to one of them.
  static func access(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    let users = client.node.users.all
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "WHOAMI" where count == 2: reply.appendBulk(client.userName)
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
        "ERR users are those of --users-file: change it on all nodes, and it is read within a second"
      )
    default: throw .badSubcommand
    }
  }

  private static func dryRun(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    guard let user = client.node.users.all[arguments.string(2)] else {
      throw .other("ERR User '\(arguments.string(2).prefix(128))' not found")
    }
    let request = arguments.dropFirst(3)
    guard let command = Command.named(request[0]) else {
      throw .other("ERR Command '\(request.string(0).prefix(128))' not found")
    }
    guard command.accepts(argumentCount: request.count) else {
      throw .other("ERR wrong number of arguments for '\(command.name)' command")
    }
    if let refusal = user.rights?.refusal(of: command, request) {
      reply.appendBulk(refusal.text)
    } else {
      reply.appendOK()
    }
  }

  private static let accessHelp = [
    "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CAT [<category>]", "    List all categories, or the commands of one.",
    "DRYRUN <username> <command> [<arg> ...]", "    Tell whether a user may run a command.",
    "LIST", "    Show the users with their rules.", "USERS", "    List the names of the users.",
    "WHOAMI", "    Return who this connection is.",
  ]
}

extension Client {
  /// Who the client is; before it has logged in, the one without a name.
  var userName: String { session.user?.name ?? Users.defaultName }

  /// The command in place of one that the client may run: scripts of those who may not use all keys keep to
  /// the keys that they are given and publish nothing, nor do those of others who may not publish anywhere.
  func asPermitted(_ command: Command) -> Command {
    guard let rights = session.user?.rights, command.flags.contains(.script) else { return command }
    if rights.areAboutKeys { return command.withKeysGiven ?? command }
    return rights.mayPublishAnywhere ? command : command.withoutPublishing ?? command
  }

  /// Whether the client may run a command with these arguments; if not, it was told.
  func mayRun(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    guard let refusal = session.user?.rights?.refusal(of: command, arguments) else { return true }
    return reject { $0.appendError(refusal.text) }
  }
}
