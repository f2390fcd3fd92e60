import CycladesReplication
import CycladesStore

/// The commands of the sentinel port, which has only those of a Redis Sentinel.
enum SentinelPort {
  private static let names: Set<String> = [
    "acl", "auth", "client", "command", "hello", "info", "ping", "psubscribe", "publish",
    "punsubscribe", "role", "sentinel", "subscribe", "unsubscribe",
  ]
  private static let commands = Command.all.filter { has($0) }

  static func has(_ command: Command) -> Bool { names.contains(command.name) }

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
