import CycladesPlanted
import CycladesReplication
import CycladesStore
import CycladesTransport
import DequeModule
import Logging

/// One client connection: parses requests in place, hands each to the node, and sends the replies
/// in order.
///
/// ```
///  bytes -> parse -> server command -> respond -------------------------+
///                 -> one shard      -> host -> complete -> ReplyQueue --+-> send queue
///                 -> several shards -> CommandSequencer -> ReplyQueue --+
/// ```
///
/// While it has a ``ReadPause``, it leaves unparsed input with the transport. It lives on the
/// reactor's thread.
final class ClientConnection {
  /// How many small commands start between two checks of the window, which they may overshoot by
  /// that much. While replies are large every command is checked, or thousands of clients would
  /// each overshoot by megabytes.
  private static let commandsPerCheck = 16
  private static let smallReplyBytes = 1024
  private static let smallRequestBytes = 512
  /// How much input a paused client may send ahead before the socket is no longer read.
  private static let unparsedBytesMax = 64 << 10
  /// What a client may retain however much the others do.
  private static let guaranteedRetainedBytes = 16 << 10

  let id: UInt64
  let connection: ConnectionID
  let port: ClientPort
  let address: String
  let isOnLoopback: Bool
  let connectedAt: Instant
  /// Dispatches commands. The reference is strong for speed; the node drops the client when it
  /// closes.
  let node: StoreNode
  let clients: Clients
  let reactor: Reactor
  private let traffic: Traffic

  var session = ClientSession()
  var flags: ClientFlags = []
  /// The database of a SELECT that is queued in a transaction.
  var queuedDatabase: Int?
  /// The latest command; `nil` if the latest request was not a known command.
  private(set) var lastCommand: Command?
  /// The subcommand of the latest command, if it has subcommands.
  private(set) var lastSubcommand = ""
  private(set) var lastRequestAt: Instant

  private let guardedReplies = Guarded(ReplyQueue())
  var replies: ReplyQueue {
    _read { yield guardedReplies.value }
    _modify { yield &guardedReplies.value }
  }
  private let guardedOrder = Guarded(ProgramOrder())
  var order: ProgramOrder {
    _read { yield guardedOrder.value }
    _modify { yield &guardedOrder.value }
  }
  let hasStrictOrder: Bool
  /// Whether another request follows the current one in the input.
  private(set) var isPipelining = false
  /// Whether its last pipeline had keys of several shards, as the next one then probably has.
  var pipelinesAcrossShards = false
  /// False once one of its scripts could not share a transaction.
  var pipelinesScripts = true
  var window: ReplyWindow
  var slowReader = SlowReader()
  /// Commands and parts of commands that were submitted to shards and have not completed.
  private(set) var submittedCount = 0
  var writeShare = WriteThrottle.Share()
  private var deferred = DeferredCommands()
  /// An upper bound on the bytes of pushes that the client has not read.
  private var pushedBytes = 0

  private(set) var pause: ReadPause?
  private var barrier: Barrier?
  /// The lookup for the current command has finished.
  private var isLookupDone = false
  /// How much of the unparsed input had arrived before the last wait for invalidations began.
  private var caughtUpBytes = 0
  private var awaitsInvalidations = false
  /// How far an incomplete request has been parsed.
  private var partialRequest = RequestProgress()
  /// Whether a pause has left requests unparsed.
  private var hasUnparsedInput = false
  /// Whether the client has shut down its sending side.
  private(set) var hasInputEnded = false
  /// Whether the server has dropped the connection, as CLIENT KILL does.
  private(set) var isKilled = false
  /// Whether no more requests are read; the connection closes after the last reply.
  private var isEnding = false

  private struct DeferredCommands {
    var queue: Deque<(byteCount: Int, run: (inout Reply) -> Void)> = []
    var byteCount = 0
    var isRunning = false
  }

  init(id: UInt64, connection: ConnectionID, port: ClientPort, clients: Clients, node: StoreNode) {
    self.id = id
    self.connection = connection
    self.port = port
    self.clients = clients
    self.node = node
    reactor = clients.cluster.reactor
    traffic = clients.statistics.traffic
    let peer = reactor.peerAddress(connection)
    address = peer?.description ?? "?"
    isOnLoopback = peer?.isLoopback == true
    connectedAt = reactor.now
    lastRequestAt = connectedAt
    window = ReplyWindow(clients.windowLimits)
    let configuration = clients.cluster.configuration
    hasStrictOrder =
      port == .plain && configuration.pipelineOrder == .connection
      && !planted("unorderedPipeline")
    // The first reply to a client that has exited causes a reset. The rest of its pipeline must run.
    reactor.outliveReset(connection, true)
  }

