extension StoreClient {
  /// Runs `body` with a connection of its own, on which it can watch keys.
  ///
  /// ```swift
  /// try await client.withConnection { connection in
  ///   while true {
  ///     try await connection.watch("balance")
  ///     let balance = try await connection.send("GET", "balance").integer ?? 0
  ///     let doubled = StoreCommand("SET", "balance", balance * 2)
  ///     if try await connection.transaction([doubled]) != nil { return }
  ///   }
  /// }
  /// ```
  ///
  /// When `body` returns or throws, its keys are unwatched.
  public nonisolated(nonsending) func withConnection<Value, Failure: Error>(
    _ body: nonisolated(nonsending) (StoreConnection) async throws(Failure) -> Value
  ) async throws(Failure) -> Value {
    let connection = StoreConnection(of: self)
    do throws(Failure) {
      let value = try await body(connection)
      await connection.end()
      return value
    } catch {
      await connection.end()
      throw error
    }
  }
}

/// The scope of an optimistic transaction: watch keys, read them, then write unless they changed.
///
/// Get one from ``StoreClient/withConnection(_:)``, and use it from one task at a time. Only WATCH
/// and the transaction that follows it use a dedicated connection. Other commands go through the
/// client, with its retries and exactly-once writes; reads are linearizable, so they are never
/// older than the watch.
public actor StoreConnection: StoreCommandSender {
  private typealias Replies = [Result<StoreReply, StoreServerError>]

  private let client: StoreClient
  /// The connection that watches, from the first WATCH to EXEC or UNWATCH.
  private var connection: DedicatedConnection?
  /// Whether keys were watched on a connection that is gone, and so may have changed unnoticed.
  private var hasLostWatch = false
  private var isBusy = false
  private var isEnded = false

  init(of client: StoreClient) { self.client = client }

  /// Sends a command as ``StoreClient/send(_:)`` does. It runs at once, outside the transaction.
  @discardableResult
  public nonisolated(nonsending) func send(
    _ command: StoreCommand
  ) async throws(StoreClientError) -> StoreReply {
    try await client.send(command)
  }

  /// Makes the next ``transaction(_:)`` conditional on these keys not changing.
  ///
  /// All watched keys and those of the transaction must belong to one shard.
  public func watch(_ keys: any StoreArgument...) async throws(StoreClientError) {
    try await watch(keys: keys)
  }

  /// Watches an array of keys; see ``watch(_:)``.
  public func watch(keys: [any StoreArgument]) async throws(StoreClientError) {
    if keys.isEmpty { return }
    try await exclusively("WATCH") { () async throws(StoreClientError) in
      try await sendWatch(StoreCommand("WATCH", arguments: keys))
    }
  }

  /// Forgets all watched keys.
  public func unwatch() async throws(StoreClientError) {
    try await exclusively("UNWATCH") { await sendUnwatch() }
  }

  /// Runs commands atomically unless a watched key has changed, and forgets all watched keys.
  ///
  /// A command that fails yields ``StoreReply/error(_:)`` at its position, and the others still run.
  ///
  /// - Returns: The replies, or `nil` if nothing was done because a watched key has changed, or may
  ///   have during a failover. Then watch, read and try again.
  /// - Throws: ``StoreClientError``. The server does not deduplicate a transaction with watched
  ///   keys, so its outcome is unknown if the connection is lost just after EXEC was sent.
  public func transaction(
    _ commands: [StoreCommand]
  ) async throws(StoreClientError) -> [StoreReply]? {
    if connection == nil, !hasLostWatch, !isBusy, !isEnded {
      return try await client.transaction(commands)
    }
    return try await exclusively("MULTI", batchSize: commands.count) {
      () async throws(StoreClientError) in
      do throws(StoreClientError) {
        let replies = try await sendTransaction(commands)
        await reset()
        return replies
      } catch {
        await reset()
        throw error
      }
    }
  }

  /// Ends the scope.
  func end() async {
    isEnded = true
    if !isBusy { await sendUnwatch() }
  }

  /// Runs an operation in a span. Two at once would take each other's replies.
  private func exclusively<Value: Sendable>(
    _ name: String, batchSize: Int = 1, _ operation: () async throws(StoreClientError) -> Value
  ) async throws(StoreClientError) -> Value {
    guard !isEnded, !isBusy else {
      let reason =
        isEnded
        ? "the connection is used after withConnection has returned"
        : "another task is using this connection; give each task its own"
      throw StoreClientError(isEnded ? .closed : .unsupported, .notDone, "\(name): \(reason)")
    }
    isBusy = true
    let span = client.startSpan(name, batchSize: batchSize)
    let result: Result<Value, StoreClientError>
    do throws(StoreClientError) {
      result = .success(try await operation())
    } catch {
      result = .failure(error)
    }
    span.end(result)
    if isEnded { await reset() }
    isBusy = false
    return try result.get()
  }

  private func sendWatch(_ watch: StoreCommand) async throws(StoreClientError) {
    // The plain port takes any keys of a shard, and forwards them after a change of leader.
    var search = NodeSearch(
      subject: "WATCH", slot: KeySlot.of(watch.words[1]), prefersPlainPort: true,
      deadline: .now + client.configuration.timeout)
    while true {
      let hasWatched = connection != nil
      if !hasWatched { connection = try await client.acquire(search) }
      search.avoided = connection?.address
      let reply = await exchange([watch], within: client.configuration.replyTimeout)?[0]
      if case .success = reply { return }
      // After a failed WATCH, the server would fail this connection's next EXEC.
      await release(isReusable: false)
      if hasWatched { hasLostWatch = true }
      var failure = "the connection was lost"
      if case .failure(let error) = reply {
        if error.kind != "UNKNOWNOUTCOME" { try await client.checkRetryable(error, "WATCH") }
        failure = error.description
      }
      try await client.pause(search, after: failure)
    }
  }

  private func sendUnwatch() async {
    let limit = client.configuration.replyTimeout
    if case .success = await exchange([StoreCommand("UNWATCH")], within: limit)?[0] {
      await release(isReusable: true)
    }
    await reset()
  }

  private func sendTransaction(
    _ commands: [StoreCommand]
  ) async throws(StoreClientError) -> [StoreReply]? {
    for command in commands { _ = try client.route(command) }
    if hasLostWatch { return nil }
    // EXEC waits for these replies, so that a connection that was lost earlier leaves no doubt.
    let multi = StoreCommand("MULTI")
    let queued = await exchange([multi] + commands, within: client.configuration.replyTimeout)
    try await client.checkRunning("MULTI")
    guard let queued else { return nil }
    for case (let command, .failure(let error)) in zip([multi] + commands, queued) {
      try await client.checkRetryable(error, command.shortName)
      return nil
    }
    switch await exchange([StoreCommand("EXEC")], within: client.configuration.timeout)?[0] {
    case .success(let reply):
      await release(isReusable: true)
      return reply.isNull ? nil : try reply.replies(toTransactionOf: commands.count)
    case .failure(let error) where error.kind != "UNKNOWNOUTCOME":
      try await client.checkRetryable(error, "EXEC")
      return nil
    default:
      try await client.checkRunning("EXEC", .unknown)
      throw StoreClientError(
        .timedOut, .unknown,
        "EXEC: no definite reply arrived; read the keys to learn whether the transaction ran")
    }
  }

  /// Sends commands and returns their replies; `nil` after a failure, a timeout or a cancellation.
  private func exchange(_ commands: [StoreCommand], within limit: Duration) async -> Replies? {
    guard let connection else { return nil }
    connection.send(commands)
    var replies: Replies = []
    while replies.count < commands.count {
      switch await connection.next(within: limit) {
      case .item(.reply(let reply)): replies.append(.success(reply))
      case .item(.failure(let error)): replies.append(.failure(error))
      case .item(.push): continue
      case .timedOut, .cancelled, .closed: return nil
      }
    }
    return replies
  }

  private func release(isReusable: Bool) async {
    if let connection = connection.take() {
      await client.release(connection, isReusable: isReusable)
    }
  }

  private func reset() async {
    hasLostWatch = false
    await release(isReusable: false)
  }
}
