import CycladesReplication
import CycladesStore

extension ServerCommands {
  /// SLOWLOG GET [count] | LEN | RESET | HELP
  ///
  /// The entries are those of all reactors of this node. Those that shards timed name no client,
  /// because every replica executes the writes that were sent to any node.
  static func slowLog(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let count = arguments.count
    if arguments.equals(1, "GET") {
      guard count <= 3 else { throw .badSubcommand }
      var shown = 10
      if count == 3 {
        guard let number = arguments.integer(2) else { throw .notAnInteger }
        guard number >= -1 else {
          throw .other("ERR count should be greater than or equal to -1")
        }
        shown = number == -1 ? .max : Int(number)
      }
      let slowest = slowCommands(of: client.node).prefix(shown)
      reply.appendArray(slowest.count)
      for entry in slowest { reply.append(entry) }
    } else if arguments.equals(1, "LEN") {
      guard count == 2 else { throw .badSubcommand }
      reply.appendInteger(Int64(slowCommands(of: client.node).count))
    } else if arguments.equals(1, "RESET") {
      guard count == 2 else { throw .badSubcommand }
      client.node.statistics.slowLog.removeAll()
      reply.appendOK()
    } else if arguments.equals(1, "HELP"), count == 2 {
      reply.appendHelp([
        "SLOWLOG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "GET [<count>]", "    Return the latest slow commands (default: 10, -1 means all):",
        "    ID, timestamp, microseconds, arguments, client address and name.",
        "LEN", "    Return the number of entries.", "RESET", "    Clear the slow log.",
      ])
    } else {
      throw .badSubcommand
    }
  }

  /// The slow commands of all reactors, newest first.
  private static func slowCommands(of node: StoreNode) -> ArraySlice<SlowLog.Entry> {
    node.commands.reports(of: node).flatMap(\.slowest).sorted {
      ($0.time, $0.id) > ($1.time, $1.id)
    }
    .prefix(node.statistics.slowLog.limits.count)
  }
}

extension Reply {
  fileprivate mutating func append(_ entry: SlowLog.Entry) {
    appendArray(6)
    appendInteger(Int64(entry.id))
    appendInteger(entry.time / 1000)
    appendInteger(Int64(entry.microseconds))
    appendArray(entry.words.count)
    for word in entry.words { appendBulk(word) }
    appendBulk(entry.client.address)
    appendBulk(entry.client.name)
  }
}
