public import CycladesTransport
public import Logging

/// A client for a Cyclades cluster that applies writes exactly once across failovers.
///
/// ```swift
/// let client = try await StoreClient.connect(
///   to: ["10.0.0.1:7001", "10.0.0.2:7001"], logger: logger)
/// try await client.set("greeting", "hello")
/// let visits = try await client.increment("visits")
/// let fields = try await client.send("HGETALL", "user:1000")
/// await client.close()
/// ```
///
/// The client learns which node leads each shard, follows leaders through failovers, shard moves
/// and membership changes, and pipelines the commands of all tasks over one connection per node.
/// Every command that writes keys has a sequence number in a session, which the shard uses to
/// deduplicate it. A write can therefore be retried after a lost connection or a failed leader, and
/// still runs exactly once. Its outcome is unknown only if ``StoreClientConfiguration/timeout``
/// expires before a reply arrives, and the error says so.
///
/// Commands that a task awaits one by one take effect in that order; concurrent commands take
/// effect in any order. An error's ``StoreClientError/outcome`` distinguishes *done*, *not done*
/// and *unknown*. Commands that depend on connection state (MULTI, SUBSCRIBE, SELECT) or may block
/// (BLPOP) are refused. Use ``transaction(_:)`` instead of MULTI.
///
/// The client is an actor that runs on the reactor (event loop) of its connections. Pass one of
/// yours, or it starts its own thread. Any task may use it.
public actor StoreClient {
  /// The executor of the client and its connections.
  public nonisolated let executor: ReactorExecutor
  /// The reactor thread that the client started itself, if any.
  let ownThread: ReactorGroup?
  let configuration: StoreClientConfiguration
  let logger: Logger

  var topology = Topology()
  var commands = CommandTable(.null)
  var links: [NodeAddress: NodeLink] = [:]
  /// All pending calls, by ID.
  var calls: [UInt64: Call] = [:]
  private var lastID: UInt64 = 0
  var isRefreshing = false
  private var isTicking = false
  var isClosed = false
  let seeds: [NodeAddress]
  /// The client's counters.
  public internal(set) var statistics = StoreClientStatistics()
  /// The round-robin counter for calls that can go to any node.
  var roundRobin = 0

  private init(
    _ seeds: [NodeAddress], on executor: ReactorExecutor, owning thread: ReactorGroup?,
    _ configuration: StoreClientConfiguration, _ logger: Logger
  ) {
    self.seeds = seeds
    self.executor = executor
    ownThread = thread
    self.configuration = configuration
    self.logger = logger
  }

  deinit {
    if let ownThread { Task.detached { await ownThread.shutdown() } }
  }

  /// The client runs on the thread of its reactor.
  public nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  /// Connects to a cluster through the first of its nodes that answers.
  ///
  /// - Parameters:
  ///   - servers: The client addresses of some nodes, as `host:port`. Prefer the cluster ports: a
  ///     plain port works too, but forwards commands.
  ///   - executor: The reactor to run on. Without one, the client starts its own thread.
  ///   - configuration: The timeouts, credentials and limits.
  ///   - logger: The logger for connection events.
  /// - Throws: ``StoreClientError`` with code `unreachable` if no server answers in time; see
  ///   ``StoreClientConfiguration/timeout``.
  public static func connect(
    to servers: [String], on executor: ReactorExecutor? = nil,
    configuration: StoreClientConfiguration = StoreClientConfiguration(),
    logger: Logger = Logger(label: "cyclades.client")
  ) async throws(StoreClientError) -> StoreClient {
    var seeds: [NodeAddress] = []
    for server in servers {
      guard let address = NodeAddress(server[...]) else {
        throw StoreClientError(
          .unreachable, .notDone, "'\(server)' is not an address of the form host:port")
      }
      seeds.append(address)
    }
    guard !seeds.isEmpty else {
      throw StoreClientError(
        .unreachable, .notDone, "no server address was given; pass at least one host:port")
    }
    var thread: ReactorGroup?
    if executor == nil {
      do {
        thread = try ReactorGroup(count: 1, name: "store-client", logger: logger)
      } catch {
        throw StoreClientError(.unreachable, .notDone, "the client cannot start: \(error)")
      }
    }
    let client = StoreClient(
      seeds, on: executor ?? thread!.next(), owning: thread, configuration, logger)
    do throws(StoreClientError) {
      try await client.learn()
    } catch {
      await client.close()
      throw error
    }
    return client
  }

  private func learn() async throws(StoreClientError) {
    for seed in seeds { topology.learn(seed) }
    let deadline = ContinuousClock.now + configuration.timeout
    let slots = try await ask([Array("CLUSTER".utf8), Array("SLOTS".utf8)], by: deadline)
    guard topology.update(slots) else {
      throw StoreClientError(
        .badReply, .notDone, "the server's reply to CLUSTER SLOTS is not a list of shards")
    }
    commands = CommandTable(try await ask([Array("COMMAND".utf8)], by: deadline))
    guard !commands.isEmpty else {
      throw StoreClientError(
        .badReply, .notDone, "the server's reply to COMMAND is not a list of commands")
    }
  }

  private func ask(
    _ words: [[UInt8]], by deadline: ContinuousClock.Instant
  ) async throws(StoreClientError) -> StoreReply {
    do throws(StoreClientError) {
      return try await perform(words, slot: nil, .none, by: deadline).get()
    } catch {
      guard error.code == .timedOut else { throw error }
      let names = seeds.map(\.description).joined(separator: ", ")
      throw StoreClientError(
        .unreachable, .notDone,
        "no server answered within \(configuration.timeout); check that one is running at \(names)")
    }
  }

  /// Closes all connections. Pending calls fail with `closed`. Safe to call more than once.
  public func close() async { await close(because: "the client was closed") }

  private func close(because reason: String) async {
    guard !isClosed else { return }
    isClosed = true
    for call in calls.values { fail(call, .closed, reason) }
    for link in links.values { link.task?.cancel() }
    let tasks = links.values.compactMap(\.task)
    links = [:]
    for task in tasks { await task.value }
    // The actor cannot wait for the thread that it runs on.
    if let ownThread { Task.detached { await ownThread.shutdown() } }
  }

  // MARK: - Commands

  /// Sends a command with its arguments and returns the reply.
  ///
  /// The client gets each command's key positions and flags from the cluster, so it needs no
  /// built-in knowledge of the command.
  ///
  /// - Throws: ``StoreClientError``, with code `server` for an error reply.
  public func send(
    _ name: String, _ arguments: any StoreArgument...
  ) async throws(StoreClientError) -> StoreReply {
    try await send(StoreCommand(name, arguments: arguments))
  }

  /// Sends a command; see ``send(_:_:)``.
  public func send(_ command: StoreCommand) async throws(StoreClientError) -> StoreReply {
    let (words, slot, effect) = try route(command)
    let deadline = ContinuousClock.now + configuration.timeout
    return try await perform(words, slot: slot, effect, by: deadline).get()
  }

  /// Pipelines commands and returns their results in the same order. The commands may take effect
  /// in any order, and each succeeds or fails on its own.
  public func sendAll(
    _ commands: [StoreCommand]
  ) async -> [Result<StoreReply, StoreClientError>] {
    let deadline = ContinuousClock.now + configuration.timeout
    var results = [Result<StoreReply, StoreClientError>?](repeating: nil, count: commands.count)
    var started: [(index: Int, reply: PendingReply)] = []
    for (index, command) in commands.enumerated() {
      do throws(StoreClientError) {
        let (words, slot, effect) = try route(command)
        let reply = PendingReply(of: self)
        let call = begin(words, slot: slot, effect, by: deadline) { reply.complete($0) }
        reply.call = call?.id
        started.append((index, reply))
      } catch {
        results[index] = .failure(error)
      }
    }
    for (index, reply) in started { results[index] = await result(of: reply) }
    return results.map { $0! }
  }

  /// Runs commands atomically and exactly once, like MULTI and EXEC in a single request.
  ///
  /// All keys must belong to one hash slot: give them the same `{tag}`. As in Redis, a command that
  /// fails yields ``StoreReply/error(_:)`` at its position, and the other commands still run.
  ///
  /// - Throws: ``StoreClientError``; `crossSlot` when the keys do not belong to one slot.
  public func transaction(
    _ commands: [StoreCommand]
  ) async throws(StoreClientError) -> [StoreReply] {
    var common: Int?
    var words = [Array("EXEC".utf8), Array(String(commands.count).utf8)]
    for command in commands {
      guard let slot = try route(command).slot else {
        throw StoreClientError(
          .unsupported, .notDone,
          "\(command.name) has no key, so it cannot be part of a transaction")
      }
      guard common == nil || common == slot else { throw Self.crossSlot(command) }
      common = slot
      words.append(Array(String(command.words.count).utf8))
      words += command.words
    }
    guard let common else { return [] }
    let deadline = ContinuousClock.now + configuration.timeout
    let reply = try await perform(words, slot: common, .numbered, by: deadline).get()
    guard let replies = reply.array, replies.count == commands.count else {
      throw StoreClientError(.badReply, .done, "unexpected reply to a transaction: \(reply)")
    }
    return replies
  }

  /// The words to send for a command, its hash slot and its effect. Throws if the command must not
  /// be sent.
  func route(
    _ command: StoreCommand
  ) throws(StoreClientError) -> (words: [[UInt8]], slot: Int?, effect: Call.Effect) {
    if Task.isCancelled {
      throw StoreClientError(.cancelled, .notDone, "\(command.name): the task was cancelled")
    }
    guard let entry = commands[command.words[0]] else {
      // Send an unknown command anyway, so that the caller gets the server's error.
      return (command.words, nil, .other)
    }
    if let unsupportedReason = entry.unsupportedReason {
      throw StoreClientError(
        .unsupported, .notDone,
        "\(command.name) cannot be sent by this client: \(unsupportedReason)")
    }
    var slot: Int?
    for position in entry.keys(command.words) where position < command.words.count {
      let own = KeySlot.of(command.words[position])
      guard slot == nil || slot == own else { throw Self.crossSlot(command) }
      slot = own
    }
    let words = entry.concernsAllShards ? Call.toAllShards + command.words : command.words
    if entry.isReadOnly { return (words, slot, .none) }
    return (words, slot, slot != nil && entry.isWrite ? .numbered : .other)
  }

  private static func crossSlot(_ command: StoreCommand) -> StoreClientError {
    StoreClientError(
      .crossSlot, .notDone,
      "the keys of \(command.name) belong to different slots; give them the same {tag}")
  }

  // MARK: - Calls

  /// The future result of a call. Isolated to the client's actor.
  final class PendingReply {
    private unowned let client: StoreClient
    var call: UInt64?
    private var result: Result<StoreReply, StoreClientError>?
    private var waiter: CheckedContinuation<Result<StoreReply, StoreClientError>, Never>?

    init(of client: StoreClient) { self.client = client }

    func complete(_ result: Result<StoreReply, StoreClientError>) {
      client.preconditionIsolated()
      if let waiter {
        waiter.resume(returning: result)
      } else {
        self.result = result
      }
    }

    func wait(_ waiter: CheckedContinuation<Result<StoreReply, StoreClientError>, Never>) {
      client.preconditionIsolated()
      if let result {
        waiter.resume(returning: result)
      } else {
        self.waiter = waiter
      }
    }
  }

  private func perform(
    _ words: [[UInt8]], slot: Int?, _ effect: Call.Effect, by deadline: ContinuousClock.Instant
  ) async -> Result<StoreReply, StoreClientError> {
    let reply = PendingReply(of: self)
    reply.call = begin(words, slot: slot, effect, by: deadline) { reply.complete($0) }?.id
    return await result(of: reply)
  }

  func result(of reply: PendingReply) async -> Result<StoreReply, StoreClientError> {
    guard let id = reply.call else { return await resolution(of: reply) }
    return await withTaskCancellationHandler {
      await resolution(of: reply)
    } onCancel: {
      Task { await self.cancel(id) }
    }
  }

  /// Waits while isolated to the actor. A closure that does not capture the actor would run on
  /// another thread, where it could miss a concurrent reply and leave its caller waiting forever.
  private func resolution(
    of reply: PendingReply
  ) async -> Result<StoreReply, StoreClientError> {
    await withCheckedContinuation { reply.wait($0) }
  }

  private func cancel(_ id: UInt64) {
    if let call = calls[id] { fail(call, .cancelled, "the task was cancelled") }
  }

  /// Starts a call. Returns `nil` if it was refused at once.
  @discardableResult
  func begin(
    _ words: [[UInt8]], slot: Int?, _ effect: Call.Effect, by deadline: ContinuousClock.Instant,
    _ completion: @escaping (Result<StoreReply, StoreClientError>) -> Void
  ) -> Call? {
    if isClosed {
      completion(.failure(StoreClientError(.closed, .notDone, "the client was closed")))
      return nil
    }
    guard calls.count < configuration.commandsMax else {
      completion(
        .failure(
          StoreClientError(
            .overloaded, .notDone,
            "\(calls.count) commands are already waiting for replies; "
              + "send fewer at once or raise commandsMax"
          )))
      return nil
    }
    lastID += 1
    let call = Call(
      id: lastID, words: words, slot: slot, effect: effect, deadline: deadline,
      completion: completion)
    calls[call.id] = call
    tickWhileBusy()
    dispatch(call)
    return call
  }

  /// Fails a call with an error that carries its outcome.
  func fail(
    _ call: Call, _ code: StoreClientError.Code, _ reason: String,
    _ serverError: StoreServerError? = nil
  ) {
    let mayHaveRun = call.mayHaveRun || call.link != nil
    let outcome: StoreClientError.Outcome =
      mayHaveRun && call.effect != .none ? .unknown : .notDone
    complete(
      call, .failure(StoreClientError(code, outcome, "\(call.name): \(reason)", serverError)))
  }

  func complete(_ call: Call, _ result: Result<StoreReply, StoreClientError>) {
    calls[call.id] = nil
    statistics.commands += 1
    call.complete(result)
    guard let number = call.number else { return }
    number.shard.complete(number)
    admitWaiting(number.shard)
  }

  /// Runs the timer for retries and timeouts while calls are pending.
  private func tickWhileBusy() {
    guard !isTicking else { return }
    isTicking = true
    Task { [weak self, executor] in
      while await self?.tick() == true {
        guard (try? await executor.sleep(for: .milliseconds(10))) != nil else {
          // Without the reactor no timer fires and no connection is served.
          await self?.close(because: "the client's reactor has stopped")
          return
        }
      }
    }
  }

  /// Retries the calls that are due, and times out late calls and stalled connections. Returns
  /// false when no call is pending.
  private func tick() -> Bool {
    let now = ContinuousClock.now
    for call in calls.values {
      if call.deadline <= now {
        fail(call, .timedOut, "no reply within \(configuration.timeout)")
      } else if let due = call.retryAt, due <= now {
        call.retryAt = nil
        dispatch(call)
      }
    }
    for link in links.values {
      guard let since = link.stalledSince(now), now - since > configuration.replyTimeout else {
        continue
      }
      logger.debug(
        "closing a connection to an unresponsive server", metadata: ["server": "\(link.address)"])
      link.task?.cancel()
      connectionLost(link)
    }
    isTicking = !calls.isEmpty && !isClosed
    return isTicking
  }
}
