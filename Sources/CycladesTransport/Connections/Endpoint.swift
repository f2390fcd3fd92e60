/// Identifies a connection of one reactor by a table slot and its generation.
///
/// An id is not reused while it could still be held. The id of a closed connection is harmless:
/// calls with it do nothing.
public struct ConnectionID: Hashable, Sendable, CustomStringConvertible {
  /// Slot in the low half, generation in the high half.
  public let rawValue: UInt64

  /// Makes an id from its raw value, for callers that keep ids in C or in messages.
  public init(rawValue: UInt64) { self.rawValue = rawValue }

  /// A small, dense index for tables of connections. It is reused after the connection closes.
  public var slot: Int { Int(UInt32(truncatingIfNeeded: rawValue)) }

  /// `slot.generation`.
  public var description: String { "\(slot).\(rawValue >> 32)" }
}

/// How a connection's input is split into messages.
public enum Mode: Sendable, Hashable {
  /// A stream of bytes; the endpoint finds the boundaries.
  case stream
  /// Length-prefixed frames. Each begins with its total size, header included, as a little-endian
  /// `UInt32`. A frame has 16...`maximumSize` bytes, and at most 1 GiB.
  ///
  /// Frames arrive whole and contiguous. If all sizes are multiples of 8, every frame is 8-byte
  /// aligned. A size out of range closes the connection with `CloseReason.protocolViolation`.
  case frames(maximumSize: Int)
}

/// How much of its input an endpoint consumed, and how much it needs next.
public struct Progress: Sendable, Hashable {
  /// The number of bytes consumed. The rest is delivered again when more has arrived.
  public var consumed: Int
  /// The number of unconsumed bytes to wait for before the next call; 0 for any new input.
  ///
  /// When a message's size is known, this avoids repeated parsing and lets its memory be allocated
  /// once. A value above the reactor's `inputLimit` closes the connection.
  public var needs: Int

  /// Makes a progress report.
  public init(consumed: Int, needs: Int = 0) {
    self.consumed = consumed
    self.needs = needs
  }
}

/// What to do when the peer has finished sending.
public enum InputEnd: Sendable {
  /// Send what is queued, then close.
  case close
  /// Keep sending; the endpoint closes the connection itself.
  case keepSending
}

/// The receiver of events from a listener's connections or from an outgoing connection.
///
/// All calls come on the reactor's thread, one at a time, and never from inside a call to the
/// reactor. Closing a connection, for example, yields `closed` in a later event loop iteration.
public protocol Endpoint: AnyObject {
  /// The connection was accepted, or connected.
  func opened(_ connection: ConnectionID)

  /// Input of a stream connection, from the first unconsumed byte on.
  ///
  /// The span is valid during the call. `Reactor.share(_:)` retains a part of it without a copy.
  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress

  /// One frame of a framed connection.
  func received(_ connection: ConnectionID, frame: Bytes)

  /// The peer has finished sending (half-close).
  ///
  /// All input has been delivered, except for a remainder shorter than `Progress.needs`.
  func inputEnded(_ connection: ConnectionID) -> InputEnd

  /// Backpressure has ended: a send queue that exceeded the high watermark fell to the low one.
  func drained(_ connection: ConnectionID)

  /// The connection is closed. Called exactly once, even for a connection that never opened.
  func closed(_ connection: ConnectionID, _ reason: CloseReason)
}

extension Endpoint {
  /// Does nothing.
  public func opened(_ connection: ConnectionID) {}

  /// Discards the input.
  public func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    Progress(consumed: bytes.byteCount)
  }

  /// Discards the frame.
  public func received(_ connection: ConnectionID, frame: Bytes) {}

  /// Closes when everything queued is sent.
  public func inputEnded(_ connection: ConnectionID) -> InputEnd { .close }

  /// Does nothing.
  public func drained(_ connection: ConnectionID) {}

  /// Does nothing.
  public func closed(_ connection: ConnectionID, _ reason: CloseReason) {}
}

/// An endpoint that reads frames in place. `Reactor.share(_:)` retains a part of one.
package protocol FrameViewer: AnyObject {
  /// One frame of a framed connection; the span is valid during the call.
  func received(_ connection: ConnectionID, frame: RawSpan)
}

/// Holds output back to coalesce it; see `Reactor.flushBeforeSubmitting`.
package protocol BufferedSender: AnyObject {
  /// Queues that output on its connection.
  func flush()
}
