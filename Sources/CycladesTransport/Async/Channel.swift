import Synchronization

/// The reactor's side of an async connection: its unread input and its waiting tasks.
///
/// Input that arrives while a reader waits is passed by reference through the continuation. Other
/// input is buffered: large pieces by reference, while the reactor coalesces small ones. Beyond a
/// limit, reading pauses, which applies backpressure to the peer.
///
/// Unchecked: all mutable state is accessed only on the reactor's thread.
final class Channel: @unchecked Sendable {
  /// The result of a read.
  enum Arrival: Sendable {
    case bytes(SliceReference)
    case end
    case failed(TransportError)
  }

  private enum Backlog {
    case none
    /// Input stays with the reactor until `kept` is empty.
    case left
    /// Reading has resumed; the reactor delivers the input in its next iteration.
    case coming
  }

  /// The maximum number of pieces kept by reference, the number up to which small pieces are kept
  /// too, and the fraction of its block (one in so many) below which a piece is small.
  private static let keptMax = 16
  private static let keptSmallMax = 4
  private static let smallShare = 4

  let executor: ReactorExecutor
  let connection: ConnectionID
  let peer: SocketAddress?
  private unowned let endpoint: TaskEndpoint
  private let tickets = Atomic<UInt64>(0)

  private var kept: [SliceReference] = []
  private var keptFirst = 0
  /// The state of the input after `kept`, which the reactor buffers.
  private var backlog = Backlog.none
  private var isPaused = false
  /// Whether the peer has finished.
  private var hasEnded = false
  /// Whether the server is stopping, so that nothing more is awaited.
  private var isStopping = false
  private var hasFinished = false
  private var failure: TransportError?

  private var reader: Waiter<Arrival>?
  private var writers: [Waiter<TransportError?>] = []
  private var closers: [Resumption<Void>] = []
  /// The tickets of waits that were cancelled before they began. The ticket of a wait that had
  /// already ended stays here unused.
  private var cancelledRead: UInt64 = 0
  private var cancelledWrites: Set<UInt64> = []

  init(_ connection: ConnectionID, endpoint: TaskEndpoint, reactor: Reactor) {
    self.connection = connection
    self.endpoint = endpoint
    executor = reactor.executor
    peer = reactor.peerAddress(connection)
  }

  deinit {
    // The reactor may have stopped, or closed the connection, before these were read.
    for reference in kept[keptFirst...] { executor.mailbox.giveBack(reference) }
  }

  /// Identifies a wait, so that a cancellation affects only that wait, whichever task it comes
  /// from. Callable on any thread.
  func newTicket() -> UInt64 { tickets.add(1, ordering: .relaxed).newValue }

  /// The peer's address, for messages.
  var peerDescription: String { peer.map { "\($0)" } ?? "an unknown peer" }

  // MARK: From the reactor

  func received(_ byteCount: Int, _ reactor: Reactor) -> Progress {
    if backlog == .coming { backlog = .none }
    if let waiter = reader {
      reader = nil
      waiter.resume(.bytes(reactor.core.shareInput(0..<byteCount)), reactor)
      return Progress(consumed: byteCount)
    }
    let count = kept.count - keptFirst
    guard backlog == .none, count < Self.keptMax else { return leaveWithReactor(reactor) }
    let reference = reactor.core.shareInput(0..<byteCount)
    guard count < Self.keptSmallMax || byteCount * Self.smallShare >= reference.heldBytes else {
      reference.release()
      return leaveWithReactor(reactor)
    }
    kept.append(reference)
    return Progress(consumed: byteCount)
  }

  /// Leaves input for the reactor to buffer. Reading is paused so that the reactor does not mistake
  /// unread input for an incomplete last message.
  private func leaveWithReactor(_ reactor: Reactor) -> Progress {
    backlog = .left
    pause(reactor)
    return Progress(consumed: 0)
  }

  func received(frame: SliceReference, _ reactor: Reactor) {
    if let waiter = reader {
      reader = nil
      return waiter.resume(.bytes(frame), reactor)
    }
    kept.append(frame)
    if kept.count - keptFirst >= Self.keptMax { pause(reactor) }
  }

  private func pause(_ reactor: Reactor) {
    guard !isPaused else { return }
    isPaused = true
    reactor.pauseReading(connection)
  }

  /// The peer has finished.
  func inputEnded(_ reactor: Reactor?) {
    hasEnded = true
    endReading(reactor)
  }

  /// The server is stopping: reads return what has already arrived, and then end of input.
  func stop(_ reactor: Reactor?) {
    isStopping = true
    endReading(reactor)
  }

