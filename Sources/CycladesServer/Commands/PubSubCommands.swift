import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  static func publish(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    publish(.channel, client, arguments, &reply)
  }

  /// SPUBLISH. Every node gets the messages for its subscribers, so no client is redirected.
  static func publishToShard(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    publish(.shardChannel, client, arguments, &reply)
  }

  private static func publish(
    _ kind: Subscriptions.Kind, _ client: ClientConnection, _ arguments: borrowing Arguments,
    _ reply: inout Reply
  ) {
    client.order.messagePath = .direct
    reply.appendInteger(Int64(client.node.pubSub.publish(PublishedMessage(kind, arguments))))
  }

  /// Publishes after the connection's pending commands, so that subscribers can read what those
  /// wrote.
  static func publishInOrder(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool?
  {
    publishInOrder(.channel, client, arguments)
  }

  static func publishToShardInOrder(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool?
  {
    publishInOrder(.shardChannel, client, arguments)
  }

  /// Returns `nil` if nothing is pending, so that the message can be published at once.
  private static func publishInOrder(
    _ kind: Subscriptions.Kind, _ client: ClientConnection, _ arguments: borrowing Arguments
  ) -> Bool? {
    let pubSub = client.node.pubSub
    if pubSub.pausesForOrder(client) || pubSub.pausesForBacklog(client) { return false }
    if client.pendingCount == 0 { return nil }
    let message = PublishedMessage(kind, arguments)
    client.order.messagePath = .direct
    client.runInOrder(byteCount: message.byteCount) {
      $0.appendInteger(Int64(pubSub.publish(message)))
    }
    return true
  }

  /// MONITOR: shows the client every command from its reply on.
  static func monitor(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    client.node.pubSub.startMonitoring(client)
    client.node.feed.addMonitor(client)
    client.node.queries.confirmDelivery(to: client)
    return true
  }

  static func subscribe(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    client.node.pubSub.subscribe(client, .channel, arguments)
  }

  static func subscribeToPatterns(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool
  {
    client.node.pubSub.subscribe(client, .pattern, arguments)
  }

  static func subscribeToShard(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool
  {
    if client.port == .cluster {
      for index in 2..<max(2, arguments.count)
      where KeySlot(arguments[index]) != KeySlot(arguments[1]) {
        client.reject { Refusals.crossSlot(&$0) }
        return true
      }
    }
    return client.node.pubSub.subscribe(client, .shardChannel, arguments)
  }

  static func unsubscribe(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool {
    client.node.pubSub.unsubscribe(client, .channel, arguments)
  }

  static func unsubscribeFromPatterns(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool
  {
    client.node.pubSub.unsubscribe(client, .pattern, arguments)
  }

  static func unsubscribeFromShard(_ client: ClientConnection, _ arguments: borrowing Arguments)
    -> Bool
  {
    client.node.pubSub.unsubscribe(client, .shardChannel, arguments)
  }

  /// PUBSUB and its subcommands, which cover the subscribers of all nodes.
  static func pubsub(
    _ client: ClientConnection, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(CommandError) {
    let pubSub = client.node.pubSub
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "CHANNELS" where count <= 3:
      appendNames(pubSub.activeNames(.channel), arguments, &reply)
    case "SHARDCHANNELS" where count <= 3:
      appendNames(pubSub.activeNames(.shardChannel), arguments, &reply)
    case "NUMSUB": appendCounts(pubSub, .channel, arguments, &reply)
    case "SHARDNUMSUB": appendCounts(pubSub, .shardChannel, arguments, &reply)
    case "NUMPAT" where count == 2: reply.appendInteger(Int64(pubSub.activeNames(.pattern).count))
    case "HELP" where count == 2: reply.appendHelp(pubsubHelp)
    default: throw .badSubcommand
    }
  }

  private static let pubsubHelp = [
    "PUBSUB <subcommand> [<arg> ...]. Subcommands are:",
    "CHANNELS [<pattern>]", "    Return the channels that have subscribers.",
    "NUMSUB [<channel> ...]", "    Return the number of subscribers of each channel.",
    "NUMPAT", "    Return the number of patterns that have subscribers.",
    "SHARDCHANNELS [<pattern>]", "    Return the shard channels that have subscribers.",
    "SHARDNUMSUB [<channel> ...]", "    Return the number of subscribers of each shard channel.",
  ]

  private static func appendNames(
    _ names: [[UInt8]], _ arguments: borrowing Arguments, _ reply: inout Reply
  ) {
    var matching = names
    if arguments.count > 2 {
      let pattern = GlobPattern([UInt8](copying: arguments[2]))
      matching.removeAll { !pattern.matches($0) }
    }
    reply.appendArray(matching.count)
    for name in matching { reply.appendBulk(name) }
  }

  private static func appendCounts(
    _ pubSub: PubSub, _ kind: Subscriptions.Kind, _ arguments: borrowing Arguments,
    _ reply: inout Reply
  ) {
    reply.appendArray(2 * (arguments.count - 2))
    for index in 2..<max(arguments.count, 2) {
      reply.appendBulk(arguments[index])
      let name = [UInt8](copying: arguments[index])
      let count = pubSub.subscriberCount(kind, name)
      reply.appendInteger(Int64(count))
    }
  }
}
