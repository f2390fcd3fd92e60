import CycladesReplication
import CycladesStore

/// The commands of the sentinel port, which has only those of a Redis Sentinel.
enum SentinelPort {
  private static let commands = Command.all.filter(\.isSentinelCommand)

  /// Runs the commands that differ from those of the other ports. Returns `nil` for any other, and
  /// false if the command must wait.
  static func run(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool? {
    let sentinel = client.node.sentinel
    switch command.name {
    case "subscribe": return sentinel.events.subscribe(client, .channel, arguments)
    case "psubscribe": return sentinel.events.subscribe(client, .pattern, arguments)
    case "unsubscribe": return sentinel.events.unsubscribe(client, .channel, arguments)
    case "punsubscribe": return sentinel.events.unsubscribe(client, .pattern, arguments)
    case "sentinel": return sentinel.pausesUntilSettled(client) ? false : nil
    case "client" where arguments.count > 2 && arguments.equals(1, "TRACKING"):
      // Some clients turn it on for every connection. A sentinel has no keys to track.
      client.respond { $0.appendOK() }
    case "client":
      // These would act on the clients of the other ports.
      let subcommand = client.lastSubcommand
      guard ["pause", "unpause", "unblock"].contains(subcommand) else { return nil }
      client.respond {
        $0.appendError("ERR CLIENT \(subcommand.uppercased()) is not allowed on the sentinel port")
      }
    case "publish":
      client.respond {
        $0.appendError("ERR Only HELLO messages are accepted by Sentinel instances.")
      }
    case "role":
      client.respond { reply in
        reply.appendArray(2)
        reply.appendBulk("sentinel")
        reply.appendArray(sentinel.names.count)
        for name in sentinel.names { reply.appendBulk(name) }
      }
    case "command":
      client.respond {
        CommandReplies.append(arguments, client.session.version, among: commands, to: &$0)
      }
    default: return nil
    }
    return true
  }
}

extension ClientConnection {
  /// The subscriptions of this connection's port.
  var pubSub: PubSub { port == .sentinel ? node.sentinel.events : node.pubSub }
}
