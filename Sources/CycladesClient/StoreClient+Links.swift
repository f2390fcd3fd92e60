import CycladesTransport
import Logging

/// Connection management: connections open on demand, and reconnect with exponential backoff.
extension StoreClient {
  private static let initialBackoff = Duration.milliseconds(50)
  private static let backoffDoublingsMax = 5

  /// The connection to a node. Opens it if there is none, or if its backoff has expired.
  func link(to address: NodeAddress) -> NodeLink {
    if let link = links[address] {
      if case .failed = link.state, !link.isBackingOff { start(link) }
      return link
    }
    let link = NodeLink(address)
    links[address] = link
    start(link)
    return link
  }

  /// Starts a task that connects and then reads replies until the connection closes.
  ///
  /// The task holds the client weakly, so that an unreferenced client is deallocated and its
  /// connections close.
  private func start(_ link: NodeLink) {
    link.state = .connecting
    link.parser = ReplyParser()
    link.dropOutgoing()
    let (address, executor, configuration, logger) = (link.address, executor, configuration, logger)
    link.task = Task(executorPreference: executor) { [weak self] in
      do {
        var connection = try await configuration.connect(to: address, on: executor)
        await self?.opened(address, connection.writer)
        while let bytes = try await connection.next() {
          try await self?.received(bytes, from: address)
        }
        logger.debug("server closed the connection", metadata: ["server": "\(address)"])
      } catch {
        logger.debug("connection failed", metadata: ["server": "\(address)", "error": "\(error)"])
      }
      await self?.ended(address)
    }
  }

  /// The link that the calling task reads for; `nil` if the task was cancelled, in which case the
  /// link may already have a new task.
  private func ownLink(to address: NodeAddress) -> NodeLink? {
    Task.isCancelled ? nil : links[address]
  }

  private func received(_ bytes: consuming Slice, from address: NodeAddress) throws {
    guard let link = ownLink(to: address) else { return }
    link.progressAt = .now
    link.parser.feed(bytes.span)
    do throws(ReplyParser.Violation) {
      while let item = try link.nextReply() { received(item, on: link) }
    } catch {
      // Do not retry this call: it would get the same reply and break the connection for the others
      // again.
      if let call = link.takeOldest(), !call.isComplete {
        complete(
          call,
          .failure(
            StoreClientError(.badReply, .done, "\(call.name): the reply is unreadable: \(error)")))
      }
      throw error
    }
    if link.isReady { link.failures = 0 }
  }

  private func ended(_ address: NodeAddress) {
    if let link = ownLink(to: address) { connectionLost(link) }
  }

  private func opened(_ address: NodeAddress, _ writer: ConnectionWriter) {
    guard let link = ownLink(to: address) else { return }
    link.state = .ready
    link.writer = writer
    let greeting = Call(configuration.greeting, Route(effect: .none))
    greeting.handler = { [logger] result in
      guard case .failure(let error) = result else { return }
      logger.warning(
        "server rejected HELLO; check the user, password and name",
        metadata: ["server": "\(address)", "error": "\(error)"])
    }
    link.send(greeting)
    writeSoon(link)
    // Route the calls that waited again, because their leaders may have changed.
    for call in link.takeBacklog() { dispatch(call) }
  }

  /// Schedules one write for all requests that are queued by the time it runs.
  func writeSoon(_ link: NodeLink) {
    guard link.writing == nil, let writer = link.writer else { return }
    link.writing = Task { await self.write(link, writer) }
  }

  private func write(_ link: NodeLink, _ writer: ConnectionWriter) async {
    // The task is cancelled when its connection is lost. Bytes queued after that belong to the next
    // connection.
    while !Task.isCancelled, let bytes = link.takeOutgoing() {
      do {
        try await writer.write(bytes)
      } catch {
        // The reader gets the same error and closes the link.
        break
      }
    }
    if !Task.isCancelled { link.writing = nil }
  }

  /// Handles a lost connection. The calls in flight may or may not have run, and are retried where
  /// that is safe.
  ///
  /// - Parameter isUnread: The server has reported that it stopped reading, so none of those calls
  ///   ran.
  func connectionLost(_ link: NodeLink, isUnread: Bool = false) {
    if case .failed = link.state { return }
    let backoff = Self.initialBackoff * (1 << min(link.failures, Self.backoffDoublingsMax))
    // Add jitter, so that clients that lost the same server do not reconnect together.
    link.state = .failed(until: .now + backoff * Double.random(in: 0.5...1))
    link.failures += 1
    statistics.lostConnections += 1
    link.writer = nil
    link.dropOutgoing()
    link.writing.take()?.cancel()
    let sent = link.takeAll()
    let kept = link.takeBacklog()
    guard !isClosed else { return }
    refresh()
    for call in sent where !call.isComplete && call.index != nil {
      call.isInFlight = false
      if !isUnread { call.mayHaveRun = true }
      if call.mayRetry { dispatch(call) } else { retryLater(call) }
    }
    for call in kept where !call.isComplete { dispatch(call) }
  }
}