  private func endReading(_ reactor: Reactor?) {
    guard backlog == .none, let waiter = reader else { return }
    reader = nil
    waiter.resume(.end, reactor)
  }

  func drained(_ reactor: Reactor) { resumeWriters(nil, reactor) }

  func closed(_ reason: CloseReason, _ reactor: Reactor?) {
    failure = TransportError(reason, peer: peer)
    // If the peer finished gracefully, the reader sees end of input whatever happened afterwards.
    if let waiter = reader {
      reader = nil
      waiter.resume(hasEnded ? .end : .failed(failure!), reactor)
    }
    resumeWriters(failure, reactor)
    for closer in closers { closer.resume(()) }
    closers = []
  }

  private func resumeWriters(_ error: TransportError?, _ reactor: Reactor?) {
    let waiting = writers
    writers = []
    for waiter in waiting { waiter.resume(error, reactor) }
  }

  // MARK: From tasks, on the reactor's thread

  /// The result of a read, if it is available without waiting.
  func takeArrival(_ reactor: Reactor) -> Arrival? {
    if keptFirst < kept.count {
      let reference = kept[keptFirst]
      keptFirst += 1
      if keptFirst == kept.count {
        kept.removeAll(keepingCapacity: true)
        keptFirst = 0
        resumeReading(reactor)
      }
      return .bytes(reference)
    }
    if backlog != .none, failure == nil { return nil }
    if hasEnded { return .end }
    // Something may have been lost with the connection, even if nothing more was awaited.
    if let failure { return .failed(failure) }
    return isStopping ? .end : nil
  }

  private func resumeReading(_ reactor: Reactor) {
    guard isPaused else { return }
    isPaused = false
    if backlog == .left { backlog = .coming }
    reactor.resumeReading(connection)
  }

  func read(
    _ ticket: UInt64, within limit: Duration?, _ continuation: Resumption<Arrival>,
    _ reactor: Reactor
  ) {
    if let arrival = takeArrival(reactor) { return continuation.resume(arrival) }
    guard ticket != cancelledRead else {
      return continuation.resume(.failed(.cancelled))
    }
    precondition(reader == nil, "two tasks are reading the same connection")
    var waiter = Waiter(ticket: ticket, continuation: continuation)
    waiter.timer = limit.map { limit in
      reactor.schedule(after: limit) { [unowned reactor] in
        self.endRead(ticket, .failed(.timedOut("a read", peer: self.peer)), reactor)
      }
    }
    reader = waiter
  }

  /// Pushes bytes back, so that the next read begins with them.
  func unread(_ bytes: [UInt8], _ reactor: Reactor) {
    guard let reference = try? SliceReference(copying: bytes, in: reactor.pool) else {
      return reactor.close(connection, flush: false, reason: .outOfBuffers)
    }
    kept.insert(reference, at: keptFirst)
  }

  func cancelRead(_ ticket: UInt64, _ reactor: Reactor) {
    cancelledRead = ticket
    endRead(ticket, .failed(.cancelled), reactor)
  }

  private func endRead(_ ticket: UInt64, _ arrival: Arrival, _ reactor: Reactor) {
    guard let waiter = reader, waiter.ticket == ticket else { return }
    reader = nil
    waiter.resume(arrival, reactor)
  }

  /// Queues output, or discards it and returns the error.
  func queue(_ output: Output, _ reactor: Reactor) -> TransportError? {
    if let failure = writeError(reactor) {
      output.discard()
      return failure
    }
    output.send(connection, reactor)
    return nil
  }

  /// The error that a write would get; nil if writing is possible.
  func writeError(_ reactor: Reactor) -> TransportError? {
    if let failure { return failure }
    if hasFinished {
      return TransportError(.closed, "cannot write after finishWriting", address: peer)
    }
    // The connection may be closing before the reactor reports it, for example while it flushes.
    return reactor.isOpen(connection)
      ? nil : TransportError(reactor.core.closeReason(connection), peer: peer)
  }

  func isFull(_ reactor: Reactor) -> Bool {
    reactor.queuedBytes(connection) > endpoint.sendHighWatermark
  }

  func awaitRoom(
    _ ticket: UInt64, within limit: Duration?,
    _ continuation: Resumption<TransportError?>, _ reactor: Reactor
  ) {
    guard failure == nil, isFull(reactor) else { return continuation.resume(failure) }
    guard cancelledWrites.remove(ticket) == nil else { return continuation.resume(.cancelled) }
    var waiter = Waiter(ticket: ticket, continuation: continuation)
    waiter.timer = limit.map { limit in
      reactor.schedule(after: limit) { [unowned reactor] in
        self.endWrite(ticket, .timedOut("a write", peer: self.peer), reactor)
      }
    }
    writers.append(waiter)
  }

