/// Transactions and pub/sub, which the server executes for a connection.
extension Command {
  static let transactions: [Command] = [
    Command(
      273,
      "acl (WHOAMI | USERS | LIST | CAT [category] | DRYRUN username command... | "
        + "SETUSER username [rule...] | GETUSER username | DELUSER username... | "
        + "GENPASS [bits:integer] | LOG [operation] | LOAD | SAVE | HELP)",
      [.noScript, .loading, .stale], scope: .server, .server,
      since: "6.0.0", "Manages users and their permissions"),
    Command(
      256, "multi", prompt, scope: .server, .transactions,
      since: "1.2.0", "Begins a transaction: further commands are queued"),
    Command(
      257, "exec", [.noScript, .loading, .stale], scope: .server, .transactions,
      since: "1.2.0", "Executes the queued commands atomically",
      complexity: "Depends on the queued commands"),
    Command(
      258, "discard", prompt, scope: .server, .transactions,
      since: "2.0.0", "Discards the queued commands"),
    Command(
      259, "watch key...", prompt,
      keys: KeySpec(first: 1, last: -1, step: 1, uses: ["RO"]), scope: .server, .transactions,
      since: "2.2.0", "Makes the next EXEC fail if any of the keys changes",
      complexity: "O(N) where N is the number of keys"),
    Command(
      260, "unwatch", prompt, scope: .server, .transactions,
      since: "2.2.0", "Stops watching all keys"),
  ]

  static let pubsub: [Command] = [
    Command(
      261, "subscribe channel...", listening, scope: .server, .pubsub,
      since: "2.0.0", "Subscribes to channels",
      complexity: "O(N) where N is the number of channels"),
    Command(
      262, "unsubscribe [channel...]", listening, scope: .server, .pubsub,
      since: "2.0.0", "Unsubscribes from some or all channels",
      complexity: "O(N) where N is the number of channels"),
    Command(
      263, "psubscribe pattern...", listening, scope: .server, .pubsub,
      since: "2.0.0", "Subscribes to channels that match patterns",
      complexity: "O(N) where N is the number of patterns"),
    Command(
      264, "punsubscribe [pattern...]", listening, scope: .server, .pubsub,
      since: "2.0.0", "Unsubscribes from some or all patterns",
      complexity: "O(N) where N is the number of patterns"),
    Command(
      265, "ssubscribe shardchannel...", listening, keys: channels, scope: .server, .pubsub,
      since: "7.0.0", "Subscribes to sharded channels",
      complexity: "O(N) where N is the number of channels"),
    Command(
      266, "sunsubscribe [shardchannel...]", listening, keys: channels, scope: .server, .pubsub,
      since: "7.0.0", "Unsubscribes from some or all sharded channels",
      complexity: "O(N) where N is the number of channels"),
    Command(
      267, "publish channel message", [.pubsub, .loading, .stale, .fast], scope: .server, .pubsub,
      since: "2.0.0", "Publishes a message to the subscribers of a channel on all nodes",
      complexity: "O(N+M) where N is the number of subscribers and M that of patterns"),
    Command(
      268, "spublish shardchannel message", [.pubsub, .loading, .stale, .fast],
      keys: KeySpec(first: 1, last: 1, step: 1, uses: ["not_key"]), scope: .server, .pubsub,
      since: "7.0.0", "Publishes a message to the subscribers of a sharded channel",
      complexity: "O(N) where N is the number of subscribers"),
    Command(
      269,
      "pubsub (CHANNELS [pattern] | SHARDCHANNELS [pattern] | NUMSUB [channel...] | "
        + "SHARDNUMSUB [shardchannel...] | NUMPAT | HELP)",
      [], scope: .server, .pubsub,
      since: "2.8.0", "Inspects channels and their subscribers"),
  ]

  private static let prompt: Flags = [.noScript, .loading, .stale, .fast, .allowBusy]
  private static let listening: Flags = [.pubsub, .noScript, .loading, .stale]
  private static let channels = KeySpec(first: 1, last: -1, step: 1, uses: ["not_key"])
}