  /// The number of commands whose replies have not been sent.
  var pendingCount: Int { replies.count }

  /// The database of the current command.
  var database: Int { queuedDatabase ?? session.database }

  /// Whether its commands keep their order across shards.

  /// Whether the connection has not been reported closed.
  var isRegistered: Bool { clients[connection] === self }

  // MARK: - Requests

  /// Parses and starts as many requests as have arrived and may start now.
  func received(_ bytes: RawSpan) -> Progress {
    lastRequestAt = reactor.now
    if slowReader.backlog == nil { return parse(bytes) }
    appendToBacklog(bytes)
    return Progress(consumed: bytes.byteCount)
  }

  func parse(_ bytes: RawSpan) -> Progress {
    hasUnparsedInput = false
    if pushedBytes > 0, reactor.queuedBytes(connection) == 0 { pushedBytes = 0 }
    // After a stall, drop the buffered commands of a client that has disconnected: it may have
    // retried elsewhere.
    if clients.stallDetector.isInputStale(at: reactor.now), reactor.hasEnded(connection) {
      isEnding = true
    }
    defer { closeIfDone() }
    var isAuthenticated = flags.contains(.authenticated)
    var parser = isAuthenticated ? clients.parser : clients.unauthenticatedParser
    var progress = partialRequest
    partialRequest = RequestProgress()
    var consumed = 0
    var requestCount = 0
    defer {
      traffic.totals.requests += requestCount
      if requestCount > 1, hasStrictOrder { traffic.pipelinedCount += requestCount }
      traffic.totals.receivedBytes += consumed
      caughtUpBytes = max(0, caughtUpBytes - consumed)
    }
    var unchecked = 0
    while consumed < bytes.byteCount {
      guard !isEnding else { break }
      if unchecked == 0 || pause != nil {
        guard mayStart(bytes.byteCount - consumed) else { return Progress(consumed: consumed) }
        let areRepliesSmall = clients.replyBudget.typicalReplyBytes <= Self.smallReplyBytes
        unchecked = areRepliesSmall ? Self.commandsPerCheck : 1
      }
      let rest = bytes.extracting(consumed..<bytes.byteCount)
      switch parser.parse(rest, from: &progress) {
      case .request(let byteCount):
        let arguments = parser.arguments(of: rest)
        let pendingBefore = replies.count
        let request = rest.extracting(0..<byteCount)
        isPipelining = byteCount < rest.byteCount
        if flags.contains(.tracking), consumed + byteCount > caughtUpBytes {
          caughtUpBytes = bytes.byteCount
          if pausesForInvalidations() { return Progress(consumed: consumed) }
        }
        guard arguments.count == 0 || execute(arguments, request) else {
          return Progress(consumed: consumed)
        }
        consumed += byteCount
        requestCount += 1
        if session.suppressedReplyCount > 0 { countSuppressedReply() }
        if flags.contains(.authenticated) != isAuthenticated {
          isAuthenticated.toggle()
          parser = isAuthenticated ? clients.parser : clients.unauthenticatedParser
        }
        if !isAuthenticated { node.unauthenticatedRequestEnded(of: self) }
        // A reply that was sent at once may have been large.
        let isSmall = byteCount <= Self.smallRequestBytes && replies.count > pendingBefore
        unchecked = isSmall ? unchecked - 1 : 0
      case .incomplete(let needs):
        partialRequest = progress
        return Progress(consumed: consumed, needs: needs)
      case .violation(let violation):
        clients.statistics.counters.protocolErrors += 1
        lastCommand = nil
        let names = isAuthenticated && violation.isOversized
        respond {
          names
            ? $0.appendError("ERR \(violation): above --max-value (proto-max-bulk-len)")
            : $0.append(violation)
        }
        isEnding = true
      }
    }
    return Progress(consumed: bytes.byteCount)
  }

