import CycladesReplication
import CycladesStore
import CycladesTransport

extension ServerCommands {
  static func multi(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    guard !client.transaction.isQueueing else {
      throw .other("ERR MULTI calls can not be nested")
    }
    client.transaction.begin()
    reply.appendOK()
  }

  static func discard(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    guard client.transaction.isQueueing else { throw .other("ERR DISCARD without MULTI") }
    client.transaction = ClientTransaction()
    reply.appendOK()
  }

  static func unwatch(
    _ client: Client, _ arguments: borrowing Arguments, _ reply: inout Reply
  ) throws(Misuse) {
    client.transaction = ClientTransaction()
    reply.appendOK()
  }

  static func watch(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.watch(arguments)
  }

  static func exec(_ client: Client, _ arguments: borrowing Arguments) -> Bool {
    client.execute()
  }
}

extension Client {
  /// Keeps a command for EXEC, or says why not, which makes EXEC refuse the whole.
  func queue(_ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan) {
    guard fits(request.byteCount) else { return }
    if command.flags.contains(.script), !mayQueueScript(command, arguments, request) { return }
    if command.scope == .server {
      guard node.commands.isQueueable(command) else {
        reject { $0.appendError("ERR Command not allowed inside a transaction") }
        return
      }
      if arguments.equals(0, "SCRIPT"), arguments.count == 3, arguments.equals(1, "LOAD"),
        Script.areKnown, Script.flaw(in: arguments[2]) == nil
      {
        node.noteScript(arguments[2])
      }
      if command.name == "select" {
        transaction.database = (try? ServerCommands.database(self, arguments)) ?? database
      }
      transaction.queue(server: request)
    } else {
      guard mayQueue(command, arguments) else { return }
      transaction.queue(command, arguments, session.version, database: database)
    }
    if !transaction.mayChange { transaction.mayChange = mayChange(command, arguments) }
    answer { $0.appendSimple("QUEUED") }
  }

  /// Whether a transaction still fits into an entry of the log, and into memory, when it grows; says so when not.
  private func fits(_ byteCount: Int) -> Bool {
    guard transaction.byteCount + byteCount <= node.configuration.maximumValueBytes else {
      return reject { $0.appendError("ERR the transaction is larger than a log entry may be") }
    }
    return mayKeep(byteCount, besides: transaction.byteCount)
  }

  /// Whether a command can be part of the transaction; when not, the client was told so.
  private func mayQueue(_ command: Command, _ arguments: borrowing Arguments) -> Bool {
    var group: UInt32?
    if port == .cluster, command.keys != nil {
      group = clusterGroup(command, arguments)
      if group == nil { return false }
      if command.hasKeys { transaction.note(command.slot(of: arguments)) }
      if transaction.crossesSlots { return true }
    } else if command.isTransactional {
      switch node.table.route(command, arguments, session.version) {
      case .shard(let shard): group = UInt32(shard)
      case .everyShard where node.table.shards.count == 1: group = UInt32(node.table.shards[0])
      case .packed(let shard, _) where node.table.shards.count == 1: group = UInt32(shard)
      default: break
      }
    }
    if let group, group == transactionGroup ?? group { return true }
    return reject {
      command.keys == nil ? Refusals.everyShard(command, &$0) : Refusals.crossShard(&$0)
    }
  }

  /// The shard of the transaction's keys so far; it changes when it is split.
  private var transactionGroup: UInt32? {
    transaction.slot.map { UInt32(node.table.shard(of: $0)) }
  }

  /// WATCH key [key ...]: asks the keys' shard for their versions.
  func watch(_ arguments: borrowing Arguments) -> Bool {
    guard !transaction.isQueueing else {
      answer { $0.appendError("ERR WATCH inside MULTI is not allowed") }
      return true
    }
    let command = Command.named(arguments[0])!
    let group: UInt32
    if port == .cluster {
      guard let found = clusterGroup(command, arguments) else {
        // Who is sent to another node does the rest there.
        let group = UInt32(node.table.shard(of: arguments[1]))
        if node.host.leader(of: group) == nil { transaction.missWatch() }
        return true
      }
      group = found
    } else {
      group = UInt32(node.table.shard(of: arguments[1]))
    }
    var keys: [[UInt8]] = []
    for position in command.keyPositions(of: arguments) {
      guard node.table.shard(of: arguments[position]) == Int(group),
        group == transactionGroup ?? group
      else {
        reject { Refusals.crossShard(&$0) }
        return true
      }
      keys.append([UInt8](copying: arguments[position]))
    }
    guard fits(keys.reduce(0) { $0 + $1.count + ClientTransaction.itemBytes }) else { return true }
    guard
      let sequence = submit(.write, to: group, { PackedCommand.watch(keys) })
    else { return false }
    // What is read next must not be older than what is watched: nothing overtakes a WATCH.
    wait(for: .watch(sequence: sequence, keys: keys))
    return true
  }

