import CycladesReplication
import CycladesStore

/// The commands that concern a connection or this server, and no key: they are answered at once.
///
/// The command table of CycladesStore knows their names, arities and documentation; this table adds
/// what they do. A command of the table that is missing here answers an error that says so.
struct ServerCommands {
  /// Appends the reply, or throws before it appended anything.
  typealias Handler =
    @Sendable (ClientConnection, borrowing Arguments, inout Reply) throws(CommandError) -> Void
  /// Answers by itself, now or later; false when it must wait for what the client is owed.
  typealias Actor = @Sendable (ClientConnection, borrowing Arguments) -> Bool

  /// Answers some of a command's subcommands by itself, and leaves the others to a handler with `nil`.
  typealias PartialActor = @Sendable (ClientConnection, borrowing Arguments) -> Bool?

  private enum Action {
    case answer(Handler)
    case act(Actor)
    /// Outside of transactions.
    case actOrAnswer(PartialActor, Handler)
  }

  /// By command code.
  private let actions: [Action?]
  private let isImmediate: [Bool]
  private let isAllowedWhileSubscribed: [Bool]

  init() {
    let count = Int(Command.all.map(\.code).max() ?? 0) + 1
    var actions = [Action?](repeating: nil, count: count)
    for (name, handler) in Self.answered { actions[Self.index(of: name)] = .answer(handler) }
    for (name, actor) in Self.acted { actions[Self.index(of: name)] = .act(actor) }
    for (name, actor, handler) in Self.mixed {
      actions[Self.index(of: name)] = .actOrAnswer(actor, handler)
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

  private static let answered: [(String, Handler)] = [
    ("ping", ping), ("echo", echo), ("hello", hello), ("auth", auth), ("select", select),
    ("quit", quit), ("reset", reset), ("time", time), ("wait", wait), ("readonly", readOnly),
    ("readwrite", readWrite), ("asking", asking), ("command", command),
    ("config", config), ("info", info), ("role", role),
    ("multi", multi), ("discard", discard), ("unwatch", unwatch),
    ("acl", access), ("pubsub", pubsub),
    ("slowlog", slowLog), ("latency", latency), ("sentinel", sentinel), ("debug", debug),
  ]

  private static let acted: [(String, Actor)] = [
    ("watch", watch), ("exec", exec), ("subscribe", subscribe), ("unsubscribe", unsubscribe),
    ("psubscribe", subscribeToPatterns), ("punsubscribe", unsubscribeFromPatterns),
    ("ssubscribe", subscribeToShard), ("sunsubscribe", unsubscribeFromShard),
    ("evalsha", evaluateByName), ("evalsha_ro", evaluateByName),
    ("fcall", evaluateByName), ("fcall_ro", evaluateByName), ("monitor", monitor),
  ]

  private static let mixed: [(String, PartialActor, Handler)] = [
    ("cluster", clusterKeys, cluster), ("cyclades", answeredByShards, cyclades),
    ("client", reply, client), ("function", changeFunctions, function),
    ("script", findScripts, script),
    ("publish", publishInOrder, publish), ("spublish", publishToShardInOrder, publishToShard),
  ]

  /// What is carried out after MULTI and not queued.
  private static let immediate = ["multi", "exec", "discard", "watch", "quit", "reset"]

  /// What a RESP2 connection that listens may ask for: it could not tell other replies from messages.
  private static let allowedWhileSubscribed = [
    "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping",
    "quit", "reset",
  ]

  /// Whether a RESP2 connection that listens to channels may ask for a command.
  func isAllowedWhileSubscribed(_ command: Command) -> Bool {
    isAllowedWhileSubscribed[Int(command.code)]
  }

  /// Whether a command is carried out at once even after MULTI.
  func isImmediate(_ command: Command) -> Bool { isImmediate[Int(command.code)] }

  /// Whether a command may be part of a transaction.
  func isQueueable(_ command: Command) -> Bool {
    if case .act = actions[Int(command.code)] { false } else { true }
  }

  /// Carries out one command; replies leave in the order of the client's commands. False when it must
  /// wait.
  func run(_ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection)
    -> Bool
  {
    switch actions[Int(command.code)] {
    case .act(let actor): return actor(client, arguments)
    case .actOrAnswer(let actor, _):
      if let isStarted = actor(client, arguments) { return isStarted }
    case .answer, nil: break
    }
    client.respond { reply in answer(command, arguments, for: client, &reply) }
    return true
  }

  /// Appends the reply to a command that is answered at once.
  func answer(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection,
    _ reply: inout Reply
  ) {
    let handler: Handler
    switch actions[Int(command.code)] {
    case .answer(let only): handler = only
    case .actOrAnswer(_, let others): handler = others
    case .act, nil: return reply.appendError("ERR the command '\(command.name)' is not served")
    }
    do throws(CommandError) {
      try handler(client, arguments, &reply)
    } catch {
      reply.append(error, command, arguments)
    }
  }
}
