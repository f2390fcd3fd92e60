import CycladesReplication
import CycladesStore

/// The table of commands that concern a connection or the server rather than keys.
///
/// `CycladesStore` defines their names, arities and documentation; this table adds their handlers.
/// A server command without a handler replies with an error.
struct ServerCommands {
  /// Appends the reply, or throws before appending anything.
  typealias Handler =
    @Sendable (ClientConnection, borrowing Arguments, inout Reply) throws(CommandError) -> Void
  /// Replies by itself, now or later. Returns false if the command must wait.
  typealias AsyncHandler = @Sendable (ClientConnection, borrowing Arguments) -> Bool

  /// An `AsyncHandler` for some subcommands, which returns `nil` to leave the others to a
  /// `Handler`.
  typealias PartialHandler = @Sendable (ClientConnection, borrowing Arguments) -> Bool?

  private enum Action {
    case sync(Handler)
    case async(AsyncHandler)
    /// In a transaction only the `Handler` runs.
    case partial(PartialHandler, Handler)
  }

  /// Indexed by command code.
  private let actions: [Action?]
  private let isImmediate: [Bool]
  private let isAllowedWhileSubscribed: [Bool]

  init() {
    let count = Int(Command.all.map(\.code).max() ?? 0) + 1
    var actions = [Action?](repeating: nil, count: count)
    for (name, handler) in Self.synchronous { actions[Self.index(of: name)] = .sync(handler) }
    for (name, start) in Self.asynchronous { actions[Self.index(of: name)] = .async(start) }
    for (name, start, handler) in Self.partlyAsynchronous {
      actions[Self.index(of: name)] = .partial(start, handler)
    }
    var isImmediate = [Bool](repeating: false, count: count)
    for name in Self.immediate { isImmediate[Self.index(of: name)] = true }
    var isAllowedWhileSubscribed = [Bool](repeating: false, count: count)
    for name in Self.allowedWhileSubscribed {
      isAllowedWhileSubscribed[Self.index(of: name)] = true
    }
    self.actions = actions
    self.isAllowedWhileSubscribed = isAllowedWhileSubscribed
    self.isImmediate = isImmediate
  }

  private static func index(of name: String) -> Int {
    guard let command = Command.all.first(where: { $0.name == name }) else {
      preconditionFailure("\(name) is missing in the command table")
    }
    return Int(command.code)
  }

  private static let synchronous: [(String, Handler)] = [
    ("ping", ping), ("echo", echo), ("hello", hello), ("auth", auth), ("select", select),
    ("quit", quit), ("reset", reset), ("time", time), ("wait", wait), ("readonly", readOnly),
    ("readwrite", readWrite), ("asking", asking), ("command", command),
    ("info", info), ("role", role),
    ("multi", multi), ("discard", discard), ("unwatch", unwatch),
    ("pubsub", pubsub),
    ("slowlog", slowLog), ("latency", latency), ("sentinel", sentinel), ("debug", debug),
    ("waitaof", waitForSync), ("lolwut", lolwut), ("replicaof", replicaOf), ("slaveof", replicaOf),
    ("failover", failOver), ("module", module), ("memory", memory),
    ("lastsave", lastSave), ("bgrewriteaof", rewriteLog), ("replconf", replicationConfig),
    ("psync", partialSync),
  ]

  private static let asynchronous: [(String, AsyncHandler)] = [
    ("watch", watch), ("exec", exec), ("subscribe", subscribe), ("unsubscribe", unsubscribe),
    ("psubscribe", subscribeToPatterns), ("punsubscribe", unsubscribeFromPatterns),
    ("ssubscribe", subscribeToShard), ("sunsubscribe", unsubscribeFromShard),
    ("monitor", monitor),
    ("shutdown", shutDown), ("migrate", migrate), ("save", save), ("sync", sync),
  ]

  private static let partlyAsynchronous: [(String, PartialHandler, Handler)] = [
    ("acl", changeUsers, access),
    ("cluster", clusterKeysUnlessStandalone, clusterUnlessStandalone),
    ("cyclades", shardSubcommand, cyclades),
    ("client", reply, client), ("function", changeFunctions, function),
    ("script", findScripts, script),
    ("evalsha", evaluateByName, refuseCall), ("evalsha_ro", evaluateByName, refuseCall),
    ("fcall", evaluateByName, refuseCall), ("fcall_ro", evaluateByName, refuseCall),
    ("config", changeConfig, config),
    ("bgsave", afterPendingReplies, saveInBackground),
    ("publish", publishInOrder, publish), ("spublish", publishToShardInOrder, publishToShard),
  ]

  /// The commands that run at once after MULTI instead of being queued.
  private static let immediate = ["multi", "exec", "discard", "watch", "quit", "reset"]

  /// The commands that a RESP2 subscriber may send: it could not tell other replies from messages.
  private static let allowedWhileSubscribed = [
    "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping",
    "quit", "reset",
  ]

  /// Whether a RESP2 subscriber may send a command.
  func isAllowedWhileSubscribed(_ command: Command) -> Bool {
    isAllowedWhileSubscribed[Int(command.code)]
  }

  /// Whether a command runs at once even after MULTI.
  func isImmediate(_ command: Command) -> Bool { isImmediate[Int(command.code)] }

  /// Whether a command may be part of a transaction.
  func isQueueable(_ command: Command) -> Bool {
    if case .async = actions[Int(command.code)] { false } else { true }
  }

  /// Runs a command; replies are sent in request order. Returns false if it must wait.
  func run(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    switch actions[Int(command.code)] {
    case .async(let start): return start(client, arguments)
    case .partial(let start, _):
      if let isStarted = start(client, arguments) { return isStarted }
    case .sync, nil: break
    }
    client.respond { reply in appendReply(command, arguments, for: client, &reply) }
    return true
  }

  /// Runs a command's synchronous handler and appends its reply.
  func appendReply(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection,
    _ reply: inout Reply
  ) {
    let handler: Handler
    switch actions[Int(command.code)] {
    case .sync(let only): handler = only
    case .partial(_, let others): handler = others
    case .async, nil: return reply.appendError("ERR the command '\(command.name)' is not supported")
    }
    do throws(CommandError) {
      try handler(client, arguments, &reply)
    } catch {
      reply.append(error, command, arguments)
    }
    client.node.feed.logUntimed(command, arguments, of: client)
  }
}