  /// EXEC
  func execute() -> Bool {
    guard transaction.isQueueing else {
      answer { $0.appendError("ERR EXEC without MULTI") }
      return true
    }
    if transaction.isDoomed {
      transaction = ClientTransaction()
      answer { $0.appendError("EXECABORT Transaction discarded because of previous errors.") }
      return true
    }
    if transaction.crossesSlots {
      transaction = ClientTransaction()
      answer { Refusals.crossSlot(&$0) }
      return true
    }
    if transaction.hasMissedWatch {
      transaction = ClientTransaction()
      answer { $0.appendNullArray(session.version) }
      return true
    }
    guard hasPublished() else { return false }
    let pending = PendingTransaction(steps: transaction.steps)
    let reads = transaction.reads
    if let group = transactionGroup {
      let builder = transaction.builder
      let version = session.version
      guard
        let sequence = submit(
          .write, to: group, { builder.finish(version) })
      else { return false }
      if !pending.isOfShardAlone { wait(for: .transaction(sequence: sequence, pending)) }
      for key in reads { track(key.rawSpan) }
      transaction = ClientTransaction()
    } else if node.siblings != nil {
      transaction = ClientTransaction()
      finish(waitForOthers(), pending, Array("*0\r\n".utf8))
    } else {
      transaction = ClientTransaction()
      answer { reply in
        reply.appendArray(pending.steps.count)
        for request in pending.requests { serve(request, [], &reply) }
      }
    }
    return true
  }

  /// Carries out a command of the server's that was kept, for which other reactors did their parts.
  func serve(_ request: [UInt8], _ otherParts: [NodePart], _ reply: inout Reply) {
    guard case .request = node.queuedParser.parse(request.rawSpan) else {
      preconditionFailure("what was queued was parsed before")
    }
    let arguments = node.queuedParser.arguments(of: request.rawSpan)
    guard let command = Command.named(arguments[0]) else {
      preconditionFailure("what was queued was a command")
    }
    node.otherParts = otherParts
    defer { node.otherParts = [] }
    node.commands.answer(command, arguments, for: self, &reply)
  }

  /// Answers EXEC, in a later turn, with what the shard replied and what the server's commands do.
  private func finish(_ sequence: UInt64, _ pending: PendingTransaction, _ reply: [UInt8]) {
    node.gatherParts(of: pending.requests) { [weak self] parts in
      self?.finish(sequence) { client, whole in
        var parts = parts[...]
        pending.append(reply.rawSpan, to: &whole) { client.serve($0, parts.removeFirst(), &$1) }
      }
    }
  }

  /// Takes in the shard's reply to a command that the client awaits.
  func finish(_ command: Awaited, _ reply: RawSpan) {
    switch command {
    case .watch(let sequence, let keys):
      guard let versions = RESPReader.integers(reply), versions.count == keys.count else {
        transaction.missWatch()
        return fulfil(sequence, reply)
      }
      for (key, version) in zip(keys, versions) {
        transaction.watch(key, version: version)
      }
      let answer = node.compose { $0.appendOK() }
      fulfil(sequence, answer.rawSpan)
    case .transaction(let sequence, let pending):
      // The server's commands may look at shards, one of which may be being changed just now.
      awaited = command
      finish(sequence, pending, [UInt8](copying: reply))
    case .export(let sequence, let group):
      // Not from inside of the shard's changes.
      awaited = command
      _ = node.reactor.schedule(after: .zero) { [weak self] in
        self?.beginExport(sequence, group)
      }
    case .pop, .others: preconditionFailure("this takes its answers by itself")
    }
  }
}