  /// Starts one command. Returns false if it must wait, which leaves it unparsed.
  private func execute(_ arguments: borrowing Arguments, _ request: RawSpan) -> Bool {
    guard var command = Command.named(arguments[0]), port != .sentinel || command.isSentinelCommand
    else {
      lastCommand = nil
      if arguments.equals(0, "POST") || arguments.equals(0, "HOST:") {
        // Cross-protocol scripting: a web page can make a browser send commands in an HTTP body.
        node.refusedHTTP(from: address)
        isEnding = true
      } else {
        reject { $0.appendUnknownCommand(arguments) }
      }
      return true
    }
    if lastCommand !== command { lastCommand = command }
    if !command.subcommands.isEmpty {
      lastSubcommand =
        arguments.count > 1 ? String(arguments.string(1).prefix(32)).lowercased() : ""
      command = command.executor(of: lastSubcommand)
    }
    if flags.contains(.awaitsUsers), let isDone = node.interceptAtStartup(command, from: self) {
      return isDone
    }
    return node.dispatch(command, arguments, request, from: self)
  }

  /// Applies CLIENT REPLY to the next command.
  private func countSuppressedReply() {
    if session.suppressedReplyCount < .max { session.suppressedReplyCount -= 1 }
    replies.isSilent = session.suppressedReplyCount > 0
  }

  /// Whether the connection may retain `more` bytes on top of `retained`; if not, rejects the
  /// command.
  ///
  /// MULTI queues and subscriptions have limits per client, but thousands of clients would still
  /// exhaust memory.
  func mayRetain(_ more: Int, besides retained: Int) -> Bool {
    if retained + more <= Self.guaranteedRetainedBytes { return true }
    if clients.retainedBytes + more <= clients.retainedBytesMax { return true }
    clients.statistics.counters.refusals += 1
    return reject {
      $0.appendError(
        "OOM this node's memory for queued transactions and subscriptions is exhausted")
    }
  }

  // MARK: - Pausing

  /// Whether the current command is a blocking one, such as BLPOP.
  var isBlocked: Bool {
    if case .blocked = barrier { true } else { false }
  }

  /// Whether CLIENT PAUSE, a write hold or eviction delays the next command.
  var isHeldBack: Bool {
    switch pause {
    case .admission, .eviction: true
    default: false
    }
  }

  private var isInClientPause: Bool {
    if case .admission(let admission) = pause { admission.isPaused } else { false }
  }

  private func mayStart(_ unparsed: Int) -> Bool {
    guard pause == nil else {
      hasUnparsedInput = true
      if unparsed > Self.unparsedBytesMax, slowReader.backlog == nil {
        reactor.pauseReading(connection)
        if case .blocked(let sequence, _) = barrier { readOn(whileBlockedOn: sequence) }
      }
      return false
    }
    let budget = clients.replyBudget
    if window.isOpen(load, typicalReplyBytes: budget.typicalReplyBytes), !budget.holds(back: self) {
      return true
    }
    pauseReading(.window)
    watchSlowReader()
    return false
  }

  private var load: ReplyWindow.Load {
    ReplyWindow.Load(
      pendingCount: replies.count, parkedBytes: replies.parkedBytes + deferred.byteCount,
      queuedBytes: reactor.queuedBytes(connection))
  }

  /// Leaves the current request, and all after it, unparsed.
  func pauseReading(_ reason: ReadPause) {
    pause = reason
    hasUnparsedInput = true
    // CLIENT PAUSE may last long, so the socket is still read to notice a disconnect. Write holds
    // are short, and must not drop the commands of a client that has only shut down its sending
    // side.
    if !isInClientPause, slowReader.backlog == nil { reactor.pauseReading(connection) }
  }

  /// Pauses the current command for one lookup at other nodes, unless `isKnown`. Returns whether it
  /// paused.
  ///
  /// - Parameter lookUp: starts the lookup, and calls back in a later iteration.
  func pausesForLookup(unless isKnown: Bool, _ lookUp: (@escaping () -> Void) -> Void) -> Bool {
    let hasLookedUp = isLookupDone
    isLookupDone = false
    if isKnown || hasLookedUp { return false }
    pauseReading(.lookup)
    lookUp { [weak self] in
      self?.isLookupDone = true
      self?.resumeIfPossible()
    }
    return true
  }

  /// Pauses until the invalidations for all writes that were acknowledged so far are queued. Returns
  /// whether it paused.
  private func pausesForInvalidations() -> Bool {
    guard node.mayOweInvalidations else { return false }
    pauseReading(.invalidations)
    awaitsInvalidations = true
    node.waitForInvalidations { [weak self] in
      self?.awaitsInvalidations = false
      self?.resumeIfPossible()
    }
    return true
  }

