import CycladesReplication
import CycladesStore

/// ACL and its subcommands.
extension ServerCommands {
  /// The subcommands that change users, which reply once the change is in force. Returns `nil` for
  /// any other.
  static func changeUsers(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool? {
    guard UserChange.subcommands.contains(arguments.string(1).lowercased()) else { return nil }
    do throws(CommandError) {
      let change = try UserChange(arguments)
      if case .load = change { try requireUsersFile(client) }
      change.submit(for: client)
    } catch {
      client.respond { $0.append(error, Command.named(arguments[0])!, arguments) }
    }
    return true
  }

  static func access(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let users = client.node.access.allUsers
    let (subcommand, count) = (arguments.string(1), arguments.count)
    switch subcommand.uppercased() {
    case "WHOAMI" where count == 2: reply.appendBulk(client.node.access.userName(of: client))
    case "USERS" where count == 2:
      reply.appendArray(users.count)
      for name in users.keys.sorted() { reply.appendBulk(name) }
    case "LIST" where count == 2:
      reply.appendArray(users.count)
      for name in users.keys.sorted() {
        reply.appendBulk((["user", name] + users[name]!.rules.words).joined(separator: " "))
      }
    case "GETUSER" where count == 3:
      guard let user = users[arguments.string(2)] else {
        return reply.appendNull(client.session.version)
      }
      append(user.rules, client.session.version, &reply)
    case "CAT" where count == 2:
      reply.appendArray(Command.accessCategories.count)
      for category in Command.accessCategories { reply.appendBulk(category) }
    case "CAT" where count == 3:
      let category = arguments.string(2).lowercased()
      guard Command.accessCategories.contains(category) else {
        throw .other("ERR Unknown category '\(category.prefix(128))'")
      }
      let containers = Command.all.filter { category == "slow" && !$0.subcommands.isEmpty }
      let names = containers.map(\.name) + Command.accessNames(in: category)
      reply.appendArray(names.count)
      for name in names { reply.appendBulk(name) }
    case "DRYRUN" where count > 3: try dryRun(client, arguments, &reply)
    case "GENPASS" where count <= 3: reply.appendBulk(try generatePassword(arguments))
    case "LOG" where count <= 3: try denials(client, arguments, &reply)
    case "GENPASS", "LOG":
      throw .other(
        "ERR unknown subcommand or wrong number of arguments for '\(subcommand)'. Try ACL HELP.")
    case "SAVE" where count == 2:
      // Every change is durable already.
      try requireUsersFile(client)
      reply.appendOK()
    case "HELP" where count == 2: reply.appendHelp(accessHelp)
    case _ where UserChange.subcommands.contains(subcommand.lowercased()):
      throw .other("ERR users cannot be changed inside a transaction")
    default: throw .badSubcommand
    }
  }

  private static func requireUsersFile(_ client: ClientConnection) throws(CommandError) {
    guard client.node.cluster.configuration.usersFile == nil else { return }
    throw .other(
      "ERR This instance is not configured to use an ACL file. The users of ACL SETUSER are stored "
        + "in the cluster, and need not be saved.")
  }

  private static func append(_ rules: UserRules, _ version: RESPVersion, _ reply: inout Reply) {
    func append(_ selector: UserRules.Selector, _ reply: inout Reply) {
      let fields = [
        ("commands", selector.commands), ("keys", selector.keys), ("channels", selector.channels),
      ]
      for (name, words) in fields {
        reply.appendBulk(name)
        reply.appendBulk(words.joined(separator: " "))
      }
    }
    reply.appendMap(6, version)
    reply.appendBulk("flags")
    reply.appendSet(rules.flags.count, version)
    for flag in rules.flags { reply.appendBulk(flag) }
    reply.appendBulk("passwords")
    reply.appendArray(rules.passwords.count)
    for password in rules.passwords { reply.appendBulk(password.digits) }
    append(rules.root, &reply)
    reply.appendBulk("selectors")
    reply.appendArray(rules.selectors.count)
    for selector in rules.selectors {
      reply.appendMap(3, version)
      append(selector, &reply)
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
      reply.appendBulk(refusal.explanation(for: user.name))
    } else {
      reply.appendOK()
    }
  }

  /// ACL GENPASS [bits], from the kernel's secure generator.
  private static func generatePassword(_ arguments: borrowing Arguments) throws(CommandError)
    -> String
  {
    guard let bits = arguments.count > 2 ? arguments.integer(2) : 256 else { throw .notAnInteger }
    guard (1...4096).contains(bits) else {
      throw .other(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
          + "number up to 4096")
    }
    return (0..<(bits + 3) / 4).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()
  }

  /// ACL LOG [count | RESET]
  private static func denials(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let (log, version) = (client.node.access.denials, client.session.version)
    if arguments.count > 2, arguments.equals(2, "RESET") {
      log.reset()
      return reply.appendOK()
    }
    guard let count = arguments.count > 2 ? arguments.integer(2) : 10 else { throw .notAnInteger }
    let (entries, now) = (log.entries.prefix(Int(max(count, 0))), client.node.cluster.host.time)
    reply.appendArray(entries.count)
    for entry in entries {
      reply.appendMap(10, version)
      reply.appendBulk("count")
      reply.appendInteger(Int64(clamping: entry.count))
      let denial = entry.denial
      let texts = [
        ("reason", denial.reason), ("context", denial.context), ("object", denial.object),
        ("username", denial.user),
      ]
      for (name, text) in texts {
        reply.appendBulk(name)
        reply.appendBulk(text)
      }
      reply.appendBulk("age-seconds")
      reply.appendDouble(Double(now - min(now, entry.updatedAt)) / 1000, version)
      reply.appendBulk("client-info")
      reply.appendBulk(entry.client)
      let numbers = [
        ("entry-id", UInt64(entry.id)), ("timestamp-created", entry.createdAt),
        ("timestamp-last-updated", entry.updatedAt),
      ]
      for (name, number) in numbers {
        reply.appendBulk(name)
        reply.appendInteger(Int64(clamping: number))
      }
    }
  }

  private static let accessHelp = [
    "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CAT [<category>]", "    List all categories, or the commands of one.",
    "DELUSER <username> [<username> ...]", "    Delete users, and close their connections.",
    "DRYRUN <username> <command> [<arg> ...]", "    Check whether a user may run a command.",
    "GENPASS [<bits>]", "    Return a random password, by default of 256 bits.",
    "GETUSER <username>", "    Return the rules of a user.",
    "LIST", "    Show the users with their rules.",
    "LOAD", "    Make the users of the users file what that file says.",
    "LOG [<count> | RESET]", "    Show or clear the failed logins and denied commands.",
    "SAVE", "    Has no effect: every change is durable.",
    "SETUSER <username> [<rule> ...]", "    Create or change a user on all nodes.",
    "USERS", "    List the user names.",
    "WHOAMI", "    Return the user name of the current connection.",
  ]
}
