import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Runs the server commands, such as INFO or PUBLISH, that a transaction has queued.
protocol ServerCommandRunner: AnyObject {
  /// Runs a prepared command and appends its reply.
  typealias Prepared = (ClientConnection, inout Reply) -> Void

  func isQueueable(_ command: Command) -> Bool

  /// Whether other reactors or nodes have a part in any of some requests.
  func needsPreparation(_ requests: [[UInt8]], for client: ClientConnection) -> Bool

  /// Runs a request that needs no preparation.
  func run(_ request: [UInt8], for client: ClientConnection, _ reply: inout Reply)

  /// Has the other reactors do their parts of some requests, and calls `done` in a later iteration.
  func prepare(
    _ requests: [[UInt8]], for client: ClientConnection, _ done: @escaping ([Prepared]) -> Void)
}

/// WATCH, MULTI and EXEC.
///
/// A method that returns `Bool` returns false when the command must wait.
final class Transactions: Feature {
  let reservations: WatchReservations
  private let clients: Clients
  private let cluster: ClusterView
  private let admission: Admission
  private let router: Router
  private let scripts: Scripts
  private let tracking: Tracking
  private let runner: any ServerCommandRunner
  private lazy var parser = cluster.configuration.makeParser()
  private var transactions = ConnectionTable<ClientTransaction>()

  init(
    _ clients: Clients, admission: Admission, router: Router, scripts: Scripts, tracking: Tracking,
    runner: any ServerCommandRunner
  ) {
    self.clients = clients
    self.admission = admission
    self.router = router
    self.scripts = scripts
    self.tracking = tracking
    self.runner = runner
    cluster = clients.cluster
    reservations = WatchReservations(cluster)
  }

  /// The number of commands that a client has queued, and of keys that it watches.
  func counts(of client: ClientConnection) -> (queued: Int, watched: Int) {
    transactions[client.connection].map { ($0.steps.count, $0.watchedCount) } ?? (0, 0)
  }

  /// Whether CLIENT PAUSE WRITE holds the client's EXEC back.
  func mayWrite(_ client: ClientConnection) -> Bool {
    transactions[client.connection]?.mayWrite ?? false
  }

  func amplifies(_ client: ClientConnection) -> Bool {
    transactions[client.connection]?.amplifies ?? false
  }

  /// MULTI
  func begin(for client: ClientConnection) { client.flags.insert(.multi) }

  /// Drops the client's queued commands and watched keys.
  func discard(for client: ClientConnection) {
    if transactions[client.connection]?.watchedCount ?? 0 > 0 {
      reservations.ended(for: client, hasFailed: false)
    }
    drop(for: client)
  }

  private func drop(for client: ClientConnection) {
    client.flags.remove(.multi)
    client.queuedDatabase = nil
    guard let transaction = transactions.remove(client.connection) else { return }
    clients.retainedBytes -= transaction.byteCount
    for source in transaction.scripts.sources {
      source.transactionCount -= 1
      if source.transactionCount == 0 { clients.retainedBytes -= source.bytes.count }
    }
  }

  /// Makes the client's EXEC fail with EXECABORT.
  func abort(for client: ClientConnection) { update(client) { $0.abort() } }

  /// Records a key that a queued command reads; it is tracked when EXEC runs.
  func trackAtExec(_ key: RawSpan, for client: ClientConnection) {
    update(client) { $0.note(read: key) }
  }

  func connectionReset(_ client: ClientConnection) { discard(for: client) }

  private func transaction(of client: ClientConnection) -> ClientTransaction {
    if let transaction = transactions[client.connection] { return transaction }
    let transaction = ClientTransaction()
    transactions.insert(transaction, for: client.connection)
    clients.retainedBytes += transaction.byteCount
    return transaction
  }

  /// Changes the size of a client's transaction, and accounts for it.
  private func update(_ client: ClientConnection, _ change: (ClientTransaction) -> Void) {
    let transaction = transaction(of: client)
    let bytesBefore = transaction.byteCount
    change(transaction)
    clients.retainedBytes += transaction.byteCount - bytesBefore
  }