  /// Pauses the current command until the deferred ones have run. Returns whether it paused.
  func pausesForDeferredCommands() -> Bool {
    if deferred.queue.isEmpty { return false }
    pauseReading(.pendingReplies)
    return true
  }

  /// Starts no command after the current one until that has completed.
  func wait(for barrier: Barrier) {
    self.barrier = barrier
    pause = .barrier
    // A blocking command may wait for ever, so the socket is still read, and a disconnect closes it.
    isBlocked ? reactor.outliveReset(connection, false) : reactor.pauseReading(connection)
  }

  /// Reserves the reply of a command that needs work outside the shards, and waits for
  /// `completeBarrier`.
  func waitForTask() -> UInt64 {
    let sequence = replies.expect(pendingCommand(for: .shard(0), isWrite: false, byteCount: 0))
    wait(for: .task(sequence: sequence))
    return sequence
  }

  /// Keeps a barrier up for work that follows its shard's reply; call from its `onReply`.
  func continueAsTask(_ sequence: UInt64) { barrier = .task(sequence: sequence) }

  /// Whether the connection is open and still waits for this command.
  func isWaiting(for sequence: UInt64) -> Bool { barrier?.sequence == sequence && isRegistered }

  /// Lifts the barrier of a blocking command, which its handler then completes.
  func unblock() {
    barrier = nil
    reactor.outliveReset(connection, true)
  }

  /// Resumes parsing if the reason for the pause is gone.
  func resumeIfPossible() {
    switch pause {
    case nil: return
    case .window:
      let budget = clients.replyBudget
      guard window.mayReopen(load, typicalReplyBytes: budget.typicalReplyBytes),
        !budget.holds(back: self)
      else { return watchSlowReader() }
    case .order(let destination, let kind):
      guard order.path(for: destination, kind, isStrict: hasStrictOrder) != .hold else { return }
    case .pendingReplies:
      guard replies.isEmpty else { return }
    case .lookup:
      guard isLookupDone else { return }
    case .messages:
      guard order.messagePath == .idle else { return }
    case .invalidations:
      if awaitsInvalidations { return }
    case .barrier:
      guard barrier == nil else { return }
      // The transport offers buffered input again only to a connection that had paused reading.
      reactor.pauseReading(connection)
    case .eviction:
      guard clients.throttle.hasTurn(self) else { return }
    case .admission(let admission):
      guard admission.heldBack == nil else { return }
      reactor.pauseReading(connection)
    }
    pause = nil
    reactor.resumeReading(connection)
    scheduleBacklog()
  }

  // MARK: - Replies

  /// Queues a reply that is known now, after all pending ones.
  func respond(_ write: (inout Reply) -> Void) {
    let reply = clients.compose(write)
    if RESPReader.isError(reply.rawSpan) {
      clients.statistics.record(error: reply.rawSpan, of: lastCommand?.code)
    }
    if replies.isSilent { return }
    enqueue(reply)
  }

  /// Queues bytes after all pending replies, whatever CLIENT REPLY says.
  func enqueue(_ bytes: [UInt8]) {
    replies.append(bytes.rawSpan) { send($0) }
  }

  @inline(__always)
  private func send(_ bytes: RawSpan) {
    traffic.totals.sentBytes &+= bytes.byteCount
    reactor.send(connection, copying: bytes)
  }

  /// Responds with the reason why the current command does not start, and aborts its transaction.
  ///
  /// - Returns: false, for callers that check whether it may start.
  @discardableResult
  func reject(_ write: (inout Reply) -> Void) -> Bool {
    abortTransaction()
    if let lastCommand { clients.statistics.times.value.rejected(lastCommand.code) }
    respond(write)
    return false
  }

  /// Makes EXEC fail, if a transaction is open.
  func abortTransaction() {
    if flags.contains(.multi) { node.abortTransaction(of: self) }
  }

  /// Describes the submission of the current command to a group.
  func pendingCommand(for destination: Destination, isWrite: Bool, byteCount: Int) -> PendingCommand
  {
    var pending = PendingCommand(
      destination: destination, isWrite: isWrite, command: lastCommand!.code, byteCount: byteCount,
      startedAt: reactor.now.nanoseconds)
    if isWrite, clients.throttle.isEnabled {
      clients.throttle.estimateGrowth(
        of: &pending, amplifies: node.amplifies(lastCommand!, of: self))
    }
    return pending
  }