  func cancelWrite(_ ticket: UInt64, _ reactor: Reactor) {
    if !endWrite(ticket, .cancelled, reactor) { cancelledWrites.insert(ticket) }
  }

  @discardableResult
  private func endWrite(_ ticket: UInt64, _ error: TransportError, _ reactor: Reactor) -> Bool {
    guard let index = writers.firstIndex(where: { $0.ticket == ticket }) else { return false }
    writers.remove(at: index).resume(error, reactor)
    return true
  }

  func finishWriting(_ reactor: Reactor) {
    hasFinished = true
    reactor.finishSending(connection)
  }

  func close(flush: Bool, _ reactor: Reactor) {
    for index in keptFirst..<kept.count { kept[index].release() }
    kept = []
    keptFirst = 0
    reactor.close(connection, flush: flush)
  }

  func awaitClosed(_ continuation: Resumption<Void>) {
    guard failure == nil else { return continuation.resume(()) }
    closers.append(continuation)
  }

  /// Whether the connection can be reused: it is open and has no unread input.
  func isClean(_ reactor: Reactor) -> Bool {
    failure == nil && !hasEnded && !hasFinished && backlog == .none && kept.isEmpty
      && reactor.isOpen(connection)
  }
}

/// A waiting task and its timeout.
private struct Waiter<Outcome: Sendable> {
  let ticket: UInt64
  let continuation: Resumption<Outcome>
  var timer: Timer?

  func resume(_ outcome: Outcome, _ reactor: Reactor?) {
    if let timer { reactor?.cancel(timer) }
    continuation.resume(outcome)
  }
}

/// Something to be sent, on its way to the reactor's thread.
enum Output: Sendable {
  case reference(SliceReference)
  case bytes([UInt8])
  case text(String)

  func send(_ connection: ConnectionID, _ reactor: Reactor) {
    switch self {
    case .reference(let reference): reactor.core.send(connection, reference)
    case .bytes(let bytes): reactor.send(connection, copying: bytes)
    case .text(let text): reactor.send(connection, copying: text)
    }
  }

  /// On the reactor's thread.
  func discard() {
    if case .reference(let reference) = self { reference.release() }
  }

  /// On any thread.
  func discard(to executor: ReactorExecutor) {
    if case .reference(let reference) = self { executor.mailbox.giveBack(reference) }
  }
}

/// The endpoint of connections that tasks serve.
final class TaskEndpoint: Endpoint, FrameViewer {
  private unowned let reactor: Reactor
  private var channels: [Channel?] = []
  private let opened: (Channel) -> Void
  private let failed: (ConnectionID, CloseReason) -> Void
  let sendHighWatermark: Int
  private(set) var isEnded = false

  /// `opened` is called for each connection that opens, and `failed` for each that never does.
  init(
    on reactor: Reactor, opened: @escaping (Channel) -> Void,
    failed: @escaping (ConnectionID, CloseReason) -> Void = { _, _ in }
  ) {
    self.reactor = reactor
    self.opened = opened
    self.failed = failed
    sendHighWatermark = reactor.configuration.sendHighWatermark
  }

  func opened(_ connection: ConnectionID) {
    while channels.count <= connection.slot { channels.append(nil) }
    let channel = Channel(connection, endpoint: self, reactor: reactor)
    channels[connection.slot] = channel
    opened(channel)
  }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    guard let channel = channels[connection.slot] else {
      return Progress(consumed: bytes.byteCount)
    }
    return channel.received(bytes.byteCount, reactor)
  }

  func received(_ connection: ConnectionID, frame: RawSpan) {
    channels[connection.slot]?.received(
      frame: reactor.shareReference(0..<frame.byteCount), reactor)
  }

  func inputEnded(_ connection: ConnectionID) -> InputEnd {
    channels[connection.slot]?.inputEnded(reactor)
    return .keepSending
  }

  func drained(_ connection: ConnectionID) { channels[connection.slot]?.drained(reactor) }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard connection.slot < channels.count, let channel = channels[connection.slot],
      channel.connection == connection
    else { return failed(connection, reason) }
    channels[connection.slot] = nil
    channel.closed(reason, reactor)
  }

  /// Signals end of input to all reading tasks, which may finish their current work.
  func endInput() { for channel in channels { channel?.stop(reactor) } }

  /// Closes everything at once.
  func abort() { for channel in channels { channel?.close(flush: false, reactor) } }

  /// The reactor has ended, so no connection will get another event.
  func reactorEnded() {
    isEnded = true
    for channel in channels { channel?.closed(.local, nil) }
    channels = []
  }
}