  /// The shard of a transaction's keys so far. A split can change it.
  private func destination(of transaction: ClientTransaction) -> Destination? {
    transaction.slot.map {
      transaction.crossesShards ? .severalShards : .shard(UInt32(cluster.table.shard(of: $0)))
    }
  }

  /// Adds the group of more keys to a transaction; false if it may not have several.
  private func include(
    _ own: Destination, in transaction: ClientTransaction, of client: ClientConnection
  ) -> Bool {
    if own != .severalShards, own == destination(of: transaction) ?? own { return true }
    guard client.port == .plain || !cluster.table.keptPatterns.isEmpty else {
      return false
    }
    transaction.crossesShards = true
    return true
  }

  // MARK: - Queueing

  /// Queues a command, or rejects it and thereby aborts the transaction.
  func queue(
    _ command: Command, _ arguments: borrowing Arguments, _ request: RawSpan,
    for client: ClientConnection
  ) -> Bool {
    if command.flags.contains(.script), scripts.pausesForLookup(client, arguments) { return false }
    guard fits(request.byteCount, for: client) else { return true }
    if clients.throttle.isEnabled, command.flags.contains(.denyOOM),
      transaction(of: client).byteCount + request.byteCount > admission.requestBytesMax
    {
      admission.rejectForSpace(client)
      return true
    }
    var command = command
    if command.flags.contains(.script), command.scope != .server {
      guard admitsScript(command, arguments, for: client) else { return true }
    } else if command.flags.contains(.script), let call = resolve(arguments, for: client) {
      guard admits(call, arguments, for: client) else { return true }
      command = call.command
    }
    if command.scope == .server {
      guard admitsServerCommand(command, arguments, for: client) else { return true }
      update(client) { $0.queue(server: command, request) }
    } else {
      guard isInShard(command, arguments, for: client) else { return true }
      update(client) {
        $0.queue(
          command, arguments, client.session.version, database: client.database,
          slot: cluster.table.slot(of: command, arguments))
      }
    }
    let transaction = transaction(of: client)
    if !transaction.mayWrite { transaction.mayWrite = scripts.mayWrite(command, arguments) }
    client.respond { $0.appendSimple("QUEUED") }
    return true
  }

  /// Whether the transaction can grow and still fit a log entry and memory; if not, rejects the
  /// command.
  private func fits(_ byteCount: Int, for client: ClientConnection) -> Bool {
    let retained = transaction(of: client).byteCount
    // With room for the framing of the largest value.
    let limit = cluster.configuration.maximumValueBytes
    guard retained + byteCount <= limit + limit / 512 else {
      return client.reject {
        $0.appendError("ERR the transaction exceeds the size limit of a log entry (--max-value)")
      }
    }
    return client.mayRetain(byteCount, besides: retained)
  }

  /// What a call by name runs. One that cannot be resolved is queued as a server command, which
  /// replies with the error, as in Redis.
  private func resolve(_ arguments: borrowing Arguments, for client: ClientConnection)
    -> ScriptCall?
  {
    let cached = transaction(of: client).scriptsSinceFlush
    let isFlushed =
      !Scripts.isFunctionCall(arguments)
      && cached?.contains(arguments.string(1).lowercased()) == false
    return isFlushed ? nil : try? scripts.resolve(arguments)
  }

  /// Caches a script now, because a later command of the transaction may call it by its SHA-1.
  @discardableResult
  private func cache(_ text: RawSpan, for client: ClientConnection) -> ScriptSource {
    let (source, name) = scripts.directory.add(text)
    transaction(of: client).scriptsSinceFlush?.insert(name)
    return source
  }

  private func admitsScript(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    if let refusal = scripts.refusal(of: arguments[1]) {
      abort(for: client)
      client.respond { $0.appendError(refusal) }
      return false
    }
    let call = ScriptCall(command: command, source: cache(arguments[1], for: client))
    return admits(call, arguments, for: client)
  }