  /// Accounts for a command that is being submitted.
  func began(_ pending: PendingCommand) {
    order.began(pending)
    window.began(pending)
    if pending.isThrottled { clients.throttle.began(pending, of: self) }
    clients.replyBudget.began()
    if case .shard(let group) = pending.destination {
      clients.cluster.rebalancer?.shardLoad?.note(group, isPinned: port == .plain)
    }
    submittedCount += 1
  }

  private func ended(_ pending: PendingCommand, _ sequence: UInt64, _ outcome: Outcome) {
    order.ended(pending, sequence: sequence)
    if order.sequencedCount > 0, order.directCount == 0, pending.destination != .severalShards {
      node.directCommandsEnded(of: self)
    }
    if pending.isWrite, clients.hasTrackers { node.trackedWriteEnded() }
    window.ended(pending)
    if pending.isThrottled { clients.throttle.ended(pending, of: self, isDone: outcome == .done) }
    clients.replyBudget.ended()
    submittedCount -= 1
  }

  /// Accounts for a command that its shard has deferred, and that the sequencer takes over.
  func resequence(_ id: RequestID) {
    if case .shard = order.messagePath { order.messagePath = .anyShard }
    func move(_ pending: inout PendingCommand) {
      order.ended(pending)
      pending.destination = .severalShards
      order.began(pending)
    }
    switch replies.expectation(of: id.sequence) {
    case .nothing: preconditionFailure("a command is deferred before it is completed")
    case .parts(let gather): move(&gather.parts[id.part].pending)
    case .one(var pending):
      move(&pending)
      replies.redirect(id.sequence, pending)
    }
  }

  /// Completes a submitted command, or one part of it. Call `resumeOrClose` after a batch of these.
  func complete(_ id: RequestID, _ outcome: Outcome, _ reply: RawSpan) {
    switch replies.expectation(of: id.sequence) {
    case .nothing: preconditionFailure("a command is completed once")
    case .one(let pending):
      ended(pending, id.sequence, outcome)
      if case .blocked(id.sequence, let handler) = barrier {
        handler.completeAttempt(of: self, outcome, reply)
        break
      }
      recordLatency(of: pending)
      if outcome != .done {
        if case .shard(_, _, let onFailure) = barrier { onFailure() }
        if barrier?.sequence == id.sequence { barrier = nil }
        complete(id.sequence, failure: outcome)
      } else if case .shard(id.sequence, let onReply, _) = barrier {
        barrier = nil
        onReply(reply)
      } else {
        complete(id.sequence, reply)
      }
    case .parts(let gather):
      let pending = gather.parts[id.part].pending
      ended(pending, id.sequence, outcome)
      guard gather.complete(part: id.part, outcome, reply) else { break }
      recordLatency(of: pending)
      clients.statistics.counters.note(gather.outcome)
      let whole = clients.compose { gather.finish(into: &$0) }
      complete(id.sequence, whole.rawSpan)
    }
    // A client that knows only one server looks for another only when its connection closes.
    if outcome == .notDone(.noLeader), port == .plain, !clients.cluster.isServing { end() }
  }

  private func recordLatency(of pending: PendingCommand) {
    clients.statistics.times.value.completed(
      pending.command, startedAt: pending.startedAt, at: reactor.now)
  }

  /// Completes a command with its final reply.
  func complete(_ sequence: UInt64, _ reply: RawSpan) {
    if RESPReader.isError(reply) {
      clients.statistics.record(error: reply, of: replies.command(of: sequence))
    }
    window.recordReply(reply.byteCount)
    clients.replyBudget.recordReply(reply.byteCount)
    replies.complete(sequence, reply) { send($0) }
    if deferred.byteCount > 0 { runDeferredCommands() }
  }

  /// Completes a command with the error for an outcome other than `done`.
  func complete(_ sequence: UInt64, failure: Outcome) {
    clients.statistics.counters.note(failure)
    let error = clients.compose { Refusals.append(failure, to: &$0) }
    complete(sequence, error.rawSpan)
  }

  /// Completes the command of a `task` barrier, unless the client has disconnected meanwhile.
  func completeBarrier(_ sequence: UInt64, _ write: (ClientConnection, inout Reply) -> Void) {
    guard isWaiting(for: sequence) else { return }
    barrier = nil
    let reply = clients.compose { write(self, &$0) }
    complete(sequence, reply.rawSpan)
    resumeOrClose()
  }

