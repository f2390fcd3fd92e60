import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  static func publish(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    publish(.channel, client, arguments, &reply)
  }

  /// Every node hears of every message, so no client is sent to another node for its slot.
  static func publishToShard(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    publish(.shardChannel, client, arguments, &reply)
  }

  private static func publish(
    _ kind: Subscriptions.Kind, _ client: Client, _ arguments: borrowing Arguments,
    _ reply: inout Reply
  ) {
    reply.appendInteger(Int64(client.node.publish(PublishedMessage(kind, arguments))))
  }

  /// Publishes behind the commands that are not answered yet: who hears of it may look for what they wrote.
  static func publishInTurn(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    client.publishInTurn(.channel, arguments)
  }

  static func publishToShardInTurn(_ client: Client, _ arguments: borrowing Arguments) -> Bool? {
    client.publishInTurn(.shardChannel, arguments)
  }

  static func subscribe(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.subscribe(.channel, "subscribe", arguments)
  }

  static func subscribeToPatterns(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.subscribe(.pattern, "psubscribe", arguments)
  }

  static func subscribeToShard(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    if client.port == .cluster {
      for index in 2..<max(2, arguments.count)
      where KeySlot(arguments[index]) != KeySlot(arguments[1]) {
        client.reject { Refusals.crossSlot(&$0) }
        return true
      }
    }
    return client.subscribe(.shardChannel, "ssubscribe", arguments)
  }

  static func unsubscribe(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.unsubscribe(.channel, "unsubscribe", arguments)
  }

  static func unsubscribeFromPatterns(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.unsubscribe(.pattern, "punsubscribe", arguments)
  }

  static func unsubscribeFromShard(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.unsubscribe(.shardChannel, "sunsubscribe", arguments)
  }

  /// PUBSUB and its subcommands, about the clients of all nodes.
  static func pubsub(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    let node = client.node
    let count = arguments.count
    switch arguments.string(1).uppercased() {
    case "CHANNELS" where count <= 3:
      appendNames(node.listenedNames(.channel), arguments, &reply)
    case "SHARDCHANNELS" where count <= 3:
      appendNames(node.listenedNames(.shardChannel), arguments, &reply)
    case "NUMSUB": appendCounts(node, .channel, arguments, &reply)
    case "SHARDNUMSUB": appendCounts(node, .shardChannel, arguments, &reply)
    case "NUMPAT" where count == 2: reply.appendInteger(Int64(node.listenedNames(.pattern).count))
    case "HELP" where count == 2: reply.appendHelp(pubsubHelp)
    default: throw .badSubcommand
    }
  }

  private static let pubsubHelp = [
    "PUBSUB <subcommand> [<arg> ...]. Subcommands are:",
    "CHANNELS [<pattern>]", "    Return the channels that have listeners.",
    "NUMSUB [<channel> ...]", "    Return how many listen to each channel.",
    "NUMPAT", "    Return how many patterns have listeners.",
    "SHARDCHANNELS [<pattern>]", "    Return the sharded channels that have listeners.",
    "SHARDNUMSUB [<channel> ...]", "    Return how many listen to each sharded channel.",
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
    _ node: StoreNode, _ kind: Subscriptions.Kind, _ arguments: borrowing Arguments,
    _ reply: inout Reply
  ) {
    reply.appendArray(2 * (arguments.count - 2))
    for index in 2..<max(arguments.count, 2) {
      reply.appendBulk(arguments[index])
      let name = [UInt8](copying: arguments[index])
      let count = node.subscriptions.count(kind, name) + node.audience.count(kind, name)
      reply.appendInteger(Int64(count))
    }
  }
}

extension PublishedMessage {
  /// What PUBLISH is given.
  fileprivate init(_ kind: Subscriptions.Kind, _ arguments: borrowing Arguments) {
    self.init(
      kind, channel: [UInt8](copying: arguments[1]), payload: [UInt8](copying: arguments[2]))
  }
}

