import CycladesTransport

/// A blocking command, whose timeout runs on across attempts.
private struct BlockingCommand {
  private var words: [[UInt8]]
  private let timeoutPosition: Int
  /// The length of the timeout's unit: streams count milliseconds, all others seconds.
  private let unit: Duration
  /// When the wait ends; `nil` for never, and for a timeout that the server will reject.
  private var end: ContinuousClock.Instant?
  /// By how much the server's clock may run ahead during the wait.
  private var tolerance = Duration.milliseconds(10)
  /// Whether it is an XREAD from `$`, which a second attempt would take to mean a later entry.
  let readsFromEnd: Bool

  init(_ command: StoreCommand, _ entry: CommandTable.Entry) {
    let slices = command.words
    words = slices.map(Array.init)
    timeoutPosition = entry.timeoutPosition(slices)!
    unit = entry.streams == nil ? .seconds(1) : .milliseconds(1)
    let ids = words.suffix(entry.streams == nil ? 0 : entry.keys(slices).count)
    readsFromEnd = ids.contains([UInt8(ascii: "$")])
    let timeout = Double(String(decoding: words[timeoutPosition], as: UTF8.self)) ?? 0
    if timeout > 0, timeout < 1e9 {
      end = .now + unit * timeout
      tolerance += unit * timeout / 100
    }
  }

  /// Whether a null reply is that of the timeout. A node that stops may send one earlier.
  var hasTimedOut: Bool { end.map { $0 - tolerance <= .now } ?? false }

  /// The command with the time that remains, and at least a millisecond, because 0 means for ever.
  mutating func remainder() -> StoreCommand {
    if let end {
      let count = max(end - .now, .milliseconds(1)) / unit
      let text = unit == .seconds(1) ? String(count) : String(Int(count.rounded(.up)))
      words[timeoutPosition] = Array(text.utf8)
    }
    return StoreCommand(words: words)
  }
}

/// Blocking commands. Sessions do not take them, so one that writes is sent again only when the
/// server has said that it did nothing.
extension StoreClient {
  func sendBlocking(_ command: StoreCommand, _ route: Route) async -> CallResult {
    defer { statistics.commands += 1 }
    do throws(StoreClientError) {
      return .success(try await block(command, route))
    } catch {
      return .failure(error)
    }
  }

  private func block(
    _ command: StoreCommand, _ route: Route
  ) async throws(StoreClientError) -> StoreReply {
    let (name, isRead) = (command.name, route.effect == .none)
    var blocking = BlockingCommand(command, table[command]!)
    var attempt = command
    var search = NodeSearch(
      subject: name, slot: route.slots?.lowerBound, prefersPlainPort: route.needsPlainPort,
      deadline: .now + configuration.timeout)
    while true {
      let connection = try await acquire(search)
      let (start, address) = (ContinuousClock.now, connection.address)
      let item = await wait(for: attempt, on: connection, isRead: isRead)
      var (failure, hasWaited) = ("\(address) stopped answering or lost contact", true)
      switch item {
      case .reply(let reply) where !reply.isNull || blocking.hasTimedOut: return reply
      case .reply: break
      case .failure(let error) where error.kind != "UNKNOWNOUTCOME":
        try checkRetryable(error, name)
        (failure, hasWaited) = (error.description, false)
      default:
        if isRead { break }
        let remark = "; the node puts back a popped element unless it has failed"
        try checkRunning(name, .unknown, remark)
        throw StoreClientError(
          .timedOut, .unknown,
          "\(name): \(failure) while the command was blocked, so it may have taken an element; "
            + "use BLMOVE or a consumer group where none may be lost")
      }
      try checkRunning(name)
      if hasWaited, blocking.readsFromEnd {
        throw StoreClientError(
          .timedOut, .notDone,
          "\(name): \(failure), and another read from $ could skip entries; read from an ID")
      }
      // Time spent blocked is not time spent looking for a node.
      if .now - start > configuration.replyTimeout {
        search.deadline = .now + configuration.timeout
      }
      search.avoided = address
      try await pause(search, after: failure)
      attempt = blocking.remainder()
    }
  }

  /// Sends a command, waits for its reply (`nil` if none came), and releases the connection.
  ///
  /// A cancelled write goes on waiting until the server says whether it took an element.
  private func wait(
    for command: StoreCommand, on connection: DedicatedConnection, isRead: Bool
  ) async -> ReplyParser.Item? {
    var wasInterrupted = false
    connection.send([command])
    let supervisor = Task {
      guard await waitForFailure(of: connection.address), !Task.isCancelled else { return }
      wasInterrupted = true
      await unblock(connection)
    }
    let arrival = await withTaskCancellationHandler {
      await connection.next(within: nil, isCancellable: isRead)
    } onCancel: {
      if !isRead { Task { await self.unblock(connection) } }
    }
    supervisor.cancel()
    if Task.isCancelled { wasInterrupted = true }
    let item: ReplyParser.Item? = if case .item(let item) = arrival { item } else { nil }
    // A late CLIENT UNBLOCK must not hit the next command.
    await release(connection, isReusable: item != nil && !wasInterrupted)
    return item
  }

  /// Returns true when a node is silent or cut off, and false when cancelled. A blocked connection
  /// answers nothing, so this asks over the shared one.
  private func waitForFailure(of node: NodeAddress) async -> Bool {
    var health = NodeHealth()
    while (try? await executor.sleep(for: configuration.replyTimeout)) != nil {
      let result = await perform([Call(health.probe, Route(effect: .none), at: node)])[0]
      if Task.isCancelled { break }
      if case .failure(let error) = result, error.code == .timedOut { return true }
      if health.isCutOff(after: try? result.get()) { return true }
    }
    return false
  }

  /// Ends a wait at the server, which then replies with an element or null. A user that may not run
  /// CLIENT UNBLOCK half-closes instead, which loses no element either but gives no such proof.
  private func unblock(_ connection: DedicatedConnection) async {
    let deadline = ContinuousClock.now + configuration.replyTimeout
    var isUnblocked = false
    while !isUnblocked, let id = await connection.id, await connection.isQuiet {
      let command = StoreCommand("CLIENT", "UNBLOCK", id)
      let call = Call(command, Route(effect: .none), at: connection.address)
      guard case .success(let reply) = await perform([call], by: deadline)[0], .now < deadline
      else { break }
      isUnblocked = reply.integer == 1
      // The command may not have reached the server yet.
      if !isUnblocked { try? await executor.sleep(for: .milliseconds(2)) }
    }
    if !isUnblocked { await connection.finish() }
    await connection.close(after: isUnblocked ? configuration.timeout : configuration.replyTimeout)
  }
}