  /// Goes on with the next requests, or closes, after commands have completed.
  func resumeOrClose() {
    resumeIfPossible()
    closeIfDone()
  }

  // MARK: - Deferred commands and pushes

  /// Runs a command, such as PUBLISH, once all earlier ones have completed.
  ///
  /// - Parameter byteCount: the memory that it holds until then; more than 0.
  func runInOrder(byteCount: Int, _ run: @escaping (inout Reply) -> Void) {
    deferred.queue.append((byteCount, run))
    deferred.byteCount += byteCount
    replies.expectDeferred()
  }

  private func runDeferredCommands() {
    deferred.isRunning = true
    defer { deferred.isRunning = false }
    while let sequence = replies.nextDeferred {
      let command = deferred.queue.removeFirst()
      deferred.byteCount -= command.byteCount
      let reply = clients.compose(command.run)
      replies.complete(sequence, reply.rawSpan) { send($0) }
    }
  }

  /// Sends an out-of-band message after all pending replies: a RESP2 client takes whatever arrives
  /// for the reply that it awaits, and the confirmation of a subscription must precede its first
  /// message.
  ///
  /// A subscriber that does not read is disconnected, so that messages do not pile up. Neither its
  /// replies nor this message, which may be larger than the limit, count towards that.
  func push(_ message: [UInt8]) {
    if isKilled || slowReader.isLingering { return }
    pushedBytes = min(pushedBytes, reactor.queuedBytes(connection) + replies.parkedBytes)
    guard pushedBytes <= clients.subscriberBytesMax else {
      clients.statistics.counters.slowSubscribers += 1
      clients.cluster.logger.warning(
        "closed a subscriber whose unread messages exceed client-output-buffer-limit",
        metadata: ["client.address": "\(address)"])
      return kill()
    }
    pushedBytes += message.count
    // A client's own message precedes the reply to its PUBLISH. And RESP3 tells pushes from
    // replies, so none has to wait for a blocking command.
    if deferred.isRunning || session.version == .v3 && isBlocked && replies.count == 1 {
      send(message.rawSpan)
    } else {
      enqueue(message)
    }
  }

  // MARK: - Closing

  /// Reads no more requests, and closes once the pending commands have completed.
  ///
  /// - Parameter isResponding: whether the client's own command ends it, whose reply is still to be
  ///   queued.
  func end(isResponding: Bool = false) {
    isEnding = true
    if case .blocked(_, let handler) = barrier {
      // As in Redis, a blocked client gets no error: workers reconnect after a close, but fail on
      // an error.
      if !handler.endAfterAttempt(of: self) { close() }
    } else if !isResponding {
      closeIfDone()
    }
  }

  /// Drops the connection at once, without its pending replies.
  func kill() {
    isKilled = true
    reactor.close(connection, flush: false)
  }

  /// The client has shut down its sending side, but may still read its replies.
  func inputEnded() -> InputEnd {
    hasInputEnded = true
    // A half-close looks like a disconnect, and an element popped for a client that is gone would
    // be lost.
    if isBlocked { return .close }
    // As in Redis, drop the commands of a client that gave up during CLIENT PAUSE.
    if isInClientPause { isEnding = true }
    scheduleBacklog()
    guard isDone, !postponeClose() else { return .keepSending }
    // A flushing close would wait to send close_notify.
    if reactor.isReset(connection) { close() }
    return .close
  }

  /// The connection has closed. Deferred commands still run; completions will find no client.
  func closed() {
    dropBacklog()
    barrier = nil
    for command in deferred.queue { _ = clients.compose(command.run) }
    deferred = DeferredCommands()
    clients.replyBudget.ended(submittedCount)
    clients.throttle.closed(self)
    submittedCount = 0
  }

  /// Whether nothing more will start and nothing is pending.
  private var isDone: Bool {
    replies.isEmpty
      && (isEnding || (hasInputEnded && !hasUnparsedInput && slowReader.backlog == nil))
  }

  private func closeIfDone() {
    if isDone, !postponeClose() { close() }
  }

  private func close() {
    // A flushing close also waits for the client's close, which is needless when nothing is queued.
    let hasOutput = reactor.queuedBytes(connection) > 0 && !reactor.isReset(connection)
    reactor.close(connection, flush: hasOutput)
  }
}