extension Client {
  /// `nil` when nothing is owed, so that a message can be published at once.
  fileprivate func publishInTurn(
    _ kind: Subscriptions.Kind, _ arguments: borrowing Arguments
  ) -> Bool? {
    if replies.isEmpty { return nil }
    publishLater(PublishedMessage(kind, arguments))
    return true
  }

  /// Whether nothing is left that the client is to publish; otherwise the command at hand waits for that.
  func hasPublished() -> Bool {
    if messageBytes == 0 { return true }
    pauseReading(.replies)
    return false
  }

  /// Adds names to listen to, and confirms each.
  func subscribe(
    _ kind: Subscriptions.Kind, _ word: String, _ arguments: borrowing Arguments
  ) -> Bool {
    guard hasPublished() else { return false }
    for index in 1..<arguments.count {
      if kind == .pattern, GlobPattern.isTooLong(arguments[index]) {
        answer { $0.appendError("ERR the pattern is longer than 1 KiB") }
        continue
      }
      let most = node.configuration.listenerBytesMax
      guard listening.byteCount + arguments[index].byteCount <= most else {
        answer { $0.appendError("ERR what a client listens to may have \(most) bytes of names") }
        continue
      }
      guard mayKeep(arguments[index].byteCount, besides: listening.byteCount) else { continue }
      let name = [UInt8](copying: arguments[index])
      if listening.add(kind, name) { node.listen(kind, name, connection) }
      confirm(kind, word, name)
    }
    return true
  }

  /// Ends listening to names, or to all of a kind when none is given, and confirms each.
  func unsubscribe(
    _ kind: Subscriptions.Kind, _ word: String, _ arguments: borrowing Arguments
  ) -> Bool {
    guard hasPublished() else { return false }
    var names: [[UInt8]] = []
    for index in 1..<max(arguments.count, 1) { names.append([UInt8](copying: arguments[index])) }
    if arguments.count == 1 {
      names = listening[kind].sorted { $0.lexicographicallyPrecedes($1) }
      if names.isEmpty { confirm(kind, word, nil) }
    }
    for name in names {
      if listening.remove(kind, name) { node.stopListening(kind, name, connection) }
      confirm(kind, word, name)
    }
    return true
  }

  private func confirm(_ kind: Subscriptions.Kind, _ word: String, _ name: [UInt8]?) {
    let (version, count) = (session.version, listening.count(kind))
    let message = node.compose { reply in
      reply.appendPush(3, version)
      reply.appendBulk(word)
      if let name { reply.appendBulk(name) } else { reply.appendNull(version) }
      reply.appendInteger(Int64(count))
    }
    // Not a reply, which CLIENT REPLY could have held back.
    replies.append(message.rawSpan) { node.reactor.send(connection, copying: $0) }
  }

  /// Ends listening without a word.
  func stopListening() {
    for kind in Subscriptions.Kind.allCases {
      for name in listening[kind] { node.stopListening(kind, name, connection) }
    }
    listening = Listening()
  }

  /// Sends a message behind everything that is owed: a RESP2 client takes what comes for the reply it
  /// waits for, and nobody's confirmation may come after the first message.
  ///
  /// Who listens but does not read is closed: messages cannot wait in the client, and must not wait
  /// here without end. What the client asked for itself does not count, nor does the message at hand: it may
  /// be larger than all that may wait.
  func push(_ message: [UInt8]) {
    if isCut { return }
    let waiting = node.reactor.queuedBytes(connection) + replies.parkedBytes
    pushedBytes = min(pushedBytes, waiting)
    guard pushedBytes <= node.configuration.listenerBytesMax else {
      isCut = true
      node.statistics.slowListeners += 1
      return node.reactor.close(connection, flush: false)
    }
    pushedBytes += message.count
    var isNext = isPublishing
    if session.version == .v3, case .pop = awaited, replies.count == 1 { isNext = true }
    if isNext {
      // The client's own message comes before the reply to PUBLISH. And in RESP3 a message is told from a
      // reply, so none waits behind one that may never come.
      node.reactor.send(connection, copying: message.rawSpan)
    } else {
      replies.append(message.rawSpan) { node.reactor.send(connection, copying: $0) }
    }
  }
}
