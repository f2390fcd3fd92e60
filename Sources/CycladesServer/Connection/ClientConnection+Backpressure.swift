import CycladesReplication
import CycladesStore
import CycladesTransport

/// The state of a client that reads none of its replies while it has more requests to send.
///
/// Many clients write a whole pipeline before they read, and would deadlock against a fixed window.
/// So the window of such a client widens for as long as the node has buffers to spare. When it has
/// none, further requests wait in an ``InputBacklog``, and a client that has neither read nor written
/// for a minute is disconnected.
struct SlowReader {
  /// Whether a check is scheduled.
  fileprivate var isWatched = false
  /// When the client was first seen not to read.
  fileprivate var since: Instant?
  fileprivate(set) var backlog: InputBacklog?
  /// Whether the connection stays open only until the client has read its last replies.
  fileprivate(set) var isLingering = false
}

extension ClientConnection {
  /// How long a client may read nothing before its window widens.
  private static let widenDelay = Duration.milliseconds(100)
  /// How long it may hold buffers that others need.
  private static let slowReaderTimeout = Duration.seconds(60)

  /// Schedules a check whether the client has read, if its send queue is full or the reply budget
  /// is exhausted.
  func watchSlowReader() {
    if slowReader.isWatched { return }
    let queued = reactor.queuedBytes(connection)
    guard window.isFull(queued) || queued > 0 && clients.replyBudget.isExhausted else { return }
    slowReader.isWatched = true
    let isOld = slowReader.since.map { reactor.now - $0 > .seconds(5) } ?? false
    reactor.schedule(after: isOld ? .seconds(5) : Self.widenDelay) { [weak self] in
      guard let self else { return }
      slowReader.isWatched = false
      guard isRegistered, case .window = pause else { return }
      // While replies are still arriving, the queue's size does not show whether the client reads.
      if replies.isEmpty, reactor.queuedBytes(connection) == queued {
        didNotRead()
      } else {
        slowReader.since = nil
        resumeIfPossible()
      }
    }
  }

  private func didNotRead() {
    // An unauthenticated client gets no extra memory.
    guard flags.contains(.authenticated) else { return reactor.close(connection, flush: false) }
    let since = slowReader.since ?? reactor.now
    slowReader.since = since
    if clients.replyBudget.hasRoom {
      if window.isFull(reactor.queuedBytes(connection)) { window.widen() }
    } else if reactor.now - max(since, lastRequestAt) > Self.slowReaderTimeout {
      return reactor.close(connection, flush: false)
    } else if slowReader.backlog == nil {
      slowReader.backlog = InputBacklog()
      reactor.resumeReading(connection)
    }
    resumeIfPossible()
  }

  /// Receives the rest of a long pipeline if its blocking command keeps waiting. The end of the input
  /// comes after it, and without that the command would take an element for a client that is gone.
  func readOn(whileBlockedOn sequence: UInt64) {
    reactor.schedule(after: Self.widenDelay) { [weak self] in
      guard let self, isWaiting(for: sequence), slowReader.backlog == nil else { return }
      slowReader.backlog = InputBacklog()
      reactor.resumeReading(connection)
    }
  }

  /// Takes all input while there is a backlog.
  func appendToBacklog(_ bytes: RawSpan) {
    guard let count = slowReader.backlog?.byteCount, slowReader.backlog?.hasOverflowed == false
    else { return }
    if count + bytes.byteCount > clients.backlogBytesMax
      || clients.retainedBytes + bytes.byteCount > clients.retainedBytesMax
    {
      // The rest is dropped, so that the client gets to read the error.
      slowReader.backlog?.hasOverflowed = true
    } else {
      slowReader.backlog?.append(bytes)
      clients.retainedBytes += bytes.byteCount
    }
    executeBacklog()
  }

  /// Commands cannot start during a completion.
  func scheduleBacklog() {
    if slowReader.backlog != nil {
      reactor.schedule(after: .zero) { [weak self] in self?.executeBacklog() }
    }
  }

  private func executeBacklog() {
    var needed = 0
    while pause == nil, let (bytes, offset) = slowReader.backlog?.first(atLeast: needed) {
      let progress = parse(bytes.rawSpan.extracting(droppingFirst: offset))
      slowReader.backlog?.removeFirst(progress.consumed)
      clients.retainedBytes -= progress.consumed
      needed = max(progress.needs, bytes.count - offset - progress.consumed + 1)
    }
    guard pause == nil, let backlog = slowReader.backlog else { return }
    if backlog.hasOverflowed {
      respond {
        $0.appendError(
          "ERR the pipeline exceeds client-query-buffer-limit; its later commands were not executed"
        )
      }
      end()
    }
    if backlog.hasOverflowed || backlog.byteCount == 0 || hasInputEnded { dropBacklog() }
    resumeOrClose()
  }

  func dropBacklog() { clients.retainedBytes -= slowReader.backlog.take()?.byteCount ?? 0 }

  /// The client has read most of its send queue.
  func drained() {
    slowReader.since = nil
    window.narrow()
    if slowReader.isLingering { resumeOrClose() } else { resumeIfPossible() }
  }

  /// Keeps a finished connection with a long send queue open until `drained`, and returns whether
  /// it does. A flushing close would drop what the client has not read after `flushTimeout`.
  func postponeClose() -> Bool {
    guard flags.contains(.authenticated),
      reactor.queuedBytes(connection) > clients.windowLimits.queuedMax
    else { return false }
    if !exchange(&slowReader.isLingering, with: true) { killUnlessReading() }
    return true
  }

  private func killUnlessReading() {
    let queued = reactor.queuedBytes(connection)
    reactor.schedule(after: Self.slowReaderTimeout) { [weak self] in
      guard let self, isRegistered else { return }
      if reactor.queuedBytes(connection) < queued { killUnlessReading() } else { kill() }
    }
  }
}
