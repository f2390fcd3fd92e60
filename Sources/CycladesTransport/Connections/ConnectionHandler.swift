/// The state and logic of one connection, as a value type.
///
/// A `HandlerEndpoint` keeps one handler per connection in place: no class, closure or allocation
/// per connection or message, and calls are specialised for the handler's type.
public protocol ConnectionHandler: ~Copyable {
  /// The connection was accepted, or connected.
  mutating func opened(_ io: inout ConnectionIO)

  /// Input of a stream connection, from the first unconsumed byte on; valid during the call.
  mutating func received(_ bytes: RawSpan, _ io: inout ConnectionIO) -> Progress

  /// One frame of a framed connection; valid during the call. `ConnectionIO.share(_:)` retains a
  /// part of it without a copy.
  mutating func received(frame: RawSpan, _ io: inout ConnectionIO)

  /// One frame of a framed connection, which the handler may retain. Called unless the handler
  /// implements the `RawSpan` variant.
  mutating func received(frame: Bytes, _ io: inout ConnectionIO)

  /// The peer has finished sending (half-close). Unconsumed input will never be completed.
  mutating func inputEnded(_ io: inout ConnectionIO) -> InputEnd

  /// Backpressure has ended: a send queue that exceeded the high watermark fell to the low one.
  mutating func drained(_ io: inout ConnectionIO)

  /// The connection is gone; the handler is destroyed next.
  mutating func closed(_ reason: CloseReason)
}

extension ConnectionHandler where Self: ~Copyable {
  /// Does nothing.
  public mutating func opened(_ io: inout ConnectionIO) {}

  /// Discards the input.
  public mutating func received(_ bytes: RawSpan, _ io: inout ConnectionIO) -> Progress {
    Progress(consumed: bytes.byteCount)
  }

  /// Passes the frame on as `Bytes`.
  public mutating func received(frame: RawSpan, _ io: inout ConnectionIO) {
    received(frame: io.share(0..<frame.byteCount), &io)
  }

  /// Discards the frame.
  public mutating func received(frame: Bytes, _ io: inout ConnectionIO) {}

  /// Closes when everything queued is sent.
  public mutating func inputEnded(_ io: inout ConnectionIO) -> InputEnd { .close }

  /// Does nothing.
  public mutating func drained(_ io: inout ConnectionIO) {}

  /// Does nothing.
  public mutating func closed(_ reason: CloseReason) {}
}

/// A handler's access to its connection; valid during the call that receives it.
public struct ConnectionIO {
  /// The connection's reactor.
  public let reactor: Reactor
  /// The connection.
  public let connection: ConnectionID

  @inlinable init(reactor: Reactor, connection: ConnectionID) {
    self.reactor = reactor
    self.connection = connection
  }

  /// The time of this event loop iteration.
  public var now: Instant { reactor.now }

  /// The number of bytes queued and not yet taken by the kernel.
  public var queuedBytes: Int { reactor.queuedBytes(connection) }

  /// The peer's address; nil when the connection is gone.
  public var peerAddress: SocketAddress? { reactor.peerAddress(connection) }

  /// Queues bytes by reference. They are sent at the end of the event loop iteration.
  public func send(_ bytes: Bytes) { reactor.send(connection, bytes) }

  /// Queues a part of the current input by reference. Call it only inside `received`.
  public func send(received range: Range<Int>) { reactor.send(connection, received: range) }

  /// Queues a copy of bytes.
  public func send(copying bytes: RawSpan) { reactor.send(connection, copying: bytes) }

  /// Queues a copy of an array's bytes.
  public func send(copying bytes: [UInt8]) { reactor.send(connection, copying: bytes) }

  /// Queues a copy of a string's UTF-8.
  public func send(copying text: String) { reactor.send(connection, copying: text) }

  /// Queues what `body` writes in place, at most `limit` bytes; see `Reactor.write`.
  public func write(atMost limit: Int, _ body: (inout OutputRawSpan) -> Void) {
    reactor.write(connection, atMost: limit, body)
  }

  /// Retains a part of the current input without a copy. Call it only inside `received`.
  public func share(_ range: Range<Int>) -> Bytes { reactor.share(range) }

  /// Stops input until `resumeReading`, for backpressure.
  public func pauseReading() { reactor.pauseReading(connection) }

  /// Undoes `pauseReading`. Unconsumed input is delivered again in the next event loop iteration.
  public func resumeReading() { reactor.resumeReading(connection) }

  /// Half-closes the connection once the send queue is flushed, and keeps receiving.
  public func finishSending() { reactor.finishSending(connection) }

  /// Closes the connection: with `flush` after the send queue is sent, otherwise at once.
  public func close(flush: Bool, reason: CloseReason = .local) {
    reactor.close(connection, flush: flush, reason: reason)
  }
}
