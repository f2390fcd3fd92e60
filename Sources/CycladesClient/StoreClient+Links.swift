import CycladesTransport
import Logging

/// The connections of a client: made when they are needed, and again after a pause when they fail.
extension StoreClient {
  private static let firstPause = Duration.milliseconds(50)
  private static let pausesMax = 5

  /// The connection to a node; made when there is none, and when it is time to try again.
  func link(to address: NodeAddress) -> NodeLink {
    if let link = links[address] {
      if case .failed = link.state, !link.isResting { start(link) }
      return link
    }
    let link = NodeLink(address)
    links[address] = link
    start(link)
    return link
  }

  /// Has a task connect, then read replies until the connection ends.
  ///
  /// The task holds the client only while it tells it something: a client that nobody else holds is
  /// gone, and its connections with it.
  private func start(_ link: NodeLink) {
    link.state = .connecting
    link.parser = ReplyParser()
    link.dropOutgoing()
    let (address, executor, logger) = (link.address, executor, logger)
    let (tls, timeout) = (configuration.tls?.naming(address.host), configuration.connectTimeout)
    link.task = Task(executorPreference: executor) { [weak self] in
      do {
        let addresses = try await SocketAddress.resolve(host: address.host, port: address.port)
        var connection = try await Connection.connect(
          to: addresses, on: executor, tls: tls, timeout: timeout)
        await self?.opened(address, connection.writer)
        while let bytes = try await connection.next() {
          try await self?.received(bytes, from: address)
        }
        logger.debug("a server closed the connection", metadata: ["server": "\(address)"])
      } catch {
        logger.debug("a connection ended", metadata: ["server": "\(address)", "error": "\(error)"])
      }
      await self?.ended(address)
    }
  }

  /// The link that the calling task reads for; `nil` when it was given up from outside, and perhaps
  /// begun anew.
  private func ownLink(to address: NodeAddress) -> NodeLink? {
    Task.isCancelled ? nil : links[address]
  }

  private func received(_ bytes: consuming Slice, from address: NodeAddress) throws {
    guard let link = ownLink(to: address) else { return }
    link.movedAt = .now
    var items: [ReplyParser.Item] = []
    do throws(ReplyParser.Violation) {
      try link.parser.take(bytes.span, into: &items)
    } catch {
      for item in items { received(item, on: link) }
      // Sent again, its call would have the same answer, and cut off all others again.
      if let call = link.takeOldest(), !call.isOver {
        end(
          call,
          .failure(
            StoreClientError(.badReply, .done, "\(call.name): the reply is unreadable: \(error)")))
      }
      throw error
    }
    link.failures = 0
    for item in items { received(item, on: link) }
  }

  private func ended(_ address: NodeAddress) {
    if let link = ownLink(to: address) { lose(link) }
  }

  private func opened(_ address: NodeAddress, _ writer: ConnectionWriter) {
    guard let link = ownLink(to: address) else { return }
    link.state = .ready
    link.writer = writer
    var hello = ["HELLO", "3"]
    if let password = configuration.password { hello += ["AUTH", configuration.user, password] }
    if !configuration.name.isEmpty { hello += ["SETNAME", configuration.name] }
    let greeting = Call(
      id: 0, words: [Array("HELLO".utf8)], slot: nil, effect: .none,
      deadline: .now + configuration.connectTimeout
    ) { [logger] result in
      guard case .failure(let error) = result else { return }
      logger.warning(
        "a server refuses the greeting", metadata: ["server": "\(address)", "error": "\(error)"])
    }
    link.send(greeting) { bytes in
      RequestEncoding.appendHead(hello.count, to: &bytes)
      for word in hello { RequestEncoding.append(word, to: &bytes) }
    }
    writeSoon(link)
    for call in link.takeBacklog() { dispatchAgain(call) }
  }

  /// A call that waited for a connection goes on: perhaps elsewhere by now.
  private func dispatchAgain(_ call: Call) {
    guard !call.isOver else { return }
    dispatch(call)
  }

  /// Writes what calls have added by then, in one go.
  func writeSoon(_ link: NodeLink) {
    guard link.writing == nil, let writer = link.writer else { return }
    link.writing = Task { await self.write(link, writer) }
  }

  private func write(_ link: NodeLink, _ writer: ConnectionWriter) async {
    // Cancelled when its connection is lost: what waits by then is for the next one.
    while !Task.isCancelled, let bytes = link.takeOutgoing() {
      do {
        try await writer.write(bytes)
      } catch {
        // Its reader learns the same, and ends the link.
        break
      }
    }
    if !Task.isCancelled { link.writing = nil }
  }

  /// A connection is gone: what was on it may or may not have been carried out, and is asked for
  /// again.
  ///
  /// - Parameter isUnread: the server has said that it reads no further, so nothing of that was carried out.
  func lose(_ link: NodeLink, isUnread: Bool = false) {
    if case .failed = link.state { return }
    let pause = Self.firstPause * (1 << min(link.failures, Self.pausesMax))
    // Anything from half of the pause on: clients that lost one server do not return as one.
    link.state = .failed(until: .now + pause * Double.random(in: 0.5...1))
    link.failures += 1
    statistics.lostConnections += 1
    link.writer = nil
    link.dropOutgoing()
    link.writing.take()?.cancel()
    let sent = link.takeAll()
    let kept = link.takeBacklog()
    guard !isClosed else { return }
    refresh()
    for call in sent where !call.isOver && call.id != 0 {
      call.link = nil
      call.sentAt = nil
      if !isUnread { call.mayHaveRun = true }
      if call.mayRepeat { dispatch(call) } else { retryLater(call) }
    }
    for call in kept where !call.isOver { dispatch(call) }
  }
}
