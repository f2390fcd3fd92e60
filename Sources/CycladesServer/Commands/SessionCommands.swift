import CycladesReplication
import CycladesStore

/// Client sessions, which deduplicate commands that are retried through any node. Each shard has
/// its own sessions.
///
///     CYCLADES SESSION slot [last]
///     CYCLADES ONCE session sequence floor command [argument ...]
///     CYCLADES ONCE session sequence floor EXEC count (words command [argument ...]) ...
///
/// SESSION opens a session in the shard of a slot or slot range, and returns its ID. After a split
/// both shards know the session. A range that spans shards is refused with CROSSSLOT. A command with keys
/// of several shards uses a session of the shard that has the hash slot of its first key. The session of
/// a range is anchored at its first slot instead; see `SessionID`.
///
/// ONCE returns the command's reply, and the same reply to a retry with the same sequence. `floor`
/// is the lowest sequence whose reply the client still awaits. EXEC takes whole commands, each
/// preceded by its word count, and runs them atomically. The shard refuses with NOSESSION,
/// STALESEQUENCE, WINDOWFULL or REPLYLOST; only the last means that the command was executed.
struct Sessions {
  private let client: ClientConnection
  private let node: StoreNode

  private static let numbersStart = 2
  private static let commandStart = 5

  init(_ client: ClientConnection) {
    self.client = client
    node = client.node
  }

  /// Runs CYCLADES SESSION. Returns false if it must wait.
  func open(_ arguments: borrowing Arguments) -> Bool {
    func slot(_ index: Int) -> KeySlot? {
      arguments.integer(index).flatMap(UInt16.init(exactly:)).flatMap(KeySlot.init(rawValue:))
    }
    guard (3...4).contains(arguments.count), let first = slot(2),
      let last = slot(arguments.count - 1), first <= last
    else {
      client.respond {
        $0.appendError("ERR CYCLADES SESSION takes a slot or a slot range from 0 to 16383")
      }
      return true
    }
    let group = UInt32(node.cluster.table.shard(of: first))
    guard node.cluster.table.shard(of: last) == group else {
      client.respond { Refusals.crossShard(&$0) }
      return true
    }
    if client.port == .cluster, node.router.redirects(client, group, first) { return true }
    return node.router.submit(.write, to: .shard(group), for: client) {
      PackedCommand.session(in: Int(first.rawValue)...Int(last.rawValue))
    } != nil
  }

  /// Runs CYCLADES ONCE. Returns false if it must wait.
  func runOnce(_ arguments: borrowing Arguments) -> Bool {
    guard arguments.count > Self.commandStart else {
      client.respond { $0.appendError("ERR wrong number of arguments for 'cyclades|once' command") }
      return true
    }
    var numbers: [[UInt8]] = []
    for index in Self.numbersStart..<Self.commandStart {
      numbers.append([UInt8](copying: arguments[index]))
    }
    let inner = arguments.dropFirst(Self.commandStart)
    let version = client.session.version
    let session = arguments.integer(Self.numbersStart) ?? 0
    let anchor = SessionID.anchor(of: session)
    if inner.equals(0, "EXEC") { return runTransactionOnce(inner, numbers, anchor) }
    guard let command = sessionCommand(inner) else { return true }
    guard let destination = destination(of: command, inner, anchor) else { return true }
    var scripts = ScriptBatch()
    add(command, inner, to: &scripts)
    return node.scripts.submit(scripts, .write, to: destination, for: client) {
      PackedCommand.once(numbers: numbers, command, inner, version)
    } != nil
  }

  /// Runs a transaction that arrived as one request.
  private func runTransactionOnce(
    _ arguments: borrowing Arguments, _ numbers: [[UInt8]], _ anchor: KeySlot?
  ) -> Bool {
    var transaction = TransactionBuilder()
    var scripts = ScriptBatch()
    var destination: Destination?
    var start = 2
    guard arguments.count > 1, let count = arguments.integer(1), count > 0 else {
      client.respond { $0.appendError("ERR syntax error") }
      return true
    }
    for _ in 0..<count {
      guard start < arguments.count, let words = arguments.integer(start), words > 0,
        words <= Int64(arguments.count - start - 1)
      else {
        client.respond { $0.appendError("ERR syntax error") }
        return true
      }
      let request = arguments.slice(start + 1, count: Int(words))
      guard let command = sessionCommand(request) else { return true }
      guard let own = self.destination(of: command, request, anchor) else { return true }
      guard
        destination == nil || destination == own || anchor != nil
          || client.port == .plain || !node.cluster.table.keptPatterns.isEmpty
      else {
        client.respond { Refusals.crossShard(&$0) }
        return true
      }
      destination = destination == nil || destination == own ? own : .severalShards
      transaction.append(command, request, client.session.version)
      add(command, request, to: &scripts)
      start += 1 + Int(words)
    }
    guard start == arguments.count, let destination else {
      client.respond { $0.appendError("ERR syntax error") }
      return true
    }
    let (builder, version) = (transaction, client.session.version)
    return node.scripts.submit(scripts, .write, to: destination, for: client) {
      PackedCommand.once(numbers: numbers, builder, version)
    } != nil
  }

  private func add(
    _ command: Command, _ arguments: borrowing Arguments, to scripts: inout ScriptBatch
  ) {
    guard command.flags.contains(.script) else { return }
    let source = node.scripts.directory.add(arguments[1]).source
    scripts.add(ScriptCall(command: command, source: source), arguments)
  }

  /// Validates a command for use in a session. Returns `nil` after responding with an error.
  private func sessionCommand(_ arguments: borrowing Arguments) -> Command? {
    guard let command = ServerCommands.nestedCommand(arguments, of: client) else { return nil }
    if node.admission.exhausted != nil,
      command.flags.contains(.script) || node.admission.lacksSpace(for: command)
    {
      node.admission.rejectForSpace(client)
      return nil
    }
    if command.flags.contains(.script), let refusal = node.scripts.refusal(of: arguments[1]) {
      client.respond { $0.appendError(refusal) }
      return nil
    }
    guard command.isTransactional, !command.isBlocking, command.hasKeySpec else {
      client.respond {
        $0.appendError("ERR the command '\(command.name)' cannot be part of a session")
      }
      return nil
    }
    return command
  }

  /// The shard of a command's keys. Returns `nil` after responding with an error or a redirect.
  private func destination(
    of command: Command, _ arguments: borrowing Arguments, _ anchor: KeySlot?
  )
    -> Destination?
  {
    guard let destination = node.router.destination(of: command, arguments, for: client) else {
      return nil
    }
    if let anchor {
      return .shard(UInt32(node.cluster.table.shard(of: anchor))) == destination
        ? destination : .severalShards
    }
    // A key that is kept together with others is not in the shard of its session.
    let isApart =
      !node.cluster.table.keptPatterns.isEmpty
      && destination != .shard(UInt32(node.cluster.table.shard(of: command.slot(of: arguments))))
    return isApart ? .severalShards : destination
  }
}
