/// The entry points for commands.
extension StoreClient: StoreCommandSender {
  /// Sends a command with its arguments and returns the reply.
  ///
  /// The client gets each command's key positions and flags from the cluster, so it needs no
  /// built-in knowledge of the command. The keys of a command must belong to one shard, except
  /// those of MGET, MSET, DEL, UNLINK, EXISTS and TOUCH, which are then atomic per shard.
  ///
  /// A blocking command, such as BLPOP, waits for as long as its own timeout says. If its task is
  /// cancelled after it has taken an element, it returns the element.
  ///
  /// - Throws: ``StoreClientError``, with code `server` for an error reply.
  @discardableResult
  public nonisolated(nonsending) func send(
    _ name: String, _ arguments: any StoreArgument...
  ) async throws(StoreClientError) -> StoreReply {
    try await send(StoreCommand(name, arguments: arguments))
  }

  /// Sends a command; see ``send(_:_:)``.
  @discardableResult
  @inlinable @inline(__always)
  public nonisolated(nonsending) func send(
    _ command: StoreCommand
  ) async throws(StoreClientError) -> StoreReply {
    // Inlined, because the runtime checks the task's executor after every async call.
    switch await Caller.suspend({ sendIfSmall(command, for: $0) }) {
    case .reply(let reply): return reply
    case .string(let range, let strings): return .bytes(strings.copy(range))
    case let wakeup: return try await finish(command, after: wakeup)
    }
  }

  @usableFromInline nonisolated func sendIfSmall(_ command: StoreCommand, for caller: Caller) {
    guard !isTracing, !Task.isCancelled, let route = table.smallRoute(command) else {
      return caller.wake(.unsent)
    }
    post { $0.append(command, route, for: caller, isLocal: $1) }
  }

  @usableFromInline nonisolated(nonsending) func finish(
    _ command: StoreCommand, after wakeup: Caller.Wakeup
  ) async throws(StoreClientError) -> StoreReply {
    guard case .unsent = wakeup else { return try await result(after: wakeup).get() }
    let route = try route(command)
    let span = startSpan(spanName(of: command))
    let result: CallResult
    if let small = table.smallRoute(command) {
      result = await self.result(
        after: await Caller.suspend { caller in
          post { $0.append(command, small, for: caller, isLocal: $1) }
        })
    } else {
      result = await sendAlone(command, route)
    }
    span.end(result)
    return try result.get()
  }

  @inline(never)
  private nonisolated(nonsending) func sendAlone(
    _ command: StoreCommand, _ route: Route
  ) async -> CallResult {
    if route.isBlocking { return await sendBlocking(command, route) }
    return await submit(Call(command, route))
  }

  /// Runs commands atomically and exactly once, like MULTI and EXEC in a single request.
  ///
  /// The keys may belong to any shards. As
  /// in Redis, a command that fails yields ``StoreReply/error(_:)`` at its position, and the other
  /// commands still run.
  ///
  /// - Throws: ``StoreClientError``.
  public nonisolated(nonsending) func transaction(
    _ commands: [StoreCommand]
  ) async throws(StoreClientError) -> [StoreReply] {
    if commands.isEmpty { return [] }
    var whole = Route(effect: .numbered)
    for command in commands {
      let route = try route(command)
      if route.isBlocking { throw Self.blocks(command) }
      guard let slots = route.slots, !route.isPublish else {
        throw StoreClientError(
          .unsupported, .notDone,
          "\(command.shortName) has no key, so it cannot be part of a transaction")
      }
      whole.firstSlot = whole.firstSlot ?? route.firstSlot
      whole.include(slots)
      if route.needsPlainPort { whole.needsPlainPort = true }
    }
    let span = startSpan("MULTI", batchSize: commands.count)
    let result = await submit(Call(StoreCommand(transaction: commands), whole))
    span.end(result)
    return try result.get().replies(toTransactionOf: commands.count)
  }

  /// Where a command goes. Throws if it must not be sent.
  @inline(never)
  nonisolated func route(_ command: StoreCommand) throws(StoreClientError) -> Route {
    if Task.isCancelled { throw .cancelled(command, .notDone) }
    return try table.route(command)
  }

  static func blocks(_ command: StoreCommand) -> StoreClientError {
    StoreClientError(
      .unsupported, .notDone,
      "\(command.name) may block, so it cannot be part of a pipeline or transaction; send it alone")
  }
}

extension StoreReply {
  func replies(toTransactionOf count: Int) throws(StoreClientError) -> [StoreReply] {
    guard let replies = array, replies.count == count else {
      throw StoreClientError(.badReply, .done, "unexpected reply to a transaction: \(self)")
    }
    return replies
  }
}
