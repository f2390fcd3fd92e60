/// The state and logic of one connection that uses sealed frames, as a value type.
///
/// `SealedFrames` verifies every frame before the handler sees it. Payloads are read in place:
/// nothing is copied between the socket and `received`, except a frame that straddles two 256 KiB
/// blocks. `ConnectionIO.share(_:)` retains a part of the *frame*, in which the payload starts at
/// `SealedFrame.headerSize`.
public protocol FrameHandler: ~Copyable {
  /// The connection was accepted, or connected.
  mutating func opened(_ io: inout ConnectionIO)

  /// One frame, verified; the payload is valid during the call.
  mutating func received(_ kind: UInt16, _ payload: RawSpan, _ io: inout ConnectionIO)

  /// The peer has finished sending.
  mutating func inputEnded(_ io: inout ConnectionIO) -> InputEnd

  /// Backpressure has ended: a send queue that exceeded the high watermark fell to the low one.
  mutating func drained(_ io: inout ConnectionIO)

  /// The connection is closed. If an invalid frame was the cause, `fault` says what was wrong with
  /// it.
  mutating func closed(_ reason: CloseReason, fault: SealedFrame.Fault?)
}

extension FrameHandler where Self: ~Copyable {
  /// Does nothing.
  public mutating func opened(_ io: inout ConnectionIO) {}

  /// Closes when everything queued is sent.
  public mutating func inputEnded(_ io: inout ConnectionIO) -> InputEnd { .close }

  /// Does nothing.
  public mutating func drained(_ io: inout ConnectionIO) {}

  /// Does nothing.
  public mutating func closed(_ reason: CloseReason, fault: SealedFrame.Fault?) {}
}

/// A connection handler for sealed frames. It verifies each frame, and on the first invalid one
/// closes the connection, counting and logging the fault.
///
/// ```swift
/// let endpoint = HandlerEndpoint(on: reactor) { _ in SealedFrames(Shuffle()) }
/// let listener = try reactor.listen(
///   on: address, mode: .frames(maximumSize: 1 << 20), endpoint: endpoint)
/// ```
package struct SealedFrames<Handler: FrameHandler & ~Copyable>: ConnectionHandler, ~Copyable {
  @usableFromInline var handler: Handler
  @usableFromInline var faults: FrameFaults?
  @usableFromInline var fault: SealedFrame.Fault?
  @usableFromInline var peer: SocketAddress?

  /// Wraps a handler.
  package init(_ handler: consuming Handler) { self.handler = handler }

  /// Forwards to the handler.
  package mutating func opened(_ io: inout ConnectionIO) {
    peer = io.peerAddress
    faults = io.reactor.frameFaults
    handler.opened(&io)
  }

  /// Verifies the frame and passes it to the handler.
  @inlinable
  package mutating func received(frame: RawSpan, _ io: inout ConnectionIO) {
    guard let kind = try? SealedFrame.check(frame) else { return refuse(frame, &io) }
    handler.received(kind, frame.extracting(droppingFirst: SealedFrame.headerSize), &io)
  }

  @usableFromInline
  mutating func refuse(_ frame: RawSpan, _ io: inout ConnectionIO) {
    do {
      _ = try SealedFrame.check(frame)
    } catch {
      fault = error
      io.close(flush: false, reason: .protocolViolation)
    }
  }

  /// Forwards to the handler.
  package mutating func inputEnded(_ io: inout ConnectionIO) -> InputEnd { handler.inputEnded(&io) }

  /// Forwards to the handler.
  package mutating func drained(_ io: inout ConnectionIO) { handler.drained(&io) }

  /// Counts and logs an invalid frame, then forwards to the handler.
  package mutating func closed(_ reason: CloseReason) {
    // The reactor rejects a size out of range before it delivers a frame.
    if reason == .protocolViolation, fault == nil { fault = .size }
    if let fault { faults?.note(fault, from: peer) }
    handler.closed(reason, fault: fault)
  }
}
