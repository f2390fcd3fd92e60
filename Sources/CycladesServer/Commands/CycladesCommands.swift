import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  /// The subcommands that reply by themselves: SESSION, ONCE, EXPORT, ALL and CLUSTER. Returns
  /// `nil` for any other.
  static func shardSubcommand(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool?
  {
    if arguments.equals(1, "SESSION") { return Sessions(client).open(arguments) }
    if arguments.equals(1, "ONCE") { return Sessions(client).runOnce(arguments) }
    if arguments.equals(1, "EXPORT") { return client.node.exports.run(arguments, for: client) }
    if arguments.equals(1, "ALL") { return runOnAllShards(client, arguments) }
    if arguments.equals(1, "CLUSTER") { return runClusterCommand(client, arguments) }
    return nil
  }

  /// CYCLADES ALL command [argument ...]: runs a keyless command on all shards, as the plain port
  /// does.
  private static func runOnAllShards(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool
  {
    guard arguments.count > 2 else {
      client.respond { $0.appendError("ERR wrong number of arguments for 'cyclades|all' command") }
      return true
    }
    let request = arguments.dropFirst(2)
    guard let command = nestedCommand(request, of: client) else { return true }
    switch command.scope {
    case .everyShard, .scan:
      return client.node.router.route(command, request, for: client, toAllShards: true)
    default:
      client.respond {
        $0.appendError("ERR '\(command.name)' is not a command for all shards")
      }
      return true
    }
  }

  /// Validates and authorizes a request within a request. Returns `nil` after responding with an
  /// error.
  static func nestedCommand(_ arguments: borrowing Arguments, of client: ClientConnection)
    -> Command?
  {
    guard let command = Command.named(arguments[0]) else {
      client.respond { $0.appendUnknownCommand(arguments) }
      return nil
    }
    guard command.accepts(argumentCount: arguments.count) else {
      client.respond { $0.appendWrongArity(command) }
      return nil
    }
    return client.node.access.authorize(command, arguments, for: client) ? command : nil
  }

  /// CYCLADES STATUS returns this node's view of the cluster as one line of JSON.
  ///
  /// CYCLADES NODES (DRAIN|UP|REMOVE id, WEIGHT id hundredths, REPLACE id successor, SPLIT|CANCEL
  /// shard, AUTO ON|OFF) submits a change of the cluster map and replies at once; the status shows when it is
  /// applied.
  ///
  /// CYCLADES NODES PLAN change ... returns the status with the plan that these `ClusterMap`
  /// commands would produce.
  static func cyclades(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    switch arguments.string(1).uppercased() {
    case "STATUS" where arguments.count == 2:
      reply.appendBulk(ClusterStatus(client.node).report.json())
    case "NODES" where arguments.count > 3 && arguments.equals(2, "PLAN"):
      MapChanges(client.node).plan((3..<arguments.count).map { arguments.string($0) }, &reply)
    case "NODES" where (4...5).contains(arguments.count):
      MapChanges(client.node).submit(
        (2..<arguments.count).map { arguments.string($0).lowercased() }, &reply)
    case "SESSION", "ONCE", "EXPORT", "ALL", "CLUSTER":
      throw .other("ERR CYCLADES \(arguments.string(1)) cannot be part of a transaction")
    default:
      throw .badSubcommand
    }
  }
}