  /// Adds a script call to the transaction, or rejects it. A source that is called by name counts
  /// once for all transactions, and not as part of any.
  private func admits(
    _ call: ScriptCall, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    if admission.exhausted != nil { return admission.rejectForSpace(client) }
    let (transaction, source) = (transaction(of: client), call.source)
    if transaction.isAborted { return true }
    if transaction.scripts.lacksSource(of: call) {
      guard transaction.scripts.sourceBytes + source.bytes.count <= ScriptBatch.sourceBytesMax
      else {
        return client.reject {
          $0.appendError("ERR the transaction calls more than 16 MiB of different scripts")
        }
      }
      if source.transactionCount == 0 {
        guard client.mayRetain(source.bytes.count, besides: transaction.scripts.sourceBytes) else {
          return false
        }
        clients.retainedBytes += source.bytes.count
      }
      source.transactionCount += 1
    }
    transaction.scripts.add(call, arguments)
    return true
  }

  /// Also applies now what later commands of the transaction depend on: SCRIPT and SELECT.
  private func admitsServerCommand(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    guard runner.isQueueable(command) else {
      return client.reject { $0.appendError("ERR Command not allowed inside a transaction") }
    }
    if arguments.equals(0, "SCRIPT"), arguments.count == 3, arguments.equals(1, "LOAD"),
      scripts.refusal(of: arguments[2]) == nil,
      Script.compileError(in: arguments[2]) == nil
    {
      cache(arguments[2], for: client)
    } else if arguments.equals(0, "SCRIPT"), arguments.equals(1, "FLUSH") {
      transaction(of: client).scriptsSinceFlush = []
    }
    if command.name == "select" {
      client.queuedDatabase =
        (try? Databases.selected(by: arguments, on: client.port)) ?? client.database
    }
    return true
  }

  /// Whether a command's keys can be part of the transaction; if not, rejects it.
  private func isInShard(
    _ command: Command, _ arguments: borrowing Arguments, for client: ClientConnection
  ) -> Bool {
    let transaction = transaction(of: client)
    var own: Destination = cluster.table.shards.count == 1 ? .shard(0) : .severalShards
    if command.hasKeySpec {
      guard let destination = router.destination(of: command, arguments, for: client) else {
        return false
      }
      own = destination
      if client.port == .cluster, command.hasKeys { transaction.note(command.slot(of: arguments)) }
    }
    if transaction.crossesSlots || include(own, in: transaction, of: client) { return true }
    return client.reject {
      !command.hasKeySpec ? Refusals.everyShard(command, &$0) : Refusals.crossShard(&$0)
    }
  }

  // MARK: - WATCH

  /// Asks the keys' shard for their versions.
  func watch(_ arguments: borrowing Arguments, for client: ClientConnection) -> Bool {
    guard !client.flags.contains(.multi) else {
      client.respond { $0.appendError("ERR WATCH inside MULTI is not allowed") }
      return true
    }
    let command = Command.named(arguments[0])!
    let transaction = transaction(of: client)
    guard let own = router.destination(of: command, arguments, for: client) else {
      // After MOVED the client repeats its WATCH at the other node.
      if cluster.host.leader(of: UInt32(cluster.table.shard(of: KeySlot(arguments[1])))) == nil {
        transaction.missWatch()
      }
      return true
    }
    guard include(own, in: transaction, of: client) else {
      client.reject { Refusals.crossShard(&$0) }
      return true
    }
    var keys: [[UInt8]] = []
    for position in command.keyPositions(of: arguments) {
      keys.append([UInt8](copying: arguments[position]))
    }
    let byteCount = keys.reduce(0) { $0 + $1.count + ClientTransaction.itemBytes }
    if reservations.pauses(client, watching: keys, isFirst: transaction.watchedCount == 0) {
      return false
    }
    guard fits(byteCount, for: client) else { return true }
    guard let sequence = router.submit(.write, to: own, for: client, { PackedCommand.watch(keys) })
    else { return false }
    // A later read must not be older than the watched versions, so nothing overtakes a WATCH.
    client.wait(
      for: .shard(
        sequence: sequence,
        onReply: { [self, unowned client] in completeWatch(sequence, keys, $0, for: client) },
        onFailure: transaction.missWatch))
    return true
  }

  private func completeWatch(
    _ sequence: UInt64, _ keys: [[UInt8]], _ reply: RawSpan, for client: ClientConnection
  ) {
    guard let versions = RESPReader.integers(reply), versions.count == keys.count else {
      transaction(of: client).missWatch()
      return client.complete(sequence, reply)
    }
    update(client) {
      for (key, version) in zip(keys, versions) {
        $0.watch(key, in: cluster.table.slot(of: key.rawSpan), version: version)
      }
    }
    let ok = clients.compose { $0.appendOK() }
    client.complete(sequence, ok.rawSpan)
  }

  // MARK: - EXEC

  func execute(for client: ClientConnection) -> Bool {
    guard client.flags.contains(.multi) else {
      client.respond { $0.appendError("ERR EXEC without MULTI") }
      return true
    }
    let transaction = transaction(of: client)
    let version = client.session.version
    if transaction.isAborted || transaction.crossesSlots || transaction.hasMissedWatch {
      discard(for: client)
      client.respond {
        if transaction.isAborted {
          $0.appendError("EXECABORT Transaction discarded because of previous errors.")
        } else if transaction.crossesSlots {
          Refusals.crossSlot(&$0)
        } else {
          $0.appendNullArray(version)
        }
      }
      return true
    }
    if client.pausesForDeferredCommands() { return false }
    if transaction.hasMessages, transaction.scripts.needs.contains(.publishing) {
      update(client) { $0.moveMessagesToShard(parser, version) }
    }
    if transaction.hasMessages, client.node.pubSub.pausesForOrder(client) { return false }
    let pending = PendingTransaction(steps: transaction.steps)
    guard let destination = destination(of: transaction) else {
      discard(for: client)
      runWithoutShard(pending, for: client)
      return true
    }
    guard
      let sequence = scripts.submit(
        transaction.scripts, .write, to: destination, for: client,
        isPipelinable: transaction.watchedCount == 0,
        { transaction.builder.finish(version) }
      )
    else { return false }
    let isWatching = transaction.watchedCount > 0
    if isWatching || !pending.hasOnlyShardCommands {
      client.wait(
        for: .shard(
          sequence: sequence,
          onReply: { [self, unowned client] reply in
            if isWatching { reservations.ended(for: client, hasFailed: RESPReader.isNull(reply)) }
            if pending.hasOnlyShardCommands { return client.complete(sequence, reply) }
            // Server commands may inspect shards, which is not allowed during a completion.
            client.continueAsTask(sequence)
            complete(sequence, pending, [UInt8](copying: reply), for: client)
          }))
    }
    for key in transaction.reads { tracking.track(key.rawSpan, for: client) }
    drop(for: client)
    return true
  }

  private func runWithoutShard(_ pending: PendingTransaction, for client: ClientConnection) {
    if runner.needsPreparation(pending.requests, for: client) {
      return complete(client.waitForTask(), pending, Array("*0\r\n".utf8), for: client)
    }
    client.respond { reply in
      reply.appendArray(pending.steps.count)
      for request in pending.requests { runner.run(request, for: client, &reply) }
    }
  }

  /// Completes EXEC in a later iteration, by merging the shard's replies with those of the server
  /// commands.
  private func complete(
    _ sequence: UInt64, _ pending: PendingTransaction, _ shardReply: [UInt8],
    for client: ClientConnection
  ) {
    // Nothing runs, on any node, if the shard has aborted the transaction.
    let requests = RESPReader.arrayStart(shardReply.rawSpan) == nil ? [] : pending.requests
    runner.prepare(requests, for: client) { [weak client] commands in
      client?.completeBarrier(sequence) { client, whole in
        var commands = commands.makeIterator()
        pending.append(shardReply.rawSpan, to: &whole) { commands.next()?(client, &$0) }
      }
    }
  }
}
